// The Protobuf message types that are shown as one value and not as their fields: the well-known types, as in Protobuf's
// JSON encoding, and Confluent's decimal.

import { type DescMessage, type Message, ScalarType } from "@bufbuild/protobuf";
import type {
  Duration,
  FieldMask,
  Value as Kind,
  ListValue,
  Struct,
  Timestamp,
} from "@bufbuild/protobuf/wkt";
import { isoDay } from "../../../base/lib/text/calendar.ts";
import type { Fields, Value } from "../compare.ts";
import { setField } from "../path.ts";
import { decimalOf } from "./conventions.ts";
import { floatValue } from "./floats.ts";

/** Undefined: this message has no such form, although Protobuf's parsers accept it. */
type Form = (message: Message) => Value | undefined;

const NANOS_MAX = 999_999_999;
/** The years 1 to 9999. */
const SECONDS_MIN = -62_135_596_800;
const SECONDS_MAX = 253_402_300_799;
/** 10,000 years. */
const DURATION_MAX = 315_576_000_000;
const DAY_SECONDS = 86_400;

const two = (part: number): string => String(Math.floor(part)).padStart(2, "0");

/** No digits, or 3, 6 or 9. */
function fraction(nanos: number): string {
  if (nanos === 0) return "";
  const digits = nanos % 1_000_000 === 0 ? 3 : nanos % 1000 === 0 ? 6 : 9;
  return `.${String(nanos).padStart(9, "0").slice(0, digits)}`;
}

function timestamp({ seconds, nanos }: Timestamp): string | undefined {
  const whole = Number(seconds);
  if (!(whole >= SECONDS_MIN && whole <= SECONDS_MAX && nanos >= 0 && nanos <= NANOS_MAX))
    return undefined;
  const days = Math.floor(whole / DAY_SECONDS);
  const second = whole - days * DAY_SECONDS;
  const clock = `${two(second / 3600)}:${two((second / 60) % 60)}:${two(second % 60)}`;
  return `${isoDay(days)}T${clock}${fraction(nanos)}Z`;
}

function duration({ seconds, nanos }: Duration): string | undefined {
  const whole = Number(seconds);
  if (!(Math.abs(whole) <= DURATION_MAX && Math.abs(nanos) <= NANOS_MAX && whole * nanos >= 0))
    return undefined;
  return `${whole < 0 || nanos < 0 ? "-" : ""}${Math.abs(whole)}${fraction(Math.abs(nanos))}s`;
}

/** What lowerCamelCase would lose of a path. */
const IRREVERSIBLE = /[A-Z]|_(?![a-z])/;

function fieldMask({ paths }: FieldMask): string | undefined {
  const text = paths.join(",");
  if (IRREVERSIBLE.test(text)) return undefined;
  return text.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function struct({ fields }: Struct): Fields {
  const members: Record<string, Value> = {};
  for (const name of Object.keys(fields)) setField(members, name, value(fields[name] as Kind));
  return members;
}

const list = ({ values }: ListValue): Value => values.map(value);

function value({ kind }: Kind): Value {
  switch (kind.case) {
    case "structValue":
      return struct(kind.value);
    case "listValue":
      return list(kind.value);
    case "numberValue":
      return floatValue(kind.value);
    case "stringValue":
    case "boolValue":
      return kind.value;
    default:
      return null;
  }
}

/** Shows a `Struct` that the library has already made an object, where only NaN and the infinities differ. Changes it in place. */
export function showUnpacked(json: unknown): Value {
  if (typeof json === "number") return floatValue(json);
  if (typeof json !== "object" || json === null) return json as Value;
  const members = json as Record<string, Value>;
  for (const name of Object.keys(members)) {
    const member = members[name];
    const shown = showUnpacked(member);
    if (shown !== member) setField(members, name, shown);
  }
  return members;
}

const WELL_KNOWN_FORMS = new Map<string, (message: never) => Value | undefined>([
  ["google.protobuf.Timestamp", timestamp],
  ["google.protobuf.Duration", duration],
  ["google.protobuf.FieldMask", fieldMask],
  ["google.protobuf.Struct", struct],
  ["google.protobuf.ListValue", list],
  ["google.protobuf.Value", value],
]);

/** Confluent's decimal, or Debezium's as a converter nests it. A schema can bring its own definition of these names. */
const isDecimal = ({ typeName, name, field: { value: digits, scale } }: DescMessage): boolean =>
  (typeName === "confluent.type.Decimal" || name === "VariableScaleDecimal") &&
  digits?.fieldKind === "scalar" &&
  digits.scalar === ScalarType.BYTES &&
  scale?.fieldKind === "scalar" &&
  scale.scalar === ScalarType.INT32;

function decimal(message: Message): Value | undefined {
  const parts = message as { readonly value?: Uint8Array; readonly scale?: number };
  return decimalOf(parts.value ?? new Uint8Array(), parts.scale ?? 0);
}

/** Undefined: messages of this type are shown as their fields. */
export const formOf = (type: DescMessage): Form | undefined =>
  isDecimal(type) ? decimal : (WELL_KNOWN_FORMS.get(type.typeName) as Form | undefined);
