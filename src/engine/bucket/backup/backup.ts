// The continuous backup of one open log. While the node leads, it uploads the log and checkpoints, checks them, and deletes
// old objects.

import { fail, type Result } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { BucketClaim, BucketClaimed } from "../../broker/mod.ts";
import { Deposed } from "../../replica/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import type { Rounds } from "../packs/rounds.ts";
import { Audit } from "./audit.ts";
import { BackupTerm, isPassing } from "./backup-term.ts";
import { Checkpoints } from "./checkpoints.ts";
import { Guard } from "./guard.ts";
import { claimFolder } from "./naming.ts";
import { Progress } from "./progress.ts";
import { Shipper } from "./shipper.ts";
import { Sweeper } from "./sweeper.ts";

/** Starts and ends the backup with this node's terms as the leader. */
export class Backup {
  readonly #deps: BucketDependencies;
  readonly #rounds: Rounds;
  readonly #progress: Progress;
  #leading:
    | {
        readonly term: BackupTerm;
        readonly shipper: Shipper;
        readonly checkpoints: Checkpoints;
      }
    | undefined;
  /** Set while an operator's claim is carried out. */
  #claiming: BackupTerm | undefined;
  /** The last entry of the newest checkpoint that an earlier term of this node knew. */
  #checkpointIndex = 0;

  constructor(deps: BucketDependencies, rounds: Rounds) {
    this.#rounds = rounds;
    this.#deps = deps;
    this.#progress = new Progress(deps);
    deps.broker.backups.claimBucket = (request) => this.#claim(request);
  }

  /** Pauses the backup for an operator's claim. It then begins again with a first check. */
  async #claim(request: BucketClaim): Promise<Result<BucketClaimed, Refusal>> {
    const { gate } = this.#deps.replica;
    if (gate.refusal !== undefined) return fail(gate.refusal);
    if (this.#claiming !== undefined) return fail(refuse("change_in_progress"));
    this.#endLead();
    // A claim may discard the backup.
    this.#checkpointIndex = 0;
    this.#claiming = new BackupTerm(this.#deps);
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

  tick(): void {
    const { replica, status } = this.#deps;
    if (this.#leading?.term.isOver) this.#endLead();
    if (this.#leading === undefined) this.#progress.follow();
    if (this.#leading === undefined && this.#claiming === undefined && replica.isLeading)
      this.#term();
    if (this.#leading === undefined) return;
    const { term, shipper, checkpoints } = this.#leading;
    const nowMs = replica.time.now();
    const lackingMs = Math.min(nowMs, shipper.lackingMs);
    this.#progress.lead(shipper.shipped, lackingMs);
    status.backupLagMs = nowMs - lackingMs;
    status.flaw = shipper.flaw?.why;
    status.checkpointLateMs = checkpoints.lateMs;
    term.tick();
  }

  /** See `BucketService.flush`. */
  flush(): () => boolean {
    const { replica, status } = this.#deps;
    const index = replica.appliedIndex;
    // The loops may begin again within a term.
    return () => {
      const shipper = this.#leading?.shipper;
      if (shipper !== undefined) shipper.wantedIndex = index;
      const isHopeless = status.isReachable === false || status.failures.has("upload");
      return !replica.isLeading || isHopeless || (shipper?.shipped ?? 0) >= index;
    };
  }

  close(): void {
    this.#claiming?.end();
    this.#endLead();
  }

  #endLead(): void {
    const { status } = this.#deps;
    this.#leading?.term.end();
    this.#checkpointIndex = Math.max(this.#checkpointIndex, this.#leading?.checkpoints.index ?? 0);
    this.#leading = undefined;
    status.fence = "unchecked";
    // Only the leader knows these.
    status.isContested = false;
    status.unclearFolders = [];
    status.missingPacks = 0;
    status.archivedPacks = new Map();
    status.restorableFromMs = 0;
    status.backupLagMs = 0;
    status.checkpointLateMs = 0;
    status.flaw = undefined;
    for (const work of status.failures.keys())
      if (work !== "credentials") status.failures.delete(work);
  }

  #term(): void {
    const term = new BackupTerm(this.#deps);
    const guard = new Guard(term);
    const shipper = new Shipper(term, guard, this.#progress.lackingMs);
    const checkpoints = new Checkpoints(term, guard, shipper);
    this.#leading = { term, shipper, checkpoints };
    term.run(async () => {
      const found = await term.persist("upload", () => guard.checkAtStart());
      term.check();
      shipper.start(found);
      const isLost = (found.done?.applied.index ?? 0) < this.#checkpointIndex;
      if (isLost && found.gap === undefined) shipper.lose(undefined, found.lackingMs);
      this.#checkpointIndex = 0;
      checkpoints.start(found);
      new Audit(term, guard, shipper, checkpoints).start(found);
      new Sweeper(term, guard, this.#rounds).start();
    });
  }
}
