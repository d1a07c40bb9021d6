// Queries and joins over records: decode, filter, window, group, aggregate, project. The caller passes the records one by one.
// This module is pure: it uses no clock, no random numbers, no I/O and no waiting. It never returns a wrong number: records that
// cannot be decoded, have no time or are not numeric are counted instead. Its state is limited in memory. `runner` and `http`
// call it.

export { GROUP_FIELDS_MAX } from "./aggregate.ts";
export type { Fields, Value } from "./compare.ts";
export type { Inflate } from "./decode/avro-file.ts";
export type { PayloadReader } from "./decode/confluent.ts";
export { DECLARED_MAX, type DeclaredField, type Decoder, declare } from "./decode/decoder.ts";
export type { Decoders } from "./decode/make.ts";
export type { RegistryDecoder } from "./decode/registry.ts";
export type { RegistrySchemas } from "./decode/registry-schemas.ts";
export { JoinRun } from "./join.ts";
export type { JoinPage, SavedJoin } from "./join-page.ts";
export { compileJoin, JOIN_KEYS_MAX, JOIN_TYPES, type JoinSpec } from "./join-plan.ts";
export type { JoinInput } from "./join-side.ts";
export { limitExceeded, type StreamLimits } from "./limits.ts";
export { MEASURES, MEASURES_MAX } from "./measures.ts";
export { ORDER_FIELDS_MAX } from "./order.ts";
export { isFields } from "./path.ts";
export { CONDITIONS_MAX, type Condition, OPERATOR_ALIASES, OPERATORS } from "./predicate.ts";
export { FIELDS_MAX } from "./project.ts";
export { compileQuery, QueryRun } from "./query.ts";
export { toNumber, toTime } from "./readings.ts";
export type { StreamRecord } from "./record.ts";

/** Loads the record decoders at their first use, because loading the Protobuf descriptors takes a tenth of the node's start time. */
export const loadDecoders = (): Promise<typeof import("./decode/make.ts")> =>
  import("./decode/make.ts");
