// Builds log entries in a write buffer, after the space for the write's frame header. They are written to disk from that
// buffer. Records are encoded once, in order of arrival. Sealing (closing) an entry sorts them into one batch per
// partition. Requests that arrive while a write is in flight share the next write, so batches grow with the load and need
// no linger timer. Each change is written between `open` and `close`. One that throws or outgrows its reservation is
// never closed, and the batcher then refuses all further work, so no caller can catch its way to a partial entry.

import { assert, InvariantError } from "../../../base/lib/assert.ts";
import { ByteWriter } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { copy, type Memory, memoryOf } from "../../../base/model/batches/layout.ts";
import { batchBytesAt } from "../../../base/model/batches/whole.ts";
import { putChunk } from "../../../base/model/chunk-codec.ts";
import {
  BATCH_FIELD_BYTES,
  BATCH_GUARD,
  CHUNK_COMMAND_BYTES,
} from "../../../base/model/command-codec.ts";
import type { ProduceRequest } from "../../../base/model/produce.ts";
import { putRecord, putVarint, type RecordSlice, recordSize } from "../../../base/model/record.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  type EntryHeader,
  FRAME_BYTES,
  newEntryHeader,
  type SealedWrite,
  type Slab,
  sealEntry,
  type TailBuffer,
} from "../../log/mod.ts";
import type { Consensus } from "../consensus.ts";
import { REPLICA_TUNING } from "../tuning.ts";
import type { SealedEntry } from "./apply.ts";

/** Bytes reserved at the end of a log entry for its padding. */
const PADDING_BYTES = 8;

/** The part of Raft that gives each new log entry its index and term. */
type Proposer = Pick<Consensus, "propose">;

/** Receives each log entry as soon as it is sealed (closed, with its index and term). */
interface SealedEntries {
  add(entry: SealedEntry): void;
}

/** Records of one partition in the log entry being built, or one whole batch. */
interface OpenChunk {
  readonly topicId: number;
  readonly partition: number;
  readonly baseOffset: number;
  /** For a whole batch, the size of its opened records; otherwise 0. */
  readonly batchBytes: number;
  count: number;
  bytes: number;
}

/** The only record of an open entry. Its bytes are valid until the next change. */
export type LoneRecord = RecordSlice & Pick<OpenChunk, "topicId" | "partition">;

/** Batches requests into log entries, and entries into disk writes. The entry and write being filled are called open. */
export class Batcher {
  /** Completed batches of log entries that wait to be written to the disk. */
  readonly queue: SealedWrite[] = [];
  /** Number of changes so far, most of which are requests. A rising count shows that more requests are arriving. */
  added = 0;
  readonly #tail: TailBuffer;
  readonly #writeBytesMax: number;
  readonly #entryDataBytesMax: number;
  readonly #consensus: Proposer;
  readonly #now: () => number;
  readonly #sealed: SealedEntries;
  /** The last log entry that was sealed: closed, and given its index and term. */
  #chain: ChainEnd;

  // The buffer in which the next disk write is being built.
  #slab: Slab | undefined;
  #writeStart = 0;
  /** The buffer position that the disk write being built must not pass, given the buffer size and the write size limit. */
  #writeLimit = 0;
  #writeEntries = 0;
  #writeFirstIndex = 0;
  #writePreviousChecksum = 0;
  /** Position in the write buffer at which the next log entry begins. */
  #entryStart = 0;

  // State of the log entry that is being built.
  #isOpen = false;
  #dataEnd = 0;
  #timestampMs = 0;
  #records = 0;
  #isLastEncoded = false;
  #chunks: OpenChunk[] = [];
  /** Bytes of their commands. */
  #chunkCommandBytes = 0;
  readonly #chunkOf = new Map<number, number>();
  /** Triples of batch number, start and end: byte ranges of the log entry's records in order of arrival, each with its partition's batch. */
  #runs: number[] = [];
  readonly #commands = new ByteWriter(4096);
  #commandCount = 0;
  readonly #header: EntryHeader = newEntryHeader();
  #scratch: Uint8Array | undefined;

  // The change that is being written, between `open` and `close`.
  #isChanging = false;
  /** What is left of its reservation. Negative during an addition, and for good after one has failed. */
  #leftBytes = 0;
  /** Number of chunks that the entry may have without a charge to the reservation. */
  #chunksFree = 0;
  #failed: InvariantError | undefined;

  /**
   * @param options.chain The last entry of the log.
   * @param options.writeBytesMax Maximum size of a disk write: what a new segment can hold.
   * @param options.entryDataBytesMax A log entry takes no more requests at this many bytes. One larger request still fits.
   * @param options.now Returns the timestamp for a new entry.
   */
  constructor(options: {
    readonly tail: TailBuffer;
    readonly chain: ChainEnd;
    readonly writeBytesMax: number;
    readonly entryDataBytesMax?: number;
    readonly consensus: Proposer;
    readonly now: () => number;
    readonly sealed: SealedEntries;
  }) {
    this.#tail = options.tail;
    this.#chain = options.chain;
    this.#writeBytesMax = options.writeBytesMax;
    this.#entryDataBytesMax = options.entryDataBytesMax ?? REPLICA_TUNING.entryDataBytesMax;
    this.#consensus = options.consensus;
    this.#now = options.now;
    this.#sealed = options.sealed;
  }

  /** The last log entry that was sealed: closed, and given its index and term. */
  get chain(): ChainEnd {
    return this.#chain;
  }

  /** Whether a log entry is being built, so that more requests can be added to it. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Whether no log entry waits to be submitted to the disk. */
  get isEmpty(): boolean {
    return !this.#isOpen && this.#slab === undefined && this.queue.length === 0;
  }

  /** Timestamp of the log entry that is being built. */
  get timestampMs(): number {
    assert(this.#isOpen, "An entry must be open");
    return this.#timestampMs;
  }

  /** Undefined for a record from Kafka's port, which may belong to a transaction. */
  get loneRecord(): LoneRecord | undefined {
    const [chunk] = this.#chunks;
    if (this.#records !== 1 || this.#isLastEncoded || !chunk || !this.#slab) return undefined;
    const { topicId, partition, baseOffset } = chunk;
    const [{ bytes }, end, timestampMs] = [this.#slab, this.#dataEnd, this.#timestampMs];
    return {
      topicId,
      partition,
      bytes,
      start: end - chunk.bytes,
      end,
      baseOffset,
      count: 1,
      timestampMs,
    };
  }

  /**
   * Begins a change, and reserves `bytes` in one log entry for its records and commands. They include `CHUNK_COMMAND_BYTES`
   * for each chunk after the first, and `BATCH_FIELD_BYTES` for a whole batch. Only hot paths call this: others use `Writes.add` or `Writes.together`.
   */
  open(bytes: number): void {
    this.assertWhole();
    this.#makeRoom(bytes);
    this.#isChanging = true;
    this.#leftBytes = bytes;
    this.#chunksFree = this.#chunks.length + 1;
  }

  /** Declares the change complete. Never call it in a `finally`. The entry stays open for other changes. */
  close(): void {
    this.#takeReservation();
    this.#isChanging = false;
    this.added += 1;
  }

  /** Throws an `InvariantError` if a change has begun and is not complete. */
  assertWhole(): void {
    if (this.#isChanging) throw this.#failure();
  }

  /** Returns what is left of the reservation. The change counts as failed until `#keepReservation`. */
  #takeReservation(): number {
    const leftBytes = this.#leftBytes;
    assert(this.#isChanging, "A change must reserve its bytes first");
    if (leftBytes < 0) throw this.#failure();
    this.#leftBytes = -1;
    return leftBytes;
  }

  #keepReservation(leftBytes: number): void {
    if (leftBytes >= 0) this.#leftBytes = leftBytes;
    else throw this.#failure(`A change wrote ${-leftBytes} bytes beyond its reservation`);
  }

  /** The first failure is repeated, because a caller may have swallowed it. */
  #failure(message = "A change was left unfinished in the middle of an entry"): InvariantError {
    this.#leftBytes = -1;
    this.#failed ??= new InvariantError(message);
    return this.#failed;
  }

  #makeRoom(bytes: number): void {
    if (this.#isOpen && this.#dataEnd - this.#entryStart - ENTRY_HEADER_BYTES > 0) {
      const data = this.#dataEnd - this.#entryStart - ENTRY_HEADER_BYTES + bytes;
      if (data > this.#entryDataBytesMax) this.seal();
    }
    const trailer = this.#isOpen ? this.#commands.length + this.#chunkCommandBytes : 0;
    const needed = bytes + trailer + CHUNK_COMMAND_BYTES + PADDING_BYTES;
    if (this.#isOpen && this.#slab !== undefined && this.#dataEnd + needed <= this.#writeLimit)
      return;
    if (this.#isOpen) this.seal();
    const fresh = ENTRY_HEADER_BYTES + bytes + CHUNK_COMMAND_BYTES + PADDING_BYTES;
    if (this.#slab !== undefined && this.#entryStart + fresh > this.#writeLimit) this.#closeWrite();
    if (this.#slab === undefined) this.#openWrite(FRAME_BYTES + fresh);
    this.#isOpen = true;
    this.#timestampMs = this.#now();
    this.#dataEnd = this.#entryStart + ENTRY_HEADER_BYTES;
    this.#records = 0;
  }

  #openWrite(bytes: number): void {
    const slab = this.#tail.slabFor(bytes);
    slab.pins += 1;
    this.#slab = slab;
    this.#writeStart = slab.used;
    this.#writeLimit = Math.min(slab.bytes.length, slab.used + this.#writeBytesMax);
    this.#entryStart = slab.used + FRAME_BYTES;
    this.#writeEntries = 0;
    this.#writePreviousChecksum = this.#chain.checksum;
  }

  /** Bytes that the records of a produce request take in a log entry. */
  static dataBytes(request: ProduceRequest): number {
    if (request.isEncoded) return request.body.length;
    const keyBytes = request.key === undefined ? -1 : request.key.length;
    const headersBytes = request.headers === undefined ? -1 : request.headers.length;
    const { ranges, traits } = request;
    if (ranges === undefined)
      return recordSize(keyBytes, headersBytes, request.body.length, traits);
    let bytes = 0;
    for (let i = 0; i < request.count; i++) {
      bytes += recordSize(
        keyBytes,
        headersBytes,
        (ranges[2 * i + 1] as number) - (ranges[2 * i] as number),
        traits,
      );
    }
    return bytes;
  }

  /** Adds a produce request's records to the log entry being built, in which `open` has reserved the space. */
  addRecords(
    topicId: number,
    partition: number,
    baseOffset: number,
    request: ProduceRequest,
  ): void {
    const leftBytes = this.#takeReservation();
    const slab = this.#slab;
    assert(slab !== undefined, "An entry must be open");
    const { key, headers, body, ranges, count, traits } = request;
    const start = this.#dataEnd;
    let at = start;
    if (request.isEncoded) {
      slab.bytes.set(body, at);
      at += body.length;
    } else if (ranges === undefined)
      at = putRecord(slab.bytes, at, key, headers, body, 0, body.length, traits);
    else at = putRanges(slab, at, request, ranges);
    this.#dataEnd = at;
    this.#records += count;
    this.#isLastEncoded = request.isEncoded === true;
    const chunksPaid = Math.max(this.#chunks.length, this.#chunksFree);
    const batchBytes = request.isEncoded ? batchBytesAt(body, 0) : 0;
    this.#addRun(topicId, partition, baseOffset, count, start, batchBytes);
    const chunkBytes = this.#chunks.length > chunksPaid ? CHUNK_COMMAND_BYTES : 0;
    const fieldBytes = batchBytes === 0 ? 0 : BATCH_FIELD_BYTES;
    this.#keepReservation(leftBytes - (at - start) - chunkBytes - fieldBytes);
  }

  #addRun(
    topicId: number,
    partition: number,
    baseOffset: number,
    count: number,
    start: number,
    batchBytes: number,
  ): void {
    const end = this.#dataEnd;
    const last = this.#chunks.length - 1;
    let at = this.#runs.length > 0 ? (this.#runs[this.#runs.length - 3] as number) : -1;
    let chunk = at < 0 ? undefined : this.#chunks[at];
    const key = topicId * 0x1_00_00 + partition;
    if (chunk === undefined || chunk.topicId !== topicId || chunk.partition !== partition) {
      // Fill the partition lookup map only when a second partition appears: most log entries have records of only one.
      const first = this.#chunks[0];
      if (last === 0 && first !== undefined)
        this.#chunkOf.set(first.topicId * 0x1_00_00 + first.partition, 0);
      at = last < 0 ? -1 : (this.#chunkOf.get(key) ?? -1);
      chunk = this.#chunks[at];
    }
    if (chunk === undefined || chunk.batchBytes > 0 || batchBytes > 0) {
      at = this.#chunks.length;
      chunk = { topicId, partition, baseOffset, batchBytes, count: 0, bytes: 0 };
      this.#chunks.push(chunk);
      this.#chunkCommandBytes += CHUNK_COMMAND_BYTES + (batchBytes === 0 ? 0 : BATCH_FIELD_BYTES);
      if (at > 0) this.#chunkOf.set(key, at);
    }
    assert(
      chunk.baseOffset + chunk.count === baseOffset,
      "The offsets of a chunk must have no gaps",
    );
    chunk.count += count;
    chunk.bytes += end - start;
    const runs = this.#runs.length;
    if (runs > 0 && this.#runs[runs - 3] === at && this.#runs[runs - 1] === start)
      this.#runs[runs - 1] = end;
    else this.#runs.push(at, start, end);
  }

  /** Appends a command to the log entry being built, in which `open` has reserved the space. */
  addCommand(write: (writer: ByteWriter) => void): void {
    const end = this.#commands.length + this.#takeReservation();
    write(this.#commands);
    this.#keepReservation(end - this.#commands.length);
    this.#commandCount += 1;
  }

  /** Appends the no-op log entry with which a new leader begins its term. */
  addNoOp(): void {
    if (this.#isOpen) this.seal();
    this.#makeRoom(0);
    this.#sealAs(ENTRY_KIND.noOp);
  }

  /** Closes the log entry being built, and gives it its index and term. @param isConfiguration Whether it is a membership change. */
  seal(isConfiguration = false): void {
    this.#sealAs(ENTRY_KIND.commands, isConfiguration);
  }

  #sealAs(kind: number, isConfiguration = false): void {
    this.assertWhole();
    const slab = this.#slab;
    assert(this.#isOpen && slab !== undefined, "An entry must be open");
    const dataStart = this.#entryStart + ENTRY_HEADER_BYTES;
    if (this.#runs.length > 3 * this.#chunks.length) this.#gather(slab, dataStart);
    let at = this.#dataEnd;
    let data = dataStart;
    for (const chunk of this.#chunks) {
      const checksum = crc32(slab.bytes.subarray(data, data + chunk.bytes));
      at += putChunk(
        slab.view,
        at,
        chunk.topicId,
        chunk.partition,
        chunk.baseOffset,
        chunk.count,
        chunk.bytes,
        checksum,
        chunk.batchBytes > 0 ? chunk.batchBytes + BATCH_GUARD : chunk.batchBytes,
      );
      data += chunk.bytes;
    }
    if (this.#commandCount > 0) slab.bytes.set(this.#commands.written(), at);
    at += this.#commands.length;
    const { index, term } = this.#consensus.propose(isConfiguration);
    const header = this.#header;
    header.previousChecksum = this.#chain.checksum;
    header.kind = kind;
    header.term = term;
    header.index = index;
    header.timestampMs = this.#timestampMs;
    header.dataBytes = this.#dataEnd - dataStart;
    header.commandBytes = at - this.#dataEnd;
    header.recordCount = this.#records;
    header.commandCount = this.#commandCount + this.#chunks.length;
    sealEntry(slab.bytes, slab.view, this.#entryStart, header);
    if (this.#writeEntries === 0) this.#writeFirstIndex = index;
    this.#writeEntries += 1;
    this.#chain = chainOf(header);
    this.#placed(slab, index);
    this.#entryStart += header.bytes;
    this.#forgetOpen();
  }

  #placed(slab: Slab, index: number): void {
    slab.pins += 1;
    this.#sealed.add({ index, bytes: slab.bytes, view: slab.view, at: this.#entryStart, slab });
  }

  #forgetOpen(): void {
    this.#isOpen = false;
    this.#chunks = [];
    this.#chunkCommandBytes = 0;
    this.#runs = [];
    // Clearing a map allocates its table anew.
    if (this.#chunkOf.size > 0) this.#chunkOf.clear();
    this.#commands.clear();
    this.#commandCount = 0;
  }

  /** Discards the log entry being built, which has no index yet. */
  dropOpen(): void {
    this.assertWhole();
    if (!this.#isOpen) return;
    this.#forgetOpen();
    if (this.#writeEntries === 0) this.#closeWrite();
  }

  /** Appends a log entry received from another node, unchanged. It must follow the last entry of this node's log. */
  addEntry(bytes: Uint8Array, at: number, header: EntryHeader): void {
    assert(!this.#isOpen, "A node that receives entries must have no open entry of its own");
    assert(
      header.previousChecksum === this.#chain.checksum && header.index === this.#chain.index + 1,
      "Entry %s must follow %s in the chain of checksums",
      header.index,
      this.#chain.index,
    );
    if (this.#slab !== undefined && this.#entryStart + header.bytes > this.#writeLimit)
      this.#closeWrite();
    if (this.#slab === undefined) this.#openWrite(FRAME_BYTES + header.bytes);
    const slab = this.#slab;
    assert(slab !== undefined, "A write must be open");
    slab.bytes.set(bytes.subarray(at, at + header.bytes), this.#entryStart);
    if (this.#writeEntries === 0) this.#writeFirstIndex = header.index;
    this.#writeEntries += 1;
    this.#chain = chainOf(header);
    this.#placed(slab, header.index);
    this.#entryStart += header.bytes;
  }

  /**
   * For a log truncation: removes every entry after `end` that was not submitted to the disk. `first` is the first removed
   * entry. The caller unpins the write buffers of the removed entries.
   */
  cut(end: ChainEnd, first: SealedEntry): void {
    assert(!this.#isOpen, "Entries must be truncated only while none is open");
    this.#chain = end;
    const isIn = (slab: Slab, from: number, to: number): boolean =>
      first.slab === slab && first.at >= from && first.at < to;
    if (this.#slab !== undefined && isIn(this.#slab, this.#writeStart, this.#entryStart)) {
      this.#writeEntries = first.index - this.#writeFirstIndex;
      this.#entryStart = first.at;
      if (this.#writeEntries === 0) this.#closeWrite();
      return;
    }
    this.#writeEntries = 0;
    if (this.#slab !== undefined) this.#closeWrite();
    const at = this.queue.findIndex((write) => isIn(write.slab, write.start, write.end));
    const cut = this.queue[at];
    this.queue.length = Math.max(at, 0);
    if (cut === undefined || first.index === cut.firstIndex) return;
    const entryCount = first.index - cut.firstIndex;
    this.queue.push({ ...cut, end: first.at, entryCount, chain: end });
  }

  /** Reorders the records of the log entry being built, so that those of each partition are contiguous. */
  #gather(slab: Slab, dataStart: number): void {
    const bytes = this.#dataEnd - dataStart;
    const keptBytes = this.#entryDataBytesMax;
    this.#scratch ??= new Uint8Array(keptBytes);
    // Nobody counts this memory, so that of a large request must not stay.
    const scratch = bytes <= keptBytes ? this.#scratch : this.#tail.temporary(bytes);
    // Within one buffer a run moves without a view of its own, which would cost more than the copy.
    const hasRoom = 2 * bytes <= scratch.length;
    scratch.set(slab.bytes.subarray(dataStart, this.#dataEnd));
    const next: number[] = [];
    let at = dataStart;
    for (const chunk of this.#chunks) {
      next.push(at);
      at += chunk.bytes;
    }
    for (let i = 0; i < this.#runs.length; i += 3) {
      const chunk = this.#runs[i] as number;
      const start = (this.#runs[i + 1] as number) - dataStart;
      const end = (this.#runs[i + 2] as number) - dataStart;
      const to = next[chunk] as number;
      if (hasRoom) scratch.copyWithin(bytes + to - dataStart, start, end);
      else slab.bytes.set(scratch.subarray(start, end), to);
      next[chunk] = to + end - start;
    }
    if (hasRoom) slab.bytes.set(scratch.subarray(bytes, 2 * bytes), dataStart);
  }

  /** Returns the next write for the disk. If no write is queued, first closes the log entry and the write that are being built. */
  take(): SealedWrite | undefined {
    if (this.queue.length === 0) {
      if (this.#isOpen) this.seal();
      if (this.#slab !== undefined) this.#closeWrite();
    }
    return this.queue[0];
  }

  #closeWrite(): void {
    const slab = this.#slab;
    assert(slab !== undefined && !this.#isOpen, "A write must be closed after its last entry");
    this.#slab = undefined;
    slab.pins -= 1;
    if (this.#writeEntries === 0) return;
    slab.used = this.#entryStart;
    this.queue.push({
      slab,
      start: this.#writeStart,
      end: this.#entryStart,
      entryCount: this.#writeEntries,
      firstIndex: this.#writeFirstIndex,
      previousChecksum: this.#writePreviousChecksum,
      chain: this.#chain,
    });
  }
}

/**
 * Writes a record for each range of a request's body; returns the position after them. `putRecord` would make a view of
 * each value, which costs more than the copy.
 */
function putRanges(
  into: Memory,
  start: number,
  { key, headers, body, count, traits }: ProduceRequest,
  ranges: ArrayLike<number>,
): number {
  const [{ bytes }, source] = [into, memoryOf(body)];
  // The records are equal up to the length of their value, which is the last byte of an empty one.
  const headEnd = putRecord(bytes, start, key, headers, body, 0, 0, traits) - 1;
  let at = start;
  for (let i = 0; i < count; i++) {
    const from = ranges[2 * i] as number;
    const to = ranges[2 * i + 1] as number;
    at = putVarint(bytes, copy(into, start, headEnd, into, at), to - from);
    at = copy(source, from, to, into, at);
  }
  return at;
}
