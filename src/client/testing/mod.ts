// `ayder/testing`: starts a private node for the tests of an application. It runs on Node 20 and Bun, and only from the npm
// package, whose `ayder` command it starts. No node outlives the process that started it, and no data outlives its node.

import { join } from "node:path";
import { Ayder } from "../mod.ts";
import { KeptNode } from "./kept-node.ts";

/** How a node differs from the default. */
export interface TestNodeOptions {
  /** Settings by the names of their variables, such as `{ RF_AUTO_CREATE_TOPICS: 0 }`. The environment has no effect. */
  readonly settings?: Readonly<Record<string, string | number | boolean | undefined>> | undefined;
  /** The token of the client, and the node's only one unless RF_BEARER_TOKENS is set. Default: `dev`, with which Kafka's clients need no SASL. */
  readonly token?: string | undefined;
}

/** A running node. `await using` stops it. */
export interface TestNode extends AsyncDisposable {
  readonly client: Ayder;
  /** The HTTP address, such as `http://127.0.0.1:40123`. */
  readonly url: string;
  readonly token: string;
  /** The address for Kafka's clients, such as `127.0.0.1:40124`. */
  readonly kafka: string;
  /** Stops the node and deletes its data. Rejects with the cause if the node has failed. It may be called again. */
  stop(): Promise<void>;
}

/** Where the runtime lacks the symbol, compilers of `await using` look for this one. */
const ASYNC_DISPOSE: typeof Symbol.asyncDispose =
  Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");

/** Starts an empty node on free ports of 127.0.0.1, and resolves when it takes requests. Rejects with the cause if it cannot start. */
export async function startNode(options: TestNodeOptions = {}): Promise<TestNode> {
  const { settings = {}, token = "dev" } = options;
  const env: Record<string, string> = {
    RF_HTTP_ADDR: "127.0.0.1:0",
    RF_KAFKA_ADDR: "127.0.0.1:0",
    RF_BEARER_TOKENS: token,
    RF_GROUP_INITIAL_DELAY_MS: "0",
  };
  for (const [name, value] of Object.entries(settings))
    if (value !== undefined) env[name] = String(value);

  const node = new KeptNode(join(import.meta.dirname, "../npm/ayder"), env);
  const { url, kafka } = await node.started();
  const stop = (): Promise<void> => node.stop();
  const client = new Ayder({ nodes: [url], token });
  return { client, url, token, kafka, stop, [ASYNC_DISPOSE]: stop };
}
