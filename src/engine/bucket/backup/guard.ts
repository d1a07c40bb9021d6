// Decides whether the leader may write to its folder and delete there. A copy of a data directory
// has the same cluster id, so the leader compares the claims and the newest objects with its own
// log. If it cannot tell which of two copies is the original, it contests the folder, and neither
// deletes anything until an operator names one.
//
// A claim is a random name that each leader commits to its log and then uploads. An heir is a
// restored cluster that has taken the folder over. An operator *names* the owner with `ayder claim`,
// which puts one random token into both that copy's log and the folder. `../DESIGN.md` has the other terms.
//
// A check of the folder lists its marker objects and its newest log objects.
//
// - `checkAtStart` begins a term. It commits a claim, compares the end of the backup with the log,
//   uploads the claim, and lists the claims again. Of two copies that do so at once, one sees the other.
// - `permit` precedes each upload, and repeats the check if the last one is too old.
// - `delete` lists the markers again before each group of deletions.
//
// A fenced leader neither uploads nor deletes. It is fenced if a restored cluster has taken the
// folder over (`inherited`), if a copy writes there (`diverged`), or if the state names packs and
// the folder is empty (`foreign`). Unknown claims or entries can also come from a newer leader of
// the same cluster, so a quorum must confirm this leader before they count as signs of a copy. The
// fence `unchecked` holds all work back until a check has given its verdict.
//
// The markers (`markers.ts`) are what one listing of the folder shows: the cluster's marker, claims,
// windows, an heir or a contest. A window is the time for which a leader keeps backups (`keepMs`);
// `checkAtStart` records this leader's. A pack is an object with tiered records.
//
// `uploadBound` is the last entry that this copy can have uploaded, judged by the newest of its own
// claims in the folder. It is `Infinity` if that is this leader's claim, and undefined if the folder has
// none of them. A backup that ends beyond the bound, or whose last checksum differs from the log's, was
// written by another copy. Without a bound, either copy may be the original, so `#diverge` also
// contests the folder.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { Deposed } from "../../replica/mod.ts";
import type { Fence } from "../dependencies.ts";
import {
  claimKey,
  contestKey,
  type LogName,
  logFolder,
  markerKey,
  parseLogKey,
  windowKey,
} from "../layout.ts";
import { listAll } from "../port.ts";
import { type BackupTerm, intervalsOf, NotNow } from "./backup-term.ts";
import { foldersOf, packsOf } from "./catalog.ts";
import { type Found, findEnd, readHeader } from "./chain.ts";
import { changeClaims, claimsOf, drawClaim, foreignAmong, uploadBound } from "./claims.ts";
import { type Markers, readMarkers } from "./markers.ts";

const FENCES = {
  foreign: {
    event: "bucket_foreign",
    why: "The bucket has no folder of this cluster, whose state names packs",
  },
  diverged: {
    event: "bucket_diverged",
    why: "A copy of this cluster writes to the bucket",
  },
  inherited: {
    event: "bucket_inherited",
    why: "A restored cluster has taken over this cluster's folder",
  },
} as const;

/** Stands for the window of a version that recorded none. */
const UNKNOWN_WINDOW_MS = Number.MAX_SAFE_INTEGER;
/** One check allows this many deletions, which start together. A listing costs as much as an upload. */
const DELETIONS_AT_ONCE = 16;

/** The checks that one leader makes of its folder. */
export class Guard {
  /** The keys that this leader has uploaded since its last check. They need no comparison. */
  readonly uploaded = new Set<string>();
  /** What the last check has seen. */
  markers: Markers | undefined;
  /** What the first check has found, even if it could not write its claim. */
  found: Found | undefined;
  /** The backup windows (`keepMs`) that earlier leaders have recorded in the folder. */
  windows: readonly number[] = [];
  readonly #term: BackupTerm;
  /** The next check lists the log objects after this key. */
  #after: string | undefined;
  #checkedMs = -Infinity;
  #checking: Promise<void> | undefined;
  #hasDrawn = false;

  constructor(term: BackupTerm) {
    this.#term = term;
  }

  /** The first check of a term. Rejects if the leader is fenced. */
  async checkAtStart(): Promise<Found> {
    const term = this.#term;
    const { nowMs, deps } = term;
    this.#refuseIfDiverged();
    if (!this.#hasDrawn) await drawClaim(term);
    this.#hasDrawn = true;
    const found = await findEnd(term);
    this.found = found;
    // A leader uploads its claim first, so this later listing has the claim of every object that was found.
    const markers = await this.#checkMarkers();
    const ends = endsOf(found);
    let differs = false;
    for (const { index, checksum } of ends) differs ||= await this.#differs(index, checksum);
    const bound = uploadBound(markers.claims, claimsOf(deps.replica));
    const hasOwnClaim = bound !== undefined;
    const isBeyondBound = hasOwnClaim && (ends.at(-1)?.index ?? 0) > bound;
    if (differs || isBeyondBound) await this.#diverge({ mayBeOriginal: !hasOwnClaim });
    await this.#uploadMissingMarkers(markers, ends.length > 0);
    await this.#uploadClaimAndCheck();
    this.#after = found.lastKey;
    this.#passed(nowMs);
    return found;
  }

  /** Uploads the windows and the cluster's marker, where the folder lacks them. */
  async #uploadMissingMarkers(markers: Markers, hasBackup: boolean): Promise<void> {
    const { bucket, clusterId, deps } = this.#term;
    const isUsed = markers.hasMarker || markers.hasPacks || hasBackup;
    // A used folder without windows is that of an older version, so the longest window is assumed.
    this.windows = isUsed && markers.windows.length === 0 ? [UNKNOWN_WINDOW_MS] : markers.windows;
    for (const keepMs of [...this.windows, deps.settings.keepMs])
      if (!markers.windows.includes(keepMs))
        await bucket.put(windowKey(clusterId, keepMs), encodeText(clusterId));
    if (!markers.hasMarker) await bucket.put(markerKey(clusterId), encodeText(clusterId));
  }

  /** Of two copies that upload their claims at once, at least one sees the other's in the check that follows. */
  async #uploadClaimAndCheck(): Promise<void> {
    const term = this.#term;
    const { history } = claimsOf(term.deps.replica);
    const own = history.at(-1);
    if (own === undefined) return;
    await term.bucket.put(claimKey(term.clusterId, own), encodeText(term.clusterId));
    await this.#checkMarkers();
    if (history.length > term.deps.tuning.claimsKept)
      await changeClaims(term, () => ({ history: [own] }));
  }

  /** Rejects if the leader is fenced. Checks again if the last check is older than `ageMsMax`. */
  async permit(ageMsMax = intervalsOf(this.#term.deps).checkIntervalMs): Promise<void> {
    const { nowMs, deps } = this.#term;
    this.#refuseIfDiverged();
    if (deps.status.fence === undefined && nowMs - this.#checkedMs < ageMsMax) return;
    this.#checking ??= this.#check().finally(() => {
      this.#checking = undefined;
    });
    await this.#checking;
  }

  /** Deletes objects straight after a check, unless the folder is contested. Rejects if the leader is fenced. All deletions must come here. */
  async delete(...keys: readonly string[]): Promise<void> {
    const { bucket, deps } = this.#term;
    if (keys.length === 0) return;
    await this.permit();
    if (deps.status.isContested || (await this.#checkMarkers()).isContested) return;
    if (deps.status.fence !== undefined)
      throw new NotNow("A concurrent check has fenced this leader");
    await Promise.all(keys.map((key) => bucket.delete(key)));
  }

  /** Deletes any number of objects, in no certain order. */
  async deleteAll(keys: AsyncIterable<string> | Iterable<string>): Promise<void> {
    const batch: string[] = [];
    for await (const key of keys)
      if (batch.push(key) === DELETIONS_AT_ONCE) await this.delete(...batch.splice(0));
    await this.delete(...batch);
  }

  async #check(): Promise<void> {
    const term = this.#term;
    const { bucket, clusterId, nowMs } = term;
    let newest: LogName | undefined;
    let after = this.#after;
    for await (const { key } of listAll(bucket, logFolder(clusterId), after)) {
      const name = parseLogKey(key);
      if (name === undefined) continue;
      if (!this.uploaded.has(key) && name.last > (newest?.last ?? 0)) newest = name;
      after = key;
    }
    const markers = await this.#checkMarkers();
    const { replica, settings } = term.deps;
    const hasThisClaim = uploadBound(markers.claims, claimsOf(replica)) === Infinity;
    if (!(hasThisClaim && markers.hasMarker && markers.windows.includes(settings.keepMs))) {
      // Somebody has deleted markers, so the backup begins again, with `checkAtStart`.
      term.end();
      throw new Deposed();
    }
    if (newest && (await this.#differs(newest.last, newest.checksum)))
      await this.#diverge({ mayBeOriginal: false });
    this.uploaded.clear();
    this.#after = after;
    this.#passed(nowMs);
  }

  /** Fences the leader if its folder has an heir, or the signs of a copy. */
  async #checkMarkers(): Promise<Markers> {
    const term = this.#term;
    const { replica } = term.deps;
    const markers = await readMarkers(term.bucket, term.clusterId);
    this.markers = markers;
    if (markers.hasHeir) this.#fenceAndThrow("inherited");
    const isEmpty = !markers.hasMarker && !markers.hasPacks;
    if (isEmpty && foldersOf(packsOf(replica.state)).has(term.clusterId))
      this.#fenceAndThrow("foreign");
    const isOtherCopyNamed = (): boolean =>
      markers.named.some((one) => one !== claimsOf(replica).named);
    const hasForeignClaim = (): boolean =>
      foreignAmong(markers.claims, claimsOf(replica)).length > 0;
    // The markers may be those of a newer leader of this cluster. `confirm` applies its claims, so both are tested again.
    if (isOtherCopyNamed() || hasForeignClaim()) await term.confirm();
    if (isOtherCopyNamed() || hasForeignClaim())
      await this.#diverge({ mayBeOriginal: !isOtherCopyNamed() });
    this.#noteContest(markers.isContested);
    return markers;
  }

  /**
   * Whether an index from the bucket is beyond the applied log. A newer leader of this cluster may
   * have uploaded it, so a quorum must first confirm this one.
   */
  async #isAhead(index: number): Promise<boolean> {
    const { replica } = this.#term.deps;
    if (index > replica.appliedIndex) await this.#term.confirm();
    return index > replica.appliedIndex;
  }

  /** Compares a committed entry with the log's. A reclaimed one proves nothing: if this is a copy, its original will notice. */
  async #differs(index: number, checksum: number): Promise<boolean> {
    const term = this.#term;
    const { replica } = term.deps;
    if (await this.#isAhead(index)) return true;
    term.check();
    const { compacted } = replica.log.segments;
    if (index < compacted.index) return false;
    const { checksum: own } = index > compacted.index ? await readHeader(term, index) : compacted;
    return own !== checksum;
  }

  #passed(checkedMs: number): void {
    this.#term.check();
    this.#term.deps.status.fence = undefined;
    this.#checkedMs = checkedMs;
  }

  async #contest(): Promise<void> {
    const { bucket, clusterId } = this.#term;
    await bucket.put(contestKey(clusterId), encodeText(clusterId));
    this.#noteContest(true);
  }

  #noteContest(isContested: boolean): void {
    const { logger, status } = this.#term.deps;
    if (isContested && !status.isContested) logger.error("bucket_contested");
    status.isContested = isContested;
  }

  /**
   * Fences this copy until an operator names it as the owner. The fence is stored in the log, because
   * the other copy's markers may be deleted later.
   * @param mayBeOriginal True if the folder cannot tell which copy is the original. It is then contested too.
   */
  async #diverge({ mayBeOriginal }: { readonly mayBeOriginal: boolean }): Promise<never> {
    const term = this.#term;
    // No upload or deletion may begin while the verdict is stored.
    term.deps.status.fence ??= "unchecked";
    if (mayBeOriginal) await this.#contest();
    await changeClaims(term, () => ({ fencedAt: term.deps.settings.place }));
    this.#fenceAndThrow("diverged");
  }

  #refuseIfDiverged(): void {
    const { replica, settings, status } = this.#term.deps;
    if (status.fence === "diverged" || claimsOf(replica).fencedAt === settings.place)
      this.#fenceAndThrow("diverged");
  }

  #fenceAndThrow(fence: Exclude<Fence, "unchecked">): never {
    const { logger, status } = this.#term.deps;
    this.#term.check();
    if (status.fence !== fence) logger.error(FENCES[fence].event);
    status.fence = fence;
    throw new NotNow(FENCES[fence].why);
  }
}

/** The last entries of the newest checkpoint and log object, the highest last. */
const endsOf = ({ done, newest }: Found): readonly { index: number; checksum: number }[] =>
  [done?.applied, newest && { index: newest.last, checksum: newest.checksum }]
    .filter((end) => end !== undefined)
    .sort((one, other) => one.index - other.index);
