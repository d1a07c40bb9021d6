// Collects what a repair finds in a data directory: problems, lost records, and replacements for lost commands that later
// commands depend on, such as a topic's creation.

import { ByteWriter, viewOf } from "../../../base/lib/bytes.ts";
import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
  putCommand,
} from "../../../base/model/command-codec.ts";
import { hourOf } from "../../../base/model/group-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { PartitionPlace } from "../../../base/model/transaction-commands.ts";
import { checkLevel, levelIn } from "../format/level.ts";
import { partitionKey } from "../format/offset-index.ts";
import type { DeltaBuilder } from "../state/delta.ts";
import { PositionTally } from "./position-tally.ts";
import { ProducerFences } from "./producer-fences.ts";
import { StateOutline } from "./state-outline.ts";
import { TransactionTally } from "./transaction-tally.ts";

/** Lost records of one partition: `[firstOffset, nextOffset)`. */
export interface LostRecords {
  readonly topic: string;
  readonly partition: number;
  readonly firstOffset: number;
  readonly nextOffset: number;
}

/** A range of lost offsets `[from, to)` of a partition. */
export interface Gap {
  readonly key: number;
  readonly from: number;
  readonly to: number;
}

/** Collects what a repair finds in a damaged data directory. The log's commands must be added in log order. */
export class RepairNotes {
  /** The highest feature level in the intact commands. */
  featureLevel = 0;
  readonly outline = new StateOutline();
  readonly transactions = new TransactionTally((topicId) => !this.outline.topics.has(topicId));
  /** The end of the base, once it is taken whole. Older entries are read only to index them. */
  baseIndex = 0;
  /** The problems that the repair found in the data directory, one sentence each. */
  readonly problems: string[] = [];
  lostEntries = 0;
  /** Number of bytes of the damaged log whose contents are lost. */
  lostBytes = 0;
  /** The highest log index that any file of the data directory reports as durable. */
  syncedIndex = 0;
  /** The file of state changes into which a repair writes replacements for lost commands, such as a topic's creation. */
  mending: DeltaBuilder | undefined;
  readonly #positions = new PositionTally();
  readonly #fences = new ProducerFences();
  readonly #lost: LostRecords[] = [];
  /** For each partition, the count of lost log bytes (`lostBytes`) at its last readable command. Only bytes lost later can hide more records. */
  readonly #lostBefore = new Map<number, number>();
  /** Topics whose `topicCreated` command is lost, each with the command that replaces it. */
  readonly #created = new Map<
    number,
    { readonly into: DeltaBuilder; readonly command: ControlCommand }
  >();

  /** Adds an intact command of the damaged log to the repair's findings. @param index That of its entry or state file. */
  take(item: CommandCursor, index: number): void {
    const { kind } = item;
    this.featureLevel = Math.max(this.featureLevel, levelIn(item));
    checkLevel(this.featureLevel);
    if (kind === COMMAND.chunk || kind === COMMAND.progressed)
      this.#lostBefore.set(partitionKey(item.topicId, item.partition), this.lostBytes);
    if (index > this.baseIndex) {
      this.transactions.take(item, index, false);
      this.#positions.take(item, this.lostBytes);
      this.#fences.take(item);
    }
    const missing = this.outline.take(item);
    if (missing !== undefined) this.mend(missing);
  }

  /** Adds a command that the repair has made up to replace a lost one, such as a topic's creation. */
  mend(command: ControlCommand): void {
    const into = this.mending;
    if (into === undefined) return;
    // A topic whose creation command is lost is recreated at the place in the log where it was first needed. Later commands
    // may show that it has more partitions, so keep the first place and the newest command.
    if (command.kind === "topicCreated") {
      const first = this.#created.get(command.topicId);
      this.#created.set(command.topicId, { into: first?.into ?? into, command });
    } else add(into, command);
  }

  /** The commands that settle all transactions after a loss, and fence their producers. @param nowMs The log's last time. */
  settlement(nowMs: number): Uint8Array {
    const { transactions, outline } = this;
    const writer = new ByteWriter();
    const exists = ({ topicId, partition }: PartitionPlace): boolean =>
      partition < (outline.topics.get(topicId)?.partitions ?? 0);
    const holding = this.#positions.held(exists).map(({ number }) => number);
    const ends = transactions.commands(holding, (key) => outline.packed.endOf(key), this.baseIndex);
    for (const command of [...ends, ...this.#fences.commands()]) putCommand(writer, command);
    this.#positions.put(writer, hourOf(nowMs), exists, (number) =>
      transactions.isCommitted(number),
    );
    return writer.written();
  }

  /** Writes the commands with which the repair replaces lost ones. Call after all commands of the log were added. */
  finish(): void {
    for (const { into, command } of this.#created.values()) add(into, command);
  }

  /** Notes lost records of a partition. Those that were already deleted or packed do not count. */
  lose({ key, from, to }: Gap): void {
    const { floors, packed } = this.outline;
    const firstOffset = Math.max(from, floors.get(key) ?? 0, packed.endOf(key));
    const topic = this.outline.topicAt(key)?.name;
    if (topic === undefined || to <= firstOffset) return;
    const partition = key % PARTITIONS_PER_TOPIC_MAX;
    this.#lost.push({ topic, partition, firstOffset, nextOffset: to });
  }

  /** Whether entries or records are lost. */
  get hasLoss(): boolean {
    return this.lostBytes + this.lostEntries + this.#lost.length > 0;
  }

  /** Number of unreadable log bytes after a partition's last known command. They may have held more of its records. */
  unknownBytesOf(key: number): number {
    return this.lostBytes - (this.#lostBefore.get(key) ?? 0);
  }

  /** Lost records, sorted by topic, partition and offset. Adjacent ranges are merged. */
  get lost(): readonly LostRecords[] {
    const sorted = [...this.#lost].sort(
      (left, right) =>
        (left.topic === right.topic ? 0 : left.topic < right.topic ? -1 : 1) ||
        left.partition - right.partition ||
        left.firstOffset - right.firstOffset,
    );
    const all: LostRecords[] = [];
    for (const next of sorted) {
      const last = all.at(-1);
      const isNear =
        last?.topic === next.topic &&
        last.partition === next.partition &&
        last.nextOffset >= next.firstOffset;
      if (last === undefined || !isNear) all.push(next);
      else
        all[all.length - 1] = { ...last, nextOffset: Math.max(last.nextOffset, next.nextOffset) };
    }
    return all;
  }
}

function add(into: DeltaBuilder, command: ControlCommand): void {
  const writer = new ByteWriter();
  putCommand(writer, command);
  const bytes = writer.written();
  into.addCommands(bytes, viewOf(bytes), 0, bytes.length);
}
