// Applies committed log entries to the topics and the key-value store. The result depends on the log alone. The leader has
// decided each outcome, and this code verifies it: a difference is a broken invariant that stops the node.

import { assert } from "../../../base/lib/assert.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import type { Membership } from "../../../base/model/cluster.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { isKvCommand, type KvState, type Namespace } from "../../kv/mod.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  type EntryHeader,
  newEntryHeader,
  readEntryHeader,
  type Slab,
} from "../../log/mod.ts";
import type { Topic, TopicsState } from "../../topics/mod.ts";
import type { WaitingReaders } from "./waiters.ts";

/** Applies committed log entries to the node's state one by one, in log order. */
export class Applier {
  /** Consumers that wait for new records; undefined while the log is being recovered. */
  readers: WaitingReaders | undefined;
  /** Called when a command has created, changed, closed or deleted a topic; not for new records. */
  onTopicChange: (topicId: number) => void = () => undefined;
  /** Called when an applied log entry has changed a namespace of the key-value store. */
  onKeyChange: (namespace: Namespace, index: number) => void = () => undefined;
  /** Called when a log entry with a cluster membership is applied, with the membership and the entry's index. */
  onConfigured: (membership: Membership, index: number) => void = () => undefined;
  /** The last cluster membership that was applied, and the index of its log entry. */
  configured: { readonly membership: Membership; readonly index: number } | undefined;
  readonly #state: TopicsState;
  readonly #kv: KvState;
  readonly #commands = new CommandCursor();
  /** The topics that the entry has changed so far. */
  readonly #changed: number[] = [];
  appliedIndex: number;

  /** @param appliedIndex Index of the last log entry that the given state includes. */
  constructor(state: TopicsState, kv: KvState, appliedIndex: number) {
    this.#state = state;
    this.#kv = kv;
    this.appliedIndex = appliedIndex;
    state.transactions.onEnded = (topic, partition) => this.#grant(topic, partition);
  }

  /**
   * Applies one committed log entry, which lies completely in `bytes` from `at` on. `header` is its decoded header.
   * An entry is never skipped: this node would silently differ from the others. The error that stops the node names the entry.
   */
  apply(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): void {
    try {
      this.#apply(bytes, view, at, header);
    } catch (error) {
      if (error instanceof Error && !(error instanceof FatalError))
        error.message = `Cannot apply log entry ${header.index}: ${error.message}. If every start ends here, go back to index ${header.index - 1} as "ayder docs recovery" describes`;
      throw error;
    }
  }

  #apply(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): void {
    assert(
      header.index === this.appliedIndex + 1,
      "Entry %s must follow %s",
      header.index,
      this.appliedIndex,
    );
    if (header.kind === ENTRY_KIND.commands) {
      const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
      const commands = this.#commands.reset(bytes, view, start, start + header.commandBytes);
      while (commands.next()) this.#command(commands, header);
      assert(!commands.isBroken, "Entry %s must hold whole commands", header.index);
    } else {
      assert(
        header.kind === ENTRY_KIND.noOp,
        "Entry %s must be of a known kind, not %s",
        header.index,
        header.kind,
      );
    }
    // The records of a transaction come before the command that hides them, so nobody may look in the middle of an entry.
    if (this.#changed.length > 0)
      for (const topicId of this.#changed.splice(0)) this.onTopicChange(topicId);
    this.appliedIndex = header.index;
  }

  #command(commands: CommandCursor, { index, timestampMs }: EntryHeader): void {
    if (commands.kind === COMMAND.chunk) this.#chunk(commands, timestampMs);
    else if (isKvCommand(commands.kind)) this.onKeyChange(this.#kv.apply(commands, index), index);
    else if (commands.kind === COMMAND.configured) {
      const command = commands.control();
      assert(command?.kind === "configured", "Entry %s must state a membership", index);
      this.configured = { membership: command.membership, index };
      this.onConfigured(command.membership, index);
    } else {
      const topic = this.#state.apply(commands);
      if (topic !== undefined) this.#changed.push(topic.id);
    }
  }

  #chunk(commands: CommandCursor, timestampMs: number): void {
    const { partition } = commands;
    const topic = this.#state.applyChunk(
      commands.topicId,
      partition,
      commands.chunkBaseOffset,
      commands.chunkCount,
      commands.chunkPlainBytes,
    );
    topic.writtenMs = timestampMs;
    if (topic.nextOffset[partition] === topic.writtenOffset[partition])
      this.#grant(topic, partition);
  }

  #grant(topic: Topic, partition: number): void {
    this.readers?.grantRecords(topic.id, partition, topic.nextOffset[partition] ?? 0);
    this.#state.queues.onRecords(topic.id);
  }
}

/** A complete log entry in memory that is not applied yet. */
export interface SealedEntry {
  readonly index: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Position of the log entry's header in the buffer `bytes`. */
  readonly at: number;
  /** The write buffer that holds the log entry and is pinned for it; undefined for an entry that was recovered at start-up. */
  readonly slab: Slab | undefined;
}

/** The log entries that are not applied yet, in log order. Their memory is kept until they are applied or truncated. */
export class UnappliedEntries {
  readonly #entries: SealedEntry[] = [];
  readonly #header = newEntryHeader();
  #bytes = 0;

  /** Total size in bytes of the log entries that are not applied yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /** Adds the next log entry to the queue of entries that wait to be applied. */
  add(entry: SealedEntry): void {
    this.#entries.push(entry);
    this.#bytes += sizeOf(entry);
  }

  /**
   * Applies the log entries up to the index `until` and releases their memory. Returns the position of the last applied
   * entry; undefined when there was none.
   */
  apply(until: number, applier: Applier): ChainEnd | undefined {
    let count = 0;
    for (const entry of this.#entries) {
      if (entry.index > until) break;
      const isEntry = readEntryHeader(entry.view, entry.at, this.#header);
      assert(isEntry, "A sealed entry must have a valid header");
      applier.apply(entry.bytes, entry.view, entry.at, this.#header);
      this.#letGo(entry);
      count += 1;
    }
    if (count === 0) return undefined;
    this.#entries.splice(0, count);
    return chainOf(this.#header);
  }

  /** For a log truncation at `index`: the first entry to remove, and the last entry to keep, which may be the last applied entry (`applied`). */
  cutAt(index: number, applied: ChainEnd): { readonly first: SealedEntry; readonly end: ChainEnd } {
    const at = this.#at(index);
    const first = this.#entries[at];
    assert(first !== undefined && first.index === index, "Entry %s must be unapplied", index);
    const before = this.#entries[at - 1];
    if (before === undefined) return { first, end: applied };
    readEntryHeader(before.view, before.at, this.#header);
    return { first, end: chainOf(this.#header) };
  }

  /** Releases the memory of the unapplied entries from `index` on, which are truncated from the log. */
  cut(index: number): void {
    for (const entry of this.#entries.splice(this.#at(index))) this.#letGo(entry);
  }

  #at(index: number): number {
    return this.#entries.findIndex((entry) => entry.index >= index);
  }

  #letGo(entry: SealedEntry): void {
    this.#bytes -= sizeOf(entry);
    if (entry.slab !== undefined) entry.slab.pins -= 1;
  }
}

/** The size in bytes of a log entry, read from its first field. */
const sizeOf = (entry: SealedEntry): number => entry.view.getUint32(entry.at, true);
