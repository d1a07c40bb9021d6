// Decides whether the leader may write to its folder and delete there. A copy of a data directory has the same cluster id, so
// the leader compares the newest objects with its own log.

import { encodeText, viewOf } from "../../lib/bytes.ts";
import { newEntryHeader, readEntryHeader } from "../../log/mod.ts";
import {
  type CheckpointName,
  heirKey,
  type LogName,
  logFolder,
  logKeysFrom,
  markerKey,
  parseLogKey,
} from "../layout.ts";
import type { Fence } from "../parts.ts";
import { listAll } from "../port.ts";
import {
  type Done,
  foldersOf,
  type IndexRange,
  listCheckpoints,
  packsOf,
  readDone,
} from "./catalog.ts";
import { type Loops, NotNow, rhythmOf } from "./loops.ts";

const FENCES = {
  foreign: {
    event: "bucket_foreign",
    why: "The bucket lacks the marker of this cluster, whose state names packs",
  },
  diverged: {
    event: "bucket_diverged",
    why: "The bucket has log entries that this cluster has not written",
  },
  inherited: {
    event: "bucket_inherited",
    why: "A restored cluster has taken over this cluster's folder",
  },
} as const;

/** What a new leader finds in its folder. */
export interface Found {
  /** The newest complete checkpoint. */
  readonly done: Done | undefined;
  /** The log object with the highest entry. */
  readonly newest: LogName | undefined;
  /** The entries up to this index need no upload; undefined without a checkpoint. */
  readonly shipped: number | undefined;
  /** Entries after the checkpoint that the log objects lack. */
  readonly gap: IndexRange | undefined;
  /** Stored bytes of the log objects after the checkpoint. */
  readonly bytes: number;
}

/** The looks of one leader at its folder. */
export class Guard {
  /** The keys that this leader has uploaded since its last look. They need no comparison. */
  readonly uploaded = new Set<string>();
  readonly #lead: Loops;
  /** The next look lists the log objects after this key. */
  #after: string | undefined;
  #lookedMs = -Infinity;
  #looking: Promise<void> | undefined;

  constructor(lead: Loops) {
    this.#lead = lead;
  }

  /** The first look of a term. Rejects if the leader is fenced. */
  async first(): Promise<Found> {
    const { bucket, clusterId, nowMs } = this.#lead;
    this.#refuseIfDiverged();
    await this.#lookAtNames();
    const names = await listCheckpoints(bucket, clusterId);
    const done = await this.#newestDone(names);
    this.#after = logKeysFrom(clusterId, done?.logFrom ?? 0);
    let newest: LogName | undefined;
    let reach = done?.applied.index ?? 0;
    let gap: IndexRange | undefined;
    let bytes = 0;
    for await (const listed of listAll(bucket, logFolder(clusterId), this.#after)) {
      const name = parseLogKey(listed.key);
      if (name === undefined) continue;
      if (name.first > reach + 1) gap = { first: gap?.first ?? reach + 1, last: name.first - 1 };
      reach = Math.max(reach, name.last);
      if (name.last > (newest?.last ?? 0)) newest = name;
      bytes += listed.bytes;
      this.#after = listed.key;
    }
    if (done !== undefined) await this.#compare(done.applied.index, done.applied.checksum);
    if (newest !== undefined) await this.#compare(newest.last, newest.checksum);
    this.#passed(nowMs);
    // The log objects before the oldest checkpoint may be deleted.
    const shipped = Math.max(newest?.last ?? 0, done?.shipped ?? 0, names[0]?.index ?? 0);
    return { done, newest, shipped: done === undefined ? undefined : shipped, gap, bytes };
  }

  /** Rejects if the leader is fenced. Looks again if the last look is older than `ageMsMax`. */
  async permit(ageMsMax = rhythmOf(this.#lead.parts).lookMs): Promise<void> {
    const { nowMs, parts } = this.#lead;
    this.#refuseIfDiverged();
    if (parts.status.fence === undefined && nowMs - this.#lookedMs < ageMsMax) return;
    this.#looking ??= this.#look().finally(() => {
      this.#looking = undefined;
    });
    await this.#looking;
  }

  async #look(): Promise<void> {
    const { bucket, clusterId, nowMs } = this.#lead;
    // The folder was emptied, so the backup must begin again.
    if (await this.#lookAtNames()) this.#lead.end();
    let newest: LogName | undefined;
    let after = this.#after;
    for await (const { key } of listAll(bucket, logFolder(clusterId), after)) {
      const name = parseLogKey(key);
      if (name === undefined) continue;
      if (!this.uploaded.has(key) && name.last > (newest?.last ?? 0)) newest = name;
      after = key;
    }
    if (newest !== undefined) await this.#compare(newest.last, newest.checksum);
    this.uploaded.clear();
    this.#after = after;
    this.#passed(nowMs);
  }

  /** Looks for the marker and for an heir. Returns whether it had to write the marker. */
  async #lookAtNames(): Promise<boolean> {
    const { bucket, clusterId, parts } = this.#lead;
    const { objects } = await bucket.list(`${clusterId}/`, { byFolder: true });
    const has = (wanted: string): boolean => objects.some(({ key }) => key === wanted);
    if (has(heirKey(clusterId))) this.#fence("inherited");
    if (has(markerKey(clusterId))) return false;
    if (foldersOf(packsOf(parts.replica.state)).has(clusterId)) this.#fence("foreign");
    await bucket.put(markerKey(clusterId), encodeText(clusterId));
    return true;
  }

  async #newestDone(names: readonly CheckpointName[]): Promise<Done | undefined> {
    const { bucket, clusterId } = this.#lead;
    for (const name of names.toReversed()) {
      const done = await readDone(bucket, clusterId, name);
      if (typeof done !== "string") return done;
    }
    return undefined;
  }

  /** Fences the leader unless its log has this committed entry. A reclaimed entry cannot be compared. */
  async #compare(index: number, checksum: number): Promise<void> {
    const lead = this.#lead;
    const { replica } = lead.parts;
    // The entry may come from a newer leader of this cluster.
    if (index > replica.appliedIndex) await lead.confirm();
    if (index > replica.appliedIndex) this.#fence("diverged");
    lead.check();
    const { entries, segments } = replica.log;
    if (index < segments.compacted.index) return;
    let own = segments.compacted.checksum;
    if (index > segments.compacted.index) {
      const span = await entries.read(index, index, 1);
      const [slice] = span.slices;
      const header = newEntryHeader();
      const isRead =
        slice !== undefined && readEntryHeader(viewOf(slice.bytes), slice.start, header);
      entries.release(span);
      if (!isRead || header.index !== index)
        throw new NotNow(`Entry ${index} was moved while it was read`);
      own = header.checksum;
    }
    if (own !== checksum) this.#fence("diverged");
  }

  #passed(lookedMs: number): void {
    this.#lead.check();
    this.#lead.parts.status.fence = undefined;
    this.#lookedMs = lookedMs;
  }

  /** A copy stays fenced, because the entry that showed it may be reclaimed before the next look. */
  #refuseIfDiverged(): void {
    if (this.#lead.parts.status.fence === "diverged") this.#fence("diverged");
  }

  #fence(fence: Exclude<Fence, "unchecked">): never {
    const { logger, status } = this.#lead.parts;
    this.#lead.check();
    if (status.fence !== fence) logger.error(FENCES[fence].event);
    status.fence = fence;
    throw new NotNow(FENCES[fence].why);
  }
}
