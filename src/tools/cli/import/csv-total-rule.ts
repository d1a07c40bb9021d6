// Decides whether a row is a total: its numbers are the sums of other rows, and that is no accident.
//
// Below `pen,10`, `book,20` and `lamp,35`:
//
//   Total,65          is a total, and its label says so
//   ,65               is a total without a label, since it lacks what all the others have
//   cup,65            is a row: one short number is often a sum by chance
//   Total Recall,113  is a row, as is any row without a sum
//   Total Recall,65   may be either

import { type Figures, type Fit, isNear, type Match, type Place, type Sums } from "./csv-sums.ts";

/** A `doubtful` row has the sums of others, but no label that says so. */
export type Verdict = "total" | "doubtful" | "row";

/** A cell with a word for a total, and what the cell has besides, like `North` in `North Total`. */
export interface Label {
  readonly at: number;
  readonly rest: string;
}

const WORD =
  /\b(?:(?:grand|sub)[ -]?)?(?:total[se]?|totaal|sum|(?:gesamt|zwischen)?summe|(?:ins)?gesamt)\b/i;
const LABEL_CHARS_MAX = 80;
/** Without another sign, the sum of one column needs so many parts and digits. */
const LONE_PARTS_MIN = 5;
const LONE_DIGITS_MIN = 4;
/** Sums of only two rows need so many digits together. */
const PAIR_DIGITS_MIN = 6;

/** The label of a row, if it has one. It never makes a total by itself. */
export function labelOf({ cells, numbers }: Figures): Label | undefined {
  const at = cells.findIndex(
    (cell, i) => Number.isNaN(numbers[i]) && cell.length <= LABEL_CHARS_MAX && WORD.test(cell),
  );
  const rest = cells[at]?.replace(WORD, "").replaceAll(/^[\s\p{P}]+|[\s\p{P}]+$/gu, "");
  return rest === undefined ? undefined : { at, rest };
}

/** Judges a row by a run of others. */
export function verdictOn(
  row: Figures,
  label: Label | undefined,
  run: Sums,
  place: Place,
): Verdict {
  const isNamed =
    label !== undefined &&
    (label.rest === "" || (run.last?.cells.some((cell) => cell.trim() === label.rest) ?? false));
  const all = run.fit(row, place, isNamed);
  // Rows that are numbered 1, 2, 3 are no sum.
  const matches = all.matches.filter((one) => !(one.at === 0 && one.value === 3 && isStep(one)));
  const fit = { ...all, matches };
  if (fit.rows === 0 || matches.length === 0) return "row";
  const sums = matches.filter(({ value, parts }) => value !== 0 && parts > 1);
  if (isNamed) return fit.misses === 0 || sums.some((one) => !isStep(one)) ? "total" : "row";
  if (sums.length === 0) return "row";
  if (lacksText(row, label, fit, sums) || isBeyondChance(sums, fit.misses))
    return label === undefined ? "doubtful" : "total";
  return label !== undefined && fit.misses === 0 ? "doubtful" : "row";
}

/** Whether a sum continues a series like 10, 20, 30. */
const isStep = ({ parts, share }: Match): boolean => parts === 2 && isNear(share, 2 / 3);

/** Whether a row has nothing but its sums and its label, where the others say what they are. */
function lacksText(
  { cells, numbers }: Figures,
  label: Label | undefined,
  { gaps, misses }: Fit,
  sums: readonly Match[],
): boolean {
  const isText = (cell: string, at: number): boolean =>
    at !== label?.at && Number.isNaN(numbers[at]) && /[\p{L}\d]/u.test(cell);
  if (gaps.length === 0 || cells.some(isText)) return false;
  const isLong = sums.some(({ parts }) => parts > 2);
  return misses === 0 ? isLong || gaps[0] === 0 || label !== undefined : isLong && gaps[0] === 0;
}

const digitsOf = ({ value }: Match): number =>
  Number(value.toPrecision(12))
    .toExponential()
    .replaceAll(/e.*|\D/g, "").length;

/** Whether the numbers alone show a total. */
function isBeyondChance(sums: readonly Match[], misses: number): boolean {
  // Numbers that cancel out, or that double, meet their own sum again and again.
  const grown = sums.filter(({ share }) => share < 1 && !isNear(share, 1) && !isNear(share, 0.5));
  // Columns in proportion, such as a price with and without tax, are one accident.
  const distinct = [...new Map(grown.map((one) => [one.share.toFixed(2), one])).values()];
  if (distinct.some((one) => one.parts >= LONE_PARTS_MIN && digitsOf(one) >= LONE_DIGITS_MIN))
    return true;
  if (distinct.length < 2 || distinct.length <= misses) return false;
  const digits = distinct.reduce((sum, one) => sum + digitsOf(one), 0);
  const long = distinct.filter(({ parts }) => parts > 2);
  return digits >= PAIR_DIGITS_MIN || (long.length > 1 && digits > distinct.length);
}
