// Turns an export request of OTLP into one JSON record for each log record, span or data point.
//
// Each record repeats its resource and its scope, so a batch can grow manyfold. It is therefore held as the own members of its
// records and the shared members of each batch around them, and `bodies` puts them together a few megabytes at a time. Nothing is
// stored before the whole request has been read. Its fields can come in any order, so shared members are known only at their end.

import { isUtf8 } from "node:buffer";
import { BARE, type Field, type Message, SIGNALS, type Signal, type Values } from "./messages.ts";
import type { Wire } from "./wires.ts";

/** The most fields and items of one record, resource or scope, which are read without a pause. */
const VALUES_MAX = 100_000;
/** Three messages make one level of a nested attribute, and as many can lead to it. */
const LEVELS_MAX = 100;
const DEPTH_MAX = 3 * (LEVELS_MAX + 1);
/** The work between two pauses, in values and in bytes of the request. */
const [STEP_VALUES, STEP_BYTES] = [20_000, 1 << 19];
const RUN_CHARS = 1 << 16;
/** What a run or a batch takes besides its text. */
const OBJECT_BYTES = 100;
/** So that a body usually makes one part. */
const BODY_CHARS = 3 << 20;
const ZEROS = [0, 0n, "", false];
const NANOS = 1_000_000_000n;

/** Thrown for a request that is well-formed, but beyond a limit. */
export class TooLarge extends Error {}

/** The members that a message shares among its records. */
interface Shared {
  members: string;
  readonly outer: Shared | undefined;
}

/** Consecutive records of one message, each on a line. */
interface Run {
  readonly lines: string;
  readonly count: number;
  readonly longest: number;
  readonly shared: Shared;
}

/** The records of one request. */
export class Expansion {
  count = 0;
  /** The memory that it takes. */
  heldBytes = 0;
  /** Whether the request has a field that OTLP lacks. */
  hasUnknown = false;
  readonly #wire: Wire;
  readonly #signal: Signal;
  readonly #runs: Run[] = [];
  #lines: string[] = [];
  #chars = 0;
  #values = 0;
  #valuesMax = 0;
  #pause = { values: STEP_VALUES, at: STEP_BYTES };
  /** The base64 of the strings that were not UTF-8, since the last message with members. */
  #notText: string[] = [];
  #second = { number: -1n, text: "" };

  constructor(wire: Wire, signal: Signal) {
    this.#wire = wire;
    this.#signal = signal;
  }

  /** Reads the request, with pauses. Throws `TooLarge`, or another error if it is malformed. */
  read(): Generator<undefined, undefined> {
    return this.#batch(SIGNALS[this.#signal].request, undefined);
  }

  /** About how many bytes all records have, and the longest of them. */
  measure(): { readonly total: number; readonly longest: number } {
    const sizes = { total: 0, longest: 0 };
    for (const { lines, count, longest, shared } of this.#runs) {
      const more = this.#head.length + tailOf(shared).length;
      sizes.total += lines.length + count * more;
      sizes.longest = Math.max(sizes.longest, longest + more);
    }
    return sizes;
  }

  /** Yields the records as lines of JSON. */
  *bodies(): Iterable<Buffer> {
    let [records, chars]: [string[], number] = [[], 0];
    for (const { lines, shared } of this.#runs) {
      const [head, tail] = [this.#head, tailOf(shared)];
      for (const line of lines.split("\n")) {
        if (chars >= BODY_CHARS) {
          yield Buffer.from(records.join(""));
          [records, chars] = [[], 0];
        }
        records.push(head, line, tail);
        chars += head.length + line.length + tail.length;
      }
    }
    yield Buffer.from(records.join(""));
  }

  get #head(): string {
    return `{"signal":"${this.#signal}"`;
  }

  *#batch(message: Message, outer: Shared | undefined): Generator<undefined, undefined> {
    const wire = this.#wire;
    const frame = wire.open(message, outer === undefined);
    const shared: Shared = { members: "", outer };
    const [values, before]: [Values, number] = [[], this.count];
    let notText: string[] = [];
    for (let field = wire.next(frame); field !== undefined; field = wire.next(frame)) {
      this.#values += 1;
      this.#valuesMax = this.#values + VALUES_MAX;
      const type = typeof field === "string" ? undefined : field.type;
      if (typeof field === "string") this.hasUnknown ||= field === "unknown";
      else if (typeof type === "object" && type.role === "batch") yield* this.#batch(type, shared);
      else if (typeof type === "object" && type.role === "record")
        this.#add(this.#message(type, 0), shared);
      else {
        this.#take(field, values, 0);
        if (this.#notText.length > 0) notText = notText.concat(this.#notText.splice(0));
      }
      if (this.#values < this.#pause.values && wire.at < this.#pause.at) continue;
      this.#pause = { values: this.#values + STEP_VALUES, at: wire.at + STEP_BYTES };
      yield;
    }
    this.#endRun(shared);
    if (this.count === before) return;
    shared.members = message.write(
      values,
      message,
      memberOf(`${message.fields[0]?.name}_`, notText),
    );
    this.heldBytes += shared.members.length + OBJECT_BYTES;
  }

  #add(line: string, shared: Shared): void {
    this.count += 1;
    this.#lines.push(line);
    this.#chars += line.length;
    if (this.#chars >= RUN_CHARS) this.#endRun(shared);
  }

  #endRun(shared: Shared): void {
    const lines = this.#lines;
    if (lines.length === 0) return;
    const longest = lines.reduce((most, { length }) => Math.max(most, length), 0);
    this.#runs.push({ lines: lines.join("\n"), count: lines.length, longest, shared });
    this.heldBytes += this.#chars + OBJECT_BYTES;
    [this.#lines, this.#chars] = [[], 0];
  }

  #message(message: Message, depth: number): string {
    if (depth > DEPTH_MAX)
      throw new SyntaxError(`Values are nested deeper than ${LEVELS_MAX} levels`);
    const wire = this.#wire;
    const frame = wire.open(message, false);
    const values: Values = [];
    const earlier = this.#notText.length;
    for (let field = wire.next(frame); field !== undefined; field = wire.next(frame)) {
      if (++this.#values > this.#valuesMax)
        throw new TooLarge(`A record, resource or scope has more than ${VALUES_MAX} values`);
      if (typeof field !== "string") this.#take(field, values, depth);
    }
    const isPlain = this.#notText.length === earlier || BARE.has(message);
    return message.write(
      values,
      message,
      isPlain ? "" : memberOf("", this.#notText.splice(earlier)),
    );
  }

  /** Reads the value of a field, or one of its items. */
  #take(field: Field, values: Values, depth: number): void {
    const { type, index } = field;
    const json = typeof type === "object" ? this.#message(type, depth + 1) : this.#scalar(field);
    const earlier = values[index];
    if (field.brackets === undefined) {
      // Protobuf would merge the two. No exporter sends that, and keeping one would lose the other.
      if (earlier !== undefined && typeof type === "object")
        throw new SyntaxError(`Field ${field.name} is repeated`);
      values[index] = json;
    } else if (earlier === undefined) values[index] = [json as string];
    else (earlier as string[]).push(json as string);
  }

  /** Undefined for a zero that counts as absent. */
  #scalar(field: Field): string | undefined {
    const kind = field.type as Exclude<Field["type"], Message>;
    const isKept = field.keepsZero || field.brackets !== undefined;
    if (kind === "string") return this.#string(isKept);
    const value = this.#wire.scalar(kind, field);
    if (!isKept && ZEROS.some((zero) => Object.is(zero, value))) return undefined;
    if (typeof value === "string") return `"${value}"`;
    if (kind === "time") return this.#time(value as bigint);
    // An enum whose first word stands for its absence is shown as words.
    if (kind === "enum" && field.otherwise !== undefined)
      return `"${field.words?.[value as number] ?? value}"`;
    if (kind !== "double") return `${value}`;
    return Number.isFinite(value) ? (Object.is(value, -0) ? "-0.0" : `${value}`) : `"${value}"`;
  }

  #string(isKept: boolean): string | undefined {
    const wire = this.#wire;
    wire.string();
    const { bytes, start, end } = wire;
    if (start === end && !isKept) return undefined;
    const text = bytes.toString("utf8", start, end);
    if (text.includes("\ufffd") && !isUtf8(bytes.subarray(start, end)))
      this.#notText.push(`"${bytes.toString("base64", start, end)}"`);
    return JSON.stringify(text);
  }

  #time(nanos: bigint): string {
    const number = nanos / NANOS;
    if (number !== this.#second.number)
      this.#second = { number, text: new Date(Number(number) * 1000).toISOString().slice(0, 19) };
    return `"${this.#second.text}.${`${Number(nanos % NANOS)}`.padStart(9, "0")}Z"`;
  }
}

/** JSON cannot hold bytes that are not UTF-8, so their strings are also listed in base64. */
const memberOf = (prefix: string, notText: readonly string[]): string =>
  notText.length === 0 ? "" : `,"${prefix}not_utf8":[${notText}]`;

/** The end of a record, from the innermost batch outwards. */
const tailOf = ({ members, outer }: Shared): string =>
  members + (outer === undefined ? "}\n" : tailOf(outer));
