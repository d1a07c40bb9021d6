// The types from which Kafka's messages are declared. One declaration gives the TypeScript type of a message, and its
// decoder and encoder for every version:
//
//   struct({ group: string, instance: since(3, nullable(string)), partitions: list(struct({ index: int32 })) })
//
// A field that a version lacks is decoded as its default. A field that a handler leaves out is encoded as its default.

import { Malformed, type WireReader } from "./reader.ts";
import { textBytes, WireWriter } from "./writer.ts";

/** The version of a message. Flexible versions have varints as lengths, and tagged fields after each structure. */
export interface Form {
  readonly version: number;
  readonly isFlexible: boolean;
}

/** A value to encode, in which every member of a structure may be left out. */
export type Given<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Given<Item>[]
    : T extends object
      ? { readonly [Name in keyof T]?: Given<T[Name]> | undefined }
      : T;

/** The type of a field or of a whole message. */
export interface Field<T> {
  readonly fallback: T;
  /** The first and last version that have the field. */
  readonly from?: number;
  readonly to?: number;
  decoder(form: Form): (reader: WireReader) => T;
  encoder(form: Form): Encode<Given<T>>;
}

/** Has the type of a method, so that every field is also a `Field<unknown>`. */
type Encode<T> = { encode(writer: WireWriter, value: T): void }["encode"];

/** The decoded value of a field. */
export type ValueOf<F> = F extends Field<infer T> ? T : never;

/** A field that begins with its length, so that -1 can stand for null. */
interface Sized<T> extends Field<T> {
  readonly orNull: Field<T | null>;
}

const NO_BYTES = new Uint8Array(0);

const fixed = <T>(
  fallback: T,
  read: (reader: WireReader) => T,
  write: (writer: WireWriter, value: Given<T>) => void,
): Field<T> => ({ fallback, decoder: () => read, encoder: () => write });

/** A signed number of 8 bits. */
export const int8 = fixed<number>(
  0,
  (reader) => reader.int8(),
  (writer, value) => writer.int8(value),
);
/** A signed number of 16 bits. */
export const int16 = fixed<number>(
  0,
  (reader) => reader.int16(),
  (writer, value) => writer.int16(value),
);
/** An unsigned number of 16 bits. */
export const uint16 = fixed<number>(
  0,
  (reader) => reader.int16() & 0xff_ff,
  (writer, value) => writer.int16(value),
);
/** A signed number of 32 bits. */
export const int32 = fixed<number>(
  0,
  (reader) => reader.int32(),
  (writer, value) => writer.int32(value),
);
/** A signed number of 64 bits, rounded beyond 2^53. */
export const int64 = fixed<number>(
  0,
  (reader) => reader.int64(),
  (writer, value) => writer.int64(value),
);
/** A byte that is 0 or not. */
export const bool = fixed<boolean>(
  false,
  (reader) => reader.int8() !== 0,
  (writer, value) => writer.int8(value ? 1 : 0),
);
/** An id of 16 bytes. */
export const uuid = fixed<Uint8Array>(
  new Uint8Array(16),
  (reader) => reader.bytes(16),
  (writer, value) => writer.raw(value),
);

/** What follows the length of a sized field. */
interface Content<T> {
  lengthOf(value: Given<T>): number;
  read(reader: WireReader, length: number): T;
  write(writer: WireWriter, value: Given<T>, length: number): void;
}

function sized<T>(fallback: T, bits: 16 | 32, contentOf: (form: Form) => Content<T>): Sized<T> {
  const decoder = (form: Form, mayBeNull: boolean): ((reader: WireReader) => T | null) => {
    const { read } = contentOf(form);
    const { isFlexible } = form;
    return (reader) => {
      const length = isFlexible
        ? reader.varint() - 1
        : bits === 16
          ? reader.int16()
          : reader.int32();
      if (length >= 0) return read(reader, length);
      if (mayBeNull) return null;
      throw new Malformed("A required field is null");
    };
  };
  const encoder = (form: Form): ((writer: WireWriter, value: Given<T> | null) => void) => {
    const { lengthOf, write } = contentOf(form);
    const { isFlexible } = form;
    return (writer, value) => {
      const length = value === null ? -1 : lengthOf(value);
      if (isFlexible) writer.varint(length + 1);
      else if (bits === 16) writer.int16(length);
      else writer.int32(length);
      if (value !== null) write(writer, value, length);
    };
  };
  return {
    fallback,
    decoder: (form) => decoder(form, false) as (reader: WireReader) => T,
    encoder,
    orNull: { fallback: null, decoder: (form) => decoder(form, true), encoder },
  };
}

const RAW: Content<Uint8Array> = {
  lengthOf: (value) => value.length,
  read: (reader, length) => reader.bytes(length),
  write: (writer, value) => writer.raw(value),
};

/** Most bytes of a text. Flexible versions could carry more, which a reply in an older version could not repeat. */
const TEXT_BYTES_MAX = 32_767;

/** A text in UTF-8. */
export const string = sized<string>("", 16, () => ({
  lengthOf: textBytes,
  read: (reader, length) => {
    const text = reader.text(length);
    // An invalid byte becomes a replacement character of three bytes.
    if (3 * length <= TEXT_BYTES_MAX || Buffer.byteLength(text) <= TEXT_BYTES_MAX) return text;
    throw new Malformed(`A text has more than ${TEXT_BYTES_MAX} bytes`);
  },
  write: (writer, value, length) => writer.text(value, length),
}));
/** Bytes. The decoded value is a view of the request: copy it to keep it. */
export const bytes = sized<Uint8Array>(NO_BYTES, 32, () => RAW);
/** Bytes of a reply that stay as they are until it is sent. See `WireWriter.lend`. */
export const lentBytes = sized<Uint8Array>(NO_BYTES, 32, () => ({
  ...RAW,
  write: (writer, value) => writer.lend(value),
}));
/** A text that is kept as its bytes, because it must come back unchanged. */
export const stringBytes = sized<Uint8Array>(NO_BYTES, 16, () => RAW);

/** A list of items of one type. */
export const list = <T>(item: Field<T>): Sized<readonly T[]> =>
  sized<readonly T[]>([], 32, (form) => {
    const [read, write] = [item.decoder(form), item.encoder(form)];
    return {
      lengthOf: (items) => items.length,
      read: (reader, length) => {
        reader.expectItems(length);
        const items: T[] = [];
        for (let i = 0; i < length; i++) items.push(read(reader));
        return items;
      },
      write: (writer, items) => {
        if (items instanceof EncodedItems) writer.raw(items.bytes);
        else for (const one of items) write(writer, one);
      },
    };
  });

class EncodedItems {
  readonly length: number;
  readonly bytes: Uint8Array;

  constructor(length: number, bytes: Uint8Array) {
    this.length = length;
    this.bytes = bytes;
  }
}

/**
 * Returns a function that encodes the items of a list at once. Its result stands for the list in a reply, and cannot be read.
 * A reply with thousands of such lists is so encoded in its handler's steps, and keeps no objects for them.
 */
export function encoderAhead<T>(
  item: Field<T>,
  form: Form,
): (items: readonly Given<T>[]) => readonly Given<T>[] {
  const [write, writer] = [item.encoder(form), new WireWriter()];
  let last: EncodedItems | undefined;
  return (items) => {
    writer.length = 0;
    for (const one of items) write(writer, one);
    // Most topics have the same settings.
    if (last?.length !== items.length || !writer.written().equals(last.bytes))
      last = new EncodedItems(items.length, new Uint8Array(writer.written()));
    return last as unknown as typeof items;
  };
}

/** Encodes one long list item by item. Its result is like that of `encoderAhead`. */
export class ItemEncoder<T> {
  readonly #write: (writer: WireWriter, item: Given<T>) => void;
  readonly #writer = new WireWriter();
  #length = 0;

  constructor(item: Field<T>, form: Form) {
    this.#write = item.encoder(form);
  }

  add(item: Given<T>): void {
    this.#write(this.#writer, item);
    this.#length += 1;
  }

  list(): readonly Given<T>[] {
    return new EncodedItems(this.#length, this.#writer.written()) as unknown as Given<T>[];
  }
}

type Members = Readonly<Record<string, Field<unknown>>>;
type Struct<M extends Members> = { readonly [Name in keyof M]: ValueOf<M[Name]> };

/**
 * Makes a function from its source, in which `parts` are variables. A loop over the fields would be shared by all
 * structures, and the compiler could then resolve neither its calls nor its members: that doubles the cost of a small Produce.
 */
const compiled = <F>(parts: Readonly<Record<string, unknown>>, source: string): F =>
  new Function(...Object.keys(parts), `return ${source}`)(...Object.values(parts)) as F;

/** A structure with these fields, in this order. Their names must be identifiers. */
export function struct<M extends Members>(members: M): Field<Struct<M>> {
  const all = Object.entries(members);
  const fallback = Object.fromEntries(all.map(([name, field]) => [name, field.fallback]));
  /** The decoder or encoder of each field that a version has, as `$name`. */
  const codecs = (form: Form, kind: "decoder" | "encoder"): Record<string, unknown> =>
    Object.fromEntries(
      all
        .filter(([, { from = 0, to = Infinity }]) => from <= form.version && form.version <= to)
        .map(([name, field]) => [`$${name}`, field[kind](form)]),
    );
  return {
    fallback: fallback as Struct<M>,
    decoder: (form) => {
      const reads = codecs(form, "decoder");
      const values = all.map(([name]) =>
        `$${name}` in reads ? `${name}: $${name}(reader)` : `${name}: fallback.${name}`,
      );
      const tags = form.isFlexible ? "reader.skipTags();" : "";
      const source = `(reader) => { const value = { ${values} }; ${tags} return value; }`;
      return compiled({ ...reads, fallback }, source);
    },
    encoder: (form) => {
      const writes = codecs(form, "encoder");
      const steps = all
        .filter(([name]) => `$${name}` in writes)
        .map(
          ([name]) =>
            `$${name}(writer, value.${name} === undefined ? fallback.${name} : value.${name});`,
        );
      if (form.isFlexible) steps.push("writer.int8(0);");
      return compiled({ ...writes, fallback }, `(writer, value) => { ${steps.join("")} }`);
    },
  };
}

/** A structure of a reply with tagged fields, which are numbered from 0 in their order. Only those that a handler gives are sent. */
export function withTags<T, M extends Members>(
  plain: Field<T>,
  tags: M,
): Field<T & Partial<Struct<M>>> {
  const encoder = (form: Form): Encode<Readonly<Record<string, unknown>>> => {
    const write = plain.encoder(form) as Encode<unknown>;
    if (!form.isFlexible) return write;
    const all = Object.entries(tags).map(([name, field], tag) => ({
      name,
      tag,
      put: field.encoder(form),
    }));
    return (writer, value) => {
      write(writer, value);
      const given = all.filter(({ name }) => value[name] !== undefined);
      // The plain structure ends with its count of tags, which is 0.
      writer.length -= 1;
      writer.varint(given.length);
      for (const { name, tag, put } of given) {
        const content = new WireWriter();
        put(content, value[name]);
        writer.varint(tag);
        writer.varint(content.length);
        writer.raw(content.written());
      }
    };
  };
  return { ...plain, encoder } as unknown as Field<T & Partial<Struct<M>>>;
}

/** A list of structures. */
export const listOf = <M extends Members>(members: M): Sized<readonly Struct<M>[]> =>
  list(struct(members));

/** A text, bytes or a list that may be null, which is also its default. */
export const nullable = <T>(field: Sized<T>): Field<T | null> => field.orNull;

/** A structure that may be null, which is also its default. One byte before it tells which. */
export const optional = <T>(field: Field<T>): Field<T | null> => ({
  fallback: null,
  decoder: (form) => {
    const read = field.decoder(form);
    return (reader) => (reader.int8() < 0 ? null : read(reader));
  },
  encoder: (form) => {
    const write = field.encoder(form);
    return (writer, value) => {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) write(writer, value as Given<T>);
    };
  },
});

/** A field with another default than 0, false or empty. */
export const withDefault = <T>(fallback: NoInfer<T>, field: Field<T>): Field<T> => ({
  ...field,
  fallback,
});

/** A field that exists from a version on. */
export const since = <T>(from: number, field: Field<T>): Field<T> => ({ ...field, from });

/** A field that exists up to and including a version. */
export const until = <T>(to: number, field: Field<T>): Field<T> => ({ ...field, to });
