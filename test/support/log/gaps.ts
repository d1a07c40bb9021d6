// Leaves a gap in a log, as versions up to 0.8.0 did after damage to an index.

import type { Replica } from "../../../src/engine/replica/mod.ts";

/** Drops the sealed file at a place with its live records. Returns the ranges that it had. */
export function dropFile(
  { log, appliedIndex }: Replica,
  place: number,
  until: (isDone: () => boolean) => void,
) {
  const file = log.segments.all().at(place)!;
  until(() => {
    log.reclaimer.wantsBase = true;
    log.maintain(appliedIndex);
    return log.mayKeepRecordsAlone(file);
  });
  log.rewriter.replace([file], undefined, () => undefined);
  until(() => !log.has(file) && log.isQuiet);
  return [...file.index.ranges()];
}
