// Draws export requests of OTLP. Fields have OTLP's names; integers of 64 bits are bigints, ids are hex, and attributes are maps.

import fc from "fast-check";

export const SIGNALS = ["logs", "traces", "metrics"] as const;
export type Signal = (typeof SIGNALS)[number];

/** A message, whose fields depend on its place. */
// biome-ignore lint/suspicious/noExplicitAny: the walks over a request are generic
export type Drawn = any;

/** `sdk` is what the SDK for JavaScript can write in both encodings without changing it. */
type Range = "sdk" | "all";

const text = fc.oneof(
  fc.constantFrom(
    "",
    "Köln",
    "日本語 🚀",
    '"\\\n\r\t\0\u2028',
    "\ufeff",
    "\ufffd",
    "__proto__",
    "NaN",
  ),
  fc.string({ unit: "binary", maxLength: 8 }),
  fc.string({ maxLength: 200, size: "max" }),
);
const hex = (bytes: number) =>
  fc.uint8Array({ minLength: bytes, maxLength: bytes }).map((it) => it.toHex());
const ids = { trace_id: hex(16), span_id: hex(8) };
const uint32 = fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 2 ** 32 - 1 }));
const upTo = (max: number) => fc.integer({ min: 0, max });
const few = <T>(item: fc.Arbitrary<T>, minLength = 0) =>
  fc.array(item, { minLength, maxLength: 3 });

function scalarsOf(range: Range) {
  const isAll = range === "all";
  // The SDK has only doubles. These go beyond 2^53, and JSON prints them with all their digits.
  const round = (min: bigint) => fc.bigInt(min, 900_000_000n).map((it) => it * 10n ** 10n);
  const small = fc.bigInt(0n, 2n);
  const int64 = fc.oneof(
    small,
    isAll ? fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n) : round(-900_000_000n),
    fc.maxSafeInteger().map(BigInt),
  );
  const uint64 = fc.oneof(small, isAll ? fc.bigInt(0n, 2n ** 64n - 1n) : round(0n));
  const double = isAll
    ? fc.oneof(fc.constantFrom(0, -0, 1, Number.NaN, 1 / 0, -1 / 0), fc.double())
    : fc.oneof(
        fc.constant(0),
        fc.double({ noNaN: true, noDefaultInfinity: true }).map((it) => it + 0),
      );
  const time = fc.oneof(fc.constant(0n), fc.bigInt(1n, isAll ? 2n ** 64n - 1n : 2n ** 61n));
  const key = fc.oneof(text, fc.constant("service.name"));
  const mapOf = (value: fc.Arbitrary<unknown>) =>
    few(fc.tuple(key, value)).map((it) => new Map(it));
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      text,
      fc.boolean(),
      int64,
      // The SDK writes a whole double as an integer.
      isAll ? double : fc.double({ noInteger: true, noNaN: true, noDefaultInfinity: true }),
      fc.uint8Array({ maxLength: 8 }),
      fc.constant(null),
      few(tie("value")),
      mapOf(tie("value")),
    ),
  }));
  /** Fields that the SDK never writes. */
  const beyondSdk = <T>(fields: T) => (isAll ? fields : {});
  return { isAll, int64, uint64, double, time, value, attributes: mapOf(value), beyondSdk };
}

type Scalars = ReturnType<typeof scalarsOf>;

const logs = ({ time, value, attributes }: Scalars) =>
  fc.record({
    time_unix_nano: time,
    observed_time_unix_nano: time,
    severity_number: upTo(24),
    severity_text: text,
    body: value,
    event_name: text,
    ...ids,
    flags: upTo(255),
    attributes,
    dropped_attributes_count: uint32,
  });

function traces({ isAll, time, attributes }: Scalars) {
  const own = { attributes, dropped_attributes_count: uint32 };
  const flags = isAll ? uint32 : fc.constantFrom(0x1_00, 0x1_01, 0x3_00, 0x3_01);
  const context = { ...ids, trace_state: text, flags, ...own };
  return fc.record({
    ...context,
    parent_span_id: fc.oneof(fc.constant(""), hex(8)),
    name: text,
    kind: fc.integer({ min: isAll ? 0 : 1, max: 5 }),
    start_time_unix_nano: time,
    end_time_unix_nano: time,
    status: fc.record({ code: upTo(2), message: text }),
    events: few(fc.record({ time_unix_nano: time, name: text, ...own })),
    dropped_events_count: uint32,
    links: few(fc.record(context)),
    dropped_links_count: uint32,
  });
}

function metrics({ isAll, int64, uint64, double, time, attributes, beyondSdk }: Scalars) {
  const numbers = [{ as_int: int64 }, { as_double: double }];
  const exemplar = numbers.map((number) =>
    fc.record({ time_unix_nano: time, ...number, ...ids, filtered_attributes: attributes }),
  );
  const exemplars = beyondSdk({ exemplars: few(fc.oneof(...exemplar)) });
  const common = {
    start_time_unix_nano: time,
    time_unix_nano: time,
    attributes,
    ...beyondSdk({ flags: upTo(1) }),
  };
  const points = (fields: object) => few(fc.record({ ...common, ...fields }), 1);
  const numberPoints = fc.oneof(...numbers.map((number) => points({ ...number, ...exemplars })));
  const maybe = fc.option(double, { nil: undefined });
  const spread = { count: uint64, sum: maybe, min: maybe, max: maybe, ...exemplars };
  const buckets = fc.record({ offset: fc.integer(), bucket_counts: few(uint64) });
  const temporality = { aggregation_temporality: fc.integer({ min: isAll ? 0 : 1, max: 2 }) };
  const kinds = {
    gauge: { data_points: numberPoints },
    sum: { data_points: numberPoints, ...temporality, is_monotonic: fc.boolean() },
    histogram: {
      data_points: points({ ...spread, bucket_counts: few(uint64), explicit_bounds: few(double) }),
      ...temporality,
    },
    exponential_histogram: {
      data_points: points({
        ...spread,
        scale: fc.integer({ min: -10, max: 20 }),
        zero_count: uint64,
        positive: buckets,
        negative: buckets,
        ...beyondSdk({ zero_threshold: double }),
      }),
      ...temporality,
    },
    ...beyondSdk({
      summary: {
        data_points: points({
          count: uint64,
          sum: double,
          quantile_values: few(fc.record({ quantile: double, value: double })),
        }),
      },
    }),
  };
  const own = { name: text, description: text, unit: text, ...beyondSdk({ metadata: attributes }) };
  return fc.oneof(
    ...Object.entries(kinds).map(([kind, data]) =>
      fc.record({ ...own, [kind]: fc.record(data as Drawn) }),
    ),
  );
}

/** The names of the lists of a request, from the outside in. */
export const LISTS = {
  logs: ["resource_logs", "scope_logs", "log_records"],
  traces: ["resource_spans", "scope_spans", "spans"],
  metrics: ["resource_metrics", "scope_metrics", "metrics"],
} as const;

/** Requests with at least one record. */
export function requests(signal: Signal, range: Range): fc.Arbitrary<Drawn> {
  const scalars = scalarsOf(range);
  const { attributes, beyondSdk, isAll } = scalars;
  const [resources, scopes, items] = LISTS[signal];
  const own = { attributes, ...beyondSdk({ dropped_attributes_count: uint32 }) };
  const entity = fc.record({
    schema_url: text,
    type: text,
    id_keys: few(text),
    description_keys: few(text),
  });
  const scope: fc.Arbitrary<Drawn> = fc.record({
    scope: fc.record({ name: text, version: text, ...own }),
    schema_url: text,
    [items]: few<Drawn>({ logs, traces, metrics }[signal](scalars), 1),
  });
  const resource = fc.record({
    resource: fc.record({ ...own, ...beyondSdk({ entity_refs: few(entity) }) }),
    schema_url: text,
    // The SDK merges scopes of one name, and exports the metrics of only one resource.
    [scopes]: fc.uniqueArray(scope, {
      minLength: 1,
      maxLength: 2,
      selector: (it) => it.scope.name,
    }),
  });
  const maxLength = signal === "metrics" && !isAll ? 1 : 2;
  return fc.record({ [resources]: fc.array(resource, { minLength: 1, maxLength }) });
}
