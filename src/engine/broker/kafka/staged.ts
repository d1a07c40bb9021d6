// What the leader holds in memory of one open transaction of Kafka: its batches and the positions of groups.

import { encodeText } from "../../../base/lib/bytes.ts";
import { openedBytes } from "../../../base/model/batches/open.ts";
import { CHUNK_COMMAND_BYTES } from "../../../base/model/command-codec.ts";
import type { EncodedBatch } from "../../../base/model/produce.ts";
import { PRODUCER_BATCHES_MAX, SEQUENCE_MAX } from "../../../base/model/producer-codec.ts";
import { partitionKey } from "../../log/mod.ts";
import { GroupCommits } from "../groups/group-commits.ts";
import type { NamedPartition, Position } from "../groups/kafka-groups.ts";
import { ADVANCE_RESERVED_BYTES } from "./sequences.ts";

/** Approximate memory of the objects of a batch or a position. */
const OVERHEAD_BYTES = 512;

/** A batch of a transaction, with the bytes of its values for the metrics. */
export type StagedBatch = Readonly<EncodedBatch> & { readonly valueBytes: number };

/** The name of a group's position in a partition. */
export const nameOfPosition = (group: string, { topic, partition }: NamedPartition): string =>
  `${topic} ${partition} ${group}`;

/** The content of an open transaction. */
export class Staged {
  /** When the transaction times out, by the monotonic clock. */
  readonly deadlineMs: number;
  /** The space that the commit needs in its log entry. */
  entryBytes: number;
  /** The batches of each partition, in their order. No list is empty. */
  readonly partitions = new Map<number, StagedBatch[]>();
  /** The positions of each group, by `nameOfPosition`. */
  readonly groups = new Map<string, Map<string, Position>>();
  #objects = 1;

  constructor(deadlineMs: number, entryBytes: number) {
    this.deadlineMs = deadlineMs;
    this.entryBytes = entryBytes;
  }

  get memoryBytes(): number {
    return this.entryBytes + this.#objects * OVERHEAD_BYTES;
  }

  /** How a batch relates to the transaction's earlier batches in its partition. */
  check(batch: EncodedBatch): "first" | "next" | "repeat" | "gap" {
    const earlier = this.partitions.get(partitionKey(batch.topicId, batch.partition)) ?? [];
    const last = earlier.at(-1);
    if (last === undefined) return "first";
    if (batch.sequence === ((last.sequence + last.count) & SEQUENCE_MAX)) return "next";
    const isRepeat = earlier
      .slice(-PRODUCER_BATCHES_MAX)
      .some(({ sequence, count }) => sequence === batch.sequence && count === batch.count);
    return isRepeat ? "repeat" : "gap";
  }

  /** Adds a copy of a batch's records, which will share one chunk with the others of their partition. */
  addBatch(batch: EncodedBatch, valueBytes: number): void {
    const key = partitionKey(batch.topicId, batch.partition);
    const batches = this.partitions.get(key) ?? [];
    if (batches.length === 0) this.entryBytes += CHUNK_COMMAND_BYTES + ADVANCE_RESERVED_BYTES;
    this.partitions.set(key, batches);
    const body = new Uint8Array(openedBytes(batch.body));
    batches.push({ ...batch, body, valueBytes });
    this.entryBytes += body.length;
    this.#objects += 1;
  }

  /** Adds a copy of a position, or replaces the group's earlier one in that partition. */
  addPosition(group: string, position: Position): void {
    const positions = this.groups.get(group) ?? new Map<string, Position>();
    const name = nameOfPosition(group, position);
    const earlier = positions.get(name);
    this.groups.set(group, positions);
    positions.set(name, { ...position, metadata: new Uint8Array(position.metadata) });
    this.entryBytes += position.metadata.length - (earlier?.metadata.length ?? 0);
    if (earlier !== undefined) return;
    this.entryBytes += GroupCommits.bytesOf(encodeText(group));
    this.#objects += 1;
  }
}
