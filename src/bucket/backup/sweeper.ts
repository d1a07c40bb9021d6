// Deletes what no restore within the window needs. It judges only by the horizon, the newest checkpoint older than the window.
// What that checkpoint condemns never becomes needed again, so a deposed leader or a late request deletes nothing wrong.

import { decodeText } from "../../lib/bytes.ts";
import {
  type CheckpointName,
  checkpointFolder,
  checkpointKey,
  heirKey,
  logFolder,
  parseLogKey,
} from "../layout.ts";
import { BucketError, listAll } from "../port.ts";
import {
  type Done,
  listCheckpoints,
  listClusters,
  type NamedPacks,
  packsOf,
  readDone,
} from "./catalog.ts";
import type { Guard } from "./guard.ts";
import { type Loops, rhythmOf } from "./loops.ts";
import { findMissingPacks, judgeBy, listPacks } from "./named-packs.ts";

/** The deletions of one term. */
export class Sweeper {
  readonly lead: Loops;
  readonly #guard: Guard;
  /** When all packs were last listed, and the index of the horizon then. */
  #listed = { atMs: -Infinity, index: 0 };

  constructor(lead: Loops, guard: Guard) {
    this.lead = lead;
    this.#guard = guard;
  }

  start(): void {
    const { lead } = this;
    lead.run(async () => {
      for (;;) {
        await lead.persist("bucket_sweep_failed", () => this.#sweep());
        const nextMs = lead.nowMs + rhythmOf(lead.parts).sweepMs;
        await lead.until(() => lead.nowMs >= nextMs);
      }
    });
  }

  async #sweep(): Promise<void> {
    const { clusterId, nowMs, parts } = this.lead;
    await this.#guard.permit(0);
    const names = await listCheckpoints(this.lead.bucket, clusterId);
    const horizon = await this.#horizonOf(names);
    const index = horizon?.applied.index ?? 0;
    // Checkpoints go first, so that each complete one has its log and its packs. An abandoned attempt with the horizon's
    // index stays, because its description may still arrive.
    for (const name of names) if (name.index < index) await this.#deleteCheckpoint(clusterId, name);
    await this.#deleteLog(clusterId, index);
    if (index === this.#listed.index && nowMs - this.#listed.atMs < rhythmOf(parts).checkpointMs)
      return;
    if (horizon !== undefined) {
      await this.deletePacks(horizon);
      await this.#sweepInherited(horizon);
    }
    const { count, keys } = await findMissingPacks(this.lead.bucket, packsOf(parts.replica.state));
    if (count > 0) {
      // A newer leader may have deleted them rightly.
      await this.lead.confirm();
      parts.logger.error("packs_missing", { count, first: keys[0] });
    }
    parts.status.missingPacks = count;
    this.#listed = { atMs: nowMs, index };
  }

  async #horizonOf(names: readonly CheckpointName[]): Promise<Done | undefined> {
    const { bucket, clusterId, parts } = this.lead;
    const beforeMs = parts.replica.time.now() - parts.settings.keepMs;
    let horizon: Done | undefined;
    for (const name of names) {
      const done = await readDone(bucket, clusterId, name);
      if (typeof done === "string") continue;
      if (done.takenMs <= beforeMs) horizon = done;
      parts.status.restorableFromMs = (horizon ?? done).applied.timestampMs;
      if (horizon !== done) break;
    }
    return horizon;
  }

  /** Deletes the packs in the cluster's own folder that the horizon condemns. */
  async deletePacks(horizon: NamedPacks): Promise<void> {
    const { bucket, clusterId } = this.lead;
    const judge = judgeBy(horizon, clusterId);
    for await (const pack of listPacks(bucket, clusterId))
      if (judge(pack) === "condemned") await this.#delete(pack.key);
  }

  /** Deletes all that the horizon does not name in the folders that this cluster has taken over. Nobody adds packs there. */
  async #sweepInherited(horizon: NamedPacks): Promise<void> {
    const { bucket, clusterId } = this.lead;
    for (const folder of await listClusters(bucket).catch(unlessRefused([]))) {
      if (folder === clusterId) continue;
      const heir = await bucket.get(heirKey(folder)).then(decodeText, unlessRefused(""));
      if (heir !== clusterId) continue;
      for (const name of await listCheckpoints(bucket, folder))
        await this.#deleteCheckpoint(folder, name);
      await this.#deleteLog(folder, Infinity);
      const judge = judgeBy(horizon, folder);
      for await (const pack of listPacks(bucket, folder))
        if (judge(pack) !== "named") await this.#delete(pack.key);
    }
  }

  async #deleteCheckpoint(folder: string, name: CheckpointName): Promise<void> {
    await this.#delete(checkpointKey(folder, name, "done"));
    for await (const { key } of listAll(this.lead.bucket, checkpointFolder(folder, name)))
      await this.#delete(key);
  }

  async #deleteLog(folder: string, upTo: number): Promise<void> {
    for await (const { key } of listAll(this.lead.bucket, logFolder(folder))) {
      const name = parseLogKey(key);
      if (name === undefined) continue;
      if (name.first > upTo) return;
      if (name.last <= upTo) await this.#delete(key);
    }
  }

  async #delete(key: string): Promise<void> {
    await this.#guard.permit();
    await this.lead.bucket.delete(key);
  }
}

/** Turns a missing or forbidden object into a value: the credentials may reach only the cluster's own folder. */
const unlessRefused =
  <T>(value: T) =>
  (error: unknown): T => {
    if (error instanceof BucketError && (error.kind === "missing" || error.kind === "denied"))
      return value;
    throw error;
  };
