// Collects the values of the wanted fields from the records of one table, and the names of all fields that it meets.
//
// Each key of a record is looked up in a tree of the paths seen so far. A path knows whether it is wanted, so letter case and
// keys with dots cost nothing per record.

import { Decimal } from "../../../../base/lib/decimal.ts";
import { parseExactJson } from "../../../../base/lib/json.ts";
import { nearField } from "../../../../base/lib/nearest.ts";
import type { Value } from "../../../operators/mod.ts";
import type { Part } from "../database-image.ts";
import { folded } from "./names.ts";

/** The first records, and then one in so many, are searched whole for the names of their fields. */
const SAMPLE_FIRST = 100;
const SAMPLE_EVERY = 256;
const SAMPLE_DEPTH_MAX = 6;
/** Further paths are remembered only if they are wanted, since some records have ids as keys. */
const PATHS_MAX = 10_000;
/** Equal strings of a field share their memory until it has so many different ones. */
const SHARED_STRINGS_MAX = 10_000;
const CELL_BYTES = 8;
const STRING_BYTES = 32;

const decoder = new TextDecoder();

/** Decodes a value. Only one that may begin with a byte order mark needs a view and the decoder. */
const textOf = ({ bytes, start, end }: Part): string =>
  bytes[start] === 0xef
    ? decoder.decode(bytes.subarray(start, end))
    : Buffer.prototype.utf8Slice.call(bytes, start, end);

/** What the records have for one spelling of a field. */
export type Found = Pick<Values, "hasFraction"> & { readonly all: readonly Value[] };

/** The values of one spelling of a field, by row. Rows after the last that has it are missing. */
class Values {
  readonly all: Value[] = [];
  /** Whether a record spells a whole number as `10.0`, which parsing forgets. */
  hasFraction = false;
  readonly #strings = new Map<string, string>();

  /** Returns about the bytes that this takes. */
  set(row: number, value: Value): number {
    const { all } = this;
    let bytes = CELL_BYTES * (row + 1 - all.length);
    while (all.length < row) all.push(null);
    let kept = value;
    if (typeof value === "string") {
      const isShared = this.#strings.size < SHARED_STRINGS_MAX;
      const known = isShared ? this.#strings.get(value) : undefined;
      if (known !== undefined) kept = known;
      else if (isShared) this.#strings.set(value, value);
      if (known === undefined) bytes += STRING_BYTES + value.length;
    }
    all[row] = kept;
    return bytes;
  }
}

interface Path {
  readonly name: string;
  readonly children: Map<string, Path>;
  /** Set if the path is wanted. */
  readonly values: Values | undefined;
  readonly leadsToWanted: boolean;
}

function zeroFractionAfter(names: readonly string[]): RegExp | undefined {
  const keys = names.map((name) => RegExp.escape(name.slice(name.lastIndexOf(".") + 1)));
  return keys.length > 0
    ? new RegExp(`[".](?:${keys.join("|")})"\\s*:\\s*-?\\d+\\.0+(?![\\de])`, "i")
    : undefined;
}

/** The fields of one table. */
export class FieldValues {
  rows = 0;
  /** The rows whose value is no JSON object. */
  others = 0;
  /** About the memory of the values, apart from that of objects and lists. */
  bytes = 0;
  /** By folded name and by spelling. */
  readonly #found = new Map<string, Map<string, Values>>();
  readonly #wanted: ReadonlySet<string>;
  readonly #prefixes = new Set<string>();
  readonly #root: Path = { name: "", children: new Map(), values: undefined, leadsToWanted: true };
  readonly #names = new Set<string>();
  /** Whether the last record had a wanted value that `JSON.parse` may have rounded. */
  #mayBeRounded = false;

  /** Finds a number such as `10.0` after a key that may be that of a wanted field without a known fraction. */
  #zeroFraction: RegExp | undefined;
  /** Whether a record is read once more, in which such numbers have got a fraction. */
  #isMarked = false;

  /** @param wanted Folded names. */
  constructor(wanted: Iterable<string> = []) {
    this.#wanted = new Set(wanted);
    this.#zeroFraction = zeroFractionAfter([...this.#wanted]);
    for (const name of this.#wanted)
      for (const { index } of name.matchAll(/\./g)) this.#prefixes.add(name.slice(0, index));
  }

  get #isSampled(): boolean {
    return this.rows < SAMPLE_FIRST || this.rows % SAMPLE_EVERY === 0;
  }

  /** Takes the next row, whose value may be JSON. Undefined: it has none. */
  takeBytes(value: Part | undefined): void {
    if (value !== undefined && (this.#wanted.size > 0 || this.#isSampled)) {
      const text = textOf(value);
      try {
        this.#mayBeRounded = false;
        this.#visitRecord(JSON.parse(text));
        if (text.includes(".0") && this.#zeroFraction?.test(text))
          this.#noteFractions(text, this.#zeroFraction);
        if (this.#mayBeRounded) this.#visitRecord(parseExactJson(text));
      } catch {
        // A number that is out of range leaves the record with the values of the first reading.
        if (!this.#mayBeRounded) this.others += 1;
      }
    }
    this.rows += 1;
  }

  /** Takes the next row, with its decoded value. */
  take(value: Value): void {
    if (this.#wanted.size > 0 || this.#isSampled) this.#visitRecord(value);
    this.rows += 1;
  }

  /** The values of a wanted field by each spelling that records have. */
  spellingsOf(name: string): ReadonlyMap<string, Found> {
    return this.#found.get(name) ?? new Map();
  }

  /** Frees the values. The names stay. */
  dropValues(): void {
    for (const spellings of this.#found.values())
      for (const { all } of spellings.values()) all.length = 0;
  }

  /** Whether a record that was looked at has a field at its top. */
  has(name: string): boolean {
    return this.#root.children.keys().some((key) => folded(key) === name);
  }

  /** The field whose name is most like another; undefined if none is alike. */
  nearest(name: string): string | undefined {
    return nearField(name, [...this.#names]);
  }

  /** The names of some fields at the top. */
  examples(count: number): string[] {
    return this.#root.children.keys().take(count).toArray();
  }

  #noteFractions(text: string, pattern: RegExp): void {
    this.#isMarked = true;
    const marked: Value = JSON.parse(text.replaceAll(new RegExp(pattern, "gi"), "$&5"));
    if (typeof marked === "object" && marked !== null) this.#visit(marked, this.#root, 0);
    this.#isMarked = false;
    const isOpen = (name: string): boolean =>
      !this.#found
        .get(name)
        ?.values()
        .some((one) => one.hasFraction);
    if (![...this.#wanted].every(isOpen))
      this.#zeroFraction = zeroFractionAfter([...this.#wanted].filter(isOpen));
  }

  #visitRecord(value: Value): void {
    if (typeof value !== "object" || value === null || Array.isArray(value)) this.others += 1;
    else this.#visit(value, this.#root, this.#isSampled ? SAMPLE_DEPTH_MAX : 0);
  }

  /** @param depth How much further to go where nothing is wanted. */
  #visit(fields: object, parent: Path, depth: number): void {
    for (const key in fields) {
      const path = parent.children.get(key) ?? this.#add(parent, key);
      if (path.values === undefined && !path.leadsToWanted && depth === 0) continue;
      const value = (fields as Record<string, Value>)[key] as Value;
      const isNested = typeof value === "object" && value !== null && !(value instanceof Decimal);
      if (path.values !== undefined && this.#isMarked)
        path.values.hasFraction ||= typeof value === "number" && !Number.isInteger(value);
      else if (path.values !== undefined) {
        this.bytes += path.values.set(this.rows, value);
        if (isNested || (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER))
          this.#mayBeRounded = true;
      }
      if (isNested && (path.leadsToWanted || (depth > 0 && !Array.isArray(value))))
        this.#visit(value, path, Math.max(0, depth - 1));
    }
  }

  #add(parent: Path, key: string): Path {
    const name = parent === this.#root ? key : `${parent.name}.${key}`;
    const plain = folded(name);
    const values = this.#wanted.has(plain)
      ? this.#found.getOrInsert(plain, new Map()).getOrInsertComputed(name, () => new Values())
      : undefined;
    const path = { name, children: new Map(), values, leadsToWanted: this.#prefixes.has(plain) };
    if (this.#names.size < PATHS_MAX || values !== undefined || path.leadsToWanted) {
      parent.children.set(key, path);
      this.#names.add(name);
    }
    return path;
  }
}
