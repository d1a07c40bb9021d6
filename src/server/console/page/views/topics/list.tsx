// The list of topics, a page at a time, and the form that creates one.

import type { VNode } from "preact";
import type { Call } from "../../../../../client/mod.ts";
import { type Address, go, href } from "../../address.ts";
import { counted, inWords, short, size, whole } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named } from "../../names.ts";
import { type Fields, queryOf, withJson } from "../../node.ts";
import { FormButton, type Values } from "../../parts/action.tsx";
import { Field, Search } from "../../parts/field.tsx";
import { Badge, Card, Empty, Page, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { keptOf, parsed, UNLIMITED } from "./retention.ts";

const PAGE_TOPICS = 100;

function createCall({ name = "", partitions, ttl }: Values): Call {
  const ttlMs = parsed("ttl_ms", ttl);
  return withJson("/broker/topics?if_absent=1", {
    name,
    ...(partitions && { partitions: Number(partitions) }),
    ...(ttlMs > 0 && { retention: { ttl_ms: ttlMs } }),
  });
}

const NewTopic = (): VNode => (
  <FormButton
    opener="New topic"
    label="Create topic"
    needs="admin"
    isPrimary
    call={createCall}
    done={({ topic }, { ttl }) => {
      const ttlMs = parsed("ttl_ms", ttl);
      const kept =
        ttlMs > 0 && ttlMs < UNLIMITED ? `, and keeps records for ${inWords(ttlMs)}` : "";
      return `The topic ${named(topic)} is ready${kept}`;
    }}
  >
    <Field label="Name" name="name" isRequired hint="Letters, digits, and . _ -" />
    <Field
      label="Partitions"
      name="partitions"
      type="number"
      value={8}
      hint="Can grow later, but not shrink."
    />
    <Field label="Keep records for" name="ttl" placeholder="default" hint="Like 12 h or 7 d." />
  </FormButton>
);

const rate = (perSecond = 0): VNode => (
  <span class={perSecond === 0 ? "quiet" : ""}>{short(perSecond)}</span>
);

/** Only the leader knows the records of a topic in memory, and any node answers the list. */
const isUnknown = ({ mode, records }: Fields): boolean => mode === "rocket" && records === 0;

const COLUMNS: readonly Column<Fields>[] = [
  {
    label: "Topic",
    kind: "wide",
    cell: ({ topic, mode, closed }) => (
      <>
        <a href={href(["topics", topic])}>{topic}</a>{" "}
        {mode === "rocket" && <Badge>in memory</Badge>}
        {closed && <Badge>closed</Badge>}
      </>
    ),
  },
  { label: "Writes/s", kind: "number", cell: (topic) => rate(topic.writes_per_second) },
  {
    label: "Reads/s",
    kind: "number",
    isMinor: true,
    cell: (topic) => rate(topic.reads_per_second),
  },
  {
    label: "Records",
    kind: "number",
    cell: (topic) => (isUnknown(topic) ? "–" : whole(topic.records)),
  },
  {
    label: "Size",
    kind: "number",
    isMinor: true,
    cell: (topic) => (isUnknown(topic) ? "–" : size(topic.bytes)),
  },
  { label: "Partitions", kind: "number", isMinor: true, cell: ({ partitions }) => partitions },
  { label: "Retention", isMinor: true, cell: (topic) => keptOf(topic).join(", ") },
];

/** The topics that the token covers. */
export function TopicList({ query: { q, after } }: Address): VNode {
  const call = {
    path: `/broker/topics${queryOf({ brief: 1, limit: PAGE_TOPICS, contains: q, after })}`,
  };
  const search = (
    <Search label="Search topics" value={q} onSearch={(text) => go(["topics"], { q: text })} />
  );
  return (
    <Page title="Topics" note="Ordered, durable logs of records." actions={<NewTopic />}>
      <Card actions={search} call={call} isFlush>
        <Shown of={useReply(call)}>
          {({ topics, total, truncated }) =>
            total === 0 && q ? (
              <Empty title="No topic has such a name" />
            ) : total === 0 ? (
              <Empty
                title="No topics yet"
                call={{ path: "/broker/topics/orders/produce", body: '{"item":"widget"}' }}
              >
                A topic is created with its first record.
              </Empty>
            ) : (
              <>
                <Table
                  label="Topics"
                  rows={topics}
                  keyOf={({ topic }) => topic}
                  columns={COLUMNS}
                />
                <Pager
                  note={`${topics.length < total ? `${topics.length} of ` : ""}${counted(total, "topic")}`}
                  links={[
                    ["First", after && href(["topics"], { q })],
                    [
                      "Next",
                      truncated ? href(["topics"], { q, after: topics.at(-1)?.topic }) : undefined,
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
