// Lists every place where a statement compares values, in whichever form SQL has for that: operators, `between`, `in`, `case`,
// row values, `nullif`, `min` and `max`, and the parts of a compound query. It also lists where a statement chooses one of several
// values, as `coalesce` does, since the result may then have several spellings.

import { BEFORE_OPERAND, COMPARING, operandAt, type Word } from "./sql-words.ts";

/** The indexes of a first and a last word. */
export type Span = readonly [first: number, last: number];

/** One of the values that are compared with each other. */
export interface Side {
  readonly span: Span;
  /** Set if the span is a subquery, a table or a `select` with `*`, of whose columns this one is compared. */
  readonly column?: { readonly place: number; readonly count: number };
}

/** Values that are compared with each other. Row values give one comparison for each of their places. */
export interface Comparison {
  readonly sides: readonly Side[];
  /** Set for a column of a compound query, such as `union all`. */
  readonly compound?: string;
  /** Set if one of the values becomes a result, without being compared here: the index of the `case` or parenthesis. */
  readonly choice?: number;
  /** Set for `nullif`, whose first value becomes a result. The second is often a placeholder such as 'n/a'. */
  readonly keepsFirst?: true;
}

/** The number of columns of the `select`, subquery or table that begins at an index; 0 if that is not known. */
type ColumnCount = (first: number) => number;

/** The words that join the parts of a compound query. */
export const COMPOUND = /^(?:union|intersect|except)$/;
const bindsTightly = (operator: string): boolean => /^[<>]=?$/.test(operator);

/** The comparisons of a statement that SQLite has accepted. */
export function comparisonsOf(words: readonly Word[], columnCount: ColumnCount): Comparison[] {
  const finder = new Finder(words, columnCount);
  return [...words.keys()].flatMap((i) => finder.at(i));
}

const choiceOf = (choice: number, spans: readonly Span[]): Comparison => ({
  sides: spans.map((span) => ({ span })),
  choice,
});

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
    if (text === "case") return this.#ofCase(i);
    if (after === "(" && !COMPARING.test(text)) return this.#ofCall(text, i + 1);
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

  #ofCase(i: number): Comparison[] {
    const after = (keyword: RegExp): Span[] =>
      (this.#members.get(i) ?? [])
        .filter((at) => keyword.test(this.#text(at)))
        .map((at) => this.#branchAfter(at));
    const tested = this.#text(i + 1) === "when" ? [] : [this.#branchAfter(i), ...after(/^when$/)];
    return [...this.#byPlace(tested), choiceOf(i, after(/^(?:then|else)$/))];
  }

  /** The whole expression after a keyword of `case`. */
  #branchAfter(i: number): Span {
    const { group } = this.#words[i + 1] as Word;
    const isEnd = (at: number): boolean =>
      this.#words[at]?.group === group && /^(?:when|then|else)$/.test(this.#text(at));
    let end = i + 1;
    while (end < group.close && !isEnd(end)) end += 1;
    return [i + 1, end - 1];
  }

  #ofCall(name: string, open: number): Comparison[] {
    if (!/^(?:nullif|min|max|coalesce|ifnull|i?if|lag|lead)$/.test(name)) return [];
    const items = this.#items(open);
    if (items.length < 2) return [];
    if (/^(?:min|max)$/.test(name)) return this.#byPlace(items);
    if (name === "nullif") return this.#byPlace(items).map((one) => ({ ...one, keepsFirst: true }));
    // Neither the conditions of `iif` nor the distance of `lag` become a result.
    const isResult = (_: Span, i: number): boolean =>
      /^i?if$/.test(name) ? i % 2 === 1 || i === items.length - 1 : !/^l/.test(name) || i !== 1;
    return [choiceOf(open, items.filter(isResult))];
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
    if (last <= first || /^(?:\)|end)$/.test(text)) return [first, last];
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
    // An operand that begins with `not` is read as empty. It is a boolean already.
    const operands = values
      .filter(([first, last]) => first <= last)
      .map((span) => {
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

  /** Lists each column of the `select` after an operator with those of the parts before it. */
  #ofCompound(operator: number): Comparison[] {
    const members = this.#members.get((this.#words[operator] as Word).group.open) ?? [];
    const columnsAfter = (from: number): Side[] => {
      const select = members.find((at) => at >= from && this.#text(at) === "select");
      if (select === undefined) return [];
      const isEnd = (at: number): boolean =>
        at > select && (this.#words[at]?.clause !== "select" || COMPOUND.test(this.#text(at)));
      const { close } = (this.#words[select] as Word).group;
      const end = members.find(isEnd) ?? (close < 0 ? this.#words.length : close);
      const open = /^(?:distinct|all)$/.test(this.#text(select + 1)) ? select + 1 : select;
      const items = this.#split(open, end, members);
      if (items.every(([, last]) => this.#text(last) !== "*"))
        return items.map((span) => ({ span: this.#withoutAlias(span) }));
      const count = this.#columnCount(select);
      return Array.from({ length: count }, (_, place) => ({
        span: [select, end - 1],
        column: { place, count },
      }));
    };
    const operators = members.filter((at) => COMPOUND.test(this.#text(at)));
    const kindAt = (at = -2): string =>
      this.#text(at + 1) === "all" ? "union all" : this.#text(at);
    const [place, compound] = [operators.indexOf(operator), kindAt(operator)];
    // The next operator of the same kind lists all of these again.
    if (kindAt(operators[place + 1]) === compound) return [];
    const parts = [0, ...operators.slice(0, place + 1)].map(columnsAfter);
    const own = parts.at(-1) ?? [];
    const whole = parts.filter(({ length }) => length === own.length);
    return own.map((_, i) => ({ sides: whole.map((part) => part[i] as Side), compound }));
  }
}
