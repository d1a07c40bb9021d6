// Finds the totals of a table in one pass, wherever they stand. It keeps a few sums and rows, and a bit for each line.
//
//   Grand total,72   waits until the end, and is then compared with all other rows
//   pen,10
//   book,20
//   Subtotal,30      is compared with the rows since the last total, and then with longer and longer runs
//   Subtotal,42      fits no run above, so it is compared with the rows down to the next label
//   lamp,35
//   cup,7
//
// A *label* is a cell with a word like "total", and a *run* is the rows since the last total of some level. A labelled row that
// fits no run above it is a *heading*. A *namesake* is a row that is just called "Total", but is no sum.
//
// A row without a label is compared with the runs above it. At the end, a few are also compared with all other rows: the first
// row, and for each column the row with its largest number and the row with its first empty cell.
//
// `csv-total-rule.ts` judges each comparison. A total is left out, and a doubtful row refuses the file. So does a labelled
// row that remains beside totals, unless one of them counts it: else the import could leave out some totals and store others.

import { BadInput, shown } from "./bad-input.ts";
import type { Cells } from "./csv-cells.ts";
import type { Decimal } from "./csv-column.ts";
import { amountIn, type Figures, type Place, Sums } from "./csv-sums.ts";
import { isLeading, type Label, labelOf, type Verdict, verdictOn } from "./csv-total-rule.ts";
import type { Listener } from "./source.ts";

/** The most levels of subtotals, counting the whole table. Each costs an addition for every number. */
const LEVELS_MAX = 5;
/** Bounds each list of rows that wait for the end, so that memory does not grow with the table. */
const WAITING_MAX = 32;
/** More lines of text than this below a total are taken for rows. */
const FOOTNOTES_MAX = 10;
/** A footnote begins with `*` or `©`, has a colon, or is a sentence of at least four words. `Acme Inc.` is a name. */
const NOTE = /^\s*[*©]|:\s|(?:\s\S+){3}\.$/;

/** A row with a label that is not the sum of rows above it. */
interface Labelled {
  readonly row: Figures;
  readonly label: Label;
}

/** Returns a test for the lines that are left out. Throws `BadInput` for a row that may be a total. */
export async function findTotals(
  data: AsyncIterable<readonly Cells[]>,
  decimal: Decimal,
  note: Listener["note"],
): Promise<(line: number) => boolean> {
  const search = new Search();
  for await (const rows of data)
    for (const { cells, line } of rows)
      search.take({ cells, line, numbers: cells.map((cell) => amountIn(cell, decimal)) });
  return search.end(note);
}

/** Makes a suspect row doubtful. A small sum of some rows may be chance, but hardly one of all other rows, or a second in a row. */
const strictly = (verdict: Verdict): Verdict => (verdict === "suspect" ? "doubtful" : verdict);

const doubtOf = (line: number, reason: string): BadInput =>
  new BadInput(
    `may be a total, since ${reason}: if it is one, delete it; --keep-total stores it as a row`,
    line,
  );

/** How the sums set a labelled row aside. A label with other words, like `Total Recall`, is `likely` the name of an ordinary row. */
const placeOf = ({ rest }: Label): "aside" | "likely" => (rest === "" ? "aside" : "likely");

class Search {
  /** The rows since the last total of each level. The last run is the whole table. */
  readonly #runs = [new Sums()];
  /** The last heading, with the sums of the rows below it. */
  #heading: (Labelled & { readonly below: Sums }) | undefined;
  /** The labelled rows that fit neither above nor below. */
  readonly #waiting: Labelled[] = [];
  #first: Figures | undefined;
  /** By column: the row with the largest number, and in the next map the first row with an empty cell. */
  readonly #largest = new Map<number, Figures>();
  readonly #firstEmpty = new Map<number, Figures>();
  /** The lines since the last total, while they have only one text each. */
  #footnotes: number[] | undefined;
  /** A bit for each line of a total. */
  #bits = new Uint8Array(0);
  #count = 0;
  #firstLine = Number.POSITIVE_INFINITY;
  /** Whether a total is the sum of several rows. Without one, `Colgate Total` at the price of `Colgate` may be a product. */
  #hasSum = false;
  /** Whether a total counts labelled rows, which shows that they are ordinary. */
  #countsLabelled = false;
  /** Among the rows that are just called "Total": the namesakes minus the totals. */
  #namesakes = 0;
  /** The rows since the last suspect one without a label. */
  #sinceSuspect: Sums | undefined;
  /** The line of the last row with figures, if it begins with just the word for a total. */
  #closing: number | undefined;

  take(row: Figures): void {
    const label = labelOf(row);
    if (label !== undefined) this.#endHeading(label.rest !== "");
    if (label?.rest === "") this.#namesakes += 1;
    if (row.cells.some((cell, at) => at > 0 && /\d/.test(cell)))
      this.#closing = label && isLeading(row, label) ? row.line : undefined;
    if (this.#endsRun(row, label)) {
      this.#footnotes = [];
      return;
    }
    const isText = row.numbers.every(Number.isNaN) && row.cells.slice(1).join("") === "";
    // `carl,` may be a row without numbers, and `Source: shop,` is none.
    const isNote = row.cells.length === 1 || NOTE.test(row.cells[0] ?? "");
    if (isText && isNote && this.#footnotes && this.#footnotes.length < FOOTNOTES_MAX)
      this.#footnotes.push(row.line);
    else this.#footnotes = undefined;
    if (label === undefined) this.#add(row);
    else {
      for (const run of this.#runs) run.setAside(row, placeOf(label));
      this.#heading?.below.setAside(row, placeOf(label));
      if (this.#heading === undefined) this.#heading = { row, label, below: new Sums() };
      else this.#wait({ row, label });
    }
  }

  end(note: Listener["note"]): (line: number) => boolean {
    this.#endHeading(false);
    const whole = this.#runs.at(-1) as Sums;
    const remaining = this.#waiting.filter(
      ({ row, label }) => !this.#compare(row, label, whole, placeOf(label)),
    );
    for (const row of [this.#first, ...this.#largest.values(), ...this.#firstEmpty.values()])
      if (row) this.#compare(row, undefined, whole, "added");
    if (this.#count > 0 && !this.#hasSum)
      throw doubtOf(this.#firstLine, "it has the name and the numbers of another row");
    // If most rows with the word are no sums, it is a value of its column, as in a table of rates, and a few are sums by chance.
    const keepsAll = this.#count === 0 || this.#namesakes > 0;
    const unconfirmed = remaining.find(
      ({ row, label }) =>
        !keepsAll &&
        (isLeading(row, label) || (!this.#countsLabelled && row.numbers.some(Boolean))),
    );
    if (unconfirmed !== undefined)
      throw doubtOf(unconfirmed.row.line, "it is labelled like the totals of other rows");
    if (this.#closing !== undefined && (keepsAll || !this.#isMarked(this.#closing)))
      throw doubtOf(this.#closing, "it is the last row and has that label");
    const namesake = remaining.find(({ label }) => label.rest === "");
    if (namesake !== undefined)
      note(
        `Line ${namesake.row.line} has ${shown(namesake.row.cells[namesake.label.at] ?? "")}, but is not clearly a total, and is stored as a row`,
      );
    if (keepsAll) return () => false;
    note(
      this.#count === 1
        ? `Line ${this.#firstLine} is a total, and is left out; --keep-total stores it`
        : `Line ${this.#firstLine} and ${this.#count - 1} more are totals, and are left out; --keep-total stores them`,
    );
    const footnotes = this.#footnotes ?? [];
    if (footnotes.length > 0)
      note(`The text below the total is left out too, from line ${footnotes[0]} on`);
    for (const line of footnotes) this.#mark(line);
    return (line) => this.#isMarked(line);
  }

  #add(row: Figures): void {
    const since = this.#sinceSuspect;
    if (since?.mayFit(row))
      this.#settle(row, undefined, strictly(verdictOn(row, undefined, since, "outside")));
    const [run] = this.#runs;
    if (run?.mayFit(row) && verdictOn(row, undefined, run, "outside") === "suspect")
      this.#sinceSuspect = new Sums();
    else since?.add(row);
    for (const run of this.#runs) run.add(row);
    this.#heading?.below.add(row);
    this.#first ??= row;
    for (let at = 0; at < row.numbers.length; at++) {
      if (row.cells[at] === "" && this.#firstEmpty.size < WAITING_MAX)
        this.#firstEmpty.getOrInsert(at, row);
      const size = Math.abs(row.numbers[at] || 0);
      if (size === 0) continue;
      const known = this.#largest.get(at)?.numbers[at];
      if (known === undefined ? this.#largest.size < WAITING_MAX : size > Math.abs(known))
        this.#largest.set(at, row);
    }
  }

  /** Whether a row is the total of a run above it. That run and the shorter ones then begin anew. */
  #endsRun(row: Figures, label: Label | undefined): boolean {
    const runs = this.#runs;
    const level = runs.findIndex(
      (run) =>
        (label !== undefined || run.mayFit(row)) && this.#compare(row, label, run, "outside"),
    );
    if (level < 0) return false;
    if (level === runs.length - 1 && runs.length < LEVELS_MAX)
      runs.push((runs[level] as Sums).copy());
    for (let i = 0; i <= level && i < runs.length - 1; i++) runs[i] = new Sums();
    return true;
  }

  /** Compares the heading with the rows below it. @param mayGoOn Whether the next label may be a name among the heading's rows. */
  #endHeading(mayGoOn: boolean): void {
    if (this.#heading === undefined) return;
    const { row, label, below } = this.#heading;
    const isTotal = this.#compare(row, label, below, "outside");
    if (!isTotal && mayGoOn && label.rest === "") return;
    this.#heading = undefined;
    if (!isTotal) this.#wait({ row, label });
  }

  #wait(labelled: Labelled): void {
    // A bare "Total" has more room, so that names like `Total Recall` cannot crowd it out.
    const room = labelled.label.rest === "" ? 2 * WAITING_MAX : WAITING_MAX;
    if (this.#waiting.length < room) this.#waiting.push(labelled);
  }

  /** Returns whether a row is the total of a run. A row that is part of the run, the whole table, is judged strictly. */
  #compare(row: Figures, label: Label | undefined, run: Sums, place: Place): boolean {
    const verdict = verdictOn(row, label, run, place);
    if (verdict === "total")
      this.#countsLabelled ||= run.fit(row, place, true).matches.some(({ hasAside }) => hasAside);
    return this.#settle(row, label, place === "outside" ? verdict : strictly(verdict));
  }

  /** Acts on a verdict, and returns whether the row is left out. */
  #settle({ line }: Figures, label: Label | undefined, verdict: Verdict): boolean {
    if (verdict === "doubtful") throw doubtOf(line, "its numbers are the sums of other rows");
    if (verdict !== "total" && verdict !== "repeat") return false;
    this.#hasSum ||= verdict === "total";
    this.#count += 1;
    this.#firstLine = Math.min(this.#firstLine, line);
    // `take` has counted it as a namesake: undo that, and count a total.
    if (label?.rest === "") this.#namesakes -= 2;
    this.#mark(line);
    return true;
  }

  #isMarked(line: number): boolean {
    return ((this.#bits[Math.floor(line / 8)] ?? 0) & (1 << (line % 8))) !== 0;
  }

  #mark(line: number): void {
    const at = Math.floor(line / 8);
    if (at >= this.#bits.length) {
      const grown = new Uint8Array(2 * at + 1);
      grown.set(this.#bits);
      this.#bits = grown;
    }
    this.#bits[at] = (this.#bits[at] ?? 0) | (1 << (line % 8));
  }
}
