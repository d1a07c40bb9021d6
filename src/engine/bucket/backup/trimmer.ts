// Erases deleted records in packs that also have live ones. Like the sweeper it judges only by the horizon, so every restore
// within the window finds its records in a successor, and the log needs no entry. An object is deleted only after one of a later
// generation is stored, so neither a deposed leader nor a late request can delete the last object of a pack.

import { type PackName, packKey, successorKey } from "../layout.ts";
import { HEAD_BYTES_MAX, joinPack, type PackHead, parseHead } from "../packs/format.ts";
import { isDamaged } from "../packs/gets.ts";
import { hasDeleted, trimPack } from "../packs/trim.ts";
import { BucketError, type BucketErrorKind } from "../port.ts";
import { type BackupTerm, intervalsOf } from "./backup-term.ts";
import { type Done, packsOf } from "./catalog.ts";
import type { Guard } from "./guard.ts";
import { classifyPacks, listPacks } from "./named-packs.ts";

/** An object of a pack. */
type Version = PackName & { readonly key: string; readonly bytes: number };

/** A topic's packs up to `number` have no record below these start offsets. */
interface Trimmed {
  readonly starts: string;
  number: number;
}

/** The errors after which a pass goes on with the next pack. */
const OF_ONE_PACK: readonly BucketErrorKind[] = ["missing", "damaged", "archived"];

/** The trimming of one term. It has its own loop, so that a long pass delays no deletion. */
export class Trimmer {
  readonly #term: BackupTerm;
  readonly #guard: Guard;
  #wanted: { readonly horizon: Done; readonly folders: readonly string[] } | undefined;
  /** By folder and topic. It only saves requests. */
  #trimmed = new Map<string, Trimmed>();
  /** The successor that was stored last. While deletions are refused, another attempt must not store one more. */
  #stored = "";
  #spentBytes = 0;

  constructor(term: BackupTerm, guard: Guard) {
    this.#term = term;
    this.#guard = guard;
  }

  start(): void {
    const term = this.#term;
    term.run(async () => {
      for (;;) {
        await term.until(() => this.#wanted !== undefined);
        await term.persist("erase", () => this.#pass(), {
          restMs: intervalsOf(term.deps).sweepMs / 12,
        });
      }
    });
  }

  /** Asks for a pass over folders that the cluster owns. */
  want(horizon: Done, folders: readonly string[]): void {
    this.#wanted = { horizon, folders };
  }

  async #pass(): Promise<void> {
    const { bucket, deps } = this.#term;
    const wanted = this.#wanted;
    if (wanted === undefined) return;
    const { horizon, folders } = wanted;
    const startsOf = new Map(horizon.erased?.topics.map((one) => [one.topicId, one.startOffsets]));
    const known = new Map<string, Trimmed>();
    for (const folder of startsOf.size === 0 ? [] : folders) {
      const [before, now] = [
        classifyPacks(horizon, folder),
        classifyPacks(packsOf(deps.replica.state), folder),
      ];
      const failed = new Set<number>();
      for await (const versions of byPack(listPacks(bucket, folder))) {
        const [oldest] = versions;
        const { topicId, number } = oldest;
        const startOffsets = startsOf.get(topicId);
        if (startOffsets === undefined || (before(oldest) !== "named" && now(oldest) !== "named"))
          continue;
        const [name, starts] = [`${folder} ${topicId}`, startOffsets.join()];
        const last = this.#trimmed.get(name);
        const trimmed = last?.starts === starts ? last : { starts, number: -1 };
        this.#trimmed.set(name, trimmed);
        known.set(name, trimmed);
        if (number <= trimmed.number && versions.length === 1) continue;
        if (deps.status.isContested) break;
        const head = await this.#trim(folder, versions, startOffsets);
        if (head === undefined) failed.add(topicId);
        if (head === undefined || failed.has(topicId)) continue;
        // Offsets never fall from one pack to the next.
        const isPast = startOffsets.every((start, at) => start <= (head.rows[at]?.nextOffset ?? 0));
        trimmed.number = isPast ? Infinity : Math.max(trimmed.number, number);
      }
    }
    this.#trimmed = known;
    if (this.#wanted === wanted) this.#wanted = undefined;
  }

  /**
   * Leaves one object of a pack, without deleted records. Returns its directory; undefined if that has failed. The source is the
   * oldest object, because a later one may be the unverified upload of another leader.
   */
  async #trim(
    folder: string,
    versions: readonly [Version, ...Version[]],
    startOffsets: readonly number[],
  ): Promise<PackHead | undefined> {
    const { deps } = this.#term;
    const [oldest] = versions;
    const newest = versions.at(-1) ?? oldest;
    if (newest !== oldest && newest.key === this.#stored) {
      for (const { key } of versions.slice(0, -1)) await this.#guard.delete(key);
      return deps.status.isContested ? undefined : this.#trim(folder, [newest], startOffsets);
    }
    try {
      const head = await this.#head(oldest.key, oldest);
      if (versions.length === 1 && !hasDeleted(head, startOffsets)) return head;
      const first = packKey(folder, oldest.topicId, oldest.number, oldest.writer);
      const generation = (newest.generation ?? 0) + 1;
      const key = successorKey(first, generation, deps.writer());
      if (!(await this.#store(key, oldest, head, startOffsets))) return undefined;
      await this.#head(key, oldest);
      this.#stored = key;
      for (const version of versions) await this.#guard.delete(version.key);
      deps.logger.debug("pack_trimmed", { key });
      return deps.status.isContested ? undefined : head;
    } catch (error) {
      if (!(error instanceof BucketError) || !OF_ONE_PACK.includes(error.kind)) throw error;
      if (error.kind !== "missing")
        deps.logger.warn("pack_not_trimmed", { key: oldest.key, why: error.message });
      return undefined;
    }
  }

  /** Uploads a successor, unless the folder is contested. */
  async #store(
    key: string,
    source: Version,
    head: PackHead,
    startOffsets: readonly number[],
  ): Promise<boolean> {
    const term = this.#term;
    const { settings, status, zstd } = term.deps;
    const untilMs = term.nowMs + (1000 * source.bytes) / settings.bytesPerSecond;
    const spend = (bytes: number): Promise<void> => this.#spend(bytes);
    status.backupBytes += 2 * source.bytes;
    try {
      const pieces = await twice(async () =>
        trimPack(await term.bucket.get(source.key), head, startOffsets, { zstd, spend }),
      );
      const pack = await joinPack(pieces, spend);
      await term.until(() => term.nowMs >= untilMs);
      await this.#guard.permit();
      if (status.isContested) return false;
      await term.bucket.put(key, pack);
      return true;
    } finally {
      status.backupBytes -= 2 * source.bytes;
    }
  }

  #head(key: string, name: PackName): Promise<PackHead> {
    return twice(async () => {
      const bytes = await this.#term.bucket.get(key, { start: 0, length: HEAD_BYTES_MAX });
      const head = parseHead(bytes, name);
      if (head === undefined)
        throw new BucketError("damaged", `The directory of ${key} is damaged`);
      return head;
    });
  }

  async #spend(bytes: number): Promise<void> {
    await this.#term.breathe();
    this.#spentBytes += bytes;
    if (this.#spentBytes < this.#term.deps.tuning.packStepBytes) return;
    this.#spentBytes = 0;
    await this.#term.until(() => true);
  }
}

/** The first damage may have happened on the way. */
const twice = <T>(read: () => Promise<T>): Promise<T> =>
  read().catch((error: unknown) => (isDamaged(error) ? read() : Promise.reject(error)));

/** Groups a listing into the objects of each pack, oldest first. */
async function* byPack(listed: AsyncIterable<Version>): AsyncGenerator<[Version, ...Version[]]> {
  let versions: [Version, ...Version[]] | undefined;
  for await (const one of listed) {
    if (versions !== undefined && isSamePack(versions[0], one)) versions.push(one);
    else {
      if (versions !== undefined) yield versions;
      versions = [one];
    }
  }
  if (versions !== undefined) yield versions;
}

const isSamePack = (one: PackName, other: PackName): boolean =>
  one.topicId === other.topicId && one.number === other.number && one.writer === other.writer;
