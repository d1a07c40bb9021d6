// The messages of OTLP 1.x by the numbers and types of their fields, and the JSON that each becomes in a record.

/** The Protobuf type of a field, or `id` for bytes that are written in hex, or `time` for nanoseconds since 1970. */
export type Kind =
  | "string"
  | "bytes"
  | "id"
  | "time"
  | "bool"
  | "double"
  | "enum"
  | "int64"
  | "uint64"
  | "fixed64"
  | "sfixed64"
  | "uint32"
  | "fixed32"
  | "sint32";

/** A field of a message. */
export interface Field {
  readonly number: number;
  readonly name: string;
  /** Its name as OTLP writes it in JSON, with the colon. */
  readonly json: Uint8Array;
  /** Its place among the values of its message. */
  readonly index: number;
  readonly type: Kind | Message;
  /** What goes before its JSON in a record: its name, or nothing if it brings its own members. */
  readonly label: string;
  /** The brackets around its items, if it is repeated. */
  readonly brackets: "[]" | "{}" | undefined;
  /** Its JSON if it is absent. Undefined: it is left out then. */
  readonly otherwise: string | undefined;
  /** Whether its zero is a value. That of other fields counts as absent, as in Protobuf. */
  readonly keepsZero: boolean;
  /** The words for the numbers of an enum. Of `severity_number`, records keep the number. */
  readonly words: readonly string[] | undefined;
}

/** The JSON of each field, or of its items with commas between them. Each character is one byte of UTF-8. */
export type Values = (string | undefined)[];

/** A message. One that is or contains records gives members without braces, which all of its records get. */
export interface Message {
  readonly fields: Field[];
  readonly byNumber: (Field | undefined)[];
  readonly byName: Map<string, Field>;
  readonly role: "value" | "record" | "batch";
  readonly write: (values: Values, message: Message) => string;
}

type Options = Partial<Pick<Field, "brackets" | "otherwise" | "keepsZero" | "words">> & {
  readonly as?: string;
};
type Spec = readonly [number: number, name: string, type: Kind | Message, options?: Options];

function define(message: Message, specs: readonly Spec[]): Message {
  for (const [
    number,
    name,
    type,
    { as = name, brackets, otherwise, keepsZero = false, words } = {},
  ] of specs) {
    const label = as === "" ? "," : `,"${as}":`;
    const camel = name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    const field = {
      number,
      name,
      json: Buffer.from(`"${camel}":`),
      index: message.fields.length,
      type,
      label,
      brackets,
      otherwise,
      keepsZero,
      words,
    };
    message.fields.push(field);
    message.byNumber[number] = field;
    message.byName.set(name, field).set(camel, field);
  }
  return message;
}

const message = (
  role: Message["role"],
  write: Message["write"],
  ...specs: readonly Spec[]
): Message => define({ fields: [], byNumber: [], byName: new Map(), role, write }, specs);

/** The members of a message, each after a comma. It only concatenates, which copies nothing. @param open Replaces the first comma. */
function members(values: Values, { fields }: Message, open?: string): string {
  let text = "";
  for (const { index, label: usual, brackets, otherwise } of fields) {
    const label = text === "" && open !== undefined ? open + usual.slice(1) : usual;
    const value = values[index];
    if (value === undefined) text += otherwise === undefined ? "" : label + otherwise;
    else text += brackets === undefined ? label + value : label + brackets[0] + value + brackets[1];
  }
  return text;
}

const object = (...specs: readonly Spec[]): Message =>
  message("value", (values, type) => `${members(values, type, "{") || "{"}}`, ...specs);
const batch = (...specs: readonly Spec[]): Message => message("batch", members, ...specs);

const LIST = { brackets: "[]" } as const;
const KEPT = { keepsZero: true } as const;
const ZERO = { otherwise: "0" } as const;
const EMPTY = { otherwise: '""' } as const;

/** These give JSON values, and no members. */
const ANY_VALUE = message("value", (values) => {
  if (values.find(Boolean) !== values.at(-1)) throw new SyntaxError("A value has two types");
  return values.at(-1) ?? "null";
});
const KEY_VALUE = message(
  "value",
  ([key = '""', value = "null"]) => `${key}:${value}`,
  [1, "key", "string"],
  [2, "value", ANY_VALUE],
);
const ARRAY = message("value", ([items = ""]) => `[${items}]`, [1, "values", ANY_VALUE, LIST]);
const MAP = message("value", ([items = ""]) => `{${items}}`, [1, "values", KEY_VALUE, LIST]);
define(ANY_VALUE, [
  [1, "string_value", "string", KEPT],
  [2, "bool_value", "bool", KEPT],
  [3, "int_value", "int64", KEPT],
  [4, "double_value", "double", KEPT],
  [5, "array_value", ARRAY],
  [6, "kvlist_value", MAP],
  [7, "bytes_value", "bytes", KEPT],
]);

const attributes = (number: number, name = "attributes", as = name): Spec => [
  number,
  name,
  KEY_VALUE,
  { as, brackets: "{}", otherwise: "{}" },
];
const time = (number: number, name = "time", as = name): Spec => [
  number,
  `${name}_unix_nano`,
  "time",
  { as },
];
const dropped = (number: number, what = "attributes"): Spec => [
  number,
  `dropped_${what}_count`,
  "uint32",
];
const word = (number: number, name: string, words: readonly string[], as = name): Spec => [
  number,
  name,
  "enum",
  { as, words, otherwise: `"${words[0]}"` },
];

const ENTITY = object(
  [1, "schema_url", "string"],
  [2, "type", "string"],
  [3, "id_keys", "string", LIST],
  [4, "description_keys", "string", LIST],
);
/** Its members are those of its records. The value after its fields is that of its attribute `service.name`. */
export const RESOURCE = message(
  "value",
  (values, type) => `"service":${values[type.fields.length] ?? "null"}${members(values, type)}`,
  attributes(1, "attributes", "resource"),
  [2, "dropped_attributes_count", "uint32", { as: "resource_dropped_attributes_count" }],
  [3, "entity_refs", ENTITY, { ...LIST, as: "resource_entity_refs" }],
);
const SCOPE = object(
  [1, "name", "string", EMPTY],
  [2, "version", "string"],
  attributes(3),
  dropped(4),
);

/** The request of a signal, whose scopes have `items`. */
function request(signal: string, name: string, items: Message): Message {
  const scope = batch(
    [1, "scope", SCOPE, { otherwise: '{"name":"","attributes":{}}' }],
    [2, name, items, LIST],
    [3, "schema_url", "string", { as: "scope_schema_url" }],
  );
  const resource = batch(
    [1, "resource", RESOURCE, { as: "", otherwise: '"service":null,"resource":{}' }],
    [2, `scope_${signal}`, scope, LIST],
    [3, "schema_url", "string", { as: "resource_schema_url" }],
  );
  return batch([1, `resource_${signal}`, resource, LIST]);
}

const SEVERITIES = ["trace", "debug", "info", "warn", "error", "fatal"].flatMap((level) =>
  ["", 2, 3, 4].map((step) => level + step),
);

const LOG = message(
  "record",
  (values, type) => {
    // A log file has no time of its own, unless the sender parses its lines.
    values[0] ??= values[1];
    return members(values, type);
  },
  time(1),
  time(11, "observed_time"),
  [3, "severity_text", "string"],
  [2, "severity_number", "enum", { words: ["unspecified", ...SEVERITIES] }],
  [5, "body", ANY_VALUE],
  [12, "event_name", "string"],
  [9, "trace_id", "id"],
  [10, "span_id", "id"],
  [8, "flags", "fixed32"],
  attributes(6),
  dropped(7),
);

const EVENT = object(time(1), [2, "name", "string", EMPTY], attributes(3), dropped(4));
const LINK = object(
  [1, "trace_id", "id"],
  [2, "span_id", "id"],
  [3, "trace_state", "string"],
  [6, "flags", "fixed32"],
  attributes(4),
  dropped(5),
);
const STATUS = object(word(3, "code", ["unset", "ok", "error"]), [2, "message", "string"]);
const SPAN = message(
  "record",
  members,
  time(7, "start_time", "time"),
  time(8, "end_time"),
  [5, "name", "string", EMPTY],
  word(6, "kind", ["unspecified", "internal", "server", "client", "producer", "consumer"]),
  [15, "status", STATUS, { otherwise: '{"code":"unset"}' }],
  [1, "trace_id", "id"],
  [2, "span_id", "id"],
  [4, "parent_span_id", "id"],
  [3, "trace_state", "string"],
  [16, "flags", "fixed32"],
  attributes(9),
  dropped(10),
  [11, "events", EVENT, LIST],
  dropped(12, "events"),
  [13, "links", LINK, LIST],
  dropped(14, "links"),
);

/** `value` is a built-in column of SQL. */
const numbers = (double: number): readonly Spec[] => [
  [double, "as_double", "double", { ...KEPT, as: "number" }],
  [6, "as_int", "sfixed64", { ...KEPT, as: "number" }],
];
const EXEMPLAR = object(
  time(2),
  ...numbers(3),
  [5, "trace_id", "id"],
  [4, "span_id", "id"],
  attributes(7, "filtered_attributes"),
);
const BUCKETS = object(
  [1, "offset", "sint32", ZERO],
  [2, "bucket_counts", "uint64", { ...LIST, otherwise: "[]" }],
);
const QUANTILE = object([1, "quantile", "double", ZERO], [2, "value", "double", ZERO]);

const point = (flags: number, attributesAt: number, ...specs: readonly Spec[]): Message =>
  message(
    "record",
    members,
    time(3),
    time(2, "start_time"),
    ...specs,
    [flags, "flags", "uint32"],
    attributes(attributesAt),
  );
const spread = (min: number): readonly Spec[] => [
  [4, "count", "fixed64", ZERO],
  [5, "sum", "double", KEPT],
  [min, "min", "double", KEPT],
  [min + 1, "max", "double", KEPT],
];
const NUMBER_POINT = point(8, 7, ...numbers(4), [5, "exemplars", EXEMPLAR, LIST]);
const HISTOGRAM_POINT = point(
  10,
  9,
  ...spread(11),
  [6, "bucket_counts", "fixed64", LIST],
  [7, "explicit_bounds", "double", LIST],
  [8, "exemplars", EXEMPLAR, LIST],
);
const EXPONENTIAL_POINT = point(
  10,
  1,
  ...spread(12),
  [6, "scale", "sint32", ZERO],
  [7, "zero_count", "fixed64", ZERO],
  [14, "zero_threshold", "double", ZERO],
  [8, "positive", BUCKETS],
  [9, "negative", BUCKETS],
  [11, "exemplars", EXEMPLAR, LIST],
);
const SUMMARY_POINT = point(
  8,
  7,
  [4, "count", "fixed64", ZERO],
  [5, "sum", "double", ZERO],
  [6, "quantile_values", QUANTILE, LIST],
);

const TEMPORALITY = word(
  2,
  "aggregation_temporality",
  ["unspecified", "delta", "cumulative"],
  "temporality",
);
const data = (number: number, name: string, points: Message, ...specs: readonly Spec[]): Spec => [
  number,
  name,
  message(
    "batch",
    (values, type) => `,"type":"${name}"${members(values, type)}`,
    [1, "data_points", points, LIST],
    ...specs,
  ),
];
const METRIC = batch(
  [1, "name", "string", EMPTY],
  [2, "description", "string"],
  [3, "unit", "string"],
  [12, "metadata", KEY_VALUE, { brackets: "{}" }],
  data(5, "gauge", NUMBER_POINT),
  data(7, "sum", NUMBER_POINT, TEMPORALITY, [3, "is_monotonic", "bool", { otherwise: "false" }]),
  data(9, "histogram", HISTOGRAM_POINT, TEMPORALITY),
  data(10, "exponential_histogram", EXPONENTIAL_POINT, TEMPORALITY),
  data(11, "summary", SUMMARY_POINT),
);

/** The request of each signal, by the last step of its path, and the name under which a reply counts what it has rejected. */
export const SIGNALS = {
  logs: { request: request("logs", "log_records", LOG), rejected: "rejectedLogRecords" },
  traces: { request: request("spans", "spans", SPAN), rejected: "rejectedSpans" },
  metrics: { request: request("metrics", "metrics", METRIC), rejected: "rejectedDataPoints" },
} as const;

/** The name of a signal. */
export type Signal = keyof typeof SIGNALS;
