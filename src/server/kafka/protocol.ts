// The frames of Kafka's protocol: finds a request's kind and version, decodes it, and encodes its reply.

import { type Api, api, type ConnectionCall } from "./api.ts";
import { APIS } from "./apis.ts";
import { CODE } from "./codes.ts";
import { noteSoftware } from "./groups/consumers.ts";
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from "./session.ts";
import { Dismissed } from "./stats.ts";
import { int16, int32, int64, listOf, since, string, struct, withTags } from "./wire/fields.ts";
import type { WireReader } from "./wire/reader.ts";
import { putInt32, type WireWriter } from "./wire/writer.ts";

type AnyApi = Api<unknown, unknown, ConnectionCall>;

/** Kafka's features. */
const FEATURES = [
  // Tools read a broker's release from this. 25 is Kafka 4.0, the first with `transaction.version` 2.
  { name: "metadata.version", version: 25 },
  { name: "transaction.version", version: 2 },
  { name: "group.version", version: 1 },
];

const offered = (apis: readonly AnyApi[]): { key: number; from: number; to: number }[] =>
  apis.map(({ key, versions: [from, to] }) => ({ key, from, to }));

const API_VERSIONS = api({
  name: "ApiVersions",
  key: 18,
  versions: [0, 3],
  flexibleFrom: 3,
  isOpen: true,
  request: struct({ software: since(3, string), softwareVersion: since(3, string) }),
  reply: withTags(
    struct({
      error: int16,
      apis: listOf({ key: int16, from: int16, to: int16 }),
      throttleMs: since(1, int32),
    }),
    {
      supported: listOf({ name: string, from: int16, to: int16 }),
      featuresEpoch: int64,
      finalized: listOf({ name: string, to: int16, from: int16 }),
    },
  ),
  handle({ software }, call) {
    noteSoftware(call, software);
    return {
      apis: offered(ALL_APIS),
      supported: FEATURES.map(({ name, version }) => ({ name, from: 1, to: version })),
      featuresEpoch: call.broker.featureLevel,
      finalized: FEATURES.map(({ name, version }) => ({
        name,
        from: version,
        to: version,
      })),
    };
  },
});

/** Every request that the listener takes. */
export const ALL_APIS: readonly AnyApi[] = [
  ...APIS,
  API_VERSIONS,
  SASL_HANDSHAKE,
  SASL_AUTHENTICATE,
].sort((one, other) => one.key - other.key);

/** One version of a request. */
export interface Dialect {
  readonly api: AnyApi;
  readonly version: number;
  readonly isFlexible: boolean;
  readonly decode: (reader: WireReader) => unknown;
  readonly encode: (writer: WireWriter, reply: unknown) => void;
}

function dialectOf(declared: AnyApi, version: number): Dialect {
  const form = { version, isFlexible: version >= (declared.flexibleFrom ?? Infinity) };
  const { request, reply } = declared;
  return { api: declared, ...form, decode: request.decoder(form), encode: reply.encoder(form) };
}

/**
 * A newer client asks in a version that the node does not know. The answer in version 0 tells it which to use.
 * It lists only this request (KIP-511): franz-go takes a longer list for the final answer, and never learns the features.
 */
const NEWER_VERSIONS = dialectOf(
  {
    ...API_VERSIONS,
    handle: () => ({ error: CODE.unsupportedVersion, apis: offered([API_VERSIONS]) }),
  },
  0,
);

const BY_KEY = new Map(ALL_APIS.map((one) => [one.key, { one, dialects: [] as Dialect[] }]));

function find(key: number, version: number): Dialect {
  const known = BY_KEY.get(key);
  if (known === undefined) throw new Dismissed("unsupported", `Request ${key} is not supported`);
  const { one, dialects } = known;
  const [from, to] = one.versions;
  if (version >= from && version <= to) {
    dialects[version] ??= dialectOf(one, version);
    return dialects[version];
  }
  if (one === API_VERSIONS) return NEWER_VERSIONS;
  throw new Dismissed("unsupported", `${one.name} has version ${version}, not ${from} to ${to}`);
}

/** A decoded request. */
export interface Decoded {
  readonly dialect: Dialect;
  readonly correlationId: number;
  readonly clientId: string;
  readonly request: unknown;
}

/**
 * Decodes the frame at which `reader` points. Bytes after the request are ignored: librdkafka leaves some. Throws `Malformed` or `Dismissed`.
 * @param clientId The name that the client gave before, if any. Clients keep theirs, so a Produce need not decode it.
 */
export function decodeRequest(reader: WireReader, clientId: string | undefined): Decoded {
  const dialect = find(reader.int16(), reader.int16());
  const correlationId = reader.int32();
  const length = Math.max(0, reader.int16());
  if (clientId !== undefined) reader.skip(length);
  const name = clientId ?? reader.text(length);
  if (dialect.isFlexible) reader.skipTags();
  return { dialect, correlationId, clientId: name, request: dialect.decode(reader) };
}

/** Appends the frame of a reply. */
export function encodeReply(
  writer: WireWriter,
  dialect: Dialect,
  correlationId: number,
  reply: unknown,
): void {
  const [start, lentBefore] = [writer.reserve(4), writer.lentBytes];
  writer.int32(correlationId);
  // A client reads the reply to ApiVersions before it knows the version, so its header never has tags.
  if (dialect.isFlexible && dialect.api !== API_VERSIONS) writer.int8(0);
  dialect.encode(writer, reply);
  putInt32(writer.bytes, start, writer.length - start - 4 + writer.lentBytes - lentBefore);
}
