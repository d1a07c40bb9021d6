// The nodes and the busiest topics, as the overview lists them.

import type { VNode } from "preact";
import type { Call } from "../../../../../client/mod.ts";
import { href } from "../../address.ts";
import { counted, moment, short, size } from "../../format.ts";
import type { Fields } from "../../node.ts";
import { Badge, Bar, Card, Empty, type Tone } from "../../parts/layout.tsx";
import { Table } from "../../parts/table.tsx";

const TOPICS_SHOWN = 7;
const SHARE_HIGH = 0.85;
const TONES: Readonly<Record<string, Tone>> = { ready: "good", behind: "warn", down: "bad" };
const FIRST_RECORD = { path: "/broker/topics/orders/produce", body: '{"item":"lamp"}' };

const Use = ({
  label,
  share,
  words,
}: {
  readonly label: string;
  readonly share: number;
  readonly words: string;
}): VNode => (
  <div>
    <small>
      {label} <b>{words}</b>
    </small>
    <Bar share={share} tone={share > SHARE_HIGH ? "warn" : undefined} />
  </div>
);

function Member({ node }: { readonly node: Fields }): VNode {
  const { node_id: id, http_addr: url, disk_free_bytes: free, memory_bytes: memory } = node;
  const ends = node.certificate_ends_ms;
  return (
    <li id={`node-${id}`} tabIndex={-1}>
      <div class="who">
        <strong title={ends === null ? undefined : `Certificates valid until ${moment(ends)}`}>
          {/^https?:\/\//.test(url) ? <a href={url}>{id}</a> : id}
        </strong>
        <small>
          {[node.role, node.version].filter(Boolean).join(" · ")}
          {node.lag_entries > 0 && ` · ${counted(node.lag_entries, "entry", "entries")} behind`}
        </small>
        <Badge tone={TONES[node.state]}>{node.state}</Badge>
      </div>
      {free !== null && (
        <Use label="Disk" share={1 - free / node.disk_bytes} words={`${size(free)} free`} />
      )}
      {memory !== null && (
        <Use label="Memory" share={memory / node.memory_limit_bytes} words={size(memory)} />
      )}
    </li>
  );
}

/** The members of the cluster. */
export const Nodes = ({
  nodes,
  call,
}: {
  readonly nodes: readonly Fields[];
  readonly call: Call;
}): VNode => (
  <Card title="Nodes" call={call} isFlush>
    <ul class="nodes" aria-label="Nodes">
      {nodes.map((node) => (
        <Member key={node.node_id} node={node} />
      ))}
    </ul>
  </Card>
);

/** The topics with the most writes and reads. */
export const Busiest = ({
  topics,
  call,
}: {
  readonly topics: readonly Fields[];
  readonly call: Call;
}): VNode => (
  <Card title="Busiest topics" call={call} isFlush>
    {topics.length === 0 ? (
      <Empty title="No topics yet" call={FIRST_RECORD} />
    ) : (
      <Table
        label="Busiest topics"
        rows={topics.slice(0, TOPICS_SHOWN)}
        keyOf={({ topic }) => topic}
        columns={[
          {
            label: "Topic",
            kind: "wide",
            cell: ({ topic }) => <a href={href(["topics", topic])}>{topic}</a>,
          },
          { label: "Writes/s", kind: "number", cell: (row) => short(row.writes_per_second) },
          { label: "Reads/s", kind: "number", cell: (row) => short(row.reads_per_second) },
        ]}
      />
    )}
  </Card>
);
