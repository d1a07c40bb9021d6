// Decodes binary Protobuf messages. A field whose wire type differs from the schema counts as unknown, and is removed first:
// the library would read it by the schema, which gives wrong values for it and for the fields that follow.

import {
  type DescField,
  type DescMessage,
  fromBinary,
  type Message,
  ScalarType,
} from "@bufbuild/protobuf";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { FeatureSet_FieldPresence as Presence } from "@bufbuild/protobuf/wkt";
import { DecodeError } from "./decoder.ts";

/** Maximum nesting of Protobuf messages, as in Protobuf's own libraries. */
export const DEPTH_MAX = 100;

/** What a field may look like on the wire. */
interface Shape {
  readonly wireType: WireType;
  readonly mayBePacked?: boolean;
  /** The fields of a message, group or map entry. It is a function because message types can be recursive. */
  readonly inner?: () => Shapes;
}

/** The fields of a message by their numbers, and how many of them it has without being set. */
type Shapes = ReadonlyMap<number, Shape> & { readonly defaults?: number };

/** Each message gets its defaults, so two bytes can become hundreds of values. More would exhaust a query process. */
const VALUES_MAX = 5_000_000;
/** Those of the messages that `filter` has met in the current record. */
let values = 0;

/** Thrown for a record with too many values, also from inside an Any. */
export class TooManyValues extends DecodeError {}

const OPTIONS = { readUnknownFields: false };

/** Decodes a binary Protobuf message, and ignores its unknown fields. @throws Error when it is malformed. */
export function readMessage(type: DescMessage, bytes: Uint8Array): Message {
  values = 0;
  return readPacked(type, bytes);
}

/** The same for the content of an Any, whose values count for the record that was read last. */
export function readPacked(type: DescMessage, bytes: Uint8Array): Message {
  const fitting = filter(shapesOf(type), bytes, new BinaryReader(bytes), bytes.length, 0);
  return fromBinary(type, fitting ?? bytes, OPTIONS);
}

/** Whether a writer with this very type can have made the bytes: they are well-formed, and have no unknown field. */
export function fitsExactly(type: DescMessage, bytes: Uint8Array): boolean {
  try {
    if (!hasOnly(shapesOf(type), new BinaryReader(bytes), bytes.length, 0)) return false;
    readMessage(type, bytes);
    return true;
  } catch (error) {
    if (error instanceof TooManyValues) throw error;
    return false;
  }
}

/** Whether all fields up to `end`, or up to the end tag of a group, have these shapes. */
function hasOnly(
  shapes: Shapes,
  reader: BinaryReader,
  end: number,
  depth: number,
  isGroup = false,
): boolean {
  while (reader.pos < end) {
    const [number, wireType] = reader.tag();
    if (wireType === WireType.EndGroup) return isGroup;
    const shape = shapes.get(number);
    const isDelimited = wireType === WireType.LengthDelimited;
    if (wireType !== shape?.wireType && !(isDelimited && shape?.mayBePacked)) return false;
    if (shape?.inner === undefined) reader.skip(wireType, number);
    else {
      const innerEnd = isDelimited ? reader.uint32() + reader.pos : end;
      if (innerEnd > end || depth >= DEPTH_MAX) return false;
      if (!hasOnly(shape.inner(), reader, innerEnd, depth + 1, !isDelimited)) return false;
    }
  }
  return !isGroup && reader.pos === end;
}

/** Reads fields up to `end`, or up to and with the end tag of a group. Returns the fitting ones, or undefined if all fit. */
function filter(
  shapes: Shapes,
  bytes: Uint8Array,
  reader: BinaryReader,
  end: number,
  depth: number,
): Uint8Array | undefined {
  if (depth > DEPTH_MAX) throw new DecodeError(`Nested deeper than ${DEPTH_MAX}`);
  values += 1 + (shapes.defaults ?? 0);
  if (values > VALUES_MAX) throw new TooManyValues(`A record has more than ${VALUES_MAX} values`);
  let kept: BinaryWriter | undefined;
  let keptTo = reader.pos;
  while (reader.pos < end) {
    const start = reader.pos;
    const [number, wireType] = reader.tag();
    // The library checks that the end tag belongs to an open group.
    if (wireType === WireType.EndGroup) break;
    const shape = shapes.get(number);
    const isDelimited = wireType === WireType.LengthDelimited;
    let inner: Uint8Array | undefined;
    if (shape?.inner !== undefined && wireType === shape.wireType) {
      const innerEnd = isDelimited ? reader.uint32() + reader.pos : end;
      if (innerEnd > end) throw new DecodeError("A field is longer than its message");
      inner = filter(shape.inner(), bytes, reader, innerEnd, depth + 1);
      if (inner === undefined) continue;
    } else {
      reader.skip(wireType, number, DEPTH_MAX - depth);
      if (shape === undefined || wireType === shape.wireType) continue;
      if (isDelimited && shape.mayBePacked === true) continue;
    }
    kept ??= new BinaryWriter();
    kept.raw(bytes.subarray(keptTo, start));
    keptTo = reader.pos;
    if (inner === undefined) continue;
    kept.tag(number, wireType);
    if (isDelimited) kept.bytes(inner);
    else kept.raw(inner);
  }
  if (reader.pos > end) throw new DecodeError("A field is longer than its message");
  return kept?.raw(bytes.subarray(keptTo, reader.pos)).finish();
}

const known = new WeakMap<DescMessage, Shapes>();

function shapesOf(type: DescMessage): Shapes {
  let shapes = known.get(type);
  if (shapes === undefined) {
    const byNumber = new Map(type.fields.map((field) => [field.number, shapeOf(field)]));
    const defaults = type.fields.filter(({ presence }) => presence === Presence.IMPLICIT).length;
    shapes = Object.assign(byNumber, { defaults });
    known.set(type, shapes);
  }
  return shapes;
}

function shapeOf(field: DescField): Shape {
  if (field.fieldKind !== "map") return valueShapeOf(field);
  const entry = new Map([
    [1, { wireType: wireTypeOf(field.mapKey) }],
    [2, valueShapeOf(field)],
  ]);
  return { wireType: WireType.LengthDelimited, inner: () => entry };
}

function valueShapeOf(field: DescField): Shape {
  const { message, scalar = ScalarType.INT32 } = field;
  if (message === undefined)
    return { wireType: wireTypeOf(scalar), mayBePacked: field.fieldKind === "list" };
  const isGroup = "delimitedEncoding" in field && field.delimitedEncoding;
  return {
    wireType: isGroup ? WireType.StartGroup : WireType.LengthDelimited,
    inner: () => shapesOf(message),
  };
}

function wireTypeOf(scalar: ScalarType): WireType {
  switch (scalar) {
    case ScalarType.STRING:
    case ScalarType.BYTES:
      return WireType.LengthDelimited;
    case ScalarType.DOUBLE:
    case ScalarType.FIXED64:
    case ScalarType.SFIXED64:
      return WireType.Bit64;
    case ScalarType.FLOAT:
    case ScalarType.FIXED32:
    case ScalarType.SFIXED32:
      return WireType.Bit32;
    default:
      return WireType.Varint;
  }
}
