// The connections to a node that has, or will have, the data of a release, and the settings of every such node.

import { expect } from "bun:test";
import { KafkaClient } from "../support/kafka.ts";
import { SMALL_SEGMENTS } from "../support/process/node.ts";

export const HOUR_MS = 3_600_000;
export const HOOK_SECRET = "the-secret-of-the-hook";
/** It may write only two topics. */
export const SCOPED_TOKEN = "token-with-a-scope";

export const SETTINGS: Readonly<Record<string, string>> = {
  ...SMALL_SEGMENTS,
  RF_KAFKA_ADDR: "127.0.0.1:0",
  RF_BEARER_TOKENS: `dev,${SCOPED_TOKEN}@write=early.scopedTransactions+late.scopedTransactions`,
  RF_HOOKS: JSON.stringify({ github: { topic: "hooked", scheme: "github", secret: HOOK_SECRET } }),
};

/** A node's addresses. Releases before 0.3.0 have no port for Kafka. */
export interface Address {
  readonly url: string;
  readonly kafkaPort?: number | undefined;
}

interface Options {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The members of an object that have these names. */
export const pick = (from: object, ...names: readonly string[]) =>
  Object.fromEntries(Object.entries(from).filter(([name]) => names.includes(name)));

export const isSince = (version: string, first: string): boolean =>
  Bun.semver.order(version, first) >= 0;

export class Session implements Disposable {
  readonly #address: Address;
  readonly #version: string;
  readonly #clients = new DisposableStack();

  /** @param version The release whose data the node has, whichever program runs it. */
  constructor(address: Address, version: string) {
    this.#address = address;
    this.#version = version;
  }

  /** Whether the data is of this release or a later one. */
  since(first: string): boolean {
    return isSince(this.#version, first);
  }

  /** Sends a GET, or a POST if there is a body. A plain object goes as JSON. */
  send(path: string, body?: object | string, { method = "POST", headers }: Options = {}) {
    const { url } = this.#address;
    const isJson = typeof body === "object" && !(body instanceof Uint8Array);
    return fetch(`${url}${path}`, {
      headers: { authorization: "Bearer dev", ...headers },
      ...(body !== undefined && { method, body: isJson ? JSON.stringify(body) : body }),
    });
  }

  /** Like `send`, for a request that must succeed. Returns its JSON. */
  async ask(...request: Parameters<Session["send"]>) {
    const reply = await this.send(...request);
    const text = await reply.text();
    expect(reply.status, `${request[0]}: ${text}`).toBe(200);
    return JSON.parse(text);
  }

  put(path: string, body: object | string) {
    return this.ask(path, body, { method: "PUT" });
  }

  delete(path: string) {
    return this.ask(path, "", { method: "DELETE" });
  }

  /** Every field of the records of a partition. */
  async records(topic: string, partition = 0) {
    const records = [];
    for (let offset = 0; ; ) {
      const query = `offset=${offset}&limit=1000&encoding=b64`;
      const page = await this.ask(`/broker/consume/${topic}/reader/${partition}?${query}`);
      records.push(...page.messages);
      if (!page.truncated) return records;
      offset = page.next_offset;
    }
  }

  /** A new connection to the Kafka listener. */
  async kafka(token = "dev"): Promise<KafkaClient> {
    const { url, kafkaPort = 0 } = this.#address;
    const host = new URL(url).hostname;
    return this.#clients.use(await KafkaClient.connect(kafkaPort, { host, token }));
  }

  [Symbol.dispose](): void {
    this.#clients.dispose();
  }
}
