// The HTTP requests that fault tests send to a node, with its bearer token. Each function throws if the connection breaks.

import { expect } from "bun:test";
import { isLoopbackAuthority } from "../../../src/base/lib/text/loopback.ts";

/** Bearer token of test nodes with an address outside loopback, where the default token is not accepted. */
export const NETWORK_TOKEN = "token-of-nodes-with-an-address";
/** The bearer token of the test node at `url`. */
export const tokenOf = (url: string): string =>
  isLoopbackAuthority(new URL(url).host) ? "dev" : NETWORK_TOKEN;
/** Request headers with the token of the node at `url`. */
export const headersOf = (url: string) => ({ authorization: `Bearer ${tokenOf(url)}` });

const PAGE_RECORDS = 1000;
const PAGE_BYTES = 16_777_216;

/** Status and fields of a reply to a write. */
export interface WriteReply {
  readonly status: number;
  readonly offset: number;
  readonly count: number;
  readonly partition: number;
  readonly batchId: number;
  readonly isDuplicate: boolean;
  /** The reply's error code; empty after a success. */
  readonly error: string;
}

/** The JSON fields of a reply to a write. */
interface WriteFields {
  readonly offset?: number;
  readonly first_offset?: number;
  readonly count?: number;
  readonly partition?: number;
  readonly batch_id?: number;
  readonly duplicate?: boolean;
  readonly error?: string;
}

/** The target and options of a produce request in a test. */
export interface WriteTarget {
  readonly topic: string;
  /** Partition to write to. If undefined, the node chooses one. */
  readonly partition?: number | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly timeoutMs?: number;
}

export interface ReadRecord {
  readonly offset: number;
  readonly value: string;
}

/** Sends an HTTP request to a test node, with the node's bearer token. */
export const call = (url: string, path: string, init: RequestInit = {}): Promise<Response> =>
  fetch(`${url}${path}`, { ...init, headers: headersOf(url) });

const post = (url: string, path: string, body: unknown): Promise<Response> =>
  call(url, path, { method: "POST", body: JSON.stringify(body) });

/** Creates a topic. Succeeds if it already exists with the same number of partitions. */
export async function createTopic(url: string, name: string, partitions: number): Promise<void> {
  const reply = await post(url, "/broker/topics", { name, partitions });
  expect(reply.status, await reply.text()).toBe(200);
}

/** Sends a produce request with one record to a node. */
export const produce = (
  url: string,
  target: WriteTarget,
  value: string | Uint8Array,
): Promise<WriteReply> => write(url, target, "produce", value);

/** Produces a batch with one record per value. Values must not contain newlines or be JSON strings. */
export const produceBatch = (
  url: string,
  target: WriteTarget,
  values: readonly string[],
): Promise<WriteReply> => write(url, target, "produce-ndjson", values.join("\n"));

async function write(
  url: string,
  target: WriteTarget,
  route: string,
  body: string | Uint8Array,
): Promise<WriteReply> {
  const query = new URLSearchParams();
  if (target.partition !== undefined) query.set("partition", String(target.partition));
  if (target.idempotencyKey !== undefined) query.set("idempotency_key", target.idempotencyKey);
  if (target.timeoutMs !== undefined) query.set("timeout_ms", String(target.timeoutMs));
  const path = `/broker/topics/${target.topic}/${route}?${query}`;
  const reply = await call(url, path, { method: "POST", body: body as string });
  const fields = (await reply.json()) as WriteFields;
  return {
    status: reply.status,
    offset: fields.offset ?? fields.first_offset ?? -1,
    count: fields.count ?? 1,
    partition: fields.partition ?? -1,
    batchId: fields.batch_id ?? 0,
    isDuplicate: fields.duplicate === true,
    error: fields.error ?? "",
  };
}

/** Reads a partition from `offset` to its end, page by page. */
export async function* readFrom(
  url: string,
  topic: string,
  partition: number,
  offset: number,
): AsyncGenerator<readonly ReadRecord[]> {
  for (let next = offset; ; ) {
    const query = `offset=${next}&limit=${PAGE_RECORDS}&max_bytes=${PAGE_BYTES}&encoding=b64`;
    const reply = await call(url, `/broker/consume/${topic}/reader/${partition}?${query}`);
    if (reply.status !== 200)
      throw new Error(`${url} answers a read with ${reply.status}: ${await reply.text()}`);
    const page = (await reply.json()) as {
      readonly messages: readonly { readonly offset: number; readonly value_b64: string }[];
      readonly next_offset: number;
      readonly truncated: boolean;
    };
    yield page.messages.map((message) => ({
      offset: message.offset,
      value: Buffer.from(message.value_b64, "base64").toString("latin1"),
    }));
    if (!page.truncated) return;
    next = page.next_offset;
  }
}

/** Reads all records of a partition. */
export async function readAll(
  url: string,
  topic: string,
  partition: number,
): Promise<readonly ReadRecord[]> {
  const records: ReadRecord[] = [];
  for await (const page of readFrom(url, topic, partition, 0)) records.push(...page);
  return records;
}

/** Commits an offset of a consumer group and returns the HTTP status. */
export async function commit(
  url: string,
  topic: string,
  group: string,
  partition: number,
  offset: number,
): Promise<number> {
  const reply = await post(url, "/broker/commit", { topic, group, partition, offset });
  await reply.text();
  return reply.status;
}

/** The committed offset of a consumer group; -1 if there is none. */
export async function committedOffset(
  url: string,
  topic: string,
  group: string,
  partition: number,
): Promise<number> {
  const reply = await call(url, `/broker/consume/${topic}/${group}/${partition}?limit=1`);
  const { committed_offset } = (await reply.json()) as { readonly committed_offset: number | null };
  return committed_offset ?? -1;
}

/** Fetches the id of the last batch that the node has synced (`last_synced_batch_id` of `/admin/sealed/status`). */
export async function lastSyncedBatchId(url: string): Promise<number> {
  const reply = await call(url, "/admin/sealed/status");
  const fields = (await reply.json()) as { readonly last_synced_batch_id: number };
  return fields.last_synced_batch_id;
}

/** Reads the named metrics from one scrape of `/metrics`. Series with the same name but different labels are summed. */
export async function metrics(url: string, names: readonly string[]): Promise<readonly number[]> {
  const lines = (await (await call(url, "/metrics")).text()).split("\n");
  return names.map((name) =>
    lines
      .filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" ") + 1)), 0),
  );
}
