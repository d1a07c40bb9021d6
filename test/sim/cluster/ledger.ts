// A model of a simulated cluster's committed log: every entry that any node has applied, in order. If two nodes apply
// different entries at the same index, consensus is broken. The entries are applied both to plain maps and arrays, and to
// a state built with the production code. Every node's state must equal the latter.

import { decodeText, viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { opened } from "../../../src/base/model/batches/open.ts";
import type { ChunkData } from "../../../src/base/model/batches/whole.ts";
import type { Membership } from "../../../src/base/model/cluster.ts";
import {
  COMMAND,
  CommandCursor,
  type ControlCommand,
  isMessage,
} from "../../../src/base/model/command-codec.ts";
import { FEATURE_LEVEL_MIN } from "../../../src/base/model/features.ts";
import { KEYED_TABLE } from "../../../src/base/model/keyed-commands.ts";
import { KvReader } from "../../../src/base/model/kv-codec.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import { hashState } from "../../../src/engine/broker/mod.ts";
import { KvState } from "../../../src/engine/kv/mod.ts";
import { ENTRY_HEADER_BYTES, ENTRY_KIND, type EntryHeader } from "../../../src/engine/log/mod.ts";
import { Applier } from "../../../src/engine/replica/entries/apply.ts";
import { modeNumber, TopicsState } from "../../../src/engine/topics/mod.ts";
import { decodeHeaders } from "../../support/headers.ts";
import { claim } from "../shadow.ts";
import { COMPACTED, CompactedLedger } from "./compacted-ledger.ts";
import { HOOKED_TOPICS } from "./hook-ledger.ts";
import { LossLedger } from "./loss-ledger.ts";
import type { Produce } from "./operations.ts";
import type { OutageSigns } from "./outage-signs.ts";
import { DEAD_LETTERS, QueueLedger } from "./queue-ledger.ts";
import type { Verdict } from "./readable.ts";
import { TIMED_TOPICS } from "./schedule-ledger.ts";
import { SizeLedger } from "./size-ledger.ts";
import { TransactionLedger } from "./transaction-ledger.ts";

/** What a leader writes before it takes requests. */
const OF_ANY_LEVEL = [COMMAND.settings, COMMAND.featureLevel];

/** The topics whose records have a model of their own. */
const JUDGED_APART = [...TIMED_TOPICS, ...HOOKED_TOPICS];

/** A log entry that at least one node has applied. */
export interface LedgerEntry {
  readonly term: number;
  readonly checksum: number;
  readonly timestampMs: number;
}

/** A committed record, identified by its produce request and its position in that request. */
export interface LedgerRecord {
  readonly produce: Produce;
  readonly place: number;
  /** When it was appended. */
  readonly timeMs: number;
  /** The work queue for which a redrive has appended this copy of the record. */
  readonly copiedFor?: string;
  readonly transaction?: Verdict | undefined;
}

export interface LedgerPartition {
  readonly records: LedgerRecord[];
  floor: number;
}

/** A topic according to the committed log entries. Deleted topics are kept, too. */
export interface LedgerTopic {
  readonly id: number;
  readonly name: string;
  /** The topic's partitions. Their number never decreases. */
  readonly partitions: LedgerPartition[];
  /** The committed offsets of the topic's consumer groups, keyed by `partition/group`. */
  readonly groups: Map<string, number>;
  isAlive: boolean;
}

const applyFirst = Applier.prototype.apply;
type ApplyArguments = Parameters<Applier["apply"]>;

/** Called after any replica in the simulation has applied a log entry. */
export type ApplyObserver = (header: EntryHeader, bytes: Uint8Array, at: number) => void;

let observer: ApplyObserver | undefined;
Applier.prototype.apply = function observed(this: Applier, ...args: ApplyArguments): void {
  applyFirst.apply(this, args);
  const [bytes, , at, header] = args;
  observer?.(header, bytes, at);
};

/** Sets the callback that observes every log entry that a replica applies; `undefined` removes the callback. Returns the one before. */
export function observeApplied(by: ApplyObserver | undefined): ApplyObserver | undefined {
  const before = observer;
  observer = by;
  return before;
}

export class Ledger {
  /** All applied entries by log index, from 1. */
  readonly #entries: LedgerEntry[] = [];
  readonly topics = new Map<number, LedgerTopic>();
  /** All Raft memberships of the simulated cluster, in the order of their commits. */
  readonly memberships: { readonly index: number; readonly membership: Membership }[] = [];
  records = 0;
  /** Each is called with each new entry, and the state after it. */
  readonly onEntry: ((
    index: number,
    state: TopicsState,
    header: EntryHeader,
    bytes: Uint8Array,
  ) => void)[] = [];
  readonly transactions: TransactionLedger = new TransactionLedger(this);
  readonly sizes: SizeLedger = new SizeLedger(this);
  readonly losses: LossLedger = new LossLedger(this);
  /** Id of the in-memory topic, which is not in `topics`. */
  rocketId: number | undefined;
  /** Id of the dead-letter topic of the work queues. `topics` does not contain it. */
  deadLettersId: number | undefined;
  readonly queues = new QueueLedger(
    (index) => this.at(index)?.timestampMs ?? 0,
    () => this.#outages.lastIndex,
  );
  readonly #outages: OutageSigns;
  readonly #produceOf: (id: number) => Produce | undefined;
  readonly #levelUnknownTo: (level: number) => string | undefined;
  /** Ids of the existing topics that are not in `topics`. */
  readonly #otherTopics = new Set<number>();
  #featureLevel = 0;
  /** The state that the production code makes of the committed entries. */
  readonly state = new TopicsState();
  /** The compacted topic, which is not in `topics`. */
  readonly compacted = new CompactedLedger(this.state, (number) => this.transactions.wrote(number));
  readonly kv = new KvState();
  readonly #applier = new Applier(this.state, this.kv, 0);
  readonly #commands = new CommandCursor();
  readonly #cursor = new RecordCursor();
  /** The ids of those in `JUDGED_APART`. The state no longer has one that is deleted later in the same entry. */
  readonly #apartIds = new Set<number>();
  readonly #key = new KvReader();
  readonly #keyStates = new Map<string, Map<number, string | undefined>>();
  readonly #keyState = new Map<
    string,
    { readonly cas: number; readonly value: string | undefined }
  >();

  /** @param levelUnknownTo Returns a cluster member whose Ayder version does not support the given feature level. */
  constructor(
    produceOf: (id: number) => Produce | undefined,
    levelUnknownTo: (level: number) => string | undefined,
    outages: OutageSigns,
  ) {
    this.#outages = outages;
    this.#produceOf = produceOf;
    this.#levelUnknownTo = levelUnknownTo;
  }

  get lastIndex(): number {
    return this.#entries.length;
  }

  get featureLevel(): number {
    return this.#featureLevel;
  }

  /** Returns the committed log entry at `index`; undefined if no node has applied it. */
  at(index: number): LedgerEntry | undefined {
    return this.#entries[index - 1];
  }

  /** The newest committed Raft membership; undefined if the membership has never changed. */
  get membership(): Membership | undefined {
    return this.memberships.at(-1)?.membership;
  }

  /** Handles a log entry that a node has applied: adds it to the model, or compares it with what another node applied at its index. */
  applied(who: string, header: EntryHeader, bytes: Uint8Array, at: number): void {
    const { index, term, checksum, timestampMs } = header;
    claim(index <= this.lastIndex + 1, `${who} applied ${index}, after ${this.lastIndex}`);
    this.#outages.applied(header);
    if (index <= this.lastIndex) {
      this.agrees(who, index, term, checksum);
      return;
    }
    this.#entries.push({ term, checksum, timestampMs });
    const copy = bytes.slice(at, at + header.bytes);
    applyFirst.call(this.#applier, copy, viewOf(copy), 0, header);
    if (header.kind === ENTRY_KIND.commands) this.#take(copy, header);
    this.sizes.entryEnds(index);
    this.losses.entryEnds(this.#featureLevel);
    this.transactions.entryEnds(index, this.state);
    for (const observe of this.onEntry) observe(index, this.state, header, copy);
  }

  /** Checks that a node's log entry equals the committed entry at the same index. */
  agrees(who: string, index: number, term: number, checksum: number): void {
    const known = this.at(index);
    claim(
      known?.term === term && known.checksum === checksum,
      `${who} has at ${index} an entry of term ${term}, ${checksum.toString(16)}; agreed on was ${known?.term}, ${known?.checksum.toString(16)}`,
    );
  }

  /** Number of keys in the key-value store that have an expiry time. */
  get deadlineCount(): number {
    return this.kv.deadlineCount;
  }

  /** Hash of the replicated state after applying all committed log entries. */
  hash(): string {
    return hashState(this.state, this.kv);
  }

  /** Finds a topic that has not been deleted, by name. */
  byName(name: string): LedgerTopic | undefined {
    for (const topic of this.topics.values())
      if (topic.isAlive && topic.name === name) return topic;
    return undefined;
  }

  #take(bytes: Uint8Array, header: EntryHeader): void {
    const start = ENTRY_HEADER_BYTES + header.dataBytes;
    const commands = this.#commands.reset(bytes, viewOf(bytes), start, start + header.commandBytes);
    let data = ENTRY_HEADER_BYTES;
    while (commands.next()) {
      claim(
        this.#featureLevel >= FEATURE_LEVEL_MIN || OF_ANY_LEVEL.includes(commands.kind),
        `Entry ${header.index} has command ${commands.kind} at feature level ${this.#featureLevel}`,
      );
      if (commands.kind === COMMAND.chunk) {
        const stored = { bytes, start: data, end: data + commands.chunkDataBytes };
        const records = opened(stored);
        this.sizes.chunk(commands, records);
        if (commands.topicId === this.deadLettersId) this.#deadLetters(commands, bytes, data);
        else if (commands.topicId === this.compacted.id) this.compacted.chunk(commands, records);
        else if (!this.#apartIds.has(commands.topicId))
          this.#chunk(commands, records, header.index);
        data += commands.chunkDataBytes;
      } else if (commands.kind === COMMAND.groupCommitted) this.#commit(commands);
      else if (commands.kind === COMMAND.groupPositioned) this.#positioned(commands, header.index);
      else if (commands.kind === COMMAND.groupDeleted) this.#forget(commands);
      else if (commands.kind === COMMAND.groupReset) {
        this.#forget(commands);
        this.#commit(commands);
      } else if (isMessage(commands.kind)) this.queues.message(commands, header);
      else if (this.#key.read(commands)) this.#keyChanged();
      else if (commands.kind !== COMMAND.remembered) {
        const control = commands.control();
        claim(
          control !== undefined,
          `Entry ${header.index} holds a command of kind ${commands.kind}`,
        );
        this.#control(control, header.index);
      }
    }
    this.queues.entryEnds(header.index);
  }

  #deadLetters(commands: CommandCursor, bytes: Uint8Array, start: number): void {
    const cursor = this.#cursor.reset(bytes, start, start + commands.chunkDataBytes);
    while (cursor.next())
      this.queues.deadLetter(
        decodeHeaders(bytes, cursor.headersStart, cursor.headersEnd),
        bytes.subarray(cursor.valueStart, cursor.valueEnd),
      );
  }

  #chunk(commands: CommandCursor, { bytes, start, end }: ChunkData, index: number): void {
    const { topicId, partition, chunkBaseOffset, chunkCount } = commands;
    const where = `topic ${topicId}/${partition}`;
    const topic = this.topics.get(topicId);
    const known = topic?.partitions[partition];
    claim(topic?.isAlive === true && known !== undefined, `Entry ${index} writes to ${where}`);
    claim(
      chunkBaseOffset === known.records.length,
      `Entry ${index} goes on at ${chunkBaseOffset} of ${where}, which ends at ${known.records.length}`,
    );
    const cursor = this.#cursor.reset(bytes, start, end);
    const timeMs = this.at(index)?.timestampMs ?? 0;
    let produce: Produce | undefined;
    let place = 0;
    for (let i = 0; i < chunkCount; i++) {
      claim(cursor.next(), `Record ${i} of entry ${index} is broken`);
      const value = bytes.subarray(cursor.valueStart, cursor.valueEnd);
      const copy = this.#copyOf(topic, value);
      if (copy !== undefined) {
        known.records.push({ ...copy, timeMs });
        continue;
      }
      if (produce === undefined || place === produce.sizes.length) {
        produce = this.#produceOf(viewOf(value).getUint32(0, true));
        place = 0;
        claim(produce !== undefined, `Entry ${index} holds what nobody sent`);
        claim(
          produce.stored === undefined,
          `Produce ${produce.id} is stored twice: at ${produce.stored?.firstOffset} of topic ${produce.topicId}/${produce.stored?.partition}, and at ${known.records.length} of ${where}, entry ${index}`,
        );
        claim(
          produce.topicId === topicId && (produce.asked < 0 || produce.asked === partition),
          `Produce ${produce.id} to topic ${produce.topicId}/${produce.asked} is in ${where}`,
        );
        claim(
          produce.rival === undefined,
          `Produce ${produce.id} is stored at ${known.records.length} of ${where} under the key of produce ${produce.rival?.id}`,
        );
        claim(
          produce.fate !== "refused",
          `Produce ${produce.id} was refused, and is stored at ${known.records.length} of ${where}`,
        );
        produce.stored = { partition, firstOffset: known.records.length, index };
      }
      claim(
        produce.isRecord(place, value, cursor) && cursor.codec === produce.codec,
        `Produce ${produce.id} has other bytes at ${known.records.length} of ${where}`,
      );
      const transaction =
        produce.transaction && this.transactions.wrote(produce.transaction.number);
      known.records.push({ produce, place, timeMs, transaction });
      this.records += 1;
      place += 1;
    }
    claim(
      !cursor.next() && place === (produce?.sizes.length ?? 0),
      `Produce ${produce?.id} is stored in part: ${place} of ${produce?.sizes.length}`,
    );
  }

  /** Checks the record at the cursor if a redrive has appended it. Any other record must be the first of its bytes in the log. */
  #copyOf(topic: LedgerTopic, value: Uint8Array): Omit<LedgerRecord, "timeMs"> | undefined {
    const cursor = this.#cursor;
    const { bytes, headersStart, headersEnd } = cursor;
    const to = new Map(decodeHeaders(bytes, headersStart, headersEnd)).get("redriven_to");
    if (to === undefined) return undefined;
    const produce = this.#produceOf(viewOf(value).getUint32(0, true));
    const place = viewOf(value).getUint32(4, true);
    claim(produce?.isRecord(place, value, cursor) === true, `The copy for ${to} has other bytes`);
    const copy = { produce, place, copiedFor: to.split("/")[2] ?? "" };
    this.queues.copied(topic, copy);
    return copy;
  }

  #keyChanged(): void {
    const { bytes, namespaceId, cas, isPut, keyStart, keyEnd, valueStart, valueEnd } = this.#key;
    const key = decodeText(bytes.subarray(keyStart, keyEnd));
    const name = `${this.kv.byId(namespaceId)?.name}/${key}`;
    const states = this.#keyStates.get(name) ?? new Map<number, string | undefined>();
    this.#keyStates.set(name, states);
    claim(!states.has(cas), `Key ${name} has cas ${cas} twice`);
    states.set(cas, isPut ? decodeText(bytes.subarray(valueStart, valueEnd)) : undefined);
    this.#keyState.set(name, { cas, value: states.get(cas) });
  }

  /** Every value that each key of the key-value store has had, by version (`cas`). */
  keyStates(): ReadonlyMap<string, ReadonlyMap<number, string | undefined>> {
    return this.#keyStates;
  }

  /** The current version and value of a key, according to the committed log entries. */
  keyState(name: string): { readonly cas: number; readonly value: string | undefined } | undefined {
    return this.#keyState.get(name);
  }

  /** The namespace and the name of each key that has a value. */
  liveKeys(): (readonly [string, string])[] {
    return [...this.#keyState]
      .filter(([, { value }]) => value !== undefined)
      .map(([name]) => [name.slice(0, name.indexOf("/")), name.slice(name.indexOf("/") + 1)]);
  }

  #commit(commands: CommandCursor): void {
    const topic = this.topics.get(commands.topicId);
    if (topic?.isAlive !== true) return;
    const group = decodeText(commands.bytes.subarray(commands.groupStart, commands.bodyEnd));
    const key = `${commands.partition}/${group}`;
    topic.groups.set(key, Math.max(topic.groups.get(key) ?? -1, commands.committedOffset));
  }

  #positioned(commands: CommandCursor, index: number): void {
    this.#forget(commands);
    this.#commit(commands);
    const group = decodeText(commands.bytes.subarray(commands.groupStart, commands.bodyEnd));
    this.transactions.positioned(group, commands.committedOffset, index);
  }

  #forget(commands: CommandCursor): void {
    const group = decodeText(commands.bytes.subarray(commands.groupStart, commands.bodyEnd));
    this.topics.get(commands.topicId)?.groups.delete(`${commands.partition}/${group}`);
  }

  /** Checks that every member's Ayder version supports a feature level before the cluster uses that level. */
  #levelRaised(level: number): void {
    const unable = this.#levelUnknownTo(level);
    claim(
      unable === undefined,
      `Feature level ${level} was reached, and ${unable} does not know it`,
    );
    this.#featureLevel = level;
  }

  #grown(command: Extract<ControlCommand, { kind: "topicCreated" }>): void {
    const topic = this.topics.get(command.topicId);
    if (topic === undefined) return;
    claim(
      topic.isAlive && topic.name === command.name && topic.partitions.length < command.partitions,
      `Topic ${topic.name} with ${topic.partitions.length} partitions became ${command.name} with ${command.partitions}`,
    );
    while (topic.partitions.length < command.partitions)
      topic.partitions.push({ records: [], floor: 0 });
  }

  #control(command: ControlCommand, index: number): void {
    switch (command.kind) {
      case "featureLevel":
        this.#levelRaised(command.level);
        return;
      case "topicCreated":
        if (this.topics.has(command.topicId) || this.rocketId === command.topicId) {
          this.#grown(command);
          return;
        }
        claim(this.byName(command.name) === undefined, `Topic ${command.name} was created twice`);
        if (
          command.mode === modeNumber("rocket") ||
          [COMPACTED, DEAD_LETTERS, ...JUDGED_APART].includes(command.name)
        )
          this.#otherTopics.add(command.topicId);
        if (command.mode === modeNumber("rocket")) {
          claim(this.rocketId === undefined, `Topic ${command.name} was created twice`);
          this.rocketId = command.topicId;
          return;
        }
        if (JUDGED_APART.includes(command.name)) this.#apartIds.add(command.topicId);
        if (command.name === COMPACTED || JUDGED_APART.includes(command.name)) return;
        if (command.name === DEAD_LETTERS) {
          this.deadLettersId = command.topicId;
          return;
        }
        this.topics.set(command.topicId, {
          id: command.topicId,
          name: command.name,
          partitions: Array.from({ length: command.partitions }, () => ({ records: [], floor: 0 })),
          groups: new Map(),
          isAlive: true,
        });
        return;
      case "topicDeleted": {
        if (this.#otherTopics.delete(command.topicId)) return;
        const topic = this.topics.get(command.topicId);
        claim(topic?.isAlive === true, `Topic ${command.topicId} was deleted and was not there`);
        topic.isAlive = false;
        return;
      }
      case "floorRaised": {
        this.losses.floorRaised(command);
        const known = this.topics.get(command.topicId)?.partitions[command.partition];
        if (known === undefined) return;
        claim(
          command.startOffset <= known.records.length,
          `The floor of topic ${command.topicId}/${command.partition} rose to ${command.startOffset}, past ${known.records.length}`,
        );
        this.sizes.floorRaised(command.topicId, command.partition);
        known.floor = Math.max(known.floor, command.startOffset);
        return;
      }
      case "queueSet": {
        const topic = this.topics.get(command.topicId);
        if (topic?.isAlive === true) this.queues.set(command, topic);
        return;
      }
      case "keyedSet":
      case "keyedRemoved":
        if (command.table === KEYED_TABLE.deadJob) this.queues.verbs.dead(command);
        else if (command.table === KEYED_TABLE.cancelMark) this.queues.discards.mark(command);
        return;
      case "queueDeleted":
        this.queues.delete(command.queueId);
        return;
      case "queueAdvanced":
        this.queues.advance(command);
        return;
      case "configured":
        this.memberships.push({ index, membership: command.membership });
        return;
      default:
        return;
    }
  }
}
