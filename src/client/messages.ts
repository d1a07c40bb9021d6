// The records that a client writes and reads, and their form in the JSON of the HTTP API.

/** What a record or a key can hold. Bytes and texts are stored as they are, anything else as JSON. */
export type Value = Uint8Array | string | number | boolean | null | object;

/** A record as the API returns it with `encoding=b64`. */
export interface WireMessage {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp_ms: number;
  readonly key_b64?: string;
  readonly value_b64: string | null;
  readonly event_time_ms?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly header_list?: readonly {
    readonly name?: string;
    readonly name_b64?: string;
    readonly value_b64: string | null;
  }[];
}

/** One header of a record. A name may be repeated. */
export interface Header<Of = Uint8Array> {
  /** The base64 of `nameBytes`, if that is set. */
  readonly name: string;
  /** Set if the name is not UTF-8. */
  readonly nameBytes?: Uint8Array | undefined;
  readonly value: Of | null;
}

const strictDecoder = () => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();
const decoder = strictDecoder();
/** `String.fromCharCode` takes only so many arguments. */
const PIECE_BYTES = 8192;

/** The bytes or the text that stand for a value. */
export function contentOf(value: Value): Uint8Array | string {
  if (typeof value === "string" || value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  const json = JSON.stringify(value) as string | undefined;
  // `instanceof` would miss a buffer of another realm, as under Jest.
  if (json === "{}" && kindOf(value) === "ArrayBuffer") return new Uint8Array(value as ArrayBuffer);
  if (json === undefined) throw new TypeError("A value must be bytes, a text or JSON");
  // A replacer is slow, so it runs only if something may be lost.
  if (json.includes("{}") || json.includes("null"))
    JSON.stringify(value, (_, part) => refuseOpaque(part));
  return json;
}

const kindOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

/** The body of a request: JSON for what `fetch` would send as "[object Object]". */
export const bodyOf = (body: object): object | string =>
  kindOf(body) === "Object" || Array.isArray(body) ? contentOf(body) : body;

/** Returns its argument, unless JSON would drop its content, as that of a Map, a Promise or NaN. */
export function refuseOpaque<T>(value: T): T {
  if (typeof value === "number" && !Number.isFinite(value))
    throw new TypeError(`JSON cannot hold ${value}`);
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return value;
  const kind = kindOf(value);
  if (kind === "Object" || kind === "Array" || JSON.stringify(value) !== "{}") return value;
  throw new TypeError(`JSON would store this ${kind} as {}: convert it first`);
}

/** The JSON member that carries a content unchanged: `name` for a text, `name_b64` for bytes. */
export const memberOf = (name: string, content: Uint8Array | string): Record<string, string> =>
  typeof content === "string" ? { [name]: content } : { [`${name}_b64`]: toBase64(content) };

/** The bytes of a text in UTF-8. */
export const bytesOf = (content: Uint8Array | string): Uint8Array =>
  typeof content === "string" ? encoder.encode(content) : content;

/** Encodes bytes as base64. */
export function toBase64(bytes: Uint8Array): string {
  let binary = "";
  for (let at = 0; at < bytes.length; at += PIECE_BYTES)
    binary += String.fromCharCode(...bytes.subarray(at, at + PIECE_BYTES));
  return btoa(binary);
}

/** Decodes base64. */
export function fromBase64(text: string): Uint8Array {
  // Node before 25 and older browsers lack the method.
  const native = Uint8Array as { fromBase64?(text: string): Uint8Array };
  if (native.fromBase64 !== undefined) return native.fromBase64(text);
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

/**
 * The text of bytes. Throws `TypeError` if they are not UTF-8.
 * @param field The field that has the bytes, for the message.
 * @param isCut Whether they may end inside a character, which is then left out.
 */
export function textOf(bytes: Uint8Array, field: "bytes" | "keyBytes", isCut = false): string {
  try {
    // A decoder keeps the start of a cut character for its next call.
    return isCut ? strictDecoder().decode(bytes, { stream: true }) : decoder.decode(bytes);
  } catch {
    throw new TypeError(`The ${field === "bytes" ? "value" : "key"} is not UTF-8: use ${field}`);
  }
}

/** The key of a record as text; undefined if it has none, or one that is not UTF-8. */
export function keyIfText(message: Message): string | undefined {
  try {
    return message.key;
  } catch {
    return undefined;
  }
}

/** A stored value, in the form that the caller asks for. */
export class Content {
  readonly bytes: Uint8Array;
  readonly #isCut: boolean;

  /** @param isCut Whether these are only the first bytes of the value. */
  constructor(base64: string, isCut = false) {
    this.bytes = fromBase64(base64);
    this.#isCut = isCut;
  }

  /** The value as text. Throws `TypeError` if it is not UTF-8. */
  text(): string {
    return textOf(this.bytes, "bytes", this.#isCut);
  }

  /** The value parsed as JSON. Throws if it is none. */
  json<T = unknown>(): T {
    return JSON.parse(this.text()) as T;
  }
}

/** A record of a topic. */
export class Message extends Content {
  readonly partition: number;
  readonly offset: number;
  /** When the record was appended, in milliseconds since 1970. */
  readonly timestampMs: number;
  readonly keyBytes: Uint8Array | undefined;
  /** Whether the value is null. `bytes` is then empty. */
  readonly isTombstone: boolean;
  /** The time that the producer gave the record, if it gave one. */
  readonly eventTimeMs: number | undefined;
  /** The headers that are UTF-8, as texts. The last of a repeated name wins. */
  readonly headers: Readonly<Record<string, string>>;
  readonly #listed: WireMessage["header_list"];

  constructor(wire: WireMessage) {
    super(wire.value_b64 ?? "");
    this.isTombstone = wire.value_b64 === null;
    this.eventTimeMs = wire.event_time_ms;
    this.#listed = wire.header_list;
    this.partition = wire.partition;
    this.offset = wire.offset;
    this.timestampMs = wire.timestamp_ms;
    this.keyBytes = wire.key_b64 === undefined ? undefined : fromBase64(wire.key_b64);
    this.headers = wire.headers ?? {};
  }

  /** The headers in their order, with repeated names and the exact bytes of their values. */
  get headerList(): readonly Header[] {
    if (this.#listed === undefined)
      return Object.entries(this.headers).map(([name, text]) => ({ name, value: bytesOf(text) }));
    return this.#listed.map(({ name, name_b64: bytes = "", value_b64: value }) => ({
      ...(name === undefined ? { name: bytes, nameBytes: fromBase64(bytes) } : { name }),
      value: value === null ? null : fromBase64(value),
    }));
  }

  /** The name of the schedule that has written the record; undefined for any other record. */
  get schedule(): string | undefined {
    return this.headers["ayder-schedule"];
  }

  /** The due time for which a schedule has written the record; undefined for any other record. */
  get scheduledAt(): Date | undefined {
    return this.schedule === undefined ? undefined : new Date(this.eventTimeMs ?? this.timestampMs);
  }

  /** The due time of the schedule's firing before this one; undefined for its first, and for any other record. */
  get previousScheduledAt(): Date | undefined {
    const ms = this.headers["ayder-schedule-previous"];
    return ms === undefined ? undefined : new Date(Number(ms));
  }

  /** The key as text; undefined if the record has none. Throws `TypeError` if it is not UTF-8. */
  get key(): string | undefined {
    return this.keyBytes && textOf(this.keyBytes, "keyBytes");
  }
}
