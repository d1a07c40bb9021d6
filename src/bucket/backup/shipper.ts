// Uploads committed entries as log objects, in order. It reads them like a follower.

import { viewOf } from "../../lib/bytes.ts";
import { newEntryHeader, readEntryHeader } from "../../log/mod.ts";
import { type LogName, logKey } from "../layout.ts";
import type { IndexRange } from "./catalog.ts";
import type { Found } from "./chain.ts";
import type { Guard } from "./guard.ts";
import type { Loops } from "./loops.ts";

/** The name under which the log remembers this reader's position. No node can have it as its id. */
const READER = "(bucket)";
const READ_BYTES = 1 << 20;

/** The upload of the log in one term. */
export class Shipper {
  /** The objects with entries after the applied index begin at this index or later. */
  logFrom = 0;
  /** The last entry that needs no upload. */
  shipped = 0;
  /** Entries that the bucket lacks for ever, and after which it has no checkpoint yet. */
  gap: IndexRange | undefined;
  /** Bytes of the log since the last checkpoint began. */
  bytes = 0;
  readonly #lead: Loops;
  readonly #guard: Guard;
  /** The time of the oldest entry that waits for its upload. */
  #oldestMs: number | undefined;

  constructor(lead: Loops, guard: Guard) {
    this.#lead = lead;
    this.#guard = guard;
  }

  /** Age of the oldest committed entry that is not uploaded. Must be called at every tick. */
  lagMs(): number {
    const { appliedChain, time } = this.#lead.parts.replica;
    if (appliedChain.index <= this.shipped) return 0;
    this.#oldestMs ??= appliedChain.timestampMs;
    return Math.max(0, time.now() - this.#oldestMs);
  }

  /** Continues after what the bucket has. The entries before the first checkpoint are not needed. */
  start({ done, newest, shipped, gap, bytes }: Found): void {
    const lead = this.#lead;
    const { replica, settings } = lead.parts;
    this.shipped = shipped ?? replica.appliedIndex;
    this.logFrom = newest?.first ?? this.shipped + 1;
    this.gap = done && gap;
    this.bytes = bytes;
    this.#oldestMs = undefined;
    lead.run(async () => {
      // The entries that an earlier leader left behind are late already.
      for (let isDue = true; ; isDue = this.#isDue(settings.intervalMs)) {
        if (!isDue) await lead.until(() => this.#isDue(settings.intervalMs));
        await lead.persist("backup_upload_failed", () => this.#ship());
      }
    });
  }

  get #objectBytes(): number {
    const { settings, tuning } = this.#lead.parts;
    return Math.min(tuning.logObjectBytes, Math.ceil(settings.memoryBytes / 16));
  }

  #isDue(intervalMs: number): boolean {
    const { appliedIndex, log } = this.#lead.parts.replica;
    if (appliedIndex <= this.shipped) return false;
    if (this.lagMs() >= intervalMs || this.shipped + 1 < log.firstIndex) return true;
    if (this.shipped < log.holds.wantedIndex) return true;
    // Small segments are reclaimed sooner than an object fills.
    return (
      log.segments.bytesBehind(this.shipped) >= Math.min(this.#objectBytes, log.writeBytesMax / 2)
    );
  }

  async #ship(): Promise<void> {
    const lead = this.#lead;
    const { replica, status, zstd } = lead.parts;
    await this.#guard.permit();
    lead.check();
    if (this.shipped + 1 < replica.log.firstIndex) this.#skip();
    const { appliedIndex } = replica;
    const startedMs = replica.time.now();
    const read = await this.#read(appliedIndex);
    if (read === undefined) {
      await lead.until(() => true);
      return;
    }
    const { name, plain } = read;
    const key = logKey(lead.clusterId, name);
    const heldBytes = 2 * plain.length;
    status.backupBytes += heldBytes;
    try {
      const stored = await zstd.compress(plain);
      this.#guard.uploaded.add(key);
      await lead.bucket.put(key, stored);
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
    const { logger, replica } = this.#lead.parts;
    const last = replica.appliedIndex;
    logger.warn("backup_gap", { first_index: this.shipped + 1, last_index: last });
    this.gap = { first: this.gap?.first ?? this.shipped + 1, last };
    this.shipped = last;
    this.logFrom = last + 1;
    this.#oldestMs = undefined;
  }

  /** Copies the entries of the next object out of the log; undefined if there are none. */
  async #read(
    lastIndex: number,
  ): Promise<{ readonly name: LogName; readonly plain: Uint8Array } | undefined> {
    const { log } = this.#lead.parts.replica;
    const first = this.shipped + 1;
    const objectBytes = this.#objectBytes;
    let plain = new Uint8Array(Math.min(objectBytes, log.segments.bytesBehind(this.shipped)));
    let length = 0;
    let next = first;
    while (next <= lastIndex && next >= log.firstIndex && length < objectBytes) {
      const reading = log.entries.read(
        next,
        lastIndex,
        Math.min(READ_BYTES, objectBytes - length),
        READER,
      );
      const span = reading instanceof Promise ? await reading : reading;
      // The last entry may pass the limit, and an entry is never split.
      if (length + span.bytes > plain.length)
        plain = new Uint8Array(plain.buffer.transfer(length + span.bytes));
      for (const { bytes, start, end } of span.slices) {
        plain.set(bytes.subarray(start, end), length);
        length += end - start;
      }
      log.entries.release(span);
      this.#lead.check();
      if (span.lastIndex < next) break;
      next = span.lastIndex + 1;
    }
    if (length === 0) return undefined;
    const header = newEntryHeader();
    const view = viewOf(plain);
    for (let at = 0; at < length; at += header.bytes) readEntryHeader(view, at, header);
    const name = {
      first,
      last: header.index,
      timeMs: header.timestampMs,
      checksum: header.checksum,
    };
    return { name, plain: plain.subarray(0, length) };
  }
}
