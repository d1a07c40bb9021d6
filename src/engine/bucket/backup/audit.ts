// Checks that the bucket still has what a restore and the readers of packs need: anybody with its keys, and its own rules, can
// delete or archive objects. It runs apart from the deletions, which the bucket may refuse.

import { parsePackKey } from "../layout.ts";
import { packsOf } from "./catalog.ts";
import { type Found, findEnd } from "./chain.ts";
import type { Checkpoints } from "./checkpoints.ts";
import type { Guard } from "./guard.ts";
import { type Loops, rhythmOf } from "./loops.ts";
import { findMissingPacks, judgeBy } from "./named-packs.ts";
import type { Shipper } from "./shipper.ts";

const PAGE_OBJECTS = 1000;

/** The checks of one term. */
export class Audit {
  readonly #lead: Loops;
  readonly #guard: Guard;
  readonly #shipper: Shipper;
  readonly #checkpoints: Checkpoints;

  constructor(lead: Loops, guard: Guard, shipper: Shipper, checkpoints: Checkpoints) {
    this.#lead = lead;
    this.#guard = guard;
    this.#shipper = shipper;
    this.#checkpoints = checkpoints;
  }

  start(first: Found): void {
    const lead = this.#lead;
    const { status } = lead.deps;
    const { checkpointMs, checkIntervalMs, sweepMs } = rhythmOf(lead.deps);
    const options = { restMs: sweepMs / 12 };
    lead.run(async () => {
      for (let found = first; ; ) {
        // A leader that uploads pays for one page of the log with each check.
        const busyMs = checkIntervalMs * (1 + Math.floor(found.count / PAGE_OBJECTS));
        const [fromMs, shipped] = [lead.nowMs, this.#shipper.shipped];
        const pauseMs = (): number =>
          this.#shipper.shipped === shipped ? sweepMs : Math.min(sweepMs, busyMs);
        await lead.until(() => lead.nowMs >= fromMs + pauseMs() && !this.#shipper.flaw);
        found = await lead.persist("check", () => this.checkChain(), options);
      }
    });
    lead.run(async () => {
      for (;;) {
        await lead.persist("listing", () => this.checkPacks(), options);
        const isWell = status.missingPacks === 0 && status.archivedPacks.size === 0;
        await lead.sleep(isWell ? checkpointMs : sweepMs);
      }
    });
  }

  /** Compares the newest checkpoint and the log objects after it with what was uploaded. */
  async checkChain(): Promise<Found> {
    const shipper = this.#shipper;
    await this.#guard.permit();
    const [{ shipped, flaw }, { index }] = [shipper, this.#checkpoints];
    const found = await findEnd(this.#lead);
    const { done, gap, restorable, lackingMs } = found;
    // What the listing has met may be mended already, or rightly deleted.
    if ((flaw ?? shipper.flaw) !== undefined) return found;
    if (index !== this.#checkpoints.index) return this.checkChain();
    if (done === undefined) this.#lead.deps.status.restorableFromMs = 0;
    if (done !== undefined && (gap !== undefined || restorable < shipped))
      shipper.lose({ first: restorable + 1, last: gap?.last ?? shipped }, lackingMs);
    else if ((done?.applied.index ?? 0) < index) shipper.lose(undefined, lackingMs);
    return found;
  }

  /** Compares the packs in the bucket with those that the state names. */
  async checkPacks(): Promise<void> {
    const lead = this.#lead;
    const { logger, replica, status } = lead.deps;
    await this.#guard.permit();
    const { count, keys, archived } = await findMissingPacks(lead.bucket, packsOf(replica.state));
    if (count > 0) {
      // This leader or a newer one may have deleted them rightly during the listing.
      await lead.confirm();
      const [first = ""] = keys;
      const pack = parsePackKey(first);
      const judge = judgeBy(packsOf(replica.state), first.slice(0, first.indexOf("/")));
      if (pack !== undefined && judge(pack) !== "named") return this.checkPacks();
      logger.error("packs_missing", { count, first });
    }
    for (const [name, packs] of archived)
      logger.error("packs_archived", { count: packs, storage_class: name });
    status.missingPacks = count;
    status.archivedPacks = archived;
  }
}
