// The node that `growth.ts` measures, and what its jobs and requests share.

import { CREATE_TOPICS } from "../../src/server/kafka/admin/topics.ts";
import type { KafkaClient } from "../../test/support/kafka.ts";
import { call } from "../../test/support/process/node-client.ts";

/** A fresh node. */
export interface Subject {
  readonly url: string;
  readonly kafka: KafkaClient;
  connect(): Promise<KafkaClient>;
}

/** The measured part of a job or a request. */
export type Work = () => Promise<unknown>;

/** An input whose longest hold of the main thread is measured. */
export interface Request {
  readonly name: string;
  prepare(subject: Subject): Promise<Work>;
}

export const range = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));

/** Throws unless all of these parts of a reply are without an error. */
export function mustSucceed(parts: readonly { readonly error: number }[]): void {
  const failed = parts.find(({ error }) => error !== 0);
  if (failed !== undefined) throw new Error(`A request has failed: ${JSON.stringify(failed)}`);
}

export async function createTopics(
  { kafka }: Subject,
  names: readonly string[],
  partitions = 1,
  policy = "delete",
): Promise<void> {
  const settings = [{ name: "cleanup.policy", value: policy }];
  const topics = names.map((name) => ({ name, partitions, replicas: -1, settings }));
  while (topics.length > 0) {
    const request = { topics: topics.splice(0, 990), timeoutMs: 30_000 };
    mustSucceed((await kafka.ask(CREATE_TOPICS, request)).topics);
  }
}

/** Sends a request, and drops its reply. Throws unless it has the status. */
export async function send(
  { url }: Subject,
  method: string,
  path: string,
  body?: string | Uint8Array,
  status = 200,
): Promise<void> {
  const reply = await call(url, path, { method, body: body ?? null });
  const bytes = Buffer.from(await reply.arrayBuffer());
  if (reply.status !== status)
    throw new Error(`${path}: ${reply.status} ${bytes.subarray(0, 300)}`);
}
