// Turns the records of one partition into the batches of a reply to Fetch: copies whole batches, and converts the others.

import { AT } from "../../base/model/batches/layout.ts";
import { metadataOf, packedCodecOf } from "../../base/model/batches/whole.ts";
import type { RecordCursor, RecordSlice } from "../../base/model/record.ts";
import { Overtaken, type PinnedTopic } from "../serving/mod.ts";
import { BatchWriter, type HoleForm } from "./batches/batch-writer.ts";
import { CODE, codeOf } from "./codes.ts";
import type { Found } from "./fetch-wait.ts";
import type { Scan, Scanned } from "./scan.ts";
import type { Range } from "./shared-ranges.ts";
import { FETCH_SLACK_SHARE } from "./tuning.ts";

/** What decides the bytes of batches besides their records. */
export interface Form {
  readonly isAppendTime: boolean;
  readonly codecs: readonly number[];
  readonly epoch: number;
  readonly holeForm: HoleForm;
  /** A larger whole batch is opened, so that a part of it fits the reader's limits. */
  readonly wholeBytesMax: number;
}

/** The room that the conversions of a reply share while they run. */
export interface ByteBudget {
  left: number;
  /** Whether the reply has no batch yet. Its first record is sent whatever its size, so that a client always gets on. */
  isEmpty: boolean;
}

/** About the bytes by which a record is larger in a batch than in the log. */
export const RECORD_GROWTH_BYTES = 4;

/** The scan of one partition for a reply. */
export class Conversion implements Scan {
  readonly topic: PinnedTopic;
  readonly partition: number;
  readonly from: number;
  readonly to: number;
  readonly form: Form;
  readonly batches = {
    /** A reader must get the records of a batch in its codec, and be able to wait for room for all of it. */
    wants: (batch: RecordSlice): boolean =>
      this.form.codecs[metadataOf(batch).codec] === packedCodecOf(batch) &&
      batch.end - batch.start <= this.form.wholeBytesMax,
    visit: (batch: RecordSlice): boolean => this.#addBatch(batch),
  };
  /** Made with the first record, because many partitions of a wide reply may get none. */
  #writer: BatchWriter | undefined;
  readonly #budget: ByteBudget;
  readonly #bytesMax: number;
  #capacity: number;
  #next: number;
  #count = 0;
  #valueBytes = 0;
  #batchBytes = 0;
  #savedBytes = 0;

  /** @param capacity The size with which its buffer begins. */
  constructor(wanted: Found, form: Form, budget: ByteBudget, capacity: number) {
    this.topic = wanted.topic;
    this.partition = wanted.index;
    this.from = wanted.offset;
    this.to = wanted.nextOffset;
    this.form = form;
    this.#budget = budget;
    this.#bytesMax = Math.min(wanted.maxBytes, budget.left);
    this.#capacity = capacity;
    this.#next = wanted.offset;
  }

  visit(cursor: RecordCursor): boolean {
    const writer = this.#open();
    const { length } = writer;
    if (!writer.add(cursor, this.#budget.isEmpty ? Infinity : this.#limit(length))) return false;
    this.#used(writer.length - length);
    this.#next = cursor.offset + 1;
    this.#count += 1;
    this.#valueBytes += cursor.valueEnd - cursor.valueStart;
    return true;
  }

  /** In an archive a partition gets all its records at once, and far more than an equal share of the room. */
  expect(slices: readonly RecordSlice[]): void {
    if (this.#writer !== undefined) return;
    let bytes: number = AT.records;
    for (const { start, end, count } of slices) bytes += end - start + RECORD_GROWTH_BYTES * count;
    this.#capacity = Math.max(this.#capacity, Math.min(bytes, this.#limit(0)));
  }

  bytesWanted(): number {
    const length = this.#writer?.length ?? 0;
    const left = this.#limit(length) - length;
    const isWorthIt = left > FETCH_SLACK_SHARE * this.#bytesMax && left >= this.#batchBytes;
    return Math.max(this.#budget.isEmpty ? 1 : 0, isWorthIt ? left : 0);
  }

  /** Ends the batches. Those that name a codec are not compressed yet, and none has its leader epoch. */
  finish({ offset: reached, error: failure }: Scanned): Range & { readonly hasCodecs: boolean } {
    // A later record moves a consumer past a hole too, but the scan may have stopped in the hole to wait for the bucket.
    const isHeldUp = this.#count === 0 && this.topic.isCold(this.partition, reached);
    if (failure === undefined && reached > this.#next && (reached === this.to || isHeldUp)) {
      const writer = this.#open();
      const { length } = writer;
      const bytesMax = this.#budget.isEmpty ? Infinity : this.#limit(length);
      writer.passHole(this.#next, reached, this.form.holeForm, bytesMax);
      this.#used(writer.length - length);
      this.#next = reached;
    }
    const records = this.#writer?.finish() ?? NO_RECORDS;
    const hasCodecs = this.#writer?.hasCodecs ?? false;
    const code = failure instanceof Overtaken ? codeOf(failure.refusal) : CODE.storageError;
    return {
      error: failure === undefined || records.length > 0 ? CODE.none : code,
      records,
      next: this.#next,
      count: this.#count,
      valueBytes: this.#valueBytes,
      plainBytes: records.length,
      unpackedBytes: hasCodecs || this.#savedBytes > 0 ? records.length + this.#savedBytes : 0,
      batchBytes: this.#batchBytes,
      hasCodecs,
    };
  }

  #addBatch(batch: RecordSlice): boolean {
    const writer = this.#open();
    this.#batchBytes = batch.end - batch.start;
    if (!writer.addBatch(batch, this.#limit(writer.length))) return false;
    this.#used(this.#batchBytes);
    const metadata = metadataOf(batch);
    this.#next = batch.baseOffset + batch.count;
    this.#count += batch.count;
    this.#valueBytes += metadata.valueBytes;
    this.#savedBytes += AT.records + metadata.unpackedBytes - this.#batchBytes;
    return true;
  }

  #open(): BatchWriter {
    this.#writer ??= new BatchWriter(this.form.isAppendTime, this.#capacity, this.form.codecs);
    return this.#writer;
  }

  /** The size up to which its batches may grow from `length`. */
  #limit(length: number): number {
    return Math.min(this.#bytesMax, length + this.#budget.left);
  }

  #used(bytes: number): void {
    this.#budget.left -= bytes;
    if (bytes > 0) this.#budget.isEmpty = false;
  }
}

const NO_RECORDS = new Uint8Array(0);
