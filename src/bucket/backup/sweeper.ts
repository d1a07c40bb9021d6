// Deletes what no restore within the window needs. It judges only by the horizon, the newest checkpoint older than the window.
// What that checkpoint condemns never becomes needed again, so a deposed leader or a late request deletes nothing wrong.

import {
  type CheckpointName,
  checkpointFolder,
  checkpointKey,
  claimKey,
  logFolder,
  parseLogKey,
} from "../layout.ts";
import { listAll } from "../port.ts";
import { type Done, listCheckpoints, type NamedPacks } from "./catalog.ts";
import { readOwnDone } from "./chain.ts";
import { claimsOf } from "./claims.ts";
import type { Guard } from "./guard.ts";
import { ownerOf, readHeirs, recordOnlySource } from "./heirs.ts";
import { type Loops, rhythmOf } from "./loops.ts";
import { judgeBy, listPacks } from "./named-packs.ts";
import { Trimmer } from "./trimmer.ts";

/** The deletions of one term. */
export class Sweeper {
  readonly lead: Loops;
  readonly #guard: Guard;
  readonly #trimmer: Trimmer;
  /** When all packs were last listed, and the index of the horizon then. */
  #listed = { atMs: -Infinity, index: 0 };

  constructor(lead: Loops, guard: Guard) {
    this.lead = lead;
    this.#guard = guard;
    this.#trimmer = new Trimmer(lead, guard);
  }

  start(): void {
    const { lead } = this;
    this.#trimmer.start();
    lead.run(async () => {
      for (;;) {
        const { sweepMs } = rhythmOf(lead.parts);
        await lead.persist("delete", () => this.#sweep(), { restMs: sweepMs / 12 });
        await lead.sleep(sweepMs);
      }
    });
  }

  async #sweep(): Promise<void> {
    const { clusterId, nowMs, parts } = this.lead;
    await this.#guard.permit(0);
    const names = await listCheckpoints(this.lead.bucket, clusterId);
    const found = await this.#horizonOf(names);
    // The checkpoint may be that of a copy.
    const horizon = parts.status.isContested ? undefined : found;
    const index = horizon?.applied.index ?? 0;
    // Checkpoints go first, so that each complete one has its log and its packs. An abandoned attempt with the horizon's
    // index stays, because its description may still arrive.
    for (const name of names) if (name.index < index) await this.#deleteCheckpoint(clusterId, name);
    await this.#deleteLog(clusterId, index);
    await this.#deleteOldClaims();
    if (index === this.#listed.index && nowMs - this.#listed.atMs < rhythmOf(parts).checkpointMs)
      return;
    const inherited = await this.#inherited();
    if (horizon !== undefined) {
      await this.deletePacks(horizon);
      for (const folder of inherited) await this.#sweepInherited(folder, horizon);
      this.#trimmer.want(horizon, [clusterId, ...inherited]);
    }
    this.#listed = { atMs: nowMs, index };
  }

  async #horizonOf(names: readonly CheckpointName[]): Promise<Done | undefined> {
    const { parts } = this.lead;
    const nowMs = parts.replica.time.now();
    let oldest: Done | undefined;
    let horizon: Done | undefined;
    for (const name of names) {
      const done = await readOwnDone(this.lead, name);
      if (done === undefined) continue;
      oldest ??= done;
      if (done.takenMs <= nowMs - parts.settings.keepMs) horizon = done;
      parts.status.restorableFromMs = (horizon ?? oldest).applied.timestampMs;
      // A time in the future is that of a wrong clock. Such a checkpoint is at least as old as the next one.
      if (horizon !== done && done.takenMs <= nowMs) break;
    }
    return horizon;
  }

  /** Deletes the packs in the cluster's own folder that the horizon condemns. */
  async deletePacks(horizon: NamedPacks): Promise<void> {
    const { bucket, clusterId } = this.lead;
    const judge = judgeBy(horizon, clusterId);
    for await (const pack of listPacks(bucket, clusterId))
      if (judge(pack) === "condemned") await this.#guard.delete(pack.key);
  }

  /** Those that the log has dropped. They prove nothing any more. */
  async #deleteOldClaims(): Promise<void> {
    const { clusterId, parts } = this.lead;
    const first = claimsOf(parts.replica).history[0]?.number ?? 0;
    for (const claim of this.#guard.signs?.claims ?? [])
      if (claim.number < first) await this.#guard.delete(claimKey(clusterId, claim));
  }

  /** The other folders that this cluster owns beyond doubt. Reports the others that it has taken over. */
  async #inherited(): Promise<readonly string[]> {
    const { bucket, clusterId, parts } = this.lead;
    const heirs = await recordOnlySource(bucket, await readHeirs(bucket), clusterId);
    const taken = [...heirs.keys()].filter(
      (folder) => folder !== clusterId && ownerOf(heirs, folder).id === clusterId,
    );
    const unclear = taken.filter((folder) => !ownerOf(heirs, folder).isClear);
    if (unclear.length > parts.status.unclearFolders.length)
      parts.logger.warn("bucket_owner_unclear", { folders: unclear.join() });
    parts.status.unclearFolders = unclear;
    return taken.filter((folder) => !unclear.includes(folder));
  }

  /** Deletes all that the horizon does not name in a folder that this cluster has taken over. Nobody adds packs there. */
  async #sweepInherited(folder: string, horizon: NamedPacks): Promise<void> {
    const { bucket } = this.lead;
    for (const name of await listCheckpoints(bucket, folder))
      await this.#deleteCheckpoint(folder, name);
    await this.#deleteLog(folder, Infinity);
    const judge = judgeBy(horizon, folder);
    for await (const pack of listPacks(bucket, folder))
      if (judge(pack) !== "named") await this.#guard.delete(pack.key);
  }

  async #deleteCheckpoint(folder: string, name: CheckpointName): Promise<void> {
    await this.#guard.delete(checkpointKey(folder, name, "done"));
    for await (const { key } of listAll(this.lead.bucket, checkpointFolder(folder, name)))
      await this.#guard.delete(key);
  }

  async #deleteLog(folder: string, upTo: number): Promise<void> {
    for await (const { key } of listAll(this.lead.bucket, logFolder(folder))) {
      const name = parseLogKey(key);
      if (name === undefined) continue;
      if (name.first > upTo) return;
      if (name.last <= upTo) await this.#guard.delete(key);
    }
  }
}
