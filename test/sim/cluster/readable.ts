// What a reader of a simulated cluster may get beside transactions, according to the ledger.

import { RecordCursor, type RecordSlice } from "../../../src/base/model/record.ts";
import { claim } from "../shadow.ts";
import type { LedgerPartition, LedgerRecord } from "./ledger.ts";

/** A transaction of Kafka's, as far as the committed entries have decided it. */
export interface Verdict {
  state: "open" | "committed" | "aborted";
}

type Owned = { readonly transaction?: Verdict | undefined };

export const isAborted = (record: Owned | undefined): boolean =>
  record?.transaction?.state === "aborted";

/** The offset of the first record of an open transaction, or the end. */
export function stableEndOf(records: readonly Owned[]): number {
  const offset = records.findIndex(({ transaction }) => transaction?.state === "open");
  return offset < 0 ? records.length : offset;
}

/** Checks what a read has returned from `offset` on. Returns the ledger's record for each offset, also for the holes. */
export function checkedRead(
  { records }: LedgerPartition,
  slices: readonly RecordSlice[],
  offset: number,
  where: string,
): LedgerRecord[] {
  const cursor = new RecordCursor();
  let next = offset;
  const passTo = (end: number): void => {
    for (; next < end; next++) claim(isAborted(records[next]), `${where} has a hole at ${next}`);
  };
  for (const slice of slices) {
    const end = slice.baseOffset + slice.count;
    claim(slice.baseOffset <= next && end > next, `${where} does not go on at ${next}`);
    for (cursor.open(slice).skipTo(next); cursor.next(); next++) {
      passTo(cursor.offset);
      const { produce, place = 0, transaction, copiedFor, timeMs } = records[next] ?? {};
      const value = slice.bytes.subarray(cursor.valueStart, cursor.valueEnd);
      claim(
        produce?.isRecord(place, value, cursor) === true,
        `${where} has at ${next} not what produce ${produce?.id} put there`,
      );
      const codec = copiedFor === undefined ? produce.codec : 0;
      claim(cursor.codec === codec, `${where} has at ${next} codec ${cursor.codec}, not ${codec}`);
      claim(
        cursor.timestampMs === timeMs,
        `${where} has at ${next} the time ${cursor.timestampMs}, not ${timeMs}`,
      );
      const eventMs = produce.eventMs[place] ?? -1;
      claim(
        copiedFor !== undefined || cursor.eventTimeMs === eventMs,
        `${where} has at ${next} the event time ${cursor.eventTimeMs}, not ${eventMs}`,
      );
      const { state = "committed" } = transaction ?? {};
      claim(state === "committed", `${where} shows ${next}, which is ${state}`);
    }
    claim(cursor.offset + 1 === end, `${where} is broken at ${next}`);
    passTo(end);
  }
  return records.slice(offset, next);
}
