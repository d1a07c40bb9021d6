// Draws fields of every kind: the JSON of their values in varied spellings, and the cells that SQL must reply for them.

import type { Prng } from "../prng.ts";
import { parseDigits } from "./digits.ts";

/** A value as a record spells it, and as `parseDigits` reads it from a reply. */
export interface Drawn {
  readonly json: string;
  readonly cell: unknown;
}

/** The values at one place of the records. */
export interface Field {
  /** Call it in the order of the records: the first value settles the type. */
  readonly draw: () => Drawn;
  /** The fields of an object. */
  readonly members?: ReadonlyMap<string, Field>;
  readonly isList?: boolean;
}

const ODD_KEYS = [
  "a b",
  "log.level",
  'q"q',
  "it's",
  "é",
  "🙂",
  "select",
  "$",
  "a\\b",
  "0",
  "[0]",
  "a\nb",
  "*",
  "?",
  "__proto__",
  "Upper",
  "a,b",
  "--",
];
const CHARACTERS = [
  ..."az Z09\"\\/'\n\r\t\b\0\x7féß中🙂\ufeff\u2028\uffff{}[],:%$",
  "NaN",
  "\\u0041",
];
const LOOKALIKES = [
  "42",
  "1.10",
  "-0",
  "007",
  "1e5",
  "true",
  "false",
  "null",
  "",
  " 1",
  "{}",
  "[1]",
];
const NEAR_TIMES = ["2024-05-01", "2024-05-01T10:00:00+02:00", "2023-02-29", "NaN", "Infinity"];
const DOUBLES = [
  "1e-7",
  "1E5",
  "2.5e+3",
  "-0.0",
  "-0",
  "5e-324",
  "1.7976931348623157e308",
  "0.1",
  "3",
];
/** No two of these have a common type. */
const STRANGERS = [
  '"n/a"',
  "true",
  "12345678901234567890.123456789",
  '{"":1.10,"k":[null]}',
  "[1,2]",
];
const NULL: Drawn = { json: "null", cell: null };

const asIs = (json: string): Drawn => ({ json, cell: parseDigits(json) });
const edgesOf = (...powers: readonly bigint[]): bigint[] =>
  powers.flatMap((power) =>
    [-1n, 0n, 1n].flatMap((step) => [2n ** power + step, -(2n ** power) + step]),
  );
const escaped = (text: string): string =>
  text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** A field that gives some values first. */
const startingWith = (firsts: Drawn[], draw: () => Drawn): Field => ({
  draw: () => firsts.shift() ?? draw(),
});

/** Draws fields, and spells their values. */
export class FieldDrawer {
  readonly #random: Prng;
  readonly #spaces: readonly string[];

  constructor(random: Prng) {
    this.#random = random;
    this.#spaces = random.chance(0.5) ? [""] : ["", "", " ", "\n  ", "\t", "\r\n"];
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  /** One field of each kind of single values that has a type. */
  scalars(): Field[] {
    const random = this.#random;
    const of = (json: () => unknown): Field => ({ draw: () => asIs(`${json()}`) });
    const edges = edgesOf(31n, 53n, 63n, 64n);
    const small = edges.filter((edge) => BigInt.asIntN(64, edge) === edge);
    const scale = 1 + random.below(37);
    return [
      of(() => (random.chance(0.3) ? this.pick([...small, "-0", 0]) : this.#number(18, 0))),
      of(() => (random.chance(0.3) ? this.pick([...edges, "9".repeat(38)]) : this.#number(38, 0))),
      of(() => this.pick([...edgesOf(53n), 2n ** 63n - 1n, -(2n ** 63n) - 1n])),
      of(() => (random.chance(0.1) ? this.pick(["-0.0", "1.10"]) : this.#number(9, 2))),
      of(() => this.#number(38 - scale, scale)),
      of(() => this.#number(2, 12)),
      of(() => (random.chance(0.3) ? this.pick(DOUBLES) : this.#double())),
      of(() => random.chance(0.5)),
      { draw: () => NULL },
      { draw: () => this.#string(this.pick(LOOKALIKES)) },
      startingWith([this.#string("\ufefftext")], () =>
        this.#string(random.chance(0.2) ? this.pick(NEAR_TIMES) : this.#text()),
      ),
      { draw: () => this.#string(this.#iso(this.#seconds(1, 9999)).slice(0, 10)) },
      { draw: () => this.#time(this.#seconds(2, 9998), 6) },
      { draw: () => this.#time(this.#seconds(1679, 2261), 9) },
    ];
  }

  /** Fields whose first two values have no common type. */
  untyped(): Field[] {
    const [first, ...others] = this.#shuffled(STRANGERS.slice(0, 3)).map(asIs);
    return [
      startingWith([first as Drawn, ...others], () => asIs(this.pick(STRANGERS))),
      startingWith([asIs(`0.${"123456789".repeat(5)}`)], () => asIs(this.#number(60, 60))),
      startingWith([asIs("9007199254740993"), asIs("1e-7")], () => asIs(`${this.#double()}`)),
    ];
  }

  /** An object or a list of any fields. */
  nested(depth: number): Field {
    const inner = (): Field =>
      depth > 1 && this.#random.chance(0.4) ? this.nested(depth - 1) : this.pick(this.scalars());
    if (this.#random.chance(0.6))
      return this.object(Array.from({ length: 1 + this.#random.below(4) }, inner));
    const item = inner();
    const draw = (): Drawn => {
      const items = Array.from({ length: this.#random.below(4) }, () =>
        this.#random.chance(0.1) ? NULL : item.draw(),
      );
      const json = `[${items.map(({ json }) => this.#spaced(json)).join() || this.#spaced("")}]`;
      return { json, cell: items.map(({ cell }) => cell) };
    };
    return { draw, isList: true };
  }

  /** An object whose first value has all its keys. */
  object(fields: readonly Field[]): Field {
    const members = this.named(fields);
    let isFirst = true;
    const draw = (): Drawn => {
      const values = new Map<string, Drawn>();
      for (const [key, field] of members) {
        const value = isFirst ? field.draw() : this.orGap(field);
        if (value !== undefined) values.set(key, value);
      }
      isFirst = false;
      const cells = members.keys().map((key) => [key, values.get(key)?.cell ?? null]);
      return { json: this.objectJson(values), cell: Object.fromEntries(cells) };
    };
    return { draw, members };
  }

  /** Gives each field its own key. */
  named(fields: readonly Field[]): Map<string, Field> {
    const odd = this.#shuffled(ODD_KEYS);
    return new Map(
      fields.map((field, i) => [(this.#random.chance(0.5) && odd.pop()) || `f${i}`, field]),
    );
  }

  /** A value of the field, or null, or undefined for a missing key. */
  orGap(field: Field): Drawn | undefined {
    return this.#random.chance(0.8) ? field.draw() : this.pick([NULL, undefined]);
  }

  /** Spells an object, sometimes with its keys in another order. */
  objectJson(values: ReadonlyMap<string, Drawn>): string {
    const members = Array.from(
      values,
      ([key, { json }]) => `${this.#spaced(this.#string(key).json)}:${this.#spaced(json)}`,
    );
    return this.#spaced(`{${this.#random.chance(0.1) ? this.#shuffled(members) : members}}`);
  }

  #spaced(json: string): string {
    return this.pick(this.#spaces) + json + this.pick(this.#spaces);
  }

  #shuffled<T>(items: readonly T[]): T[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.#random.below(rest.length), 1));
  }

  #digits(count: number): string {
    return Array.from({ length: count }, () => this.#random.below(10)).join("");
  }

  #number(digitsMax: number, scaleMax: number): string {
    const whole = BigInt(this.#digits(1 + this.#random.below(digitsMax)));
    const fraction = this.#digits(this.#random.below(scaleMax + 1));
    return `${this.pick(["", "-"])}${whole}${fraction && "."}${fraction}`;
  }

  #double(): number {
    return Number(`${this.#number(1, 17)}e${this.pick([0, 3, this.#random.below(600) - 300])}`);
  }

  #text(): string {
    const length = this.#random.below(this.pick([4, 14, 60]));
    return Array.from({ length }, () => this.pick(CHARACTERS)).join("");
  }

  #string(text: string): Drawn {
    const json = this.#random.chance(0.1) ? `"${escaped(text)}"` : JSON.stringify(text);
    return { json, cell: text };
  }

  #seconds(yearMin: number, yearMax: number): number {
    const year = this.pick([2024, 1969, yearMin + this.#random.below(yearMax - yearMin + 1)]);
    return new Date(0).setUTCFullYear(year) / 1000 + this.#random.below(365 * 86_400);
  }

  #iso(seconds: number): string {
    return new Date(1000 * seconds).toISOString().slice(0, 19);
  }

  #time(seconds: number, decimalsMax: number): Drawn {
    const [zone, minutes] = this.pick([
      ["Z", 0],
      ["", 0],
      ["+02:00", 120],
      ["-0330", -210],
      ["+14", 840],
      ["+05:45", 345],
    ] as const);
    const fraction = `.${this.#digits(this.pick([0, 3, decimalsMax, this.#random.below(decimalsMax)]))}`;
    const local = this.#iso(seconds + 60 * minutes).replace("T", this.pick(["T", " "]));
    return {
      json: this.#string(local + fraction.replace(/\.$/, "") + zone).json,
      cell: this.#iso(seconds).replace("T", " ") + fraction.replace(/\.?0*$/, ""),
    };
  }
}
