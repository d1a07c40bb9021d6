// Decides when and how the power, the process, the disk and the clock of a simulated single node fail. Faults have their
// own random number generator.

import { FatalError } from "../../src/base/lib/fatal.ts";
import { fileName } from "../../src/engine/log/format/files.ts";
import { FRAME_BYTES } from "../../src/engine/log/format/segment.ts";
import type { Prng } from "../support/prng.ts";
import { SimCrash } from "../support/sim/disk.ts";
import { damageDerived } from "./derived-damage.ts";
import type { Node } from "./node.ts";
import type { FaultPlan } from "./plan.ts";
import { claim } from "./shadow.ts";
import { watchSorts } from "./sorting.ts";
import type { World } from "./world.ts";

const YEAR_MS = 365 * 24 * 3600 * 1000;

/** Injects and ends the faults of one single-node simulation. */
export class Faults {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #derivedPrng: Prng;
  readonly #kinds: string[];
  /** Bytes of the simulated disk's space that an injected fault has made temporarily unavailable. */
  #takenBytes = 0;
  #fullUntilStep = 0;
  #stalledUntilStep = 0;
  hasFailedSync = false;
  hasRot = false;
  #isRotWanted = false;
  #isHealed = false;

  constructor(world: World, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#derivedPrng = prng.fork("derived");
    this.#kinds = Object.entries(world.plan.faults).flatMap(([kind, exists]) =>
      exists && kind !== "derived" ? [kind] : [],
    );
  }

  /** Sometimes injects a fault, and ends faults that have lasted long enough. */
  maybe(): void {
    const { step } = this.#world.trace;
    if (step >= this.#stalledUntilStep) this.#world.disk.isStalled = false;
    if (step >= this.#fullUntilStep) this.#giveBack();
    if (this.#isRotWanted) this.#rot();
    const { node, disk, plan, trace } = this.#world;
    if (node !== undefined && plan.faults.derived && this.#derivedPrng.chance(1 / 40))
      trace.event("derived", damageDerived(disk.files, node.replica, this.#derivedPrng));
    if (this.#kinds.length === 0 || !this.#prng.chance(1 / this.#world.plan.faultSteps)) return;
    const kind = this.#kinds[this.#prng.below(this.#kinds.length)];
    this.#world.trace.event("fault", kind);
    switch (kind as Exclude<keyof FaultPlan, "derived">) {
      case "power":
        this.#world.powerFails("anywhere");
        return;
      case "primitive":
        this.#world.disk.crashAfterPrimitives(1 + this.#prng.below(40));
        return;
      case "kill":
        this.#world.processDies("anywhere");
        // The simulated machine may also lose power soon after the kill, during the node's next start.
        if (this.#prng.chance(0.5)) this.#world.disk.crashAfterPrimitives(1 + this.#prng.below(15));
        return;
      case "stop":
        this.#world.stops();
        return;
      case "stall":
        this.#stalledUntilStep = step + 1 + this.#prng.below(150);
        this.#world.disk.isStalled = true;
        return;
      case "full":
        this.#takeAway();
        return;
      case "clock":
        this.#world.wallSkewMs += (this.#prng.below(2001) - 1000) * (YEAR_MS / 1000);
        return;
      case "sync":
        this.hasFailedSync = true;
        this.#world.disk.failNextSync();
        return;
      case "rot":
        this.#isRotWanted = true;
        return;
    }
  }

  /** Lets the power fail during a sort, and while a compressed file replaces the plain one. Both are too short for chance alone. */
  watch({ disk, replica }: Node): void {
    const { primitive } = this.#world.plan.faults;
    watchSorts(replica, {
      limits: this.#world.plan.limits,
      steps: () => {
        if (primitive && !this.#isHealed && this.#prng.chance(0.02))
          disk.crashAfterPrimitives(1 + this.#prng.below(12));
      },
      ends: () => {
        this.#world.sorts += 1;
      },
    });
    if (!primitive) return;
    const run = disk.run.bind(disk);
    disk.run = (job, token) => {
      run(job, token);
      if (job.kind === "finish_blocks" && !this.#isHealed && this.#prng.chance(0.15))
        disk.crashAfterPrimitives(1 + this.#prng.below(10));
    };
  }

  /** Whether an injected fault explains why a node stopped. */
  explains(error: FatalError): boolean {
    return isDamage(error) ? this.hasRot : this.hasFailedSync && error.reason === "sync_failed";
  }

  /** Called when the simulated node continues on a reopened disk, which has no pending injected faults. */
  onReopened(): void {
    this.hasFailedSync = false;
    this.#stalledUntilStep = 0;
  }

  /** Ends all injected faults of the simulation. */
  heal(): void {
    this.#isHealed = true;
    this.#world.disk.isStalled = false;
    this.#world.disk.crashAfterPrimitives(Number.POSITIVE_INFINITY);
    this.#giveBack();
    if (this.hasFailedSync) this.#world.powerFails("to heal");
  }

  #takeAway(): void {
    const { disk, plan, trace } = this.#world;
    if (this.#takenBytes > 0) return;
    const left = this.#prng.below(3 * plan.limits.segmentBytes);
    this.#takenBytes = Math.max(0, disk.files.freeBytesLimit - left);
    disk.files.freeBytesLimit -= this.#takenBytes;
    disk.files.refusesAppends = this.#takenBytes > 0 && left % 4 === 0;
    this.#fullUntilStep = trace.step + 20 + this.#prng.below(300);
    this.#world.mayBeFull = true;
  }

  #giveBack(): void {
    if (this.#takenBytes === 0) return;
    this.#world.trace.event("room");
    this.#world.disk.files.freeBytesLimit += this.#takenBytes;
    this.#world.disk.files.refusesAppends = false;
    this.#takenBytes = 0;
  }

  /**
   * Corrupts one synced sector of a file that the node needs, but only if a later sector proves that it was synced. If a
   * write and the marker that it is synced share a sector, the node cannot distinguish corruption from a torn write.
   */
  #rot(): void {
    const { node, disk } = this.#world;
    if (this.hasRot || node?.isSettled !== true) return;
    const names = disk.files
      .list()
      .filter((name) =>
        /\.(log|archive|delta|base|copy|index|zst)$|^(manifest|state|meta\.json)$/.test(name),
      );
    const name = names.sort()[this.#prng.below(names.length)] ?? "";
    const end = name.endsWith(".log") ? this.#coveredEnd(node, name) : disk.files.size(name);
    if (end === undefined || end < 1) return;
    const position = this.#prng.below(end);
    if (!disk.files.file(name).isSynced(position)) return;
    this.#world.trace.event("rot", `${name} at ${position}`);
    // Half of the damaged sectors return wrong bytes, the others are unreadable.
    if (position % 2 === 0) disk.corruptSyncedSector(name, position);
    else disk.breakSyncedSector(name, position);
    this.hasRot = true;
    this.#isRotWanted = false;
  }

  /** End of the part of a log segment in which damage cannot pass for a torn write, because later sectors record that it was synced. */
  #coveredEnd(node: Node, name: string): number | undefined {
    const { log, raft } = node.replica;
    const segment = log.segments.all().find(({ sequence }) => fileName(sequence, "log") === name);
    if (segment === undefined) return undefined;
    if (segment !== log.segments.active)
      return log.syncedIndex > segment.chain.index ? segment.position : undefined;
    const { sectorBytes } = node.disk.files;
    const isCovered = log.isIdle && !log.needsIdleFrame(raft.commitIndex);
    return isCovered
      ? Math.floor((segment.position - FRAME_BYTES) / sectorBytes) * sectorBytes
      : undefined;
  }

  /** Checks that a node that found damage refuses to start again. */
  refuseForGood(): void {
    const world = this.#world;
    const mayLackNote = world.mayBeFull || this.hasFailedSync;
    world.isOver = true;
    world.processDies("damage was found");
    try {
      world.start();
    } catch (error) {
      if (error instanceof SimCrash) return;
      const isRefusal = error instanceof FatalError && isDamage(error);
      claim(isRefusal, `A start on a damaged log ended with ${error}`);
      return;
    }
    // On a full or failing disk, the node cannot record that it found damage. The next read finds the damage again.
    claim(mayLackNote, "A node that found damage starts again as if nothing had happened");
  }
}

/** Whether a node stopped because of damaged data. */
export const isDamage = (error: FatalError): boolean =>
  error.reason === "log_corrupt" || error.reason === "data_unusable";
