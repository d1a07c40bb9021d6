// Deletes what no restore within the window needs. It judges only by the horizon, the newest
// checkpoint older than the window. What that checkpoint condemns never becomes needed again, so a
// deposed leader or a late request deletes nothing wrong.
//
// Each sweep takes these steps:
//
// 1. It finds the horizon. There is none while the folder is contested, and a new leader may
//    advance it only after its notice period (`notice.ts`).
// 2. It deletes the older checkpoints, each beginning with its `done` object, and only then their
//    log objects. So every complete checkpoint still has its log and its packs.
// 3. If the horizon has moved, or after a checkpoint interval, it deletes the packs that the
//    horizon condemns, also in folders that this cluster has taken over.
// 4. It asks `Trimmer` to rewrite the packs that have both deleted and live records.
//
// A pack that the horizon does not know may still be recorded by a round. It is deleted only when
// the log says that its writer had ended before the horizon.

import {
  type CheckpointName,
  checkpointFolder,
  checkpointKey,
  claimKey,
  logFolder,
  parseLogKey,
} from "../layout.ts";
import { recordOnlySource } from "../legacy.ts";
import type { Rounds } from "../packs/rounds.ts";
import { type ListedObject, listAll } from "../port.ts";
import { type BackupTerm, intervalsOf } from "./backup-term.ts";
import { type Done, listCheckpoints, type NamedPacks, packsOf } from "./catalog.ts";
import { readOwnDone } from "./chain.ts";
import { changeClaims, claimsOf } from "./claims.ts";
import type { Guard } from "./guard.ts";
import { ownerOf, readHeirs } from "./heirs.ts";
import { classifyPacks, listPacks } from "./named-packs.ts";
import { Notice } from "./notice.ts";
import { Trimmer } from "./trimmer.ts";

/** Condemns nothing. */
const NO_HORIZON: NamedPacks = { topicIdMax: -1, topics: [] };
/** The log keeps this many ended writers. Others wait until the packs of these are gone. */
const ENDED_WRITERS_MAX = 256;

/** The deletions of one term. */
export class Sweeper {
  readonly term: BackupTerm;
  readonly #guard: Guard;
  readonly #trimmer: Trimmer;
  readonly #notice: Notice;
  readonly #rounds: Rounds;
  /** When all packs were last listed, and the index of the horizon then. */
  #listed = { atMs: -Infinity, index: 0 };

  constructor(term: BackupTerm, guard: Guard, rounds: Rounds) {
    this.term = term;
    this.#guard = guard;
    this.#rounds = rounds;
    this.#notice = new Notice(term, guard);
    this.#trimmer = new Trimmer(term, guard);
  }

  start(): void {
    const { term } = this;
    this.#notice.start();
    this.#trimmer.start();
    term.run(async () => {
      for (;;) {
        const { sweepMs } = intervalsOf(term.deps);
        await term.persist("delete", () => this.#sweep(), { restMs: sweepMs / 12 });
        const untilMs = term.nowMs + sweepMs;
        await term.until(() => term.nowMs >= untilMs || this.#notice.hasEndedWait);
      }
    });
  }

  async #sweep(): Promise<void> {
    const { clusterId, nowMs, deps } = this.term;
    await this.#guard.permit(0);
    const names = await listCheckpoints(this.term.bucket, clusterId);
    const found = await this.#horizonOf(names);
    // The checkpoint may be that of a copy.
    const horizon = deps.status.isContested ? undefined : found;
    const index = horizon?.applied.index ?? 0;
    // Checkpoints go first, so that each complete one has its log and its packs. An abandoned attempt with the horizon's
    // index stays, because its description may still arrive.
    for (const name of names) if (name.index < index) await this.#deleteCheckpoint(clusterId, name);
    await this.#guard.deleteAll(this.#logKeys(clusterId, index));
    await this.#deleteOldClaims();
    if (index === this.#listed.index && nowMs - this.#listed.atMs < intervalsOf(deps).checkpointMs)
      return;
    const inherited = await this.#inherited();
    await this.deletePacks(horizon ?? NO_HORIZON, index);
    if (horizon !== undefined) {
      for (const folder of inherited) await this.#sweepInherited(folder, horizon);
      this.#trimmer.want(horizon, [clusterId, ...inherited]);
    }
    this.#listed = { atMs: nowMs, index };
  }

  async #horizonOf(names: readonly CheckpointName[]): Promise<Done | undefined> {
    const { deps } = this.term;
    const nowMs = deps.replica.time.now();
    const { clearedIndex } = this.#notice;
    let wantedIndex = 0;
    let oldest: Done | undefined;
    let horizon: Done | undefined;
    for (const name of names) {
      const done = await readOwnDone(this.term, name);
      if (done === undefined) continue;
      oldest ??= done;
      const isOld = done.takenMs <= nowMs - deps.settings.keepMs;
      if (isOld && name.index <= clearedIndex) horizon = done;
      else if (isOld) wantedIndex = name.index;
      deps.status.restorableFromMs = (horizon ?? oldest).applied.timestampMs;
      // A time in the future is that of a wrong clock. Such a checkpoint is at least as old as the next one.
      if (!isOld && done.takenMs <= nowMs) break;
    }
    this.#notice.wantedIndex = wantedIndex;
    return horizon;
  }

  /** Deletes the packs in the cluster's own folder that the horizon condemns, or lacks although their writer had ended before its `index`. */
  async deletePacks(horizon: NamedPacks, index = 0): Promise<void> {
    const { bucket, clusterId, deps } = this.term;
    const [before, now] = [
      classifyPacks(horizon, clusterId),
      classifyPacks(packsOf(deps.replica.state), clusterId),
    ];
    const { endedWriters = {} } = claimsOf(deps.replica);
    const writers = new Set<string>();
    await this.#deleteIf(listPacks(bucket, clusterId), (pack) => {
      if (before(pack) !== "unknown") return before(pack) === "condemned";
      const endIndex = endedWriters[pack.writer] ?? Infinity;
      if (endIndex <= index) return true;
      if (endIndex < Infinity || now(pack) === "unknown") writers.add(pack.writer);
      return false;
    });
    const ended = [...writers]
      .filter((one) => !this.#rounds.mayRecord(one))
      .slice(0, ENDED_WRITERS_MAX);
    if (ended.every((writer) => writer in endedWriters)) return;
    // If this node still leads after the listing, no writer in it is that of a later leader.
    await this.term.confirm();
    const ends = ended.map((one) => [one, endedWriters[one] ?? deps.replica.appliedIndex + 1]);
    await changeClaims(this.term, () => ({ endedWriters: Object.fromEntries(ends) }));
  }

  /** Those that the log has dropped. They prove nothing any more. */
  async #deleteOldClaims(): Promise<void> {
    const { clusterId, deps } = this.term;
    const first = claimsOf(deps.replica).history[0]?.number ?? 0;
    const old = this.#guard.markers?.claims.filter(({ number }) => number < first) ?? [];
    await this.#guard.deleteAll(old.map((claim) => claimKey(clusterId, claim)));
  }

  /** The other folders that this cluster owns beyond doubt. Reports the others that it has taken over. */
  async #inherited(): Promise<readonly string[]> {
    const { bucket, clusterId, deps } = this.term;
    const heirs = await recordOnlySource(bucket, await readHeirs(bucket), clusterId);
    const taken = [...heirs.keys()].filter(
      (folder) => folder !== clusterId && ownerOf(heirs, folder).id === clusterId,
    );
    const unclear = taken.filter((folder) => !ownerOf(heirs, folder).isClear);
    if (unclear.length > deps.status.unclearFolders.length)
      deps.logger.warn("bucket_owner_unclear", { folders: unclear.join() });
    deps.status.unclearFolders = unclear;
    return taken.filter((folder) => !unclear.includes(folder));
  }

  /** Deletes all that the horizon does not name in a folder that this cluster has taken over. Nobody adds packs there. */
  async #sweepInherited(folder: string, horizon: NamedPacks): Promise<void> {
    const { bucket } = this.term;
    for (const name of await listCheckpoints(bucket, folder))
      await this.#deleteCheckpoint(folder, name);
    await this.#guard.deleteAll(this.#logKeys(folder, Infinity));
    const classify = classifyPacks(horizon, folder);
    await this.#deleteIf(listPacks(bucket, folder), (pack) => classify(pack) !== "named");
  }

  async #deleteCheckpoint(folder: string, name: CheckpointName): Promise<void> {
    await this.#guard.delete(checkpointKey(folder, name, "done"));
    await this.#deleteIf(listAll(this.term.bucket, checkpointFolder(folder, name)), () => true);
  }

  #deleteIf<T extends ListedObject>(
    listed: AsyncIterable<T>,
    isDead: (one: T) => boolean,
  ): Promise<void> {
    async function* keys(): AsyncGenerator<string> {
      for await (const one of listed) if (isDead(one)) yield one.key;
    }
    return this.#guard.deleteAll(keys());
  }

  async *#logKeys(folder: string, upTo: number): AsyncGenerator<string> {
    for await (const { key } of listAll(this.term.bucket, logFolder(folder))) {
      const name = parseLogKey(key);
      if (name === undefined) continue;
      if (name.first > upTo) return;
      if (name.last <= upTo) yield key;
    }
  }
}
