// Decides whether a cost has changed beyond the noise. The two builds of a round ran one after the other, so their ratio is
// free of the machine's slow changes. Noise moves the ratios both ways, and a real change moves nearly all of them one way.

import { median } from "../load/report.ts";

/** Fewer rounds agree by chance too often. */
const ROUNDS_MIN = 5;
/** Equal builds lose nine of ten rounds in about 1 % of all runs. */
const AGREEING_PART = 0.9;
const RATIO_MIN = 1.05;

/** How a cost compares with that of the release. */
export type Change = "WORSE" | "better" | "within noise" | "too few rounds";

function isHigher(ratios: readonly number[]): boolean {
  const higher = ratios.filter((ratio) => ratio > 1);
  return higher.length >= AGREEING_PART * ratios.length && median(ratios) > RATIO_MIN;
}

/** Throws if a measurement is missing or zero. @param ratios This build's cost divided by the release's, for each round. */
export function changeOf(ratios: readonly number[]): Change {
  if (!ratios.every((ratio) => Number.isFinite(ratio) && ratio > 0))
    throw new Error(`A round has measured nothing: the ratios are ${ratios.join(", ")}`);
  if (ratios.length < ROUNDS_MIN) return "too few rounds";
  if (isHigher(ratios)) return "WORSE";
  return isHigher(ratios.map((ratio) => 1 / ratio)) ? "better" : "within noise";
}
