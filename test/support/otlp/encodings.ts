// Encodes drawn requests: with the serializers of the SDK for JavaScript, or as the specification says for what those cannot write.

import {
  JsonLogsSerializer,
  JsonMetricsSerializer,
  JsonTraceSerializer,
  ProtobufLogsSerializer,
  ProtobufMetricsSerializer,
  ProtobufTraceSerializer,
} from "@opentelemetry/otlp-transformer";
import protobuf from "protobufjs";
import { type Drawn, LISTS, type Signal } from "./drawn.ts";
import type { Body } from "./records.ts";

const camel = (name: string) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/** A body in JSON. */
export const json = (text: string): Body => ({
  type: "application/json",
  bytes: Buffer.from(text),
});
/** A body in Protobuf. */
export const binary = (bytes: Uint8Array): Body => ({ type: "application/x-protobuf", bytes });

/** A drawn value in the SDK's types. */
function plain(value: Drawn, name = ""): Drawn {
  if (name.endsWith("_unix_nano")) return [Number(value / 10n ** 9n), Number(value % 10n ** 9n)];
  if (typeof value === "bigint") return Number(value);
  if (value instanceof Map)
    return Object.fromEntries([...value].map(([key, it]) => [key, plain(it)]));
  if (Array.isArray(value)) return value.map((it) => plain(it));
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, it]) => [
      camel(key.replace("_unix_nano", "")),
      plain(it, key),
    ]),
  );
}

const contextOf = ({ traceId, spanId, traceState, flags }: Drawn) => ({
  traceId,
  spanId,
  traceFlags: flags & 0xff,
  isRemote: (flags & 0x2_00) !== 0,
  traceState: { serialize: () => traceState },
});

const sdkLog = (log: Drawn) => ({
  ...log,
  hrTime: log.time,
  hrTimeObserved: log.observedTime,
  spanContext: contextOf(log),
});

const sdkSpan = (span: Drawn) => ({
  ...span,
  kind: span.kind - 1,
  spanContext: () => contextOf(span),
  parentSpanContext: { ...contextOf(span), spanId: span.parentSpanId },
  links: span.links.map((link) => ({ ...link, context: contextOf(link) })),
});

/** In the order of the SDK's `DataPointType`. */
const POINT_TYPES = ["histogram", "exponentialHistogram", "gauge", "sum"];

function sdkMetric(metric: Drawn) {
  const dataPointType = POINT_TYPES.findIndex((type) => type in metric);
  const { dataPoints, aggregationTemporality, isMonotonic } =
    metric[`${POINT_TYPES[dataPointType]}`];
  return {
    descriptor: { ...metric, valueType: "asInt" in dataPoints[0] ? 0 : 1 },
    dataPointType,
    aggregationTemporality: aggregationTemporality - 1,
    isMonotonic,
    dataPoints: dataPoints.map((point) => ({
      ...point,
      endTime: point.time,
      value: point.asInt ??
        point.asDouble ?? {
          ...point,
          buckets: { counts: point.bucketCounts, boundaries: point.explicitBounds },
        },
    })),
  };
}

function sdkInput(signal: Signal, request: Drawn): Drawn {
  const [resources, scopes, items] = LISTS[signal].map(camel) as [string, string, string];
  const batches = plain(request)[resources].map((outer) => ({
    resource: { ...outer.resource, schemaUrl: outer.schemaUrl },
    scopeMetrics: outer[scopes].map((inner) => ({
      scope: { ...inner.scope, schemaUrl: inner.schemaUrl },
      metrics: inner[items].map({ logs: sdkLog, traces: sdkSpan, metrics: sdkMetric }[signal]),
    })),
  }));
  // Log records and spans name their resource and scope themselves.
  return signal === "metrics"
    ? batches[0]
    : batches.flatMap(({ resource, scopeMetrics }) =>
        scopeMetrics.flatMap(({ scope, metrics }) =>
          metrics.map((item) => ({ ...item, resource, instrumentationScope: scope })),
        ),
      );
}

/** A request of the range `sdk`, as OpenTelemetry's library writes it. */
export function bySdk(signal: Signal, request: Drawn): readonly [protobuf: Body, json: Body] {
  const [toBinary, toJson] = (
    {
      logs: [ProtobufLogsSerializer, JsonLogsSerializer],
      traces: [ProtobufTraceSerializer, JsonTraceSerializer],
      metrics: [ProtobufMetricsSerializer, JsonMetricsSerializer],
    } as const
  )[signal];
  const input = sdkInput(signal, request);
  return [
    binary(toBinary.serializeRequest(input) as Uint8Array),
    { type: "application/json", bytes: toJson.serializeRequest(input) as Uint8Array },
  ];
}

/** A drawn message in Protobuf's mapping to JSON. That has ids in base64, where OTLP has them in hex. */
export function mapped(value: Drawn, ids: "hex" | "base64", name = ""): Drawn {
  const any = (it: Drawn): object => {
    if (it === null) return {};
    if (it instanceof Map) return { kvlistValue: { values: mapped(it, ids) } };
    if (Array.isArray(it)) return { arrayValue: { values: it.map(any) } };
    if (it instanceof Uint8Array) return { bytesValue: it.toBase64() };
    const type = { string: "string", boolean: "bool", bigint: "int", number: "double" }[typeof it];
    return { [`${type}Value`]: mapped(it, ids) };
  };
  if (name === "body") return any(value);
  if (name.endsWith("_id")) return Buffer.from(value, "hex").toString(ids);
  if (value instanceof Map) return [...value].map(([key, it]) => ({ key, value: any(it) }));
  if (Array.isArray(value)) return value.map((it) => mapped(it, ids));
  if (typeof value === "object")
    return Object.fromEntries(
      Object.entries(value).map(([key, it]) => [camel(key), mapped(it, ids, key)]),
    );
  if (Object.is(value, -0)) return "-0.0";
  const isWord =
    typeof value === "bigint" || (typeof value === "number" && !Number.isFinite(value));
  return isWord ? `${value}` : value;
}

const POINT = "fixed64 start_time_unix_nano = 2; fixed64 time_unix_nano = 3;";
/** The library has no summaries and no exemplars. At night, the generated types for Python encode the same requests. */
const METRICS = protobuf
  .parse(`syntax = "proto3";
  message Request { repeated ResourceMetrics resource_metrics = 1; }
  message ResourceMetrics { Resource resource = 1; repeated ScopeMetrics scope_metrics = 2; string schema_url = 3; }
  message Resource { repeated Pair attributes = 1; uint32 dropped_attributes_count = 2; repeated Entity entity_refs = 3; }
  message Entity { string schema_url = 1; string type = 2; repeated string id_keys = 3; repeated string description_keys = 4; }
  message ScopeMetrics { Scope scope = 1; repeated Metric metrics = 2; string schema_url = 3; }
  message Scope { string name = 1; string version = 2; repeated Pair attributes = 3; uint32 dropped_attributes_count = 4; }
  message Pair { string key = 1; Value value = 2; }
  message Pairs { repeated Pair values = 1; }
  message Values { repeated Value values = 1; }
  message Value { oneof value { string string_value = 1; bool bool_value = 2; int64 int_value = 3; double double_value = 4;
    Values array_value = 5; Pairs kvlist_value = 6; bytes bytes_value = 7; } }
  message Metric { string name = 1; string description = 2; string unit = 3; Numbers gauge = 5; Numbers sum = 7;
    Histograms histogram = 9; Exponentials exponential_histogram = 10; Summaries summary = 11; repeated Pair metadata = 12; }
  message Numbers { repeated NumberPoint data_points = 1; int32 aggregation_temporality = 2; bool is_monotonic = 3; }
  message Histograms { repeated Histogram data_points = 1; int32 aggregation_temporality = 2; }
  message Exponentials { repeated Exponential data_points = 1; int32 aggregation_temporality = 2; }
  message Summaries { repeated Summary data_points = 1; }
  message NumberPoint { ${POINT} oneof value { double as_double = 4; sfixed64 as_int = 6; }
    repeated Exemplar exemplars = 5; repeated Pair attributes = 7; uint32 flags = 8; }
  message Histogram { ${POINT} fixed64 count = 4; optional double sum = 5;
    repeated fixed64 bucket_counts = 6 [packed = false]; repeated double explicit_bounds = 7; repeated Exemplar exemplars = 8;
    repeated Pair attributes = 9; uint32 flags = 10; optional double min = 11; optional double max = 12; }
  message Exponential { repeated Pair attributes = 1; ${POINT} fixed64 count = 4; optional double sum = 5; sint32 scale = 6;
    fixed64 zero_count = 7; Buckets positive = 8; Buckets negative = 9; uint32 flags = 10; repeated Exemplar exemplars = 11;
    optional double min = 12; optional double max = 13; optional double zero_threshold = 14; }
  message Buckets { sint32 offset = 1; repeated uint64 bucket_counts = 2; }
  message Summary { ${POINT} fixed64 count = 4; optional double sum = 5; repeated Quantile quantile_values = 6;
    repeated Pair attributes = 7; uint32 flags = 8; }
  message Quantile { optional double quantile = 1; optional double value = 2; }
  message Exemplar { fixed64 time_unix_nano = 2; oneof value { double as_double = 3; sfixed64 as_int = 6; }
    bytes span_id = 4; bytes trace_id = 5; repeated Pair filtered_attributes = 7; }`)
  .root.lookupType("Request");

/** A request of any range in JSON, and its metrics in Protobuf too. */
export function bySpecification(signal: Signal, request: Drawn): readonly Body[] {
  const text = json(JSON.stringify(mapped(request, "hex")));
  if (signal !== "metrics") return [text];
  return [binary(METRICS.encode(METRICS.fromObject(mapped(request, "base64"))).finish()), text];
}
