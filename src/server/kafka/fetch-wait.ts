// The wait of a Fetch until its partitions have as many bytes as the client wants.

import { limits } from "../../base/config/mod.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { AT } from "../../base/model/batches/layout.ts";
import { plainBytesOf } from "../../base/model/batches/whole.ts";
import { Overtaken, type PinnedTopic, type ReaderClass, type Subscribe } from "../serving/mod.ts";
import type { Call, ConnectionCall } from "./api.ts";
import { type HoleForm, MARKER_BYTES } from "./batches/batch-writer.ts";
import { CODE } from "./codes.ts";
import type { Located } from "./locate.ts";
import { scanRecords } from "./scan.ts";
import { REST_MS } from "./tuning.ts";

/** A partition of a request, as the node's state has it now. */
export interface Wanted extends Located {
  readonly index: number;
  readonly askedOffset: number;
  /** Where the read begins: at `askedOffset`, or at the end of a hole that is known to begin there. */
  readonly offset: number;
  readonly maxBytes: number;
  /** The number of readable records from the offset on, at most. */
  readonly count: number;
  readonly holeForm: HoleForm;
}

/** A partition of a request that this node can read. */
export type Found = Wanted & { readonly topic: PinnedTopic };

/** Whether this node can read a partition. */
export const isFound = (one: Wanted): one is Found => one.error === CODE.none;

/** With more partitions, a waiting fetch gives each topic a byte per partition. That takes less memory, but each write looks at it. */
const WATCHED_PARTITIONS_MAX = 32;
/** The memory of the wait for one partition. */
const WATCH_BYTES = 256;
/** The bytes of a record in a batch besides its key, value and headers, at least. */
const RECORD_BYTES_MIN = 7;

/** What a Fetch waits for. */
export interface Wait {
  readonly minBytes: number;
  /** Its end, as `performance.now()`. */
  readonly untilMs: number;
  /** The memory of the request. If there is no room for it, it does not wait. */
  readonly keptBytes: number;
  readonly readerClass: ReaderClass;
}

/** Whether a request that has no records may wait for them now. */
export const mayWait = ({ serving, signal }: Call, { minBytes, untilMs }: Wait): boolean =>
  minBytes > 0 && untilMs > performance.now() && !serving.lifecycle.isStopping && !signal.aborted;

/** Waits for a record, or for the end of the wait. Resolves to false at once if there is no room, and then the connection pauses. */
export async function waitOnce(
  call: ConnectionCall,
  watch: Watch,
  wait: Wait,
  hasRecords = false,
): Promise<boolean> {
  const { serving, grant, signal } = call;
  const leftMs = Math.max(1, wait.untilMs - performance.now());
  const hasWaited =
    call.keep(wait.keptBytes + watch.bytes) &&
    (
      await serving.longPolls.wait(
        grant.scope,
        signal,
        leftMs,
        watch.begin,
        wait.readerClass,
        hasRecords,
      )
    ).ok;
  if (hasWaited) call.renewGrant();
  else call.rest(Math.min(leftMs, REST_MS));
  return hasWaited;
}

/**
 * Waits until a request has an error or enough bytes of records, or until its wait ends.
 * @param findPartitions Finds the request's partitions.
 */
export async function waitForBytes(
  call: ConnectionCall,
  findPartitions: () => Wanted[],
  wait: Wait,
): Promise<Wanted[]> {
  const { minBytes } = wait;
  /** For each partition, the offset up to which its records are counted in `missing`. */
  const countedTo: number[] = [];
  let missing = minBytes;
  for (;;) {
    const wanted = findPartitions();
    if (missing <= 0 || !mayWait(call, wait)) return wanted;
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
    const watch = watchOf(call, wanted);
    const hasRecords = wanted.some(({ count }) => count > 0);
    // The partitions as they are now take more memory than the request, and are found anew after the wait.
    wanted.length = 0;
    if (!(await waitOnce(call, watch, wait, hasRecords))) return findPartitions();
  }
}

function bytesAtLeast({ count, holeForm, offset, nextOffset }: Wanted): number {
  if (count > 0) return AT.records + count * RECORD_BYTES_MIN;
  // A client that does not move past an empty batch would ask again at once.
  return holeForm === "marker" && offset < nextOffset ? MARKER_BYTES : 0;
}

/** Counts the bytes of the records from an offset on, up to `enough`. Records that are hard to read count as enough. */
async function bytesFrom(call: Call, one: Found, from: number, enough: number): Promise<number> {
  const { topic, index: partition, nextOffset: to } = one;
  if (topic.isCold(partition, from)) return enough;
  let bytes = 0;
  const count = (more: number): boolean => {
    bytes += more;
    // No reply is larger, so more is not worth waiting for.
    if (bytes >= limits.CONSUME_BYTES_MAX) bytes = Math.max(bytes, enough);
    return bytes < enough;
  };
  try {
    await scanRecords(call, {
      topic,
      partition,
      from,
      to,
      visit: ({ keyStart, keyEnd, valueStart, valueEnd, headersStart, headersEnd }) => {
        const keyBytes = keyStart < 0 ? 0 : keyEnd - keyStart;
        return count(
          RECORD_BYTES_MIN + keyBytes + valueEnd - valueStart + headersEnd - headersStart,
        );
      },
      batches: {
        wants: () => true,
        visit: (batch) => count(plainBytesOf(batch)),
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

/** `begin` calls `wake` when one of some partitions gets a record. `bytes` is its memory. */
interface Watch {
  readonly bytes: number;
  readonly begin: Subscribe;
}

/** Some partitions of a topic. */
interface Watched {
  readonly topic: PinnedTopic;
  readonly partitions: readonly { readonly index: number }[];
}

function watchOf(call: Call, wanted: readonly Found[]): Watch {
  if (wanted.length <= WATCHED_PARTITIONS_MAX)
    return joined(
      wanted.map(
        ({ topic, index, nextOffset }) =>
          (wake) =>
            topic.onRecords(index, nextOffset, wake),
      ),
      0,
    );
  const byTopic = Map.groupBy(wanted, ({ topic }) => topic);
  return watchOfTopics(
    call,
    Array.from(byTopic, ([topic, partitions]) => ({ topic, partitions })),
  );
}

/** Watches partitions for records that come from now on, with a byte for each partition of their topics. */
export function watchOfTopics({ broker }: Call, watched: readonly Watched[]): Watch {
  const byId = new Map<number, Uint8Array>();
  let bytes = 0;
  for (const { topic, partitions } of watched) {
    if (!byId.has(topic.id)) bytes += topic.partitions;
    const marks = byId.getOrInsertComputed(topic.id, () => new Uint8Array(topic.partitions));
    for (const { index } of partitions) marks[index] = 1;
  }
  return joined(
    Array.from(byId, ([id, marks]) => onTopic(broker, id, marks)),
    bytes,
  );
}

function joined(all: readonly Subscribe[], bytes: number): Watch {
  const begin: Subscribe = (wake) => {
    const cancels = all.map((subscribe) => subscribe(wake));
    return () => {
      for (const cancel of cancels) cancel();
    };
  };
  return { bytes: bytes + all.length * WATCH_BYTES, begin };
}

/** A closure inside the loop would keep the loop's partitions in memory. */
const onTopic =
  (broker: Call["broker"], id: number, partitions: Uint8Array): Subscribe =>
  (wake) =>
    broker.onAnyRecord(id, wake, partitions);
