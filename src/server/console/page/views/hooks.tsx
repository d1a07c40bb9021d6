// The webhooks that the node receives: the last event of each, and what this node has refused.

import type { ComponentChildren, VNode } from "preact";
import type { Hook, HookPage } from "../../../http/schemas/reply-types.ts";
import { type Address, href } from "../address.ts";
import { counted, moment, relative, whole } from "../format.ts";
import { useReply } from "../loading.ts";
import { named, sentenceOf } from "../names.ts";
import { queryOf } from "../node.ts";
import { Badge, Card, Empty, Page, Shown } from "../parts/layout.tsx";
import { type Column, Pager, Table } from "../parts/table.tsx";
import { Words } from "../parts/words.tsx";
import { useProblems } from "../problems.ts";
import { ROOT } from "../root.ts";

/** Each request may search the hooks' topics. */
const EVERY_MS = 10_000;

const REASONS: Readonly<Record<keyof Hook["refused"], string>> = {
  signature: "wrong signature",
  age: "signed time out of range",
  body: "unfit body",
  crowded: "too many at once",
  not_stored: "could not be stored",
};

const refusedOf = ({ refused }: Hook): number => Object.values(refused).reduce((a, b) => a + b);

function lastEventOf(hook: Hook): VNode {
  const { topic, last_event: event, searched_to_ms: searchedMs } = hook;
  if (event !== null) {
    const { partition, offset, timestamp_ms: timeMs } = event;
    return (
      <a href={href(["topics", topic], { partition, offset })} title={moment(timeMs)}>
        {relative(timeMs)}
      </a>
    );
  }
  if (hook.searched_all) return <span class="quiet">none kept</span>;
  const acceptedMs = hook.last_accepted_ms;
  if (acceptedMs !== null)
    return (
      <span
        title={`The search of the topic ended early. This node accepted a request at ${moment(acceptedMs)}`}
      >
        {relative(acceptedMs)}, here
      </span>
    );
  if (searchedMs === null) return <span class="quiet">not known</span>;
  return (
    <span class="quiet" title={`The topic was searched back to ${moment(searchedMs)}`}>
      none since {relative(searchedMs)}
    </span>
  );
}

const COLUMNS: readonly Column<Hook>[] = [
  { label: "Hook", kind: "wide", cell: ({ name }) => <span title={name}>{name}</span> },
  { label: "Scheme", isMinor: true, cell: ({ scheme }) => scheme },
  {
    label: "Topic",
    isMinor: true,
    cell: ({ topic }) => (
      <a class="key quiet" href={href(["topics", topic])}>
        {topic}
      </a>
    ),
  },
  { label: "Last event", cell: lastEventOf },
  { label: "Stored", kind: "number", isMinor: true, cell: ({ stored }) => whole(stored) },
  { label: "Repeats", kind: "number", isMinor: true, cell: ({ repeats }) => whole(repeats) },
  {
    label: "Refused",
    kind: "number",
    cell: (hook) =>
      refusedOf(hook) === 0 ? (
        <span class="quiet">0</span>
      ) : (
        <Badge tone={hook.refused_in_a_row > 0 ? "bad" : "warn"}>{whole(refusedOf(hook))}</Badge>
      ),
  },
];

function refusalsOf({
  refused,
  refused_in_a_row: row,
  last_refusal: last,
}: Hook): ComponentChildren {
  if (last === null) return undefined;
  const reasons = Object.entries(REASONS).flatMap(([reason, words]) => {
    const count = refused[reason as keyof typeof REASONS];
    return count === 0 ? [] : `${words}: ${whole(count)}`;
  });
  return (
    <>
      <p>
        Last refusal <time title={moment(last.time_ms)}>{relative(last.time_ms)}</time>:{" "}
        {last.message}.
      </p>
      <p class="quiet">
        {row > 0 ? `${counted(row, "refusal")} in a row` : "A request was accepted since"} ·{" "}
        {reasons.join(" · ")} ·{" "}
        <a href={`${ROOT}/docs/guides/webhooks#when-a-hook-refuses`}>What to do</a>
      </p>
    </>
  );
}

/** Whose counts these are, and since when. */
function originOf({ node_id: node, hooks }: HookPage): string {
  const times = hooks.map(({ counted_since_ms: ms }) => ms);
  const sinceMs = Math.min(...times);
  const later = Math.max(...times) - sinceMs > 1000 ? ", or since a hook was added" : "";
  const since = `since ${moment(sinceMs)}${later}`;
  return node === null
    ? `Requests are counted in the node's memory, ${since}.`
    : `Requests are counted by node ${named(node)} alone, ${since}. Each node shows those that have reached it. Last events are those of the whole cluster.`;
}

/** The view. */
export function HooksView({ query: { after } }: Address): VNode {
  const call = { path: `/broker/hooks${queryOf({ after })}` };
  const loaded = useReply<HookPage>(call, EVERY_MS);
  const problems = useProblems().filter(({ code }) => code.startsWith("hook_"));
  return (
    <Page title="Hooks" note="Webhooks that other services send to this node.">
      {problems.map((problem) => (
        <p key={problem.message} class="notice warn">
          <Words>{sentenceOf(problem)}</Words>
        </p>
      ))}
      <Card title="All hooks" call={call} isFlush>
        <Shown of={loaded}>
          {(page) =>
            page.hooks.length === 0 ? (
              <Empty title="No hooks">
                This node has none for a topic that the token may read.{" "}
                <a href={`${ROOT}/docs/guides/webhooks#receiving-webhooks`}>Define a hook</a>
              </Empty>
            ) : (
              <>
                <Table
                  label="Hooks"
                  rows={page.hooks}
                  keyOf={({ name }) => name}
                  columns={COLUMNS}
                  detail={refusalsOf}
                />
                <Pager
                  note={<Words>{originOf(page)}</Words>}
                  links={[
                    ["First", after && href(["hooks"])],
                    [
                      "Next",
                      page.next_after === null
                        ? undefined
                        : href(["hooks"], { after: page.next_after }),
                    ],
                  ]}
                />
              </>
            )
          }
        </Shown>
      </Card>
    </Page>
  );
}
