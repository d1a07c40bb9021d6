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
  readonly name: string;
  readonly value: Of | null;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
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
  if (json === "null" && typeof value === "number")
    throw new TypeError(`JSON cannot hold ${value}`);
  // A replacer is slow, so it runs only if something may be lost.
  if (json.includes("{}")) JSON.stringify(value, (_, part) => refuseOpaque(part));
  return json;
}

const kindOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

/** The body of a request: JSON for what `fetch` would send as "[object Object]". */
export const bodyOf = (body: object): object | string =>
  kindOf(body) === "Object" || Array.isArray(body) ? contentOf(body) : body;

/** Returns its argument, unless that is an object whose content JSON would drop, such as a Map or a Promise. */
export function refuseOpaque<T>(value: T): T {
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
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

/** A stored value, in the form that the caller asks for. */
export class Content {
  readonly bytes: Uint8Array;

  constructor(base64: string) {
    this.bytes = fromBase64(base64);
  }

  /** The value as text. Bytes that are not UTF-8 become U+FFFD. */
  text(): string {
    return decoder.decode(this.bytes);
  }

  /** The value parsed as JSON. Throws `SyntaxError` if it is none. */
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
  /** The headers as texts. The last of a repeated name wins. */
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
      name: name ?? decoder.decode(fromBase64(bytes)),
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

  /** The key as text; undefined if the record has none. */
  get key(): string | undefined {
    return this.keyBytes && decoder.decode(this.keyBytes);
  }
}
