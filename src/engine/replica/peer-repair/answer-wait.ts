// How long a repair waits for a peer. It drops an answer once it has asked the next peer, so with a fixed wait, peers whose disks
// are all slower than that would never be heard.

import type { ReplicaTuning } from "../tuning.ts";

const DOUBLINGS_MAX = 3;

/** The wait doubles with each of `silences`: the times that waiting was in vain. */
export const answerWaitMs = ({ repairAnswerMs }: ReplicaTuning, silences: number): number =>
  repairAnswerMs * 2 ** Math.min(DOUBLINGS_MAX, Math.floor(silences));
