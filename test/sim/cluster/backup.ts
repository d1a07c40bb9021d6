// Checks the backup of a simulated cluster: objects never change, nothing is deleted while a restore needs it, all else is
// deleted in the end, and restores have the state of their index.

import { drainMicrotasks } from "bun:jsc";
import { crc32 } from "../../../src/base/lib/codecs/checksum.ts";
import { isAlone } from "../../../src/base/model/cluster.ts";
import { hashState } from "../../../src/engine/broker/mod.ts";
import { type NamedPacks, packsOf } from "../../../src/engine/bucket/backup/catalog.ts";
import { classifyPacks } from "../../../src/engine/bucket/backup/named-packs.ts";
import {
  packKey,
  parseCheckpointKey,
  parseLogKey,
  parsePackKey,
} from "../../../src/engine/bucket/layout.ts";
import {
  type BackupLocation,
  contentsOf,
  findMissingPacks,
  rangesOf,
  restoreFrom,
  type Target,
  verifyBucket,
} from "../../../src/engine/bucket/mod.ts";
import { openIdentity } from "../../../src/engine/log/mod.ts";
import { recoverState } from "../../../src/engine/replica/entries/recovered-state.ts";
import type { TopicsState } from "../../../src/engine/topics/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { SIM_ZSTD } from "../../support/sim/bucket.ts";
import { SimDirectory } from "../../support/sim/directory.ts";
import { claim } from "../shadow.ts";
import type { WorldBucket } from "./bucket.ts";
import { ErasureJudge, namedKeyOf } from "./erasure.ts";
import type { ClusterWorld } from "./world.ts";

/** A window up to this length passes within a simulation. */
const SHORT_WINDOW_MS = 10_000;
const CHECK_MS = 250;

/** Returns the outcome of work that waits for nothing but promises. */
function atOnce<T>(work: Promise<T>): T {
  work.catch(() => undefined);
  drainMicrotasks();
  claim(Bun.peek.status(work) !== "pending", "Reading the bucket does not end");
  if (Bun.peek.status(work) === "rejected") throw Bun.peek(work);
  return Bun.peek(work) as T;
}

/** The judge of a simulated cluster's backup. */
export class BackupJudge {
  /** What the simulation has reached. */
  readonly counts = { restores: 0, deletedPacks: 0, replacedPacks: 0 };
  readonly #world: ClusterWorld;
  readonly #bucket: WorldBucket;
  readonly #prng: Prng;
  readonly #erasure: ErasureJudge;
  /** The state hash after each entry. */
  readonly #hashes: string[] = [];
  /** The last index at which the state named each pack. */
  readonly #namedAt = new Map<string, number>();
  readonly #checksums = new Map<string, number>();
  /** The index of each complete checkpoint, unless it arrived after a newer one: the horizon may have passed those. */
  readonly #checkpoints = new Map<string, number>();
  #newestIndex = 0;
  #packs: NamedPacks = { topicIdMax: 0, topics: [] };

  constructor(world: ClusterWorld, bucket: WorldBucket, prng: Prng) {
    this.#world = world;
    this.#bucket = bucket;
    this.#prng = prng;
    this.#erasure = new ErasureJudge(bucket.store);
    world.ledger.onEntry.push((index, state) => this.#applied(index, state));
    const { onChange } = bucket.store;
    bucket.store.onChange = (key, bytes) => {
      onChange(key, bytes);
      // The bucket would turn an error into a reply, so the world throws it after this event.
      world.judge(world.nodeOf("n1"), () =>
        bytes === undefined ? this.#deleted(key) : this.#stored(key, bytes),
      );
    };
  }

  #applied(index: number, state: TopicsState): void {
    this.#hashes[index] = this.#world.ledger.hash();
    this.#packs = packsOf(state);
    this.#erasure.applied(index, state);
    for (const { topicId, series } of this.#packs.topics)
      for (const { first, last, writer, clusterId } of series)
        for (let number = first; number <= last; number++)
          this.#namedAt.set(packKey(clusterId, topicId, number, writer), index);
  }

  #stored(key: string, bytes: Uint8Array): void {
    claim(!key.endsWith("/contest"), "A cluster without a copy contests its folder");
    const checksum = crc32(bytes);
    claim((this.#checksums.get(key) ?? checksum) === checksum, `${key} gets a second content`);
    const isNew = !this.#checksums.has(key);
    this.#checksums.set(key, checksum);
    const index = key.endsWith("/done") ? parseCheckpointKey(key)?.index : undefined;
    if (index === undefined || !isNew || index < this.#newestIndex) return;
    this.#newestIndex = index;
    this.#checkpoints.set(key, index);
  }

  #deleted(key: string): void {
    this.#checkpoints.delete(key);
    const horizon = Math.min(this.#world.ledger.lastIndex, ...this.#checkpoints.values());
    const neededAt = this.#namedAt.get(namedKeyOf(key)) ?? (parseLogKey(key)?.last ?? 0) - 1;
    if (neededAt >= horizon && parsePackKey(key) !== undefined) {
      this.#erasure.replaced(key, horizon);
      this.counts.replacedPacks += 1;
      return;
    }
    claim(
      neededAt < horizon,
      `${key} is deleted, although a restore from the checkpoint at ${horizon} needs it`,
    );
    if (parsePackKey(key) !== undefined) this.counts.deletedPacks += 1;
  }

  /** Checks the backup of a healed cluster. @param until Runs the simulation until a condition holds. */
  finish(until: (isDone: () => boolean, complaint: string) => void): void {
    const world = this.#world;
    const { store, settings, statuses } = this.#bucket;
    const clusterId =
      world.live().find(({ replica }) => replica?.isLeading)?.replica?.self.clusterId ??
      world.live()[0]?.replica?.self.clusterId ??
      "";
    const place = { bucket: store.direct, zstd: SIM_ZSTD, clusterId };
    const { lastIndex } = world.ledger;
    const wait = (isDone: () => boolean, complaint: string): void => {
      let nextMs = 0;
      until(() => {
        if (world.now < nextMs) return false;
        nextMs = world.now + CHECK_MS;
        return isDone();
      }, complaint);
    };
    const end = (): number => rangesOf(atOnce(contentsOf(place))).at(-1)?.to.index ?? 0;
    wait(() => end() >= lastIndex, "The backup does not reach the end of the log");
    this.#checkRestores(place);
    for (const [id, { fence, missingPacks }] of statuses) {
      claim(fence === undefined || fence === "unchecked", `${id} is fenced: ${fence}`);
      claim(missingPacks === 0, `${id} misses packs`);
    }
    if (settings.keepMs > SHORT_WINDOW_MS) return;
    const judge = classifyPacks(this.#packs, clusterId);
    const isGarbage = (key: string): boolean => {
      const pack = parsePackKey(key);
      if (pack !== undefined && judge(pack) === "named")
        return this.#erasure.hasDeleted(key, lastIndex);
      if (pack !== undefined)
        return !this.#namedAt.has(namedKeyOf(key)) || judge(pack) === "condemned";
      return (
        (parseLogKey(key)?.last ?? (parseCheckpointKey(key)?.index ?? Infinity) + 1) <= lastIndex
      );
    };
    wait(() => !store.objects.keys().some(isGarbage), "An object outlives the window");
    this.#checkRestores(place);
    const { problems } = atOnce(verifyBucket(place, this.#contents(place)));
    claim(problems.length === 0, problems.join("; "));
  }

  #contents(place: BackupLocation) {
    const contents = atOnce(contentsOf(place));
    const horizon = Math.min(...this.#checkpoints.values());
    return {
      ...contents,
      checkpoints: contents.checkpoints.filter(({ index }) => index >= horizon),
    };
  }

  /** Restores the horizon, the newest entry, and an index and a time between them. */
  #checkRestores(place: BackupLocation): void {
    const { ledger } = this.#world;
    const ranges = rangesOf(this.#contents(place));
    const range = ranges[this.#prng.below(ranges.length)];
    const [first, last] = [ranges[0], ranges.at(-1)];
    claim(
      range !== undefined && first !== undefined && last !== undefined,
      "Nothing can be restored",
    );
    const { from, to } = range;
    const index = from.index + this.#prng.below(to.index - from.index + 1);
    for (const at of [first.from.index, index, last.to.index])
      this.#checkRestore(place, { index: at }, at);
    // The time of an entry, because the clock of a log may step by years.
    const timeMs = ledger.at(index)?.timestampMs ?? to.timeMs;
    if (timeMs === to.timeMs) return;
    let at = from.index;
    while ((ledger.at(at + 1)?.timestampMs ?? Infinity) <= timeMs) at += 1;
    this.#checkRestore(place, { timeMs }, at);
  }

  #checkRestore(place: BackupLocation, target: Target, index: number): void {
    const files = new SimDirectory(this.#prng, 512, 2 ** 28);
    const randomId = (): string =>
      Array.from({ length: 4 }, () => this.#prng.u32().toString(16).padStart(8, "0")).join("");
    const nodeId = "node1";
    const onDamage = (message: string): void => claim(false, message);
    atOnce(
      restoreFrom(place, this.#contents(place), { files, nodeId, randomId, target, onDamage }),
    );
    const { state, kv, applier, hardState } = recoverState(
      files,
      {},
      {
        identity: openIdentity(files, { nodeId, startsAlone: true, randomId }),
        segmentBytes: 1 << 16,
        startSegmentBytes: 1 << 16,
        randomId,
        randomSalt: () => this.#prng.u32(),
        report: onDamage,
      },
    );
    const what = `The restore to ${JSON.stringify(target)}`;
    claim(
      applier.appliedIndex === index,
      `${what} ends at ${applier.appliedIndex}, not at ${index}`,
    );
    claim(
      hashState(state, kv) === this.#hashes[index],
      `${what} has another state than the log makes`,
    );
    claim(isAlone(hardState.membership, nodeId), `${what} has the members of the old cluster`);
    const { keys } = atOnce(findMissingPacks(place.bucket, packsOf(state)));
    claim(keys.length === 0, `${what} lacks ${keys.join(", ")}`);
    this.counts.restores += 1;
    this.#world.schedules?.resume(files, index);
    this.#world.transactors?.resume(files, index);
  }
}
