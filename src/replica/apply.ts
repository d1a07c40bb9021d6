// Applies committed entries to the state of topics and of keys. The result depends on the log alone. The leader has decided
// each outcome, and this code verifies it: a difference is a broken invariant that stops the node.

import { isKvCommand, type KvState, type Namespace } from "../kv/mod.ts";
import { assert } from "../lib/assert.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  type EntryHeader,
  newEntryHeader,
  readEntryHeader,
  type Slab,
} from "../log/mod.ts";
import type { Membership } from "../model/cluster.ts";
import { COMMAND, CommandCursor } from "../model/command-codec.ts";
import type { TopicsState } from "../topics/mod.ts";
import type { WaitingReaders } from "./waiters.ts";

/** Applies entries one by one, in log order. */
export class Applier {
  /** Readers that wait for new records; undefined while the log is recovered. */
  readers: WaitingReaders | undefined;
  /** Called when a command has created, changed or deleted a topic; not for new records. */
  onTopicChange: (topicId: number) => void = () => undefined;
  /** Called when an entry has changed a namespace. */
  onKeyChange: (namespace: Namespace, index: number) => void = () => undefined;
  /** Called with a membership and the index of the entry that states it. */
  onConfigured: (membership: Membership, index: number) => void = () => undefined;
  /** The last membership that was applied. */
  configured: { readonly membership: Membership; readonly index: number } | undefined;
  readonly #state: TopicsState;
  readonly #kv: KvState;
  readonly #commands = new CommandCursor();
  appliedIndex: number;

  /** @param appliedIndex Index of the last entry that the given state includes. */
  constructor(state: TopicsState, kv: KvState, appliedIndex: number) {
    this.#state = state;
    this.#kv = kv;
    this.appliedIndex = appliedIndex;
  }

  /** Applies one entry, which lies completely in `bytes` from `at` on. `header` is its decoded header. */
  apply(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): void {
    assert(
      header.index === this.appliedIndex + 1,
      `Entry ${header.index} must follow ${this.appliedIndex}`,
    );
    if (header.kind === ENTRY_KIND.commands) {
      const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
      const commands = this.#commands.reset(bytes, view, start, start + header.commandBytes);
      while (commands.next()) this.#command(commands, header.index);
      assert(!commands.isBroken, `Entry ${header.index} must hold whole commands`);
    } else {
      assert(
        header.kind === ENTRY_KIND.noOp,
        `Entry ${header.index} must be of a known kind, not ${header.kind}`,
      );
    }
    this.appliedIndex = header.index;
  }

  #command(commands: CommandCursor, index: number): void {
    if (commands.kind === COMMAND.chunk) this.#chunk(commands);
    else if (isKvCommand(commands.kind)) this.onKeyChange(this.#kv.apply(commands, index), index);
    else if (commands.kind === COMMAND.configured) {
      const command = commands.control();
      assert(command?.kind === "configured", `Entry ${index} must state a membership`);
      this.configured = { membership: command.membership, index };
      this.onConfigured(command.membership, index);
    } else {
      const topic = this.#state.apply(commands);
      if (topic !== undefined) this.onTopicChange(topic.id);
    }
  }

  #chunk(commands: CommandCursor): void {
    const { partition } = commands;
    const topic = this.#state.applyChunk(
      commands.topicId,
      partition,
      commands.chunkBaseOffset,
      commands.chunkCount,
      commands.chunkDataBytes,
    );
    this.readers?.grantRecords(topic.id, partition, topic.nextOffset[partition] ?? 0);
  }
}

/** An entry in memory that is not applied yet. */
export interface SealedEntry {
  readonly index: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Position of the entry's header in `bytes`. */
  readonly at: number;
  /** The write buffer that holds the entry and is pinned for it; undefined for an entry that was recovered at start-up. */
  readonly slab: Slab | undefined;
}

/** Entries that are not applied yet, in the order of the log. Their memory is kept until they are applied or truncated. */
export class UnappliedEntries {
  readonly #entries: SealedEntry[] = [];
  readonly #header = newEntryHeader();
  #bytes = 0;

  /** Total size of the entries that are not applied yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /** Adds the next entry. */
  add(entry: SealedEntry): void {
    this.#entries.push(entry);
    this.#bytes += sizeOf(entry);
  }

  /**
   * Applies the entries up to `until` and releases their memory. Returns the position of the last one; undefined when there was
   * none.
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
    this.#entries.splice(0, count);
    return count === 0 ? undefined : chainOf(this.#header);
  }

  /** For a truncation at `index`: the first entry to remove, and the last one to keep (`applied` if it is already applied). */
  cutAt(index: number, applied: ChainEnd): { readonly first: SealedEntry; readonly end: ChainEnd } {
    const at = this.#at(index);
    const first = this.#entries[at];
    assert(first !== undefined && first.index === index, `Entry ${index} must be unapplied`);
    const before = this.#entries[at - 1];
    if (before === undefined) return { first, end: applied };
    readEntryHeader(before.view, before.at, this.#header);
    return { first, end: chainOf(this.#header) };
  }

  /** Releases the entries from `index` on, which are truncated from the log. */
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

/** An entry begins with its length. */
const sizeOf = (entry: SealedEntry): number => entry.view.getUint32(entry.at, true);
