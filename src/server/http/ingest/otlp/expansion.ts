// Turns an export request of OTLP into one JSON record for each log record, span or data point.
//
// Each record repeats its resource and its scope, so a batch can grow manyfold. It is therefore held as the own members of its
// records and the shared members of each batch around them, and `bodies` puts them together a few megabytes at a time. Nothing is
// stored before the whole request has been read. Its fields can come in any order, so shared members are known only at their end.
//
// Texts here have one character for each byte of UTF-8, which saves decoding and encoding them.

import { isUtf8 } from "node:buffer";
import {
  type Field,
  type Message,
  RESOURCE,
  SIGNALS,
  type Signal,
  type Values,
} from "./messages.ts";
import type { Wire } from "./wires.ts";

/** The most fields and items of one record, resource or scope, which are read without a pause. */
const VALUES_MAX = 200_000;
/** Three messages make one level of a nested attribute, and as many can lead to it. */
const LEVELS_MAX = 100;
const DEPTH_MAX = 3 * (LEVELS_MAX + 1);
/** The work between two pauses, in values and in bytes of the request. */
const [STEP_VALUES, STEP_BYTES] = [20_000, 1 << 19];
const RUN_BYTES = 1 << 16;
/** What a run or a batch takes besides its text. */
const OBJECT_BYTES = 100;
/** The size of the bodies, unless one record is larger. */
export const BODY_BYTES = 2 << 20;
const NO_MEMBERS = Buffer.alloc(0);
const RECORD_END = Buffer.from("}\n");
const NEWLINE = 10;
const PLAIN = /^[ !#-[\]-~]*$/;
const SERVICE = '"service.name":';
const ZEROS = [0, 0n, "", false];
const NANOS = 1_000_000_000n;

/** Thrown for a request that is well-formed, but beyond a limit. */
export class TooLarge extends Error {}

/** The members that a message shares among its records. */
interface Shared {
  members: Buffer;
  readonly outer: Shared | undefined;
}

/** Consecutive records of one message, each with a line end. */
interface Run {
  readonly lines: Buffer;
  readonly count: number;
  readonly longest: number;
  readonly shared: Shared;
}

/** The records of one request. */
export class Expansion {
  count = 0;
  /** The memory that it takes. */
  heldBytes = 0;
  /** The unknown fields outside of records, resources and scopes. They may hold records. */
  unknown = 0;
  readonly #wire: Wire;
  readonly #signal: Signal;
  readonly #runs: Run[] = [];
  readonly #head: Buffer;
  readonly #recordBytesMax: number;
  /** The run that is being read. */
  #run = { lines: "", count: 0, longest: 0 };
  #values = 0;
  #valuesMax = 0;
  #pause = { values: STEP_VALUES, at: STEP_BYTES };
  #second = { start: -NANOS, text: "" };

  constructor(wire: Wire, signal: Signal, recordBytesMax: number) {
    this.#head = Buffer.from(`{"signal":"${signal}"`);
    this.#recordBytesMax = recordBytesMax;
    this.#wire = wire;
    this.#signal = signal;
  }

  /** Reads the request, with pauses. Throws `TooLarge`, or another error if it is malformed. */
  read(): Generator<undefined, undefined> {
    return this.#batch(SIGNALS[this.#signal].request, undefined);
  }

  /** The bytes of all records. Throws `TooLarge`. */
  measure(): number {
    let total = 0;
    for (const { lines, count, longest, shared } of this.#runs) {
      const more = this.#moreBytes(shared);
      this.#checkSize(longest + more);
      total += lines.length + count * more;
    }
    return total;
  }

  /** Yields the records as lines of JSON. @param total What `measure` gives. */
  *bodies(total: number): Iterable<Buffer> {
    let [body, length] = [Buffer.allocUnsafe(Math.min(total, BODY_BYTES)), 0];
    for (const { lines, shared } of this.#runs) {
      const [tail, more] = [tailOf(shared), this.#moreBytes(shared)];
      for (let start = 0, end = 0; start < lines.length; start = end + 1) {
        end = lines.indexOf(NEWLINE, start);
        const size = end + 1 - start + more;
        if (length + size > body.length) {
          if (length > 0) yield body.subarray(0, length);
          [body, length] = [Buffer.allocUnsafe(Math.max(size, BODY_BYTES)), 0];
        }
        body.set(this.#head, length);
        lines.copy(body, length + this.#head.length, start, end);
        body.set(tail, length + size - tail.length);
        length += size;
      }
    }
    yield body.subarray(0, length);
  }

  /** What a record has besides its own members: its signal, the shared members, and its brace. */
  #moreBytes(shared: Shared | undefined): number {
    return shared === undefined
      ? this.#head.length + 1
      : shared.members.length + this.#moreBytes(shared.outer);
  }

  #checkSize(bytes: number): void {
    if (bytes > this.#recordBytesMax)
      throw new TooLarge("One record would take more than RF_BODY_BYTES_MAX as JSON");
  }

  *#batch(message: Message, outer: Shared | undefined): Generator<undefined, undefined> {
    const wire = this.#wire;
    const frame = wire.open(message, outer === undefined);
    const shared: Shared = { members: NO_MEMBERS, outer };
    const [values, before]: [Values, number] = [[], this.count];
    for (let field = wire.next(frame); field !== undefined; field = wire.next(frame)) {
      this.#values += 1;
      this.#valuesMax = this.#values + VALUES_MAX;
      const type = typeof field === "string" ? undefined : field.type;
      if (typeof field === "string") this.unknown += Number(field === "unknown");
      else if (typeof type === "object" && type.role === "batch") yield* this.#batch(type, shared);
      else if (typeof type === "object" && type.role === "record")
        this.#add(this.#message(type, 0));
      else this.#take(field, values, 0);
      const isDue = this.#values >= this.#pause.values || wire.at >= this.#pause.at;
      if (isDue) {
        this.#pause = { values: this.#values + STEP_VALUES, at: wire.at + STEP_BYTES };
        yield;
      }
      if (this.#run.lines.length < RUN_BYTES) continue;
      const isLarge = this.#run.lines.length > STEP_BYTES;
      this.#endRun(shared);
      if (isLarge) yield;
    }
    this.#endRun(shared);
    if (this.count === before) return;
    const members = message.write(values, message);
    this.#checkSize(members.length);
    shared.members = Buffer.from(members, "latin1");
    this.heldBytes += shared.members.length + OBJECT_BYTES;
  }

  #add(line: string): void {
    const run = this.#run;
    this.#checkSize(line.length);
    this.count += 1;
    run.count += 1;
    run.lines += `${line}\n`;
    run.longest = Math.max(run.longest, line.length);
  }

  #endRun(shared: Shared): void {
    const { lines, count, longest } = this.#run;
    if (count === 0) return;
    this.#runs.push({ lines: Buffer.from(lines, "latin1"), count, longest, shared });
    this.heldBytes += lines.length + OBJECT_BYTES;
    this.#run = { lines: "", count: 0, longest: 0 };
  }

  #message(message: Message, depth: number): string {
    if (depth > DEPTH_MAX)
      throw new SyntaxError(`Values are nested deeper than ${LEVELS_MAX} levels`);
    const wire = this.#wire;
    const frame = wire.open(message, false);
    const values: Values = [];
    for (let field = wire.next(frame); field !== undefined; field = wire.next(frame)) {
      if (++this.#values > this.#valuesMax)
        throw new TooLarge(`A record, resource or scope has more than ${VALUES_MAX} values`);
      const json = typeof field === "string" ? undefined : this.#take(field, values, depth);
      if (message === RESOURCE && json?.startsWith(SERVICE))
        values[message.fields.length] ??= json.slice(SERVICE.length);
    }
    return message.write(values, message);
  }

  /** Reads the value of a field, or one of its items, and returns its JSON. */
  #take(field: Field, values: Values, depth: number): string | undefined {
    const { type, index } = field;
    const json = typeof type === "object" ? this.#message(type, depth + 1) : this.#scalar(field);
    const earlier = values[index];
    if (field.brackets === undefined) {
      // Protobuf would merge the two. No exporter sends that, and keeping one would lose the other.
      if (earlier !== undefined && typeof type === "object")
        throw new SyntaxError(`Field ${field.name} is repeated`);
      values[index] = json;
    } else values[index] = earlier === undefined ? json : `${earlier},${json}`;
    return json;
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
    const text = this.#wire.string();
    if (text === "" && !isKept) return undefined;
    if (PLAIN.test(text)) return `"${text}"`;
    const bytes = Buffer.from(text, "latin1");
    if (isUtf8(bytes)) return this.#escaped(text);
    // JSON cannot hold such bytes. With their base64, they take at least this much.
    this.#checkSize(2 * bytes.length);
    const readable = Buffer.from(bytes.toString()).toString("latin1");
    return this.#escaped(`${readable} [base64:${bytes.toBase64()}]`);
  }

  /** Escapes can make a string six times as long, so it is measured as it grows. */
  #escaped(text: string): string {
    let json = "";
    for (let at = 0; at < text.length; at += STEP_BYTES) {
      json += JSON.stringify(text.slice(at, at + STEP_BYTES)).slice(1, -1);
      this.#checkSize(json.length);
    }
    return `"${json}"`;
  }

  #time(nanos: bigint): string {
    let fraction = Number(nanos - this.#second.start);
    if (fraction < 0 || fraction >= 1e9) {
      fraction = Number(nanos % NANOS);
      const text = new Date(Number(nanos / NANOS) * 1000).toISOString().slice(0, 19);
      this.#second = { start: nanos - BigInt(fraction), text };
    }
    return `"${this.#second.text}.${`${1e9 + fraction}`.slice(1)}Z"`;
  }
}

/** The end of a record, from the innermost batch outwards. */
function tailOf(innermost: Shared): Buffer {
  const parts: Buffer[] = [];
  for (let shared: Shared | undefined = innermost; shared; shared = shared.outer)
    parts.push(shared.members);
  return Buffer.concat([...parts, RECORD_END]);
}
