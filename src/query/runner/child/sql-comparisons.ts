// Lists every place where a statement compares values, in whichever form SQL has for that: operators, `between`, `in`, `case`,
// row values, `nullif`, `min` and `max`, and the parts of a compound query.

import { BEFORE_OPERAND, COMPARING, operandAt, type Word } from "./sql-words.ts";

/** The indexes of a first and a last word. */
export type Span = readonly [first: number, last: number];

/** One of the values that are compared with each other. */
export interface Side {
  readonly span: Span;
  /** Set if the span is a subquery or a table, of whose columns this one is compared. */
  readonly column?: { readonly place: number; readonly count: number };
}

/** Values that are compared with each other. Row values give one comparison for each of their places. */
export interface Comparison {
  readonly sides: readonly Side[];
  /** Set for a column of a compound query, such as `union`. */
  readonly compound?: string;
}

/** The number of columns of the subquery or table that begins at an index; 0 if that is not known. */
type ColumnCount = (first: number) => number;

const COMPOUND = /^(?:union|intersect|except)$/;
const bindsTightly = (operator: string): boolean => /^[<>]=?$/.test(operator);

/** The comparisons of a statement that SQLite has accepted. */
export function comparisonsOf(words: readonly Word[], columnCount: ColumnCount): Comparison[] {
  const finder = new Finder(words, columnCount);
  return [...words.keys()].flatMap((i) => finder.at(i));
}

class Finder {
  readonly #words: readonly Word[];
  readonly #columnCount: ColumnCount;
  /** The indexes of the words that stand directly in each group, by the index that opens it. */
  readonly #members: ReadonlyMap<number, readonly number[]>;

  constructor(words: readonly Word[], columnCount: ColumnCount) {
    this.#words = words;
    this.#columnCount = columnCount;
    this.#members = Map.groupBy(words.keys(), (i) => (words[i] as Word).group.open);
  }

  /** The comparisons that the word at an index makes. */
  at(i: number): Comparison[] {
    const [before, text, after] = [this.#text(i - 1), this.#text(i), this.#text(i + 1)];
    if (COMPOUND.test(text)) return this.#ofCompound(i);
    if (text === "case" && after !== "when") {
      const whens = this.#members.get(i)?.filter((at) => this.#text(at) === "when") ?? [];
      return this.#byPlace([i, ...whens].map((at) => this.#after(at)));
    }
    if (/^(?:nullif|min|max)$/.test(text) && after === "(") {
      const items = this.#items(i + 1);
      return items.length > 1 ? this.#byPlace(items) : [];
    }
    // `is distinct from` has two comparing words.
    if (!COMPARING.test(text) || before === "distinct") return [];
    const left = this.#before(before === "not" ? i - 1 : i);
    if (text === "in") return this.#ofIn(left, i + 1);
    const last = this.#endOfOperator(i);
    const right = this.#after(last);
    if (text === "between") return this.#byPlace([left, right, this.#after(right[1] + 1)]);
    // In `a < b = c`, the second operator compares a result.
    const [previous, next] = [this.#text(left[0] - 1), this.#text(right[1] + 1)];
    const isChained = bindsTightly(text)
      ? bindsTightly(previous)
      : COMPARING.test(previous) || bindsTightly(next);
    return isChained || this.#text(last + 1) === "null" ? [] : this.#byPlace([left, right]);
  }

  #text(i: number): string {
    return this.#words[i]?.text ?? "";
  }

  #endOfOperator(i: number): number {
    const last = this.#text(i + 1) === "not" && this.#text(i) === "is" ? i + 1 : i;
    return this.#text(last + 1) === "distinct" ? last + 2 : last;
  }

  #before(i: number): Span {
    const end = this.#text(i - 2) === "collate" ? i - 2 : i;
    return [end - operandAt(this.#words, end - 1, -1, Infinity).length, end - 1];
  }

  #after(i: number): Span {
    return this.#withoutAlias([i + 1, i + operandAt(this.#words, i + 1, 1, Infinity).length]);
  }

  #withoutAlias([first, last]: Span): Span {
    const [before, text] = [this.#text(last - 1), this.#text(last)];
    if (last === first || /^(?:\)|end)$/.test(text)) return [first, last];
    if (before === "as") return [first, last - 2];
    return [first, BEFORE_OPERAND.test(before) || before === "over" ? last : last - 1];
  }

  /** The spans between the commas of a list, which begins after `open` and ends before `end`. */
  #split(open: number, end: number, members: readonly number[]): Span[] {
    const commas = members.filter((at) => at > open && at < end && this.#text(at) === ",");
    return [open, ...commas].map((at, i) => [at + 1, (commas[i] ?? end) - 1]);
  }

  /** The items in the parentheses that open at an index. */
  #items(open: number): Span[] {
    const members = this.#members.get(open);
    return members ? this.#split(open, (this.#words[open + 1] as Word).group.close, members) : [];
  }

  #isInParentheses([first, last]: Span): boolean {
    return this.#text(first) === "(" && this.#words[first + 1]?.group.close === last;
  }

  #isQuery(open: number): boolean {
    return /^(?:select|with|values)$/.test(this.#text(open + 1));
  }

  #ofIn(left: Span, first: number): Comparison[] {
    if (this.#text(first) !== "(") return this.#byPlace([left], this.#after(first - 1));
    if (!this.#isQuery(first)) return this.#byPlace([left, ...this.#items(first)]);
    return this.#byPlace([left], [first, (this.#words[first + 1] as Word).group.close]);
  }

  /** @param rows The subquery or table after `in`. */
  #byPlace(values: readonly Span[], rows?: Span): Comparison[] {
    const operands = values.map((span) => {
      const isQuery = this.#isInParentheses(span) && this.#isQuery(span[0]);
      const items = this.#isInParentheses(span) && !isQuery ? this.#items(span[0]) : [span];
      return { span, items, count: isQuery ? this.#columnCount(span[0]) : items.length };
    });
    const count = operands.reduce((most, one) => Math.max(most, one.count), 1);
    return Array.from({ length: count }, (_, place) => {
      const column = { place, count };
      const sides = operands.map(
        ({ span, items }): Side =>
          items.length === count ? { span: items[place] as Span } : { span, column },
      );
      return { sides: rows === undefined ? sides : [...sides, { span: rows, column }] };
    });
  }

  /** Pairs the columns of the first `select` with those of the one after an operator. */
  #ofCompound(operator: number): Comparison[] {
    const members = this.#members.get((this.#words[operator] as Word).group.open) ?? [];
    const columnsAfter = (from: number): Span[] => {
      const select = members.find((at) => at >= from && this.#text(at) === "select");
      if (select === undefined) return [];
      const isEnd = (at: number): boolean =>
        at > select && (this.#words[at]?.clause !== "select" || COMPOUND.test(this.#text(at)));
      const { close } = (this.#words[select] as Word).group;
      const end = members.find(isEnd) ?? (close < 0 ? this.#words.length : close);
      const open = /^(?:distinct|all)$/.test(this.#text(select + 1)) ? select + 1 : select;
      return this.#split(open, end, members).map((span) => this.#withoutAlias(span));
    };
    const [first, own] = [columnsAfter(0), columnsAfter(operator)];
    if (first.length !== own.length) return [];
    const compound = this.#text(operator);
    return first.map((span, i) => ({ sides: [{ span }, { span: own[i] as Span }], compound }));
  }
}
