// How long a repair waits for a peer. With a fixed wait, peers whose disks are all slower than that would get ever more
// requests, and most of their answers would come too late.

import type { ReplicaTuning } from "../tuning.ts";

/** The wait doubles with each of `silences`: the times that waiting was in vain. */
export const answerWaitMs = (tuning: ReplicaTuning, silences: number): number =>
  tuning.repairAnswerMs * 2 ** Math.min(tuning.repairDoublingsMax, Math.floor(silences));
