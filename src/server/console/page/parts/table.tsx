// A table whose rows keep their place, and the keyboard's focus, when the data is loaded again.

import type { ComponentChildren, VNode } from "preact";

/** A column of a table. */
export interface Column<Row> {
  readonly label: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** `number`: aligned right. `wide`: takes the spare width, and cuts its text. `line`: has a line of its own in a stacked table. `actions`: buttons at the end, without a visible label. */
  readonly kind?: "number" | "wide" | "line" | "actions";
  /** Left out in a narrow window. */
  readonly isMinor?: boolean;
}

const classOf = ({
  kind = "",
  isMinor,
}: {
  readonly kind?: string;
  readonly isMinor?: boolean;
}): string => (isMinor ? `${kind} minor` : kind);

/** A table. @param detail What stands below a row, over its whole width, if anything. */
export function Table<Row>({
  label,
  columns,
  rows,
  keyOf,
  detail,
}: {
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row, index: number) => string | number;
  readonly detail?: (row: Row) => ComponentChildren;
}): VNode {
  return (
    <div class="scroll">
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column, i) => (
              <th key={i} scope="col" class={classOf(column)}>
                <span class={column.kind === "actions" ? "unseen" : ""}>{column.label}</span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.flatMap((row, index) => {
            const [key, below] = [keyOf(row, index), detail?.(row)];
            return [
              <tr key={`row ${key}`} class={below ? "open" : undefined}>
                {columns.map((column, i) => (
                  <td key={i} class={classOf(column)}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>,
              ...(below
                ? [
                    <tr key={`detail ${key}`} class="detail">
                      <td colSpan={columns.length}>{below}</td>
                    </tr>,
                  ]
                : []),
            ];
          })}
        </tbody>
      </table>
    </div>
  );
}

/** The foot of a list: a note, and links to other pages. A link without an address is shown as unavailable. */
export const Pager = ({
  note,
  links,
}: {
  readonly note: ComponentChildren;
  readonly links: readonly (readonly [label: string, href: string | undefined])[];
}): VNode => (
  <nav class="pager" aria-label="Pages">
    <span class="quiet">{note}</span>
    {links.some(([, to]) => to !== undefined) &&
      links.map(([label, to]) => (
        <a
          key={label}
          class="button"
          {...(to === undefined ? { "aria-disabled": true } : { href: to })}
        >
          {label}
        </a>
      ))}
  </nav>
);
