// Decides whether a row is a total: its numbers are the sums of other rows, and that is no accident.
//
// Below `pen,10`, `book,20` and `lamp,35`:
//
//   Total,65             is a total: it has a label, a sum of at least two rows, and no text of its own
//   ,65                  may be one, since it lacks what all the others have
//   Total Recall,65      may be one, and so may any other sum beside a label
//   cup,65               is a row: one short number is often a sum by chance
//   Total Recall,113     is a row, as is any row without a sum
//
// "May be one" is the verdict `doubtful`, which refuses the file, so that the user decides. Only a row with a label is ever left
// out. The more digits a sum has, and the more rows (its *parts*), the less likely it is chance.

import { isFilled } from "./csv-cells.ts";
import { type Figures, isNear, type Match, type Place, type Sums } from "./csv-sums.ts";

/**
 * A `repeat` is the total of a group whose sums are all zeros or single numbers, if the table has other totals. A `doubtful` row may be
 * a total. A `suspect` one is a row, unless the table gives another sign.
 */
export type Verdict = "total" | "repeat" | "doubtful" | "suspect" | "row";

/** A cell with a word for a total, and what the cell has besides, like `North` in `North Total`. */
export interface Label {
  readonly at: number;
  readonly rest: string;
}

/** The words for a total in English, German, Dutch and some Romance languages. */
const WORD =
  /\b(?:(?:grand|sub)[ -]?)?(?:total[se]?|totaal|sum|(?:gesamt|zwischen)?summe|(?:ins)?gesamt|(?:gesamt|teil)?ergebnis)\b/i;
/** A longer cell is prose that happens to have the word. */
const LABEL_CHARS_MAX = 80;
/** With so many parts and significant digits, the sum of a single column is beyond chance. */
const LONE_PARTS_MIN = 5;
const LONE_DIGITS_MIN = 4;
/** With so many digits together, sums in several columns are beyond chance, even those of only two rows. */
const PAIR_DIGITS_MIN = 6;
/** A row without any text is doubtful if its sums have so many digits together, and otherwise only suspect. */
const BARE_DIGITS_MIN = 3;
/** A date with dots, which reads as an amount with thousands too. */
const DOTTED_DATE = /^\s*\d+\.\d\d?\.\d+\s*$/;
/** A share, which is no amount and names no row. */
const PERCENT = /^[-+\d.,\s]+%\s*$/;

/** A name without the punctuation around it, which may belong to a label, as in `North: Total`. */
const nameIn = (text: string): string => text.replaceAll(/^[\s\p{P}]+|[\s\p{P}]+$/gu, "");

/** The label of a row, if it has one. It never makes a total by itself. */
export function labelOf({ cells, numbers }: Figures): Label | undefined {
  const at = cells.findIndex(
    (cell, i) => Number.isNaN(numbers[i]) && cell.length <= LABEL_CHARS_MAX && WORD.test(cell),
  );
  const cell = cells[at];
  return cell === undefined ? undefined : { at, rest: nameIn(cell.replace(WORD, "")) };
}

/** Judges a row by a run of others. */
export function verdictOn(
  row: Figures,
  label: Label | undefined,
  run: Sums,
  place: Place,
): Verdict {
  // The label is just the word, or names the rows above it, as `North Total` does below those of `North`.
  const namesGroup = label !== undefined && label.rest !== "" && isCalled(run, label.rest);
  const isNamed = namesGroup || label?.rest === "";
  const { matches, misses, gaps } = run.fit(row, place, isNamed);
  const sums = matches.filter((one) => one.value !== 0 && one.parts > 1 && !isRowNumber(one));
  const repeats = misses === 0 && matches.length > 0 && ownCells(row, label, matches).length === 0;
  if (namesGroup && sums.length === 0 && repeats) return "repeat";
  if (sums.length === 0) return "row";
  const own = ownCells(row, label, sums);
  if (label !== undefined && isNamed) {
    // One column can be a sum by chance, while the others say that it is not.
    if (own.length === 0 && (misses === 0 || isBeyondChance(sums, misses))) return "total";
    // Its other columns may be averages, or it is `Colgate Total` below two rows of `Colgate`.
    if (namesGroup) return "doubtful";
    if (own.length === 0) return "suspect";
    // `Total,EUR,65` and `North,Total,65` below the rows of `North` have a text, but it names no new row.
    if (isLeading(row, label) || own.every((at) => row.cells[at] === run.last?.cells[at]))
      return "doubtful";
  }
  if (isBeyondChance(sums, misses)) return "doubtful";
  const hasManyParts = sums.some(({ parts }) => parts > 2);
  const lacksText = own.length === 0 && gaps.length > 0;
  if (label !== undefined && isNamed) return hasManyParts ? "suspect" : "row";
  if (label !== undefined) return misses === 0 || lacksText ? "doubtful" : "row";
  // Two signs are left: a sum of many rows, and an empty first cell. If another column misses its sum, both are needed.
  const lacksFirstCell = gaps[0] === 0;
  const isBare =
    lacksText && (misses === 0 ? hasManyParts || lacksFirstCell : hasManyParts && lacksFirstCell);
  if (!isBare) return "row";
  return digitsIn(sums) >= BARE_DIGITS_MIN ? "doubtful" : "suspect";
}

/** Whether a label is just the word for a total, and the first thing in its row. */
export const isLeading = ({ cells }: Figures, { at, rest }: Label): boolean =>
  rest === "" && cells.findIndex(isFilled) === at;

/** Whether a run begins and ends with a row of this name, as a group does. */
const isCalled = ({ first, last }: Sums, name: string): boolean =>
  [first, last].every((row) => row?.cells.some((cell) => nameIn(cell) === name));

/** Rows that are numbered 1, 2, 3 are no sum. */
const isRowNumber = ({ at, value, parts, share }: Match): boolean =>
  at === 0 && value === 3 && parts === 2 && isNear(share, 2 / 3);

/** The places of the cells that say which row this is: texts, dates, and numbers before its label that are no sums. */
function ownCells(
  { cells, numbers }: Figures,
  label: Label | undefined,
  sums: readonly Match[],
): number[] {
  return [...cells.keys()].filter((at) => {
    const cell = cells[at] ?? "";
    if (at === label?.at || sums.some((one) => one.at === at)) return false;
    if (Number.isNaN(numbers[at])) return /[\p{L}\d]/u.test(cell) && !PERCENT.test(cell);
    return at < (label?.at ?? 0) || DOTTED_DATE.test(cell);
  });
}

/** The significant digits of a sum: 2 for 6500, and 3 for 65.5. Rounding drops the errors of floats. */
const digitsOf = ({ value }: Match): number =>
  Number(value.toPrecision(12))
    .toExponential()
    .replaceAll(/e.*|\D/g, "").length;

const digitsIn = (sums: readonly Match[]): number =>
  sums.reduce((sum, one) => sum + digitsOf(one), 0);

/** Whether the numbers alone show a total. */
function isBeyondChance(sums: readonly Match[], misses: number): boolean {
  // Numbers that cancel out, or that double, meet their own sum again and again.
  const grown = sums.filter(({ share }) => share < 1 && !isNear(share, 1) && !isNear(share, 0.5));
  // Columns in proportion, such as a price with and without tax, are one accident.
  const distinct = [...new Map(grown.map((one) => [one.share.toFixed(2), one])).values()];
  if (distinct.some((one) => one.parts >= LONE_PARTS_MIN && digitsOf(one) >= LONE_DIGITS_MIN))
    return true;
  if (distinct.length < 2 || distinct.length <= misses) return false;
  const digits = digitsIn(distinct);
  const long = distinct.filter(({ parts }) => parts > 2);
  return digits >= PAIR_DIGITS_MIN || (long.length > 1 && digits > distinct.length);
}
