// Checks that the bucket still has what a restore and the readers of packs need: anybody with its keys, and its own rules, can
// delete or archive objects. It runs apart from the deletions, which the bucket may refuse.

import { parsePackKey } from "../layout.ts";
import { type BackupTerm, intervalsOf } from "./backup-term.ts";
import { packsOf } from "./catalog.ts";
import { type Found, findEnd } from "./chain.ts";
import type { Checkpoints } from "./checkpoints.ts";
import type { Guard } from "./guard.ts";
import { classifyPacks, findMissingPacks } from "./named-packs.ts";
import type { Shipper } from "./shipper.ts";

const PAGE_OBJECTS = 1000;

/** The checks of one term. */
export class Audit {
  readonly #term: BackupTerm;
  readonly #guard: Guard;
  readonly #shipper: Shipper;
  readonly #checkpoints: Checkpoints;

  constructor(term: BackupTerm, guard: Guard, shipper: Shipper, checkpoints: Checkpoints) {
    this.#term = term;
    this.#guard = guard;
    this.#shipper = shipper;
    this.#checkpoints = checkpoints;
  }

  start(first: Found): void {
    const term = this.#term;
    const { status } = term.deps;
    const { checkpointMs, checkIntervalMs, sweepMs } = intervalsOf(term.deps);
    const options = { restMs: sweepMs / 12 };
    term.run(async () => {
      for (let found = first; ; ) {
        // A leader that uploads pays for one page of the log with each check.
        const busyMs = checkIntervalMs * (1 + Math.floor(found.count / PAGE_OBJECTS));
        const [fromMs, shipped] = [term.nowMs, this.#shipper.shipped];
        const pauseMs = (): number =>
          this.#shipper.shipped === shipped ? sweepMs : Math.min(sweepMs, busyMs);
        await term.until(() => term.nowMs >= fromMs + pauseMs() && !this.#shipper.flaw);
        found = await term.persist("check", () => this.checkChain(), options);
      }
    });
    term.run(async () => {
      for (;;) {
        await term.persist("listing", () => this.checkPacks(), options);
        const isWell = status.missingPacks === 0 && status.archivedPacks.size === 0;
        await term.sleep(isWell ? checkpointMs : sweepMs);
      }
    });
  }

  /** Compares the newest checkpoint and the log objects after it with what was uploaded. */
  async checkChain(): Promise<Found> {
    const shipper = this.#shipper;
    await this.#guard.permit();
    const [{ shipped, flaw }, { index }] = [shipper, this.#checkpoints];
    const found = await findEnd(this.#term);
    const { done, gap, restorable, lackingMs } = found;
    // What the listing has met may be mended already, or rightly deleted.
    if ((flaw ?? shipper.flaw) !== undefined) return found;
    if (index !== this.#checkpoints.index) return this.checkChain();
    if (done === undefined) this.#term.deps.status.restorableFromMs = 0;
    if (done !== undefined && (gap !== undefined || restorable < shipped))
      shipper.lose({ first: restorable + 1, last: gap?.last ?? shipped }, lackingMs);
    else if ((done?.applied.index ?? 0) < index) shipper.lose(undefined, lackingMs);
    return found;
  }

  /** Compares the packs in the bucket with those that the state names. */
  async checkPacks(): Promise<void> {
    const term = this.#term;
    const { logger, replica, status } = term.deps;
    await this.#guard.permit();
    const { count, keys, archived } = await findMissingPacks(term.bucket, packsOf(replica.state));
    if (count > 0) {
      // This leader or a newer one may have deleted them rightly during the listing.
      await term.confirm();
      const [first = ""] = keys;
      const pack = parsePackKey(first);
      const classify = classifyPacks(packsOf(replica.state), first.slice(0, first.indexOf("/")));
      if (pack !== undefined && classify(pack) !== "named") return this.checkPacks();
      logger.error("packs_missing", { count, first });
    }
    for (const [name, packs] of archived)
      logger.error("packs_archived", { count: packs, storage_class: name });
    status.missingPacks = count;
    status.archivedPacks = archived;
  }
}
