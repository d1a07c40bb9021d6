// What all values of a field have in common. Only this decides a column's type, so it notes whatever a type could lose.

import { encodeText } from "../../../../base/lib/codecs/bytes.ts";
import {
  isDigit,
  type JsonScanner,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
} from "../../../../base/lib/json/json-scanner.ts";
import { exactNumber } from "../../../../base/lib/text/decimal.ts";
import { isoKindOf, yearAt } from "./iso-times.ts";
import { SHORT_BYTES_MAX, Strings } from "./text-shape.ts";
import { folded } from "./tree.ts";

/** The kinds of values, as bits. */
export const KIND = {
  boolean: 1 << 0,
  integer: 1 << 1,
  fraction: 1 << 2,
  exponent: 1 << 3,
  /** The strings that stand for a double which JSON lacks. */
  infinite: 1 << 4,
  empty: 1 << 5,
  text: 1 << 6,
  date: 1 << 7,
  time: 1 << 8,
  nanos: 1 << 9,
  object: 1 << 10,
  list: 1 << 11,
  /** The strings with a plain number, as JSON writes it without an exponent: `"1.10"`, but not `"007"`. */
  numeral: 1 << 12,
} as const;

/** The most fields of one object that become columns without being named. */
export const FIELDS_MAX = 200;
/** The most keys of a topic that are remembered without being named, and the deepest nesting that gets types. */
const KEYS_MAX = 5000;
const DEPTH_MAX = 24;
const EXAMPLE_BYTES_MAX = 80;
const DOUBLE_DIGITS = 15;
const MINUS = 45;
const DOT = 46;
const ZERO = 48;
const NINE = 57;

/** The years of which every time fits into 64 bits of nanoseconds. */
const NEAR_YEAR_MIN = 1678;
const NEAR_YEAR_MAX = 2261;

/** Which fields of a topic are looked at. */
export interface Interest {
  /** The names that are used at any depth, in lower case, and those of them whose whole value is needed. */
  readonly names: ReadonlySet<string>;
  readonly wholes: ReadonlySet<string>;
  /** The indexes that paths use. */
  readonly indexes: ReadonlySet<number>;
  keys: number;
}

/** A key of an object. */
export interface Member {
  readonly key: string;
  /** Its usual JSON, with the colon. */
  readonly bytes: Uint8Array;
  /** Undefined: the statement does not need its values. */
  readonly shape: Shape | undefined;
  /** The key that came after it the last time. Most records have their keys in one order. */
  next: Member | undefined;
}

/** The values at one place of the records. */
export class Shape {
  kinds = 0;
  /** The most digits before and after the point. */
  digits = 0;
  scale = 0;
  /** Whether a double would change the digits of some number, and whether that is more than writing 17 of them shorter. */
  isLong = false;
  isRounded = false;
  /** Whether some integer does not fit into 64 bits, and some time not into 64 bits of nanoseconds. */
  isHuge = false;
  isFar = false;
  /** Whether some keys are missing in `members`. */
  isCrowded = false;
  /** The JSON of the first value of each kind. */
  readonly examples: string[] = [];
  readonly strings = new Strings();
  readonly members = new Map<string, Member>();
  /** All items of lists, and those at single indexes. */
  item: Shape | undefined;
  readonly itemsAt = new Map<number, Shape>();
  readonly isWhole: boolean;
  /** The key of the values, or of their list. Empty for whole records. */
  readonly key: string;
  readonly #interest: Interest;
  readonly #depth: number;
  readonly #start: Pick<Member, "next"> = { next: undefined };
  #shown = 0;

  constructor(interest: Interest, isWhole: boolean, key = "", depth = 0) {
    this.key = key;
    this.#interest = interest;
    this.isWhole = isWhole;
    this.#depth = depth;
  }

  /** Passes the next value of a scanner, and leaves its `length` as it was. The scanner's `out` must be a `Buffer`. */
  take(json: JsonScanner): void {
    const first = json.peek();
    const start = json.length;
    if (first === OPEN_OBJECT && this.#depth < DEPTH_MAX) this.#takeObject(json);
    else if (first === OPEN_LIST && this.#depth < DEPTH_MAX) this.#takeList(json);
    else {
      json.value();
      this.takeScalar(json.out as Buffer, start, json.length);
      json.length = start;
    }
  }

  /** Notes a value by its JSON. An object or a list is noted without its contents. */
  takeScalar(bytes: Buffer, start: number, end: number): void {
    const first = bytes[start] as number;
    let kind: number = KIND.boolean;
    if (first === QUOTE) kind = this.#kindOfString(bytes, start + 1, end - 1);
    else if (first <= NINE) kind = this.#kindOfNumber(bytes, start, end);
    else if (first === 110) return;
    else if (first === OPEN_OBJECT || first === OPEN_LIST) {
      kind = first === OPEN_OBJECT ? KIND.object : KIND.list;
      this.isCrowded = true;
    }
    if ((this.kinds & kind) === 0) this.examples.push(excerptOf(bytes, start, end));
    this.kinds |= kind;
  }

  /** Passes the key of a member. @param last The member before it in this object. */
  memberAt(json: JsonScanner, last: Member | undefined): Member | undefined {
    const before = last ?? this.#start;
    json.peek();
    if (before.next !== undefined && json.passIf(before.next.bytes)) return before.next;
    const start = json.length;
    json.name();
    const key = (json.out as Buffer).toString("utf8", start, json.length);
    json.length = start;
    before.next = this.members.get(key) ?? this.#add(key);
    return before.next;
  }

  #add(key: string): Member | undefined {
    const interest = this.#interest;
    const isNamed = interest.names.has(folded(key));
    const isKept = isNamed || (interest.keys < KEYS_MAX && key.length <= EXAMPLE_BYTES_MAX * 4);
    const isShown = isKept && this.isWhole && this.#shown < FIELDS_MAX;
    this.isCrowded ||= this.isWhole && !isShown && !isNamed;
    if (!isKept) return undefined;
    interest.keys += 1;
    this.#shown += Number(isShown);
    const isWhole = this.isWhole || interest.wholes.has(folded(key));
    const shape =
      isNamed || isShown ? new Shape(interest, isWhole, key, this.#depth + 1) : undefined;
    return this.members.getOrInsert(key, {
      key,
      bytes: encodeText(`${JSON.stringify(key)}:`),
      shape,
      next: undefined,
    });
  }

  #takeObject(json: JsonScanner): void {
    if ((this.kinds & KIND.object) === 0) this.examples.push("{…}");
    this.kinds |= KIND.object;
    let member: Member | undefined;
    for (let isMore = json.enter(OPEN_OBJECT); isMore; isMore = json.next(OPEN_OBJECT)) {
      member = this.memberAt(json, member);
      if (member?.shape === undefined) json.skip();
      else member.shape.take(json);
    }
  }

  #takeList(json: JsonScanner): void {
    if ((this.kinds & KIND.list) === 0) this.examples.push("[…]");
    this.kinds |= KIND.list;
    const fresh = (): Shape => new Shape(this.#interest, this.isWhole, this.key, this.#depth + 1);
    this.item ??= fresh();
    for (let i = 0, isMore = json.enter(OPEN_LIST); isMore; isMore = json.next(OPEN_LIST), i++) {
      const { at } = json;
      this.item.take(json);
      if (!this.#interest.indexes.has(i)) continue;
      json.at = at;
      this.itemsAt.getOrInsertComputed(i, fresh).take(json);
    }
  }

  #kindOfString(bytes: Buffer, start: number, end: number): number {
    const size = end - start;
    if (size === 0) return KIND.empty;
    this.strings.take(bytes, start, end);
    if (size <= SHORT_BYTES_MAX && isPlainNumber(bytes, start, end)) {
      this.strings.plainCount += 1;
      this.#kindOfNumber(bytes, start, end);
      return KIND.numeral;
    }
    if ((this.kinds & KIND.text) !== 0 || size > SHORT_BYTES_MAX) return KIND.text;
    const kind = this.#kindOfTime(bytes, start, end);
    if (kind !== undefined) return kind;
    // Some writers escape the plus of an offset.
    const text: string = JSON.parse(bytes.toString("utf8", start - 1, end + 1));
    if (/^(?:NaN|-?Infinity)$/.test(text)) return KIND.infinite;
    const unescaped = Buffer.from(`${text}"`);
    return this.#kindOfTime(unescaped, 0, unescaped.length - 1) ?? KIND.text;
  }

  #kindOfTime(bytes: Buffer, start: number, end: number): number | undefined {
    const kind = isoKindOf(bytes, start, end);
    if (kind === undefined) return undefined;
    const year = yearAt(bytes, start);
    this.isFar ||= year < NEAR_YEAR_MIN || year > NEAR_YEAR_MAX;
    return KIND[kind];
  }

  #kindOfNumber(bytes: Buffer, start: number, end: number): number {
    const first = bytes[start] === MINUS ? start + 1 : start;
    let point = -1;
    let at = first;
    for (; at < end && (bytes[at] as number) <= NINE; at++) if (bytes[at] === DOT) point = at;
    const digits = (point < 0 ? at : point) - first;
    this.digits = Math.max(this.digits, digits);
    if (point >= 0) this.scale = Math.max(this.scale, at - point - 1);
    const kind = at < end ? KIND.exponent : point < 0 ? KIND.integer : KIND.fraction;
    if (kind !== KIND.exponent && at - first <= DOUBLE_DIGITS) return kind;
    const mayBeHuge = digits > 19 || (digits === 19 && bytes[first] === NINE);
    if (this.isRounded && (this.isHuge || !mayBeHuge)) return kind;
    const text = bytes.toString("latin1", start, end);
    const exact = exactNumber(text);
    if (typeof exact !== "number" && String(Number(text)) !== text) {
      const isRounded = digitsOf(Number(text).toPrecision(17)) !== digitsOf(text);
      if (isRounded && !this.isRounded) this.examples.unshift(excerptOf(bytes, start, end));
      this.isRounded ||= isRounded;
      this.isLong = true;
    }
    this.isHuge ||= mayBeHuge && (typeof exact !== "bigint" || BigInt.asIntN(64, exact) !== exact);
    return kind;
  }
}

function isPlainNumber(bytes: Buffer, start: number, end: number): boolean {
  const first = bytes[start] === MINUS ? start + 1 : start;
  let at = first;
  while (isDigit(bytes[at] as number)) at++;
  if (at === first || (bytes[first] === ZERO && at > first + 1)) return false;
  if (at === end) return true;
  if (bytes[at] !== DOT || ++at === end) return false;
  while (isDigit(bytes[at] as number)) at++;
  return at === end;
}

/** The significant digits of a number. */
const digitsOf = (text: string): string => text.replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");

const excerptOf = (bytes: Buffer, start: number, end: number): string =>
  end - start > EXAMPLE_BYTES_MAX
    ? `${bytes.toString("utf8", start, start + EXAMPLE_BYTES_MAX)}…`
    : bytes.toString("utf8", start, end);
