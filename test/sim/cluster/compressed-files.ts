// Compression of sealed files in a simulated cluster: nodes die inside and between its jobs, and after the faults a flipped
// bit anywhere in a compressed file must be found and repaired.

import { compressedName } from "../../../src/engine/log/format/compressed.ts";
import { COMPRESSED_FORMAT } from "../../../src/engine/log/format/files.ts";
import { nameOf } from "../../../src/engine/log/live-segment.ts";
import { readMeta } from "../../../src/engine/log/recovery/identity.ts";
import type { Replica } from "../../../src/engine/replica/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { drawCompression } from "../compression.ts";
import { claim } from "../shadow.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterPlan } from "./plan.ts";
import type { ClusterWorld } from "./world.ts";

const REPAIR_MS_MAX = 90_000;
const WAIT_MS = 1500;
/** By job: the chance that the node dies in it or soon after it, and more than the number of its file operations. */
const DEATHS: Record<string, readonly [chance: number, primitives: number]> = {
  compress_blocks: [0.08, 6],
  finish_blocks: [0.4, 10],
};

/** Turns compression on, with blocks and times in proportion to the small logs. */
export function withCompressedFiles(plan: ClusterPlan, prng: Prng): ClusterPlan {
  return {
    ...plan,
    // Small values seldom fill a segment.
    valueBytesMax: prng.chance(0.7) ? 2500 : plan.valueBytesMax,
    limits: { ...plan.limits, ...drawCompression(prng, plan.features) },
  };
}

/** Injects the faults of compression into one simulation. */
export class CompressedFiles {
  readonly counts = { compressed: 0, deaths: 0, repairs: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  /** Watches the jobs of a node that has opened its log. */
  watch(node: ClusterNode, { disk }: Replica): void {
    const run = disk.run.bind(disk);
    disk.run = (job, token) => {
      run(job, token);
      if (job.kind === "finish_blocks") {
        this.counts.compressed += 1;
        const isRefused = node.hasRot || (readMeta(disk.files)?.format ?? 0) >= COMPRESSED_FORMAT;
        claim(isRefused || node.isLossy, `An old version would open the files of ${node.id}`);
      }
      const [chance = 0, primitives = 0] = DEATHS[job.kind] ?? [];
      const { isHealed, plan } = this.#world;
      if (isHealed || !plan.faults.primitive || !this.#prng.chance(chance)) return;
      this.counts.deaths += 1;
      node.disk.crashAfterPrimitives(1 + this.#prng.below(primitives));
    };
  }

  /** Whether only the process dies in a file operation, as by `kill -9`, and not its machine. */
  isKill(): boolean {
    return this.#prng.chance(0.5);
  }

  /** Flips one bit of a compressed file. The scrub must find it, and the node must replace the file. */
  flip(): void {
    const world = this.#world;
    const voters = world.voters().map((id) => world.nodeOf(id));
    // Damage that nobody has found yet may be in the same records.
    if (voters.length < 2 || voters.some(({ isLossy, hasRot }) => isLossy || hasRot)) return;
    const candidates = () =>
      voters.flatMap((node) =>
        (node.replica?.log.segments.all() ?? [])
          .filter(({ isCompressed }) => isCompressed)
          .map((file) => ({ node, file, log: node.replica?.log })),
      );
    const endMs = world.now + WAIT_MS;
    const isOver = (): boolean => world.now >= endMs || candidates().length > 0;
    world.until(isOver, REPAIR_MS_MAX, "Time stands still");
    const found = candidates();
    if (found.length === 0) return;
    const { node, file, log } = found[this.#prng.below(found.length)] as (typeof found)[number];
    const name = compressedName(nameOf(file));
    const position = this.#prng.below(file.stored?.count ?? 0);
    world.trace.about(node, "rot", `${name} at ${position}`);
    node.disk.files.file(name).flipBit(position);
    node.hasRot = true;
    log?.scrubFiles([nameOf(file)]);
    const isGone = (): boolean =>
      node.replica?.peerRepair.repairs.size === 0 && (node.replica.log !== log || !log.has(file));
    world.until(isGone, REPAIR_MS_MAX, `${node.id} does not repair ${name}`);
    if (file.isDamaged) this.counts.repairs += 1;
    world.close();
    node.hasRot = false;
  }
}
