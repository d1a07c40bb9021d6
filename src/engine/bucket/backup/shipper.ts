// Uploads committed entries as log objects, in order. It reads them like a follower.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { newEntryHeader, readEntryHeader } from "../../log/mod.ts";
import { type LogName, logKey } from "../layout.ts";
import { type BackupTerm, STEP_BYTES } from "./backup-term.ts";
import type { IndexRange } from "./catalog.ts";
import type { Found } from "./chain.ts";
import type { Guard } from "./guard.ts";

/** The name under which the log remembers this reader's position. No node can have it as its id. */
const READER = "(bucket)";

/** Why a restore cannot reach the newest upload. Only a checkpoint mends that. */
export interface Flaw {
  readonly why: string;
  /** The entries that the log objects lack. */
  readonly gap: IndexRange | undefined;
  /** A restore has all entries before this time. */
  sinceMs: number;
}

/** The upload of the log in one term. */
export class Shipper {
  /** The objects with entries after the applied index begin at this index or later. */
  logFrom = 0;
  /** The last entry that needs no upload. */
  shipped = 0;
  flaw: Flaw | undefined;
  /** The entries up to this index do not wait for the interval. */
  wantedIndex = 0;
  /** Bytes of the log since the last checkpoint began. */
  bytes = 0;
  readonly #term: BackupTerm;
  readonly #guard: Guard;
  /** The time of the oldest entry that waits for its upload. */
  #oldestMs: number | undefined;
  /** What the node knew of the backup when the term began, until the upload has started. */
  #inheritedMs: number | undefined;

  /** @param lackingMs See the getter. */
  constructor(term: BackupTerm, guard: Guard, lackingMs: number) {
    this.#term = term;
    this.#guard = guard;
    this.#inheritedMs = lackingMs;
  }

  /** Takes note of a complete checkpoint, with the flaw and the bytes of the log that it found at its beginning. */
  checkpointStored(begun: {
    readonly flaw: Flaw | undefined;
    readonly logBytes: number;
    readonly takenMs: number;
  }): void {
    this.bytes -= begun.logBytes;
    if (this.flaw === begun.flaw) this.flaw = undefined;
    // A flaw that arose during the upload is not mended.
    else if (this.flaw) this.flaw.sinceMs = begun.takenMs;
  }

  /** A restore has all committed entries before this time; `Infinity` if it lacks none. Must be read at every tick. */
  get lackingMs(): number {
    if (this.#inheritedMs !== undefined)
      return Math.min(this.#inheritedMs, this.#guard.found?.lackingMs ?? Infinity);
    return Math.min(this.#waitingMs(), this.flaw?.sinceMs ?? Infinity);
  }

  /** The time of the oldest committed entry that is not uploaded; `Infinity` without one. */
  #waitingMs(): number {
    const { appliedChain } = this.#term.deps.replica;
    if (appliedChain.index <= this.shipped) return Infinity;
    this.#oldestMs ??= appliedChain.timestampMs;
    return this.#oldestMs;
  }

  /** Continues after what the bucket has. The entries before the first checkpoint are not needed. */
  start(found: Found): void {
    const term = this.#term;
    const { done, newest, shipped, gap, bytes, lackingMs } = found;
    this.shipped = shipped ?? term.deps.replica.appliedIndex;
    this.logFrom = newest?.first ?? this.shipped + 1;
    this.bytes = bytes;
    if (done === undefined)
      this.flaw = { why: "it has no complete checkpoint", gap, sinceMs: this.lackingMs };
    else if (gap !== undefined) this.lose(gap, lackingMs);
    else this.#oldestMs = lackingMs;
    this.#inheritedMs = undefined;
    term.run(async () => {
      // The entries that an earlier leader left behind are late already.
      for (let isDue = true; ; isDue = this.#isDue()) {
        if (!isDue) await term.until(() => this.#isDue());
        await term.persist("upload", () => this.#ship());
      }
    });
  }

  /** Reports that the bucket lacks entries, or else the newest checkpoint. @param sinceMs See `Found.lackingMs`. */
  lose(lost: IndexRange | undefined, sinceMs: number | undefined): void {
    const { logger, replica, status } = this.#term.deps;
    const { flaw } = this;
    status.backupGaps += 1;
    if (lost === undefined) logger.error("checkpoint_lost");
    else logger.warn("backup_gap", { first_index: lost.first, last_index: lost.last });
    const gap = lost && { first: flaw?.gap?.first ?? lost.first, last: lost.last };
    this.flaw = {
      why: gap ? `it lacks the entries ${gap.first} to ${gap.last}` : "it has lost a checkpoint",
      gap,
      sinceMs: Math.min(flaw?.sinceMs ?? Infinity, sinceMs ?? replica.time.now()),
    };
  }

  get #objectBytes(): number {
    const { settings, tuning } = this.#term.deps;
    return Math.min(tuning.logObjectBytes, Math.ceil(settings.memoryBytes / 16));
  }

  #isDue(): boolean {
    const { replica, settings } = this.#term.deps;
    const { appliedIndex, log, time } = replica;
    if (appliedIndex <= this.shipped) return false;
    if (time.now() - this.#waitingMs() >= settings.intervalMs) return true;
    if (this.shipped < Math.max(log.firstIndex - 1, log.holds.wantedIndex, this.wantedIndex))
      return true;
    // Small segments are reclaimed sooner than an object fills.
    return (
      log.segments.bytesBehind(this.shipped) >= Math.min(this.#objectBytes, log.writeBytesMax / 2)
    );
  }

  async #ship(): Promise<void> {
    const term = this.#term;
    const { replica, status, zstd } = term.deps;
    await this.#guard.permit();
    term.check();
    if (this.shipped + 1 < replica.log.firstIndex) this.#skip();
    const { appliedIndex } = replica;
    const startedMs = replica.time.now();
    const read = await this.#read(appliedIndex);
    if (read === undefined) {
      await term.until(() => true);
      return;
    }
    const { name, plain } = read;
    const key = logKey(term.clusterId, name);
    const heldBytes = 2 * plain.length;
    status.backupBytes += heldBytes;
    try {
      const stored = await zstd.compress(plain);
      this.#guard.uploaded.add(key);
      await term.bucket.put(key, stored);
    } finally {
      status.backupBytes -= heldBytes;
    }
    this.bytes += plain.length;
    this.shipped = name.last;
    this.logFrom = name.first;
    if (name.last < appliedIndex) this.#oldestMs = name.timeMs;
    else this.#oldestMs = name.last < replica.appliedIndex ? startedMs : undefined;
  }

  /** Gives up the entries that were reclaimed before their upload, and all that the next checkpoint contains. */
  #skip(): void {
    const last = this.#term.deps.replica.appliedIndex;
    this.lose({ first: this.shipped + 1, last }, this.#waitingMs());
    this.shipped = last;
    this.logFrom = last + 1;
    this.#oldestMs = undefined;
  }

  /** Copies the entries of the next object out of the log; undefined if there are none. */
  async #read(
    lastIndex: number,
  ): Promise<{ readonly name: LogName; readonly plain: Uint8Array } | undefined> {
    const { log } = this.#term.deps.replica;
    const first = this.shipped + 1;
    const objectBytes = this.#objectBytes;
    // The last entry may pass the limit, and an entry is never split. Spare room usually saves a copy of the whole.
    const room = Math.min(objectBytes + STEP_BYTES, log.segments.bytesBehind(this.shipped));
    let plain = new Uint8Array(room);
    const header = newEntryHeader();
    let length = 0;
    let next = first;
    while (next <= lastIndex && next >= log.firstIndex && length < objectBytes) {
      const reading = log.entries.read(
        next,
        lastIndex,
        Math.min(STEP_BYTES, objectBytes - length),
        READER,
      );
      const span = reading instanceof Promise ? await reading : reading;
      if (length + span.bytes > plain.length)
        plain = new Uint8Array(plain.buffer.transfer(length + span.bytes));
      let at = length;
      for (const { bytes, start, end } of span.slices) {
        plain.set(bytes.subarray(start, end), length);
        length += end - start;
      }
      log.entries.release(span);
      for (const view = viewOf(plain); at < length; at += header.bytes)
        readEntryHeader(view, at, header);
      await this.#term.breathe();
      if (span.lastIndex < next) break;
      next = span.lastIndex + 1;
    }
    if (length === 0) return undefined;
    const name = {
      first,
      last: header.index,
      timeMs: header.timestampMs,
      checksum: header.checksum,
    };
    return { name, plain: plain.subarray(0, length) };
  }
}
