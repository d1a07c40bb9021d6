// The sorting of scattered segments as a feature of the simulators, and what must hold for every sort of any node.

import type { LiveSegment } from "../../src/engine/log/live-segment.ts";
import { ManifestOwner } from "../../src/engine/log/maintenance/manifest-owner.ts";
import type { LogLimits } from "../../src/engine/log/mod.ts";
import type { Replica } from "../../src/engine/replica/mod.ts";
import type { Prng } from "../support/prng.ts";
import { replace } from "./cluster/replace.ts";
import type { Weights } from "./features.ts";
import { claim } from "./shadow.ts";

/** Most seeds sort, because the product does so by default. */
export const SORTING = { sorting: 0.8 } as const;

/** The limits of a seed's sorting. In most seeds a single chunk beside those of the busiest partition scatters a segment. */
export function drawSorting(seed: Prng, { sorting }: Weights<"sorting">): Partial<LogLimits> {
  if (sorting === 0) return {};
  const prng = seed.fork("sorting");
  const pick = (choices: readonly number[]): number =>
    choices[prng.below(choices.length)] as number;
  return {
    sorts: true,
    scatteredChunkBytes: pick([2000, 8000, 1 << 20, 1 << 20, 1 << 20]),
    sortCheckMs: pick([0, 100]),
    sortKeysAgeMs: pick([0, 300, 300, 2000]),
    // Few seeds fill more segments than a log keeps by default.
    ...(prng.chance(0.7) && { segmentsKept: 0 }),
    // Simulated records rarely grow when sorted. A limit below 1 makes a node keep the order of time anyway.
    sortGrowthMax: pick([0.3, 0.7, 1.2, 1.2, 9]),
  };
}

/** What a simulator does during the sorts of a node. */
export interface SortObserver {
  /** The node's limits, if they are drawn. */
  readonly limits?: Pick<LogLimits, "archiveEntryBytes">;
  /** A sort begins that will remove the entries up to `lastIndex`. */
  readonly begins?: (lastIndex: number) => void;
  /** It takes its next step: a job, or the change of the manifest. */
  readonly steps?: () => void;
  /** Its archive has taken the place of the segment. */
  readonly ends?: () => void;
}

const offsetsIn = (file: LiveSegment | undefined): string =>
  [...(file?.index.ranges() ?? [])]
    .map(({ key, firstOffset, nextOffset }) => `${key} ${firstOffset} ${nextOffset}`)
    .sort()
    .join();

/** The manifest's `reclaimedAt` before and after an action. A log does not show its manifest. */
function reclaimedAtAround(act: () => void): readonly [number | undefined, number | undefined] {
  const { note } = ManifestOwner.prototype;
  const seen: number[] = [];
  using stack = new DisposableStack();
  stack.defer(
    replace(ManifestOwner.prototype, {
      note(change) {
        seen.push(this.current.reclaimedAt ?? 0);
        note.call(this, change);
        seen.push(this.current.reclaimedAt ?? 0);
      },
    }),
  );
  act();
  return [seen[0], seen.at(-1)];
}

/** Judges the sorts of a node that has opened its log. */
export function watchSorts({ log }: Replica, observer: SortObserver): void {
  const { rewriter } = log;
  const keepLive = rewriter.keepLive.bind(rewriter);
  const replaceFiles = rewriter.replace.bind(rewriter);
  let sorted: LiveSegment | undefined;
  rewriter.keepLive = function* judged(olds, floorOf, purpose) {
    const task = keepLive(olds, floorOf, purpose);
    if (purpose !== "sort") return yield* task;
    [sorted] = olds;
    observer.begins?.(sorted?.chain.index ?? 0);
    const next = task.next.bind(task);
    task.next = (...result) => {
      observer.steps?.();
      return next(...result);
    };
    try {
      const archive = yield* task;
      observer.ends?.();
      return archive;
    } finally {
      sorted = undefined;
    }
  };
  rewriter.replace = (olds, archive, ...rest) => {
    // A repair may replace the file during its sort, which then gives up.
    if (sorted === undefined || olds[0] !== sorted || sorted.isRepairing)
      return replaceFiles(olds, archive, ...rest);
    const [before, after] = reclaimedAtAround(() => replaceFiles(olds, archive, ...rest));
    // Entries far smaller than those of production give each chunk a header of its own.
    const hasTinyEntries = (observer.limits?.archiveEntryBytes ?? Infinity) < 1000;
    claim(
      hasTinyEntries || (archive?.position ?? 0) <= sorted.position,
      `A sort makes ${archive?.position} bytes of ${sorted.position}`,
    );
    claim(
      after === before || offsetsIn(archive) !== offsetsIn(sorted),
      `A sort drops no record, and moves reclaimedAt from ${before} to ${after}`,
    );
  };
}
