// The partitions of a topic, and the groups and queues that read it.

import type { VNode } from "preact";
import { href } from "../../address.ts";
import { counted, recordsIn, size, whole } from "../../format.ts";
import { groupsCall } from "../../groups.ts";
import { useReply } from "../../loading.ts";
import { type Fields, path, withJson } from "../../node.ts";
import { FormButton } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Badge, Bar, Card, Empty, Shown } from "../../parts/layout.tsx";
import { Pager, Table } from "../../parts/table.tsx";
import { isCompacted } from "./note.ts";

/** The number of readable offsets of a partition that are not aborted. */
export const recordsOf = ({
  start_offset: start,
  next_offset: next,
  aborted = 0,
}: Fields): number => next - start - aborted;

/** The number of offsets behind open transactions. No page counts them yet, but a deletion takes them too. */
export const unreadableIn = (partitions: readonly Fields[]): number =>
  partitions.reduce((sum, one) => sum + (one.open_transaction?.held_records ?? 0), 0);

const offsetsBefore = (partition: Fields, offset: number): number =>
  partition === undefined
    ? 0
    : Math.max(0, Math.min(offset, partition.next_offset) - partition.start_offset);

const DeleteRecords = ({ topic }: { readonly topic: Fields }): VNode => (
  <FormButton
    opener="Delete records"
    label="Delete"
    needs="admin"
    call={({ partition, offset }) =>
      withJson("/broker/delete-before", {
        topic: topic.topic,
        partition: Number(partition),
        before_offset: Number(offset),
      })
    }
    warning={({ partition, offset }) =>
      `This deletes ${recordsIn(offsetsBefore(topic.partition_details[Number(partition)], Number(offset)))} of partition ${partition}: all before offset ${offset}, also those that a group has not read.`
    }
    done={({ deleted_count: count }) => `Deleted ${recordsIn(count)}`}
  >
    <Field label="Partition" name="partition" type="number" value={0} isRequired />
    <Field
      label="Before offset"
      name="offset"
      type="number"
      isRequired
      hint="The record at this offset stays."
    />
  </FormButton>
);

function Readers({ topic }: { readonly topic: string }): VNode {
  const call = groupsCall({ topic });
  const all = useReply(call);
  // Only a leader knows the groups that have never committed. Every node has the others.
  const committed = useReply(
    all.error === undefined ? undefined : groupsCall({ topic, members: 0 }),
  );
  const viewOf = ({ mode }: Fields): string => (mode === "queue" ? "queues" : "groups");
  return (
    <Card title="Groups and queues" call={call} isFlush>
      <Shown of={all.error === undefined ? all : committed}>
        {({ groups, next_after: next }) =>
          groups.length === 0 ? (
            <Empty
              title="No group reads this topic"
              call={withJson(path`/broker/groups/${topic}/billing/reset`, { to: "earliest" })}
            />
          ) : (
            <>
              <Table<Fields>
                label="Groups and queues"
                rows={groups}
                keyOf={({ group }) => group}
                columns={[
                  {
                    label: "Name",
                    kind: "wide",
                    cell: (one) => <a href={href([viewOf(one), topic, one.group])}>{one.group}</a>,
                  },
                  {
                    label: "Kind",
                    cell: ({ mode = "group" }) => (
                      <Badge tone={mode === "queue" ? "info" : undefined}>{mode}</Badge>
                    ),
                  },
                  { label: "Lag", kind: "number", cell: ({ lag }) => counted(lag, "record") },
                ]}
              />
              {next !== null && (
                <Pager
                  note={`Only the first ${groups.length} are shown`}
                  links={[
                    ["All groups", href(["groups"], { topic })],
                    ["All queues", href(["queues"], { topic })],
                  ]}
                />
              )}
            </>
          )
        }
      </Shown>
    </Card>
  );
}

/** The tab. */
export function Partitions({ topic }: { readonly topic: Fields }): VNode {
  const { topic: name, partition_details: partitions } = topic;
  const most = Math.max(...partitions.map(recordsOf));
  return (
    <>
      <Card
        title="Partitions"
        call={{ path: path`/broker/topics/${name}` }}
        actions={<DeleteRecords topic={topic} />}
        isFlush
      >
        <Table<Fields>
          label="Partitions"
          rows={partitions}
          keyOf={({ partition }) => partition}
          columns={[
            {
              label: "Partition",
              cell: ({ partition }) => (
                <a href={href(["topics", name], { partition })}>Partition {partition}</a>
              ),
            },
            {
              label: "Share",
              kind: "wide",
              isMinor: true,
              cell: (one) => <Bar share={recordsOf(one) / most} />,
            },
            {
              label: isCompacted(topic) ? "Offsets" : "Records",
              kind: "number",
              cell: (one) => whole(recordsOf(one)),
            },
            { label: "Size", kind: "number", isMinor: true, cell: ({ bytes }) => size(bytes) },
            { label: "First offset", kind: "number", cell: (one) => whole(one.start_offset) },
            { label: "Next offset", kind: "number", cell: (one) => whole(one.next_offset) },
          ]}
        />
      </Card>
      <Readers topic={name} />
    </>
  );
}
