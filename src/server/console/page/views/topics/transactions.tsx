// The open Kafka transactions that hold back the readers of a topic, each with a button that aborts it.

import type { VNode } from "preact";
import { counted } from "../../format.ts";
import { named } from "../../names.ts";
import { type Fields, path, withJson } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import { Card } from "../../parts/layout.tsx";
import { Table } from "../../parts/table.tsx";

/** Younger transactions are ordinary, and their card would come and go with each refresh. */
const SHOWN_AFTER_MS = 5000;

const Abort = ({ open }: { readonly open: Fields }): VNode => {
  const { transactional_id: id, started_ms: startedMs } = open;
  return (
    <Action
      label="Abort"
      needs="admin"
      call={() =>
        withJson("/admin/kafka/transactions/abort", { transactional_id: id, started_ms: startedMs })
      }
      warning={`The records that ${named(id)} has written in this transaction are discarded in all topics, and its producer is fenced.`}
      done={() => `Aborted the transaction of ${named(id)}`}
    />
  );
};

/** The card; nothing while no transaction has been open for some seconds. */
export function OpenTransactions({ topic }: { readonly topic: Fields }): VNode | null {
  const all: readonly Fields[] = topic.partition_details.flatMap(
    ({ open_transaction: open }: Fields) => (open?.age_ms >= SHOWN_AFTER_MS ? [open] : []),
  );
  const ids = [...new Set(all.map(({ transactional_id: id }) => id))];
  const rows = ids.map((id) => {
    const own = all.filter((one) => one.transactional_id === id);
    return { ...own[0], held_records: own.reduce((sum, one) => sum + one.held_records, 0) };
  });
  if (rows.length === 0) return null;
  return (
    <Card title="Open transactions" call={{ path: path`/broker/topics/${topic.topic}` }} isFlush>
      <Table<Fields>
        label="Open transactions"
        rows={rows}
        keyOf={({ transactional_id: id }) => id}
        columns={[
          { label: "Transactional id", kind: "wide", cell: ({ transactional_id: id }) => id },
          {
            label: "Open for",
            kind: "number",
            cell: ({ age_ms: ms }) => counted(Math.floor(ms / 1000), "second"),
          },
          {
            label: "Holds back",
            kind: "number",
            cell: ({ held_records: count }) => counted(count, "record"),
          },
          { label: "Action", cell: (open) => <Abort open={open} /> },
        ]}
      />
    </Card>
  );
}
