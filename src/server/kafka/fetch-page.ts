// The records of one reply to Fetch: reads them, copies whole batches, converts the others, and keeps them within the limits.

import { limits } from "../../base/config/mod.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { AT } from "../../base/model/batches/layout.ts";
import { factsOf, packedCodecOf } from "../../base/model/batches/whole.ts";
import type { RecordSlice } from "../../base/model/record.ts";
import { type ColdPartitions, type Held, Overtaken } from "../serving/mod.ts";
import type { ConnectionCall } from "./api.ts";
import { BatchWriter, type HoleForm } from "./batches/batch-writer.ts";
import { compressBatches } from "./batches/compress.ts";
import { buffers } from "./buffers.ts";
import { CODE, codeOf } from "./codes.ts";
import { servedCodecs } from "./compression.ts";
import { leaderEpochOf, stampEpoch } from "./epochs.ts";
import { type Found, isFound, type Wanted } from "./fetch-wait.ts";
import { scanRecords } from "./scan.ts";
import type { Asked, Range } from "./shared-ranges.ts";
import * as tuning from "./tuning.ts";
import {
  type Given,
  int16,
  int32,
  int64,
  lentBytes,
  listOf,
  nullable,
  since,
  struct,
  type ValueOf,
  withDefault,
} from "./wire/fields.ts";

/** A partition in a reply. */
export const PARTITION = struct({
  index: int32,
  error: int16,
  endOffset: withDefault(-1, int64),
  stableOffset: withDefault(-1, int64),
  startOffset: since(5, withDefault(-1, int64)),
  aborted: nullable(listOf({ producerId: int64, firstOffset: int64 })),
  preferredReplica: since(11, withDefault(-1, int32)),
  records: withDefault(new Uint8Array(0), nullable(lentBytes)),
});

/** What a handler gives of it. `holeEnd` is not sent: it is where a read has ended that found only offsets without records. */
export type PartitionReply = Given<ValueOf<typeof PARTITION>> & {
  readonly holeEnd?: number | undefined;
};

/** What decides the bytes of batches besides their records. */
interface Form {
  readonly isAppendTime: boolean;
  readonly codecs: readonly number[];
  readonly epoch: number;
  readonly holeForm: HoleForm;
  /** A larger whole batch is opened, so that a part of it fits the reader's limits. */
  readonly wholeBytesMax: number;
}

/** The conversion of one range. */
interface Plan {
  readonly capacity: number;
  readonly convert: () => Promise<Range>;
  readonly asked?: Asked;
}

/** A reply may take one of this many shares of the free memory for replies. */
const FREE_SHARES = 8;
/** About the bytes by which a record is larger in a batch than in the log. */
const RECORD_GROWTH_BYTES = 4;

/** About how many bytes a partition has from the wanted offset on. */
const bytesAhead = ({ count, startOffset, nextOffset, bytes }: Wanted): number =>
  count === 0 ? 0 : count * (bytes / (nextOffset - startOffset) + RECORD_GROWTH_BYTES);

/** The records of one reply, within its limit and the node's memory for replies. */
class Page {
  /** The partitions that have more whole batches than it has taken, from where it has left off. */
  readonly behind: Found[] = [];
  readonly #call: ConnectionCall;
  readonly #bytesMax: number;
  readonly #held: Held;
  readonly #cold: ColdPartitions;
  #bytes = 0;
  /** Its bytes before compression. */
  #plainBytes = 0;
  /** The size of the last whole batch. With less room, further partitions would probably be read in vain. */
  #batchBytes = 0;

  constructor(call: ConnectionCall, bytesMax: number, cold: ColdPartitions) {
    this.#call = call;
    this.#cold = cold;
    const { replyMemory } = call.serving;
    const { scope } = call.grant;
    // Replies get smaller as memory gets scarce, so that a few clients that do not read cannot take all of it.
    const share = Math.max(limits.CONSUME_STEP_BYTES, replyMemory.freeFor(scope) / FREE_SHARES);
    this.#bytesMax = Math.min(bytesMax, limits.CONSUME_BYTES_MAX, Math.floor(share));
    this.#held = replyMemory.hold(scope, 0, () => this.release());
  }

  /** The connection counts what it cannot send at once. */
  release(): void {
    this.#held.release();
  }

  /**
   * Reads a partition. The client's limits count compressed bytes, which are known only afterwards. So each round reads what
   * would fit uncompressed, and rounds follow until half of the room is used.
   * @param plainBytesMax No further round begins after this many bytes before compression.
   */
  async read(wanted: Found, plainBytesMax: number): Promise<PartitionReply> {
    if (this.#cold.isWaiting(wanted.topic, wanted.index, wanted.offset))
      return withoutRecords(wanted);
    const enough = this.#bytes + Math.min(wanted.maxBytes, this.#bytesMax - this.#bytes) / 2;
    const plainEnough = this.#plainBytes + plainBytesMax;
    // A batch that needs most of the reply would never be sent while an earlier partition has a few records each time.
    const room = Math.max(this.#bytesMax - this.#bytes, this.#bytesMax / 2);
    const wholeBytesMax = Math.min(wanted.maxBytes, room);
    const first = await this.#round(wanted, wholeBytesMax);
    const parts = [first.records];
    for (let { rest } = first; rest && this.#bytes < enough && this.#plainBytes < plainEnough; ) {
      if (!this.hasRoom) break;
      // The next fetch gets the error of a later round.
      const round = await this.#round(rest, wholeBytesMax);
      parts.push(round.records);
      rest = round.rest;
    }
    const records = parts.length === 1 ? first.records : Buffer.concat(parts);
    return { ...withoutRecords(wanted), error: first.error, records, holeEnd: first.holeEnd };
  }

  /** `rest` is what is still wanted, if compression has left room for it. */
  async #round(
    wanted: Found,
    wholeBytesMax: number,
  ): Promise<{ error: number; records: Uint8Array; rest?: Found; holeEnd?: number }> {
    const { topic, nextOffset } = wanted;
    const bytesMax = Math.min(wanted.maxBytes, this.#bytesMax - this.#bytes);
    const { asked, capacity, convert } = this.#plan(wanted, bytesMax, wholeBytesMax);
    this.#held.add(capacity);
    const range = await (asked === undefined ? convert() : this.#call.ranges.get(asked, convert));
    const { error, records, next, plainBytes } = range;
    if (range.origin !== undefined) this.#held.taken(Math.max(0, capacity - records.length));
    this.#count(topic.id, range);
    this.#plainBytes += plainBytes;
    this.#bytes += records.length;
    this.#batchBytes = range.batchBytes;
    if (range.count === 0 && records.length > 0) return { error, records, holeEnd: next };
    if (next === nextOffset) return { error, records };
    const rest = { ...wanted, offset: next, count: Math.min(wanted.count, nextOffset - next) };
    if (records.length < plainBytes)
      return { error, records, rest: { ...rest, maxBytes: wanted.maxBytes - records.length } };
    if (range.batchBytes > 0) this.behind.push({ ...rest, maxBytes: bytesMax });
    return { error, records };
  }

  /** Copies the batches that the reader's next fetch will probably ask for, while it decodes those of the last. */
  async readAhead(wanted: Found): Promise<void> {
    const { topic, index, offset, maxBytes } = wanted;
    if (topic.refusal !== undefined || topic.isCold(index, offset)) return;
    const { asked, convert } = this.#plan(wanted, maxBytes, maxBytes);
    if (asked !== undefined) await this.#call.ranges.readAhead(asked, convert);
  }

  /** How to convert a range, and how to ask for it if it may be kept. */
  #plan(wanted: Found, bytesMax: number, wholeBytesMax: number): Plan {
    const { broker, signal: reader } = this.#call;
    const { topic, holeForm } = wanted;
    const capacity = Math.max(0, Math.min(bytesMax, Math.ceil(1.1 * bytesAhead(wanted)) + 256));
    const { isAppendTime, mayHaveHoles } = broker.topicSettings(topic.id);
    const codecs = servedCodecs(this.#call, topic.id);
    const epoch = leaderEpochOf(broker);
    const form: Form = { isAppendTime, codecs, epoch, holeForm, wholeBytesMax };
    const convert = (): Promise<Range> => this.#convert(wanted, form, bytesMax, capacity);
    // Compaction could remove a record from a range that is kept.
    if (mayHaveHoles || capacity < tuning.POOLED_BYTES_MIN) return { capacity, convert };
    return { capacity, convert, asked: { ...wanted, reader, bytesMax, form: keyOf(form) } };
  }

  #count(topicId: number, { records, count, valueBytes, unpackedBytes, origin }: Range): void {
    const { serving, stats } = this.#call;
    const traffic = serving.traffic.of(topicId);
    traffic.recordsOut += count;
    traffic.bytesOut += valueBytes;
    if (origin === "shared") stats.sharedBytes += records.length;
    if (unpackedBytes === 0) return;
    stats.compression.inputBytes += unpackedBytes;
    stats.compression.outputBytes += records.length;
  }

  async #convert(wanted: Found, form: Form, bytesMax: number, capacity: number): Promise<Range> {
    const { topic, index, offset, nextOffset } = wanted;
    const writer = new BatchWriter(form.isAppendTime, capacity, form.codecs);
    // The first record of a reply is sent whatever its size, so that a client always gets on.
    const isFirst = (): boolean => this.#bytes + writer.length === 0;
    let error: number = CODE.none;
    let [next, count, valueBytes, batchBytes, savedBytes] = [offset, 0, 0, 0, 0];
    const addBatch = (batch: RecordSlice): boolean => {
      batchBytes = batch.end - batch.start;
      if (!writer.addBatch(batch, bytesMax)) return false;
      const facts = factsOf(batch);
      next = batch.baseOffset + batch.count;
      count += batch.count;
      valueBytes += facts.valueBytes;
      savedBytes += AT.records + facts.unpackedBytes - batchBytes;
      return true;
    };
    try {
      const reached = await scanRecords(this.#call, {
        topic,
        partition: index,
        from: offset,
        to: nextOffset,
        cold: this.#cold,
        visit: (cursor) => {
          if (!writer.add(cursor, isFirst() ? Infinity : bytesMax)) return false;
          next = cursor.offset + 1;
          count += 1;
          valueBytes += cursor.valueEnd - cursor.valueStart;
          return true;
        },
        batches: { wants: (batch) => staysWhole(batch, form), visit: addBatch },
        bytesWanted: () => {
          const left = bytesMax - writer.length;
          const isWorthIt = left > tuning.FETCH_SLACK_SHARE * bytesMax && left >= batchBytes;
          return Math.max(isFirst() ? 1 : 0, isWorthIt ? left : 0);
        },
      });
      // A later record moves a consumer past a hole too, but the scan may have stopped in the hole to wait for the bucket.
      const isHeldUp = count === 0 && topic.isCold(index, reached);
      if (reached > next && (reached === nextOffset || isHeldUp)) {
        writer.passHole(next, reached, form.holeForm, isFirst() ? Infinity : bytesMax);
        next = reached;
      }
    } catch (failure) {
      if (!(failure instanceof DamagedRecords || failure instanceof Overtaken)) throw failure;
      if (writer.length === 0)
        error = failure instanceof Overtaken ? codeOf(failure.refusal) : CODE.storageError;
    }
    this.#held.add(Math.max(0, writer.length - capacity));
    const plain = writer.finish();
    const [plainBytes, { hasCodecs }] = [plain.length, writer];
    const records = hasCodecs ? await this.#compress(plain, capacity) : plain;
    stampEpoch(records, form.epoch);
    const unpackedBytes = hasCodecs || savedBytes > 0 ? plainBytes + savedBytes : 0;
    return { error, records, next, count, valueBytes, plainBytes, unpackedBytes, batchBytes };
  }

  /** Compresses batches, and counts the result in place of their buffer. */
  async #compress(plain: Uint8Array, capacity: number): Promise<Uint8Array> {
    this.#held.add(plain.length);
    const records = await compressBatches(plain);
    buffers.giveBack(plain);
    this.#held.taken(Math.max(capacity, plain.length) + plain.length - records.length);
    return records;
  }

  /** Whether another partition's records may be read. */
  get hasRoom(): boolean {
    const left = Math.min(
      this.#bytesMax - this.#bytes,
      limits.CONSUME_BYTES_MAX - this.#plainBytes,
    );
    return (
      this.#bytes === 0 ||
      (left > this.#batchBytes && this.#call.serving.replyMemory.hasRoom(this.#call.grant.scope))
    );
  }
}

/** The limit of whole batches is left out: a range that fits a reader suits it. */
const keyOf = ({ isAppendTime, codecs, epoch, holeForm }: Form): string =>
  `${isAppendTime} ${codecs} ${epoch} ${holeForm}`;

/** Whether a reader would get the records of a batch in its codec, and can wait for room for all of it. */
const staysWhole = (batch: RecordSlice, { codecs, wholeBytesMax }: Form): boolean =>
  codecs[factsOf(batch).codec] === packedCodecOf(batch) && batch.end - batch.start <= wholeBytesMax;

const withoutRecords = ({
  index,
  error,
  startOffset,
  nextOffset,
  writtenOffset,
}: Wanted): PartitionReply => ({
  index,
  error,
  startOffset,
  endOffset: writtenOffset,
  stableOffset: nextOffset,
});

const hasRecords = (one: Wanted): one is Found => isFound(one) && one.offset < one.nextOffset;

/** Reads the partitions of a reply, in their order, until it has `bytesMax`. */
export async function readPage(
  call: ConnectionCall,
  bytesMax: number,
  wanted: readonly Wanted[],
  cold: ColdPartitions,
): Promise<PartitionReply[]> {
  const readable = wanted.filter(hasRecords).length;
  if (readable === 0) return wanted.map(withoutRecords);
  // Nothing may come between this check and the first reservation, or all who have waited would take the same room.
  const { replyMemory } = call.serving;
  const { scope } = call.grant;
  while (!replyMemory.hasRoom(scope) && !call.signal.aborted) await replyMemory.room(scope);
  const page = new Page(call, bytesMax, cold);
  const replies: PartitionReply[] = [];
  const share = limits.CONSUME_BYTES_MAX / readable / 2;
  try {
    for (const one of wanted)
      replies.push(
        hasRecords(one) && page.hasRoom ? await page.read(one, share) : withoutRecords(one),
      );
  } finally {
    page.release();
  }
  if (page.behind.length > 0)
    call.afterReply(() => {
      readAhead(call, page.behind, cold).catch((error: unknown) => call.fail(error));
    });
  return replies;
}

/** The shared ranges count what is read ahead, so this page is only a frame for the conversions. */
async function readAhead(
  call: ConnectionCall,
  behind: readonly Found[],
  cold: ColdPartitions,
): Promise<void> {
  const page = new Page(call, 0, cold);
  try {
    for (const wanted of behind) if (!call.signal.aborted) await page.readAhead(wanted);
  } finally {
    page.release();
  }
}
