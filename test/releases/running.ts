// Starts a process on the data of a release, with a session.

import { kafkaPort } from "../support/kafka.ts";
import { type NodeOptions, startNode } from "../support/process/node.ts";
import { isSince, SETTINGS, Session } from "./session.ts";

export async function startOn(version: string, options: NodeOptions) {
  await using stack = new AsyncDisposableStack();
  const hasKafka = isSince(version, "0.3.0");
  // Earlier releases refuse the scope of the token for Kafka.
  const tokens = hasKafka ? {} : { RF_BEARER_TOKENS: "dev" };
  const env = { ...SETTINGS, ...tokens, RF_HTTP_ADDR: "127.0.0.1:0", ...options.env };
  const process = stack.use(await startNode({ ...options, env }));
  const port = hasKafka ? await kafkaPort(process) : undefined;
  const session = stack.use(new Session({ url: process.url, kafkaPort: port }, version));
  const owned = stack.move();
  return { ...process, session, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
