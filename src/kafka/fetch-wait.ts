// The wait of a Fetch until its partitions have as many bytes as the client wants.

import { limits } from "../config/mod.ts";
import { DamagedRecords } from "../lib/fatal.ts";
import { type HeldTopic, Overtaken } from "../serving/mod.ts";
import type { Call } from "./api.ts";
import { AT } from "./batches/layout.ts";
import { CODE } from "./codes.ts";
import type { Located } from "./locate.ts";
import { scanRecords } from "./scan.ts";

/** A partition of a request, as the node's state has it now. */
export interface Wanted extends Located {
  readonly index: number;
  readonly offset: number;
  readonly maxBytes: number;
  /** The number of readable records from the offset on, at most. */
  readonly count: number;
}

/** A partition of a request that this node can read. */
export type Found = Wanted & { readonly topic: HeldTopic };

/** Whether this node can read a partition. */
export const isFound = (one: Wanted): one is Found => one.error === CODE.none;

/** With more partitions, a waiting fetch listens to their topics: that wakes it more often, and takes less memory. */
const WATCHED_PARTITIONS_MAX = 256;
/** The bytes of a record in a batch besides its key, value and headers, at least. */
const RECORD_BYTES_MIN = 7;

/**
 * Waits until a request has an error or `minBytes` of records, or until `untilMs`, a `performance.now()`.
 * @param look Finds the request's partitions.
 */
export async function waitForBytes(
  call: Call,
  look: () => Wanted[],
  minBytes: number,
  untilMs: number,
): Promise<Wanted[]> {
  const { longPolls, lifecycle } = call.serving;
  /** For each partition, the offset up to which its records are counted in `missing`. */
  const countedTo: number[] = [];
  let missing = minBytes;
  for (;;) {
    const wanted = look();
    const leftMs = untilMs - performance.now();
    if (leftMs <= 0 || missing <= 0 || lifecycle.isStopping || call.signal.aborted) return wanted;
    if (wanted.length === 0 || !wanted.every(isFound)) return wanted;
    if (wanted.reduce((sum, one) => sum + bytesAtLeast(one), 0) >= minBytes) return wanted;
    let hasCounted = false;
    for (const [i, one] of wanted.entries()) {
      const from = countedTo[i] ?? one.offset;
      if (missing <= 0 || one.count === 0 || from >= one.nextOffset) continue;
      if (countedTo[i] === undefined) missing -= AT.records;
      missing -= await bytesFrom(call, one, from, missing);
      countedTo[i] = one.nextOffset;
      hasCounted = true;
    }
    // Records may have come during the count.
    if (hasCounted) continue;
    const waited = await longPolls.wait(call.signal, leftMs, (wake) => watch(call, wanted, wake));
    if (!waited.ok) return wanted;
  }
}

const bytesAtLeast = ({ count }: Wanted): number =>
  count === 0 ? 0 : AT.records + count * RECORD_BYTES_MIN;

/** Counts the bytes of the records from an offset on, up to `enough`. Records that are hard to read count as enough. */
async function bytesFrom(call: Call, one: Found, from: number, enough: number): Promise<number> {
  const { topic, index: partition, nextOffset: to } = one;
  if (topic.isCold(partition, from)) return enough;
  let bytes = 0;
  try {
    await scanRecords(call, {
      topic,
      partition,
      from,
      to,
      visit: ({ keyStart, keyEnd, valueStart, valueEnd, headersStart, headersEnd }) => {
        const keyBytes = keyStart < 0 ? 0 : keyEnd - keyStart;
        bytes += RECORD_BYTES_MIN + keyBytes + valueEnd - valueStart + headersEnd - headersStart;
        // No reply is larger, so more is not worth waiting for.
        if (bytes >= limits.CONSUME_BYTES_MAX) bytes = Math.max(bytes, enough);
        return bytes < enough;
      },
      bytesWanted: () => enough - bytes,
    });
  } catch (error) {
    // The read of the reply meets the same error, and reports it.
    if (error instanceof DamagedRecords || error instanceof Overtaken) return enough;
    throw error;
  }
  return bytes;
}

/** Calls `wake` when a partition gets a record. Returns a function that cancels the call. */
function watch({ broker }: Call, wanted: readonly Found[], wake: () => void): () => void {
  const cancels =
    wanted.length <= WATCHED_PARTITIONS_MAX
      ? wanted.map((one) => one.topic.onRecords(one.index, one.nextOffset, wake))
      : [...new Set(wanted.map(({ topic }) => topic.id))].map((id) => broker.onAnyRecord(id, wake));
  return () => {
    for (const cancel of cancels) cancel();
  };
}
