// Reads the changes to a key-value namespace from the log, entry by entry, so that a client can resume at a log index
// without missing a change. Entries that are known not to change the namespace are not read.

import { COMMAND, type CommandCursor } from "../../../base/model/command-codec.ts";
import { KvReader } from "../../../base/model/kv-codec.ts";
import { removedNamespacesIn } from "../../../base/model/removed-namespaces.ts";
import type { EntrySpan, Hold } from "../../log/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { ChangeRanges } from "./change-ranges.ts";
import { type FormerId, FormerIds, REMOVALS } from "./former-ids.ts";
import { forEachCommand } from "./span-commands.ts";
import { WatchPositions } from "./watch-positions.ts";

/** One change to one key of the key-value store, as read from the log. */
export interface KeyChange {
  readonly kind: "put" | "deleted" | "expired";
  readonly key: Uint8Array;
  readonly cas: number;
  /** Time at which a key expires after a put, in milliseconds; 0: never expires. */
  readonly deadlineMs: number;
  /** The key's new value, if the change is a put. */
  readonly value: Uint8Array | undefined;
  /** Index of the log entry that changed the key. */
  readonly index: number;
}

/** A page of key changes from the log, as `KeyChanges.read` returns it. */
export interface KeyChangesFound {
  readonly changes: readonly KeyChange[];
  /** Index of the log entry at which the next read of key-value changes continues. */
  readonly nextIndex: number;
  /** Index of the oldest entry that the Raft log still has. */
  readonly firstIndex: number;
}

/** Reads the changes to the key-value store from the log, for clients that watch keys. */
export class KeyChanges {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #reader = new KvReader();
  readonly #ranges: ChangeRanges;
  readonly #formerIds: FormerIds;
  readonly #watches: WatchPositions;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#ranges = new ChangeRanges(replica.appliedIndex + 1, tuning.changeRangesMax);
    this.#formerIds = new FormerIds(replica, this.#ranges, tuning);
    this.#watches = new WatchPositions(tuning);
    replica.log.holds.add(() => this.#holds());
  }

  /** For each watched namespace, the first entry in which it may have changed since a watch's position. */
  *#holds(): Generator<Hold> {
    const { clock, kv } = this.#replica;
    for (const [namespace, from] of this.#watches.all(clock.monotonicMs())) {
      const id = kv.namespace(namespace)?.id;
      const [index] = id === undefined ? [] : (this.#ranges.next(id, from) ?? []);
      if (this.#removedUntil(namespace) >= from) yield { holder: "watch", index: from };
      else if (index !== undefined) yield { holder: "watch", index };
    }
  }

  /** Notes that the log entry at `index` has changed or removed a namespace. */
  note(namespaceId: number, index: number): void {
    const isRemoved = this.#replica.kv.byId(namespaceId) === undefined;
    if (isRemoved) this.#ranges.forget(namespaceId);
    this.#ranges.add(isRemoved ? REMOVALS : namespaceId, index);
  }

  /** Returns a page of the applied key changes from a log index on, and the index at which to continue. */
  read(namespace: string, asked: number): KeyChangesFound | Promise<KeyChangesFound> {
    const { appliedIndex, clock, log } = this.#replica;
    const from = log.rewriter.afterKeyless(asked);
    // A position that the log lacks would hide those of the namespace's other watches.
    const position = from < log.firstIndex ? appliedIndex + 1 : from;
    this.#watches.note(namespace, position, clock.monotonicMs());
    const until = this.#removedUntil(namespace);
    if (until === 0 || until < from) return this.#readPresent(namespace, from);
    const go = (id: FormerId): KeyChangesFound | Promise<KeyChangesFound> => {
      const { firstIndex } = this.#replica.log;
      // The namespace may have been removed during the search.
      if (id === "none" && this.#removedUntil(namespace) > until) return this.read(namespace, from);
      if (id === "none") return this.#readPresent(namespace, from);
      if (id === "gone" || from < firstIndex) return { changes: [], nextIndex: from, firstIndex };
      return this.#page(namespace, id, [from, until], from);
    };
    const former = this.#formerIds.find(namespace, Math.max(from, 1), until);
    return former instanceof Promise ? former.then(go) : go(former);
  }

  /** The last index at which the log may have removed a namespace of this name. */
  #removedUntil(namespace: string): number {
    const { kv, state } = this.#replica;
    const { index } = removedNamespacesIn(state.keyed);
    return Math.min(
      index,
      Math.max(kv.namespace(namespace)?.createdIndex ?? index, kv.foldedIndex),
    );
  }

  /** Like `read`, if no namespace of this name was removed from `from` on. */
  #readPresent(namespace: string, from: number): KeyChangesFound | Promise<KeyChangesFound> {
    const { appliedIndex, kv, log } = this.#replica;
    const { firstIndex } = log;
    const found = kv.namespace(namespace);
    const nextIndex = appliedIndex + 1;
    const changedIndex = found && Math.max(found.changedIndex, kv.foldedIndex);
    if (found === undefined || changedIndex === undefined || changedIndex < from)
      return { changes: [], nextIndex: Math.max(from, nextIndex), firstIndex };
    const range = this.#ranges.next(found.id, from);
    if (range === undefined)
      return { changes: [], nextIndex: Math.max(from, nextIndex), firstIndex };
    const [first, last] = range;
    if (first < firstIndex) return { changes: [], nextIndex: from, firstIndex };
    const until = Math.min(last, changedIndex, appliedIndex);
    return this.#page(namespace, found.id, [first, until], from);
  }

  /** Reads one page of a range of entries. @param id The id that the namespace has where the range begins. */
  #page(
    namespace: string,
    id: number,
    [first, until]: readonly [number, number],
    from: number,
  ): KeyChangesFound | Promise<KeyChangesFound> {
    const { log } = this.#replica;
    const { firstIndex } = log;
    const span = log.entries.read(first, until, this.#tuning.keyChangesBytes);
    const done = (entries: EntrySpan): KeyChangesFound => {
      const changes = this.#changesIn(entries, namespace, id);
      log.entries.release(entries);
      // If the log was truncated during the read, the position does not move back: the next call reads from the same index again.
      return { changes, nextIndex: Math.max(from, entries.lastIndex + 1), firstIndex };
    };
    return span instanceof Promise ? span.then(done) : done(span);
  }

  #changesIn(span: EntrySpan, namespace: string, firstId: number): readonly KeyChange[] {
    const changes: KeyChange[] = [];
    let id = firstId;
    forEachCommand(span, (item, index) => {
      const command = item.kind === COMMAND.namespaceCreated ? item.control() : undefined;
      if (command?.kind === "namespaceCreated" && command.name === namespace)
        id = command.namespaceId;
      const change = this.#changeIn(item, id, index);
      if (change !== undefined) changes.push(change);
    });
    return changes;
  }

  #changeIn(commands: CommandCursor, namespaceId: number, index: number): KeyChange | undefined {
    const reader = this.#reader;
    if (!reader.read(commands) || reader.namespaceId !== namespaceId) return undefined;
    const { bytes, keyStart, keyEnd, valueStart, valueEnd, cas, deadlineMs } = reader;
    return {
      kind: reader.isPut ? "put" : reader.isExpired ? "expired" : "deleted",
      key: bytes.slice(keyStart, keyEnd),
      cas,
      deadlineMs,
      value: reader.isPut ? bytes.slice(valueStart, valueEnd) : undefined,
      index,
    };
  }
}
