// Reads OTLP's two encodings through one interface, field by field, so that a body is never parsed as a whole.
// All methods throw if the body is malformed.

import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import {
  JsonScanner,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
} from "../../../../base/lib/json/json-scanner.ts";
import type { Field, Kind, Message } from "./messages.ts";

/** A message that is being read. */
export interface Frame {
  readonly message: Message;
  /** In Protobuf, where it ends. In JSON, whether it has had a member. */
  end: number;
  /** The repeated field whose items come next, and in Protobuf where they end. */
  list: Field | undefined;
  listEnd: number;
}

/** A cursor over a body. */
export interface Wire {
  readonly at: number;
  /** Begins the message that is the body, or the value of the current field. */
  open(message: Message, isBody: boolean): Frame;
  /** Goes on to the value of a field, or to its next item. `unknown`: it has passed something else. Undefined: the message has ended. */
  next(frame: Frame): Field | "unknown" | "nothing" | undefined;
  /** Passes a string, and returns one character for each of its bytes. */
  string(): string;
  /** Passes any other value. Bytes come in hex or base64. */
  scalar(kind: Exclude<Kind, "string">, field: Field): string | number | bigint | boolean;
}

const WIRE_TYPES: Readonly<Record<Kind, WireType>> = {
  string: WireType.LengthDelimited,
  bytes: WireType.LengthDelimited,
  id: WireType.LengthDelimited,
  time: WireType.Bit64,
  double: WireType.Bit64,
  fixed64: WireType.Bit64,
  sfixed64: WireType.Bit64,
  fixed32: WireType.Bit32,
  bool: WireType.Varint,
  enum: WireType.Varint,
  int64: WireType.Varint,
  uint64: WireType.Varint,
  uint32: WireType.Varint,
  sint32: WireType.Varint,
};

const mismatch = ({ name }: Field): Error =>
  new SyntaxError(`Field ${name} has a value of another type`);

/** Protobuf's binary encoding. */
export class BinaryWire implements Wire {
  readonly #bytes: Buffer;
  /** The body with one character for each byte, whose parts are taken without a copy. */
  readonly #text: string;
  readonly #reader: BinaryReader;

  constructor(body: Buffer) {
    this.#bytes = body;
    this.#text = body.toString("latin1");
    this.#reader = new BinaryReader(body);
  }

  get at(): number {
    return this.#reader.pos;
  }

  open(message: Message, isBody: boolean): Frame {
    return {
      message,
      end: isBody ? this.#bytes.length : this.#endOfValue(),
      list: undefined,
      listEnd: 0,
    };
  }

  next(frame: Frame): ReturnType<Wire["next"]> {
    const reader = this.#reader;
    if (reader.pos > frame.end || (frame.list !== undefined && reader.pos > frame.listEnd))
      throw new SyntaxError("A value is longer than the message around it");
    if (reader.pos < frame.listEnd) return frame.list;
    frame.list = undefined;
    if (reader.pos === frame.end) return undefined;
    const tag = reader.uint32();
    const wireType = tag & 7;
    const field = frame.message.byNumber[tag >>> 3];
    if (field === undefined) {
      if (tag >>> 3 === 0 || wireType === WireType.StartGroup)
        throw new SyntaxError(`Invalid tag ${tag}`);
      reader.skip(wireType);
      return "unknown";
    }
    const { type, brackets } = field;
    if (wireType === (typeof type === "string" ? WIRE_TYPES[type] : WireType.LengthDelimited))
      return field;
    if (brackets === undefined || wireType !== WireType.LengthDelimited) throw mismatch(field);
    frame.list = field;
    frame.listEnd = this.#endOfValue();
    return "nothing";
  }

  string(): string {
    const end = this.#endOfValue();
    const text = this.#text.slice(this.#reader.pos, end);
    this.#reader.pos = end;
    return text;
  }

  scalar(kind: Exclude<Kind, "string">): string | number | bigint | boolean {
    if (kind === "id" || kind === "bytes") {
      const { length } = this.string();
      return this.#bytes.toString(kind === "id" ? "hex" : "base64", this.at - length, this.at);
    }
    if (kind !== "time") return this.#reader[kind === "enum" ? "int32" : kind]();
    this.#reader.pos += 8;
    return this.#bytes.readBigUInt64LE(this.#reader.pos - 8);
  }

  #endOfValue(): number {
    const end = this.#reader.uint32() + this.#reader.pos;
    if (end > this.#bytes.length) throw new SyntaxError("Unexpected end");
    return end;
  }
}

const NULL_START = 110;
const NUMBER_BYTES_MAX = 400;
const NUMBER = /^(-?\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;
const NOT_FINITE = /^(?:NaN|-?Infinity)$/;

/** Protobuf's JSON as OTLP has it, with ids in hex. */
export class JsonWire implements Wire {
  /** What the scanner has copied last. */
  readonly #bytes: Buffer;
  readonly #json: JsonScanner;

  constructor(body: Buffer) {
    this.#bytes = Buffer.allocUnsafe(body.length);
    this.#json = new JsonScanner(body, this.#bytes);
  }

  get at(): number {
    return this.#json.at;
  }

  open(message: Message, isBody: boolean): Frame {
    return { message, end: 0, list: undefined, listEnd: Number(isBody) };
  }

  next(frame: Frame): ReturnType<Wire["next"]> {
    const json = this.#json;
    if (frame.list !== undefined && json.next(OPEN_LIST)) return frame.list;
    frame.list = undefined;
    if (!(frame.end++ === 0 ? json.enter(OPEN_OBJECT) : json.next(OPEN_OBJECT))) {
      if (frame.listEnd === 1) json.end();
      return undefined;
    }
    const field = this.#fieldOf(frame.message);
    if (field === undefined || json.peek() === NULL_START) {
      json.skip();
      return field === undefined ? "unknown" : "nothing";
    }
    if (field.brackets === undefined) return field;
    if (!json.enter(OPEN_LIST)) return "nothing";
    frame.list = field;
    return field;
  }

  string(): string {
    this.#json.length = 0;
    this.#json.text();
    return this.#bytes.toString("latin1", 0, this.#json.length);
  }

  /** Passes the name of a member, which is usually written just as OTLP has it. */
  #fieldOf({ fields, byName }: Message): Field | undefined {
    const json = this.#json;
    json.peek();
    json.length = 0;
    for (const field of fields) if (json.passIf(field.json)) return field;
    json.name();
    return byName.get(this.#bytes.toString("latin1", 0, json.length));
  }

  scalar(kind: Exclude<Kind, "string">, field: Field): string | number | bigint | boolean {
    const json = this.#json;
    const isString = json.peek() === QUOTE;
    json.length = 0;
    if (isString) json.text();
    else if (json.peek() !== OPEN_OBJECT && json.peek() !== OPEN_LIST) json.value();
    const isBytes = kind === "id" || kind === "bytes";
    const text =
      isBytes || json.length <= NUMBER_BYTES_MAX
        ? this.#bytes.toString("latin1", 0, json.length)
        : "";
    const value = isBytes && !isString ? undefined : valueIn(text, kind, field);
    if (value === undefined) throw mismatch(field);
    return value;
  }
}

/** What a string or a word of JSON stands for. */
function valueIn(
  text: string,
  kind: Kind,
  { words = [] }: Field,
): string | number | bigint | boolean | undefined {
  if (kind === "id")
    return /^[\da-f]*$/i.test(text) && text.length % 2 === 0 ? text.toLowerCase() : undefined;
  if (kind === "bytes")
    return Uint8Array.fromBase64(text, {
      alphabet: /[-_]/.test(text) ? "base64url" : "base64",
    }).toBase64();
  if (kind === "bool") return text === "true" || (text === "false" ? false : undefined);
  if (kind === "double")
    return NUMBER.test(text) || NOT_FINITE.test(text) ? Number(text) : undefined;
  if (kind === "enum" && /^[A-Z]/.test(text)) {
    const number = words.indexOf(text.slice(text.lastIndexOf("_") + 1).toLowerCase());
    return number < 0 ? undefined : number;
  }
  const integer = integerIn(text);
  if (integer === undefined) return undefined;
  if (kind === "enum") return BigInt.asIntN(32, integer) === integer ? Number(integer) : undefined;
  if (kind !== "int64" && kind !== "sfixed64" && kind !== "sint32")
    return BigInt.asUintN(64, integer) === integer ? integer : undefined;
  // The SDK for JavaScript calls every whole number an integer, even 1e+300.
  return text.includes("e") && `${Number(text)}` === text ? Number(text) : integer;
}

/** The exact value of a number in any of JSON's notations, if it is whole. */
function integerIn(text: string): bigint | undefined {
  const [, whole, fraction = "", exponent = 0] = NUMBER.exec(text) ?? [];
  const shift = Number(exponent) - fraction.length;
  if (whole === undefined || Math.abs(shift) > NUMBER_BYTES_MAX) return undefined;
  const digits = BigInt(whole + fraction);
  if (shift === 0) return digits;
  const power = 10n ** BigInt(Math.abs(shift));
  if (shift > 0) return digits * power;
  return digits % power === 0n ? digits / power : undefined;
}
