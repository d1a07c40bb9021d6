// Runs the checks of a node's start without changing a file, so that `ayder inspect` calls no directory good that a node refuses.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { Files } from "../disk.ts";
import { withoutAdvice } from "../format/damage.ts";
import { manifestOf } from "../format/manifest.ts";
import { checkSizes, findUnsealed } from "../format/unsealed.ts";
import { readMeta, readPromises, refuseOrphans } from "../recovery/identity.ts";
import { checkRecovery } from "../recovery/recovery.ts";

/** What the checks need of a directory. */
export type CheckedFiles = Pick<Files, "list" | "size" | "read" | "freeBytes">;

const ignore = (): void => undefined;

/** Why a start would refuse the directory, or drop acknowledged entries from it. Empty if it would do neither. Throws `FileError`. */
export function startProblems(directory: CheckedFiles): readonly string[] {
  const files = unchanging(directory);
  const problems: string[] = [];
  try {
    const meta = readMeta(files);
    const { state: hardState, counter: stateCounter } = readPromises(files);
    if (meta === undefined) refuseOrphans(files);
    // A node that waits for its cluster has no log yet.
    if (meta === undefined || meta.clusterId === "") return [];
    checkRecovery(unchanging(files), {
      identity: { meta, hardState, stateCounter },
      startSegmentBytes: 0,
      segmentBytes: 0,
      randomId: () => meta.incarnation,
      randomSalt: () => 0,
      fold: ignore,
      startOver: ignore,
      replay: ignore,
      report: (event, { what }) => {
        if (event === "log_damaged") problems.push(String(what));
      },
    });
    // A member starts on a segment that is cut off, and gets the rest from its peers.
    checkSizes(files, findUnsealed(files, manifestOf(files), meta.clusterId).open);
  } catch (error) {
    if (!(error instanceof FatalError)) throw error;
    problems.push(withoutAdvice(error));
  }
  return problems;
}

/** A view of a directory that discards all writes. A removed file is only left out of the listing. */
function unchanging(files: CheckedFiles): Files {
  const removed = new Set<string>();
  const remove = (name: string): void => void removed.add(name);
  return {
    list: () => files.list().filter((name) => !removed.has(name)),
    size: (name) => files.size(name),
    read: (name, position, into) => files.read(name, position, into),
    freeBytes: () => files.freeBytes(),
    remove,
    quarantine: remove,
    quarantinedBytes: () => 0,
    dropQuarantined: ignore,
    create: ignore,
    write: ignore,
    truncate: ignore,
    rename: ignore,
    sync: ignore,
    syncDirectory: ignore,
    keepBallast: () => 0,
    allocate: () => false,
    releaseBallast: () => false,
  };
}
