// The result of a statement: a chart if it is one over time, and its rows, with bars for a last column of amounts.

import type { ComponentChildren, VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { counted, duration, short } from "../../format.ts";
import { wordsOf } from "../../node.ts";
import { Chart } from "../../parts/chart.tsx";
import { CopyCurl } from "../../parts/curl.tsx";
import { Bar, Card, Empty } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { download, type Result, type Statement, sqlCall } from "./run.ts";
import { type Cell, seriesOf } from "./series.ts";

const SHOWN_CELLS_MAX = 5000;
const SHOWN_ROWS_MAX = 500;
const CELL_CHARS_MAX = 300;

function shown(cell: Cell | undefined): ComponentChildren {
  if (cell === null) return <i class="quiet">null</i>;
  const text = String(cell);
  return text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX)}…` : text;
}

function columnsOf({ columns, rows }: Result): Column<readonly Cell[]>[] {
  const own = columns.map((label, at) => ({
    label,
    cell: (row: readonly Cell[]) => shown(row[at]),
    ...(rows.every((row) => typeof row[at] !== "string") && { kind: "number" as const }),
  }));
  const amounts = rows.map((row) => row.at(-1));
  if (
    columns.length < 2 ||
    !amounts.every((one): one is number => typeof one === "number" && one >= 0)
  )
    return [...own, { label: "", kind: "wide", cell: () => "" }];
  const largest = Math.max(...amounts);
  return [
    ...own,
    { label: "", kind: "wide", cell: (row) => <Bar share={Number(row.at(-1)) / largest} /> },
  ];
}

function Download({ statement }: { readonly statement: Statement }): VNode {
  const [said, say] = useState("");
  const click = (): void => {
    say("Running…");
    download(statement).then(
      (notes) => say(notes.length === 0 ? "" : `Saved with ${counted(notes.length, "warning")}`),
      (error: unknown) => say(wordsOf(error)),
    );
  };
  return (
    <span class="action">
      <output class="quiet">{said}&nbsp;</output>
      <button type="button" onClick={click}>
        Download CSV
      </button>
      <CopyCurl call={sqlCall(statement, "text/csv")} isTerse />
    </span>
  );
}

/** Shows a result. */
export function ResultCard({
  statement,
  result,
}: {
  readonly statement: Statement;
  readonly result: Result;
}): VNode {
  const { columns, rows, stats, notes } = result;
  const series = useMemo(() => seriesOf(result), [result]);
  const first = rows.slice(
    0,
    Math.min(SHOWN_ROWS_MAX, Math.ceil(SHOWN_CELLS_MAX / columns.length)),
  );
  const title =
    stats === undefined
      ? `The first ${counted(rows.length, "row")}`
      : `${counted(rows.length, "row")} from ${counted(stats.records, "record")} in ${duration(stats.load_ms + stats.run_ms)}`;
  return (
    <Card title={title} actions={<Download statement={statement} />} isFlush>
      {notes.map((note) => (
        <p key={note} class="notice warn">
          {note}
        </p>
      ))}
      {series && (
        <div class="body">
          <Chart label="The result over time" {...series} format={short} height={220} />
        </div>
      )}
      {rows.length === 0 ? (
        <Empty title="No rows" />
      ) : (
        <div class="sql-rows">
          <Table
            label="Result"
            rows={first}
            keyOf={(_, i) => i}
            columns={columnsOf({ ...result, rows: first })}
          />
        </div>
      )}
      {first.length < rows.length && (
        <Pager
          note={`The table shows ${counted(first.length, "row")}. The CSV file has all.`}
          links={[]}
        />
      )}
    </Card>
  );
}
