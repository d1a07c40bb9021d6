// Decides whether a reader below the start offset of a partition is refused or goes on, and remembers the refused readers
// for the operator. A reader that has stopped with the error asks only once, so one refusal is enough for a problem.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Broker } from "../../engine/broker/mod.ts";

/** A refusal counts for so long, unless it is of a group's commit: that counts until the group has moved. */
const REMEMBERED_MS = 3_600_000;
const READERS_MAX = 1000;

type Partitions = Pick<Broker, "topicById" | "records" | "groupOffsets" | "groupStart">;

/** Where a reader wants to go on. */
export interface ReadStart {
  readonly topicId: number;
  readonly partition: number;
  readonly offset: number;
  /** Set if the offset is the position of this group. */
  readonly group?: string | undefined;
}

/** Whether retention has deleted a record at or after an offset. */
export const hasLost = (broker: Partitions, { topicId, partition, offset }: ReadStart): boolean =>
  offset < (broker.records.deletionMarks(topicId, partition)?.expiredTo ?? 0);

/** Like `hasLost`, but also if the log does not say why a deleted offset is gone, as in a rocket topic. */
export const mayHaveLost = (broker: Partitions, start: ReadStart): boolean =>
  start.offset <
    (broker.records.deletionMarks(start.topicId, start.partition)?.knownFrom ?? Infinity) ||
  hasLost(broker, start);

/** A topic whose readers were refused, with the group if they read from its commit. */
export interface LostReader extends ReadStart {
  readonly topic: string;
}

/** The readers that this node has refused because retention has passed them. */
export class LostReaders {
  readonly #readers = new Map<string, ReadStart & { readonly atMs: number }>();
  readonly #broker: () => Partitions | undefined;
  readonly #now: () => number;

  constructor(broker: () => Partitions | undefined, now: () => number = () => performance.now()) {
    this.#broker = broker;
    this.#now = now;
  }

  /** Returns the refusal of a read below the start offset, and remembers the reader if it has lost a record. */
  refuse(start: ReadStart, startOffset: number): Refusal {
    const broker = this.#broker();
    const { topicId, partition, offset, group } = start;
    const isLost = broker !== undefined && hasLost(broker, start);
    const key = JSON.stringify([topicId, group]);
    const isPosition = offset > 0 || group !== undefined;
    if (isLost && isPosition && (this.#readers.size < READERS_MAX || this.#readers.has(key)))
      this.#readers.set(key, { ...start, atMs: this.#now() });
    const end = isLost ? broker.records.deletionMarks(topicId, partition)?.expiredTo : undefined;
    const lastOffset = (end ?? startOffset) - 1;
    const range = `the offsets ${offset} to ${lastOffset} of partition ${partition}`;
    const way =
      group === undefined
        ? `read from offset ${startOffset}`
        : `reset group ${group} to earliest in that partition`;
    return refuse(
      "offset_out_of_range",
      `${isLost ? `Retention has deleted records at ${range}` : `The topic no longer has ${range}`}. To go on without them, ${way}, or read with strict=0`,
      { partition, lost_from: offset, lost_to: lastOffset, first_offset: startOffset },
    );
  }

  /** Forgets the readers that no longer count, and returns the others. */
  review(): readonly LostReader[] {
    const broker = this.#broker();
    if (broker === undefined) return [];
    const readers: LostReader[] = [];
    for (const [key, reader] of this.#readers) {
      const { topicId, group, atMs } = reader;
      const topic = broker.topicById(topicId)?.name;
      const [start] =
        group === undefined
          ? [reader].filter(() => this.#now() - atMs < REMEMBERED_MS)
          : passedPositionsOf(broker, topicId, group);
      if (topic === undefined || start === undefined) this.#readers.delete(key);
      else readers.push({ ...start, topic });
    }
    return readers;
  }
}

/** The partitions in which retention has passed the position of a group. */
const passedPositionsOf = (broker: Partitions, topicId: number, group: string): ReadStart[] =>
  broker
    .groupOffsets(topicId, group)
    .flatMap((committed = -1, partition) => {
      const offset = committed < 0 ? broker.groupStart(topicId, partition, group) : committed + 1;
      return offset === undefined ? [] : [{ topicId, partition, offset, group }];
    })
    .filter((start) => hasLost(broker, start));
