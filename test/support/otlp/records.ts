// The records that the reference promises for a drawn request, and those that a node stores.

import { expect } from "bun:test";
import { headersOf, readFrom } from "../process/node-client.ts";
import { type Drawn, LISTS, type Signal } from "./drawn.ts";

const RENAMED = { as_int: "number", as_double: "number", aggregation_temporality: "temporality" };
const WORDS = {
  kind: ["unspecified", "internal", "server", "client", "producer", "consumer"],
  code: ["unset", "ok", "error"],
  aggregation_temporality: ["unspecified", "delta", "cumulative"],
};
/** The fields that stay when they are empty or zero. */
const KEPT =
  /^(name|body|(filtered_)?attributes|as_\w+|is_monotonic|count|sum|min|max|scale|zero_\w+|offset|quantile|value)$/;

/** Parses JSON, with a bigint for each integer that is not safe. */
const parse = (json: string): Drawn =>
  JSON.parse(json, (_, value, { source = "" }: { source?: string } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value,
  );

function shown(value: Drawn): unknown {
  if (value instanceof Map)
    return Object.fromEntries([...value].map(([key, it]) => [key, shown(it)]));
  if (value instanceof Uint8Array) return value.toBase64();
  if (Array.isArray(value)) return value.map(shown);
  if (typeof value === "object") return value && membersOf(value);
  if (typeof value === "number" && !Number.isFinite(value)) return `${value}`;
  const isNumber = typeof value === "bigint" || (typeof value === "number" && value !== 0);
  return isNumber ? parse(`${value}`) : value;
}

function timeOf(nanos: bigint): string {
  const millis = new Date(Number(nanos / 1_000_000n)).toISOString();
  return millis.replace("Z", `${`${nanos % 1_000_000n}`.padStart(6, "0")}Z`);
}

function membersOf(message: Drawn, prefix = ""): Drawn {
  const members = {};
  for (const [name, value] of Object.entries<Drawn>(message)) {
    const isEmpty = !value || value.length === 0 || value.size === 0;
    const isKept = KEPT.test(name) || (name === "bucket_counts" && "offset" in message);
    const as = prefix + (RENAMED[name] ?? name.replace("_unix_nano", ""));
    if (name in WORDS) members[as] = WORDS[name][value];
    else if (value !== undefined && (isKept || !isEmpty))
      members[as] = name.endsWith("_unix_nano") ? timeOf(value) : shown(value);
  }
  return members;
}

const ITEMS = {
  logs: (log: Drawn) => [
    { ...log, time_unix_nano: log.time_unix_nano || log.observed_time_unix_nano },
  ],
  traces: ({ start_time_unix_nano, ...span }: Drawn) => [
    { ...span, time_unix_nano: start_time_unix_nano },
  ],
  metrics: ({ name, description, unit, metadata, ...kinds }: Drawn) =>
    Object.entries<Drawn>(kinds).flatMap(([type, { data_points, ...data }]) =>
      data_points.map((point) => ({
        name,
        description,
        unit,
        metadata,
        type,
        ...data,
        ...(type === "exponential_histogram" && { zero_threshold: 0 }),
        ...point,
      })),
    ),
};

/** The records of a request, in their order. */
export function recordsOf(signal: Signal, request: Drawn): unknown[] {
  const [resources, scopes, items] = LISTS[signal];
  return request[resources].flatMap(({ resource: { attributes, ...resource }, ...outer }) =>
    outer[scopes].flatMap((inner) =>
      inner[items].flatMap(ITEMS[signal]).map((item) => ({
        signal,
        service: shown(attributes.get("service.name") ?? null),
        resource: shown(attributes),
        ...membersOf({ ...resource, schema_url: outer.schema_url }, "resource_"),
        ...membersOf({ scope: inner.scope, scope_schema_url: inner.schema_url, ...item }),
      })),
    ),
  );
}

/** A body, which is JSON or Protobuf. */
export interface Body {
  readonly type: "application/json" | "application/x-protobuf";
  readonly bytes: Uint8Array;
}

/** An existing topic of one partition, to which only this object exports. */
export class Receiver {
  readonly #url: string;
  readonly #topic: string;
  #offset = 0;

  constructor(url: string, topic: string) {
    this.#url = url;
    this.#topic = topic;
  }

  /** Exports a body. Returns the reply and the new records. @throws Error if a record is no JSON in UTF-8. */
  async send(signal: Signal, { type, bytes }: Body) {
    const reply = await fetch(`${this.#url}/broker/topics/${this.#topic}/ingest/v1/${signal}`, {
      method: "POST",
      headers: { ...headersOf(this.#url), "content-type": type },
      body: bytes as Uint8Array<ArrayBuffer>,
    });
    const said = Buffer.from(await reply.arrayBuffer());
    expect(reply.headers.get("content-type")).toBe(type);
    const values = (
      await Array.fromAsync(readFrom(this.#url, this.#topic, 0, this.#offset))
    ).flat();
    this.#offset += values.length;
    const decoder = new TextDecoder("utf-8", { fatal: true });
    const records = values.map(({ value }) => parse(decoder.decode(Buffer.from(value, "latin1"))));
    return { status: reply.status, said, records };
  }

  /** Exports a body that must be taken whole, and returns its records. */
  async store(signal: Signal, body: Body): Promise<Drawn[]> {
    const { status, said, records } = await this.send(signal, body);
    expect(status, `${said}`).toBe(200);
    if (body.type === "application/json") expect(parse(`${said}`)).toEqual({});
    else expect(`${said}`).toBe("");
    return records;
  }
}
