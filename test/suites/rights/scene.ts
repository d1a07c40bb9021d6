// What each client of the table of rights finds on the node, and the form of the table's rows.

import type { KafkaClient } from "../../support/kafka.ts";
import { type Actor, type Needs, OPERATOR, RIGHTS, type Right } from "./actors.ts";

/** The reply to a request of either protocol. */
export interface Answer {
  /** HTTP's error code, or Kafka's error numbers. Empty after a success. */
  readonly errors: readonly (string | number)[];
  readonly text: string;
}

/** One request, and what it needs. */
export interface Row {
  /** The method and path of a route, or the name of Kafka's request. */
  readonly request: string;
  readonly variant?: string;
  readonly needs: Needs;
  readonly send: (scene: Scene) => Promise<Answer>;
  /** Errors of a request that has passed the check of rights. */
  readonly passes?: readonly (string | number)[];
  /** Errors that count as a refusal, besides those of authorisation. */
  readonly refuses?: readonly (string | number)[];
  /** For a request that leaves out what is forbidden: a text that only the reply to an allowed client has. */
  readonly shows?: (scene: Scene) => string;
}

export const here = (...rights: Right[]): Needs => ({ here: rights });
export const somewhere = (...rights: Right[]): Needs => ({ somewhere: rights });
export const onAll = (right: Right): Needs => ({ all: [right] });
export const named = (needs: Needs): Needs => ({ ...needs, isNamed: true });
export const ANYBODY: Needs = somewhere(...RIGHTS);

const RECORDS = 20;
const DEAD_JOBS = 4;
/** A schedule that writes nothing while a test runs. */
export const SCHEDULE = { every_ms: 86_400_000, value: 1 };

/** Sends an HTTP request. Of a stream it reads only the status. */
export async function send(
  url: string,
  token: string,
  method: string,
  path: string,
  body?: unknown,
): Promise<Answer> {
  const left = new AbortController();
  const isOtlp = path.includes("/ingest/v1/");
  const isRaw = typeof body === "string" || body instanceof Uint8Array;
  const reply = await fetch(url + path, {
    method,
    headers: {
      authorization: `Bearer ${token}`,
      ...(isOtlp && { "content-type": "application/json" }),
    },
    signal: left.signal,
    ...(body !== undefined && { body: isRaw ? (body as string) : JSON.stringify(body) }),
  });
  const isJson = reply.headers.get("content-type")?.startsWith("application/json") === true;
  const text = isJson ? await reply.text() : "";
  if (!isJson) left.abort();
  const codeOf = ({ error, message }) => error ?? message.split(":")[0];
  return { errors: reply.ok ? [] : [isJson ? codeOf(JSON.parse(text)) : reply.status], text };
}

/** A client with its connections, and the names in its requests. */
export class Scene {
  readonly topic: string;
  /** Has the dead letters of `queue`. */
  readonly letters: string;
  readonly namespace: string;
  readonly group: string;
  readonly queue: string;
  /** A group of Kafka's clients, and a transactional id. */
  readonly id: string;
  /** What earlier replies have given the client. */
  member = { memberId: "nobody", generation: 1 };
  producer = { producerId: 1, epoch: 0 };

  constructor(
    readonly actor: Actor,
    readonly url: string,
    readonly token: string,
    readonly kafka: KafkaClient,
    readonly operatorsKafka: KafkaClient,
    /** The newest version of each of Kafka's requests that is sent, by its key. */
    readonly versions: ReadonlyMap<number, number>,
  ) {
    const { name } = actor;
    [this.topic, this.letters, this.namespace] = [`${name}.in`, `${name}.dead`, `${name}.keys`];
    [this.group, this.queue, this.id] = [`${name}-group`, `${name}-queue`, `${name}-id`];
  }

  /** Sends a request as the operator, and returns the JSON of its reply. Throws if it fails. */
  async operate(method: string, path: string, body?: unknown) {
    const { errors, text } = await send(this.url, OPERATOR, method, path, body);
    if (errors.length > 0) throw new Error(`The operator's ${method} ${path} gets ${text}`);
    return JSON.parse(text);
  }

  /** Takes jobs as the operator, and returns their leases. */
  async leases(limit = 1): Promise<string[]> {
    const body = { topic: this.topic, group: this.queue, limit, lease_ms: 600_000 };
    const { messages } = await this.operate("POST", "/broker/lease", body);
    return messages.map(({ lease }: { lease: string }) => lease);
  }

  /** Creates records, a key, a group, a queue with dead jobs, and a schedule. */
  async furnish(): Promise<void> {
    const { topic, letters, namespace, group, queue } = this;
    for (const name of [topic, letters])
      await this.operate("POST", "/broker/topics", { name, partitions: 1 });
    await this.operate("POST", "/broker/txn", {
      produce: Array.from({ length: RECORDS }, (_, i) => ({ topic, key: `${i}`, value: { v: i } })),
      kv: [{ op: "put", key: `${namespace}/k`, value: "1" }],
    });
    await this.operate("POST", "/broker/commit", { topic, group, partition: 0, offset: 0 });
    const rules = { mode: "queue", dead_letter: letters };
    await this.operate("PUT", `/broker/groups/${topic}/${queue}`, rules);
    const reject = (await this.leases(DEAD_JOBS)).map((lease) => ({ lease }));
    await this.operate("POST", "/broker/settle", { topic, group: queue, reject });
    await this.operate("PUT", `/broker/topics/${topic}/schedules/daily`, SCHEDULE);
  }

  /** All that a client without `produce` cannot change. Dead jobs that come later are left out. */
  async stored() {
    const { topic, letters, namespace, queue } = this;
    const get = (path: string) => this.operate("GET", path);
    const { topics } = await get(`/broker/topics?prefix=${this.actor.name}.`);
    const jobs = `/broker/groups/${topic}/${queue}/jobs`;
    return {
      topics: topics.map((one: Record<string, unknown>) =>
        ["topic", "partitions", "retention", "settings"].map((field) => one[field]),
      ),
      records: (await get(`/broker/consume/${topic}/none/0?offset=0`)).messages,
      letters: (await get(`/broker/consume/${letters}/none/0?offset=0&limit=${DEAD_JOBS}`))
        .messages,
      keys: (await get(`/kv/${namespace}?values=1`)).keys,
      schedules: (await get(`/broker/topics/${topic}/schedules`)).schedules,
      dead: (await get(`${jobs}?state=dead&limit=${DEAD_JOBS}`)).jobs,
    };
  }
}
