// The frames of a view: its heading, cards, figures, tabs, and what it shows while it has no data.

import type { ComponentChildren, VNode } from "preact";
import { useContext, useEffect } from "preact/hooks";
import type { Call } from "../../../../client/mod.ts";
import type { Loaded } from "../loading.ts";
import { withNames } from "../names.ts";
import { codeOf, wordsOf } from "../node.ts";
import { SubjectContext } from "../rights.ts";
import { Command, CopyCurl } from "./curl.tsx";
import { Words } from "./words.tsx";

interface Children {
  readonly children?: ComponentChildren;
}

/** How good a thing is. */
export type Tone = "good" | "warn" | "bad" | "info";

/** A view, with its title, the links to the views above it, and its actions. */
export function Page({
  title,
  above = [],
  note,
  actions,
  children,
}: Children & {
  readonly title: string;
  readonly above?: readonly (readonly [label: string, href: string])[];
  readonly note?: ComponentChildren;
  readonly actions?: ComponentChildren;
}): VNode {
  useEffect(() => {
    document.title = `${title} – Ayder console`;
  }, [title]);
  return (
    <>
      <header class="page-head">
        <div>
          <div class="title">
            {above.map(([label, to]) => (
              <a key={to} href={to}>
                {label}
              </a>
            ))}
            <h1>{title}</h1>
          </div>
          {note && <p class="quiet">{note}</p>}
        </div>
        <div class="actions">{actions}</div>
      </header>
      {children}
    </>
  );
}

/** A section. @param call The call that gives its data. @param isFlush Its content, such as a table, reaches its edges. */
export const Card = ({
  title,
  call,
  actions,
  isFlush = false,
  children,
}: Children & {
  readonly title?: ComponentChildren;
  readonly call?: Call | undefined;
  readonly actions?: ComponentChildren;
  readonly isFlush?: boolean;
}): VNode => (
  <section class="card">
    {(title || actions || call) && (
      <header>
        {title && (
          <h2>
            <Words>{title}</Words>
          </h2>
        )}
        <div class="actions">
          {actions}
          {call && <CopyCurl call={call} />}
        </div>
      </header>
    )}
    <div class={isFlush ? "flush" : "body"}>{children}</div>
  </section>
);

/** A row of `Figure`s. */
export const Figures = ({ children }: Children): VNode => <dl class="figures">{children}</dl>;

/** One large number with its name. */
export const Figure = ({
  label,
  note,
  tone,
  children,
}: Children & {
  readonly label: string;
  readonly note?: ComponentChildren;
  readonly tone?: Tone | undefined;
}): VNode => (
  <div class={tone}>
    <dt>{label}</dt>
    <dd>
      {children}
      {note && <small>{note}</small>}
    </dd>
  </div>
);

/** A word for a state. */
export const Badge = ({
  tone,
  children,
}: Children & { readonly tone?: Tone | undefined }): VNode => (
  <span class={`badge ${tone ?? ""}`}>{children}</span>
);

/** A bar that is filled by a share from 0 to 1. It repeats a number beside it, so screen readers skip it. */
export const Bar = ({
  share,
  tone,
}: {
  readonly share: number;
  readonly tone?: Tone | undefined;
}): VNode => (
  <span class={`bar ${tone ?? ""}`} aria-hidden="true">
    <span style={{ width: `${100 * Math.min(1, share || 0)}%` }} />
  </span>
);

/** Links to the parts of a view. */
export const Tabs = ({
  current,
  tabs,
}: {
  readonly current: string;
  readonly tabs: readonly {
    readonly id: string;
    readonly label: ComponentChildren;
    readonly href: string;
  }[];
}): VNode => (
  <nav class="tabs" aria-label="Parts of this view">
    {tabs.map(({ id, label, href }) => (
      <a key={id} href={href} aria-current={id === current ? "page" : undefined}>
        {label}
      </a>
    ))}
  </nav>
);

/** Stands for a list without items, with the command that fills it. */
export const Empty = ({
  title,
  call,
  children,
}: Children & { readonly title: string; readonly call?: Call | string | undefined }): VNode => (
  <div class="empty">
    <strong>
      <Words>{title}</Words>
    </strong>
    {children && (
      <p class="quiet">
        <Words>{children}</Words>
      </p>
    )}
    {call && <Command call={call} />}
  </div>
);

/** Shows loaded data, or why there is none. The page's own notice covers a node that does not answer. */
export function Shown<T>({
  of: { data, error },
  children,
}: {
  readonly of: Loaded<T>;
  readonly children: (data: T) => ComponentChildren;
}): VNode {
  const code = codeOf(error);
  const { name, group } = useContext(SubjectContext);
  const words = error === undefined ? "" : withNames(wordsOf(error), [name, group]);
  if (code === "forbidden") return <Empty title="This token may not see this" />;
  if (error !== undefined && code?.endsWith("not_found")) return <Empty title={words} />;
  return (
    <>
      {error !== undefined && code !== "unreachable" && (
        <p class="notice" role="alert">
          <Words>{words}</Words>
        </p>
      )}
      {data !== undefined && children(data)}
      {data === undefined && error === undefined && <p class="loading">Loading…</p>}
    </>
  );
}
