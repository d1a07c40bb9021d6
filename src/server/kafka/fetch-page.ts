// The records of one reply to Fetch: chooses the order of its partitions, and keeps them within the limits. Those with small
// chunks are read in one pass over the log. Those with large ones are read one by one, and may be shared with other readers.

import { limits } from "../../base/config/mod.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../base/model/record.ts";
import { type ColdPartitions, type ReplyReservation, WaitingLine } from "../serving/mod.ts";
import type { ConnectionCall } from "./api.ts";
import { compressBatches } from "./batches/compress.ts";
import { buffers } from "./buffers.ts";
import { servedCodecs } from "./compression.ts";
import { leaderEpochOf, stampEpoch } from "./epochs.ts";
import { type ByteBudget, Conversion, type Form, RECORD_GROWTH_BYTES } from "./fetch-conversion.ts";
import { type Found, isFound, type Wanted } from "./fetch-wait.ts";
import { isSpent, type Scanned, type ScanPage, scanSet } from "./scan.ts";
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

/** The conversion of one range. */
interface Plan {
  readonly capacity: number;
  readonly convert: () => Promise<Range>;
  readonly asked?: Asked;
}

/** A reply may take one of this many shares of the free memory for replies. */
const FREE_SHARES = 8;

/** About how many bytes a partition has from the wanted offset on. */
const bytesAhead = ({ count, startOffset, nextOffset, bytes }: Wanted): number =>
  count === 0 ? 0 : count * (bytes / (nextOffset - startOffset) + RECORD_GROWTH_BYTES);

/** The records of one reply, within its limit and the node's memory for replies. */
class Page implements ScanPage {
  /** The partitions that have more whole batches than it has taken, from where it has left off. */
  readonly behind: Found[] = [];
  readonly #call: ConnectionCall;
  readonly #bytesMax: number;
  readonly #held: ReplyReservation;
  readonly cold: ColdPartitions;
  passedBytes = 0;
  /** The room of the conversions that run now. */
  #budget: ByteBudget = { left: 0, isEmpty: true };
  #bytes = 0;
  /** Its bytes before compression. */
  #plainBytes = 0;
  /** The size of the last whole batch. With less room, further partitions would probably be read in vain. */
  #batchBytes = 0;

  constructor(call: ConnectionCall, bytesMax: number, cold: ColdPartitions) {
    this.#call = call;
    this.cold = cold;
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

  bytesLeft(): number {
    const { left, isEmpty } = this.#budget;
    return isEmpty ? Math.max(1, left) : isSpent(this) ? 0 : left;
  }

  /** Whether a partition is read together with others. A small reply is filled in the order of the request, as Kafka fills it. */
  isOfSet({ topic, index, offset }: Found): boolean {
    return (
      this.#bytesMax >= tuning.SET_ROOM_BYTES &&
      !topic.isCold(index, offset) &&
      topic.chunkBytes(index, offset) < tuning.SET_CHUNK_BYTES
    );
  }

  /** Reads partitions in one pass over the log. The oldest records get the room, but for a share that is left for short reads. */
  async readSet(set: readonly Found[]): Promise<PartitionReply[]> {
    const left = (this.#bytesMax - this.#bytes) * (1 - tuning.FETCH_SLACK_SHARE);
    const budget = this.#newBudget(Math.floor(Math.min(left, tuning.SET_BYTES_MAX)));
    const reserved = Math.min(
      budget.left,
      set.reduce((sum, wanted) => sum + capacityOf(wanted, wanted.maxBytes), 0),
    );
    this.#held.add(reserved);
    const forms = new Map<number, Form>();
    const conversions = set.map((wanted) => {
      const { id } = wanted.topic;
      const form = forms.getOrInsertComputed(id, () => this.#formOf(wanted, 0));
      const wholeBytesMax = Math.min(wanted.maxBytes, budget.left);
      const capacity = capacityOf(
        wanted,
        Math.min(wanted.maxBytes, (1.25 * budget.left) / set.length),
      );
      return new Conversion(wanted, { ...form, wholeBytesMax }, budget, Math.floor(capacity));
    });
    const before = budget.left;
    const scanned = await scanSet(this.#call, conversions, this);
    // Buffers double as they grow.
    this.#held.add(Math.max(0, 2 * (before - budget.left) - reserved));
    const replies: PartitionReply[] = [];
    for (const [i, wanted] of set.entries()) {
      const finished = this.#finish(conversions[i] as Conversion, scanned[i] as Scanned, Infinity);
      const range = finished instanceof Promise ? await finished : finished;
      this.#count(wanted.topic.id, range);
      replies.push(replyOf(wanted, range.error, range.records, holeEndOf(range)));
    }
    return replies;
  }

  /** Reads the next few records of a partition, outside the page's budget. `rest` is what may follow them in the reply. */
  async readShort(wanted: Found): Promise<{ reply: PartitionReply; rest?: Found }> {
    const budget = this.#newBudget(this.#bytesMax - this.#bytes);
    const { left, isEmpty } = budget;
    const stepBytes = Math.min(tuning.SHORT_READ_BYTES, isEmpty ? Infinity : left);
    const form = this.#formOf(wanted, Math.min(wanted.maxBytes, left));
    const conversion = new Conversion(wanted, form, budget, 0);
    const [scanned] = await scanSet(this.#call, [conversion], {
      cold: this.cold,
      passedBytes: 0,
      maxPassedBytes: limits.PAGE_FAIR_BYTES,
      bytesLeft: () => (budget.left < left ? 0 : stepBytes),
    });
    const range = await this.#finish(conversion, scanned as Scanned, 0);
    this.#count(wanted.topic.id, range);
    const { error, records, next: offset } = range;
    const reply = replyOf(wanted, error, records, holeEndOf(range));
    const maxBytes = wanted.maxBytes - records.length;
    const hasRest = range.count > 0 && offset < wanted.nextOffset && maxBytes > 0;
    return hasRest ? { reply, rest: { ...wanted, offset, maxBytes } } : { reply };
  }

  /**
   * Reads a partition. The client's limits count compressed bytes, which are known only afterwards. So each round reads what
   * would fit uncompressed, and rounds follow until half of the room is used.
   * @param plainBytesMax No further round begins after this many bytes before compression.
   */
  async read(wanted: Found, plainBytesMax: number): Promise<PartitionReply> {
    if (this.cold.isWaiting(wanted.topic, wanted.index, wanted.offset))
      return withoutRecords(wanted);
    const enough = this.#bytes + Math.min(wanted.maxBytes, this.#bytesMax - this.#bytes) / 2;
    const plainEnough = this.#plainBytes + plainBytesMax;
    // A batch that needs most of the reply would never be sent while an earlier partition has a few records each time.
    const budget = Math.max(this.#bytesMax - this.#bytes, this.#bytesMax / 2);
    const wholeBytesMax = Math.min(wanted.maxBytes, budget);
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
    return replyOf(wanted, first.error, records, first.holeEnd);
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
    this.#batchBytes = range.batchBytes;
    if (holeEndOf(range) !== undefined) return { error, records, holeEnd: next };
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
    const capacity = capacityOf(wanted, bytesMax);
    const { mayHaveHoles } = broker.topicSettings(wanted.topic.id);
    const form = this.#formOf(wanted, wholeBytesMax);
    const convert = (): Promise<Range> => this.#convert(wanted, form, bytesMax, capacity);
    // Compaction could remove a record from a range that is kept.
    if (mayHaveHoles || capacity < tuning.POOLED_BYTES_MIN) return { capacity, convert };
    return { capacity, convert, asked: { ...wanted, reader, bytesMax, form: keyOf(form) } };
  }

  #formOf({ topic, holeForm }: Found, wholeBytesMax: number): Form {
    const { broker } = this.#call;
    const { isAppendTime } = broker.topicSettings(topic.id);
    const codecs = servedCodecs(this.#call, topic.id);
    return { isAppendTime, codecs, epoch: leaderEpochOf(broker), holeForm, wholeBytesMax };
  }

  #newBudget(left: number): ByteBudget {
    this.#budget = { left, isEmpty: this.#bytes === 0 };
    return this.#budget;
  }

  #count(topicId: number, range: Range): void {
    const { records, count, valueBytes, plainBytes, unpackedBytes, origin } = range;
    this.#plainBytes += plainBytes;
    this.#bytes += records.length;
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
    const conversion = new Conversion(wanted, form, this.#newBudget(bytesMax), capacity);
    const [scanned] = await scanSet(this.#call, [conversion], this);
    return this.#finish(conversion, scanned as Scanned, capacity);
  }

  /** @param capacity The memory that is counted for its buffer. */
  #finish(conversion: Conversion, scanned: Scanned, capacity: number): Range | Promise<Range> {
    const { hasCodecs, ...range } = conversion.finish(scanned);
    const stamped = (records: Uint8Array): Range => {
      stampEpoch(records, conversion.form.epoch);
      return { ...range, records };
    };
    const { records: plain } = range;
    this.#held.add(Math.max(0, plain.length - capacity));
    if (!hasCodecs) return stamped(plain);
    return this.#compress(plain, Number.isFinite(capacity) ? capacity : 0).then(stamped);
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
      (left > this.#batchBytes &&
        !isSpent(this) &&
        this.#call.serving.replyMemory.hasRoom(this.#call.grant.scope))
    );
  }
}

/** The limit of whole batches is left out: a range that fits a reader suits it. */
const keyOf = ({ isAppendTime, codecs, epoch, holeForm }: Form): string =>
  `${isAppendTime} ${codecs} ${epoch} ${holeForm}`;

/** The buffer with which the batches of a partition begin. */
const capacityOf = (wanted: Wanted, bytesMax: number): number =>
  Math.max(0, Math.min(bytesMax, Math.ceil(1.1 * bytesAhead(wanted)) + 256));

const holeEndOf = ({ count, records, next }: Range): number | undefined =>
  count === 0 && records.length > 0 ? next : undefined;

const replyOf = (
  wanted: Wanted,
  error: number,
  records: Uint8Array,
  holeEnd: number | undefined,
): PartitionReply => ({ ...withoutRecords(wanted), error, records, holeEnd });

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

/** The partitions that wait, by connection. */
const lines = new WeakMap<AbortSignal, WaitingLine>();

const numberOf = ({ topic, index }: Found): number => topic.id * PARTITIONS_PER_TOPIC_MAX + index;

/** Reads the partitions of a reply until it has `bytesMax`, or has used its budget. */
export async function readPage(
  call: ConnectionCall,
  bytesMax: number,
  wanted: readonly Wanted[],
  cold: ColdPartitions,
): Promise<PartitionReply[]> {
  const readable = wanted.filter(hasRecords);
  if (readable.length === 0) return wanted.map(withoutRecords);
  // Nothing may come between this check and the first reservation, or all who have waited would take the same room.
  const { replyMemory } = call.serving;
  const { scope } = call.grant;
  while (!replyMemory.hasRoom(scope) && !call.signal.aborted)
    await replyMemory.waitForHeadroom(scope);
  const page = new Page(call, bytesMax, cold);
  const replies = new Map<Wanted, PartitionReply>();
  try {
    await fill(call, page, readable, replies);
  } finally {
    page.release();
  }
  if (page.behind.length > 0)
    call.afterReply(() => {
      readAhead(call, page.behind, cold).catch((error: unknown) => call.fail(error));
    });
  return wanted.map((one) => replies.get(one) ?? withoutRecords(one));
}

/**
 * Reads partitions in their order, and all of the set in the place of its first. The reply begins with the first partition,
 * whose next batch Kafka sends whatever its size. It ends with a few of those that the set or the budget has passed over.
 */
async function fill(
  { signal }: ConnectionCall,
  page: Page,
  readable: readonly Found[],
  replies: Map<Wanted, PartitionReply>,
): Promise<void> {
  const share = limits.CONSUME_BYTES_MAX / readable.length / 2;
  // A partition that a request names twice is read twice, and never within one set.
  const byNumber = new Map(readable.map((one) => [numberOf(one), one]));
  const together = [...byNumber.values()].filter((one) => page.isOfSet(one));
  /** What the set has yet to read of each partition. */
  const set = new Map(together.length > 1 ? together.map((one) => [one, one]) : []);
  const hasSet = set.size > 0;
  const [first] = readable as [Found];
  if (set.delete(first)) {
    const { reply, rest } = await page.readShort(first);
    replies.set(first, reply);
    if (rest !== undefined) set.set(first, rest);
  }
  for (const one of readable) {
    // Asking for room measures the memory of the process, which is too slow to do for each partition of a set.
    if (replies.has(one) && !set.has(one)) continue;
    if (!page.hasRoom) break;
    if (set.has(one)) {
      const some = set.entries().take(tuning.SET_PARTITIONS_MAX).toArray();
      const found = await page.readSet(some.map(([, rest]) => rest));
      for (const [i, [read]] of some.entries()) {
        replies.set(read, joined(replies.get(read), found[i] as PartitionReply));
        set.delete(read);
      }
    } else replies.set(one, await page.read(one, share));
  }
  if (!hasSet && !isSpent(page)) return;
  const line = lines.getOrInsertComputed(signal, () => new WaitingLine());
  line.update(readable.filter((one) => !replies.get(one)?.records?.length).map(numberOf));
  for (const one of line.next(limits.PAGE_STRAGGLERS_MAX).flatMap((n) => byNumber.get(n) ?? []))
    if (!replies.get(one)?.records?.length) replies.set(one, (await page.readShort(one)).reply);
}

/** The reply of a partition that was read in two parts. The next fetch gets an error of the second. */
function joined(head: PartitionReply | undefined, rest: PartitionReply): PartitionReply {
  if (!head?.records || !rest.records?.length) return head ?? rest;
  return { ...head, records: Buffer.concat([head.records, rest.records]) };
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
