// The continuous backup of one open log. While the node leads, it uploads the log and checkpoints and deletes old objects.
// Every node looks now and then whether the bucket answers.

import type { BucketClaim, BucketClaimed } from "../../broker/mod.ts";
import { fail, type Result } from "../../lib/result.ts";
import type { Hold } from "../../log/mod.ts";
import { type Refusal, refuse } from "../../model/errors.ts";
import { Deposed } from "../../replica/mod.ts";
import { markerKey } from "../layout.ts";
import type { BucketParts } from "../parts.ts";
import { BucketError } from "../port.ts";
import { Checkpoints } from "./checkpoints.ts";
import { hasClaims } from "./claims.ts";
import { Guard } from "./guard.ts";
import { isPassing, Loops, rhythmOf } from "./loops.ts";
import { claimFolder } from "./naming.ts";
import { Shipper } from "./shipper.ts";
import { Sweeper } from "./sweeper.ts";

/** Starts and ends the backup with this node's terms as the leader. */
export class Backup {
  readonly #parts: BucketParts;
  #leading: { readonly lead: Loops; readonly shipper: Shipper } | undefined;
  /** Set while an operator's claim is carried out. */
  #claiming: Loops | undefined;
  #probeMs = -Infinity;

  constructor(parts: BucketParts) {
    this.#parts = parts;
    parts.replica.log.holds.add(() => this.#holds());
    parts.broker.backups.claimBucket = (request) => this.#claim(request);
  }

  /** Pauses the backup for an operator's claim. It then begins again with a first look. */
  async #claim(request: BucketClaim): Promise<Result<BucketClaimed, Refusal>> {
    const { gate } = this.#parts.replica;
    if (gate.refusal !== undefined) return fail(gate.refusal);
    if (this.#claiming !== undefined) return fail(refuse("change_in_progress"));
    this.#leading?.lead.end();
    this.#claiming = new Loops(this.#parts);
    try {
      return await claimFolder(this.#claiming, request);
    } catch (error) {
      if (error instanceof Deposed) return fail(gate.refusalOfOthers);
      if (!isPassing(error)) throw error;
      return fail(refuse("bucket_unavailable", `${error.message}. Repeat the request`));
    } finally {
      this.#claiming = undefined;
    }
  }

  /** The entries that wait for their upload. A leader that is fenced uploads none. */
  #holds(): readonly Hold[] {
    const { replica, status } = this.#parts;
    const isFenced = status.fence !== undefined && status.fence !== "unchecked";
    if (replica.raft.role !== "leader" || isFenced) return [];
    const shipped = this.#leading?.shipper.shipped ?? 0;
    return [{ holder: "bucket", index: shipped === 0 ? 0 : shipped + 1 }];
  }

  tick(): void {
    const { replica, status } = this.#parts;
    if (this.#leading?.lead.isOver) this.#endLead();
    if (this.#leading === undefined && this.#claiming === undefined && replica.isLeading)
      this.#lead();
    status.backupLagMs = this.#leading?.shipper.lagMs() ?? 0;
    this.#leading?.lead.tick();
    if (replica.clock.monotonicMs() >= this.#probeMs) this.#probe().catch(this.#parts.fail);
  }

  close(): void {
    this.#claiming?.end();
    this.#endLead();
  }

  #endLead(): void {
    const { replica, status } = this.#parts;
    this.#leading?.lead.end();
    this.#leading = undefined;
    // Without claims, only this memory keeps a copy fenced.
    if (status.fence !== "diverged" || hasClaims(replica)) status.fence = "unchecked";
    // Only the leader knows these.
    status.isContested = false;
    status.unclearFolders = [];
    status.missingPacks = 0;
    status.restorableFromMs = 0;
  }

  #lead(): void {
    const lead = new Loops(this.#parts);
    const guard = new Guard(lead);
    const shipper = new Shipper(lead, guard);
    this.#leading = { lead, shipper };
    lead.run(async () => {
      const found = await lead.persist("backup_upload_failed", () => guard.first());
      lead.check();
      shipper.start(found);
      new Checkpoints(lead, guard, shipper).start(found.done);
      new Sweeper(lead, guard).start();
    });
  }

  async #probe(): Promise<void> {
    const { bucket, logger, replica, status, tuning } = this.#parts;
    const { lookMs } = rhythmOf(this.#parts);
    this.#probeMs = Infinity;
    try {
      await bucket.list(markerKey(replica.self.clusterId), { limit: 1 });
      if (status.isReachable === false) {
        logger.info("bucket_reachable");
        status.trouble = "";
      }
      status.isReachable = true;
    } catch (error) {
      if (!(error instanceof BucketError)) throw error;
      if (status.isReachable !== false) logger.warn("bucket_unreachable", { why: error.message });
      status.isReachable = false;
      status.trouble = error.message;
    }
    this.#probeMs =
      replica.clock.monotonicMs() +
      (status.isReachable ? lookMs : Math.min(lookMs, tuning.probeAgainMs));
  }
}
