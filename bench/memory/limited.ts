// A node that is shown a memory limit, and whose peak is watched from its start.

import { HOOKS } from "../../test/support/hooks.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../test/support/kafka.ts";
import { shownLimit, watchPeak } from "../../test/support/process/memory.ts";
import { type NodeOptions, spawnNode, waitUntil } from "../../test/support/process/node.ts";
import { call } from "../../test/support/process/node-client.ts";

/** The settings that the loads of `OWNERS` need. */
export const ENV = { ...KAFKA_ENV, RF_HOOKS: JSON.stringify(HOOKS), RF_WRITE_TIMEOUT_MS: "60000" };

export async function startLimited(mib: number, options: NodeOptions) {
  await using stack = new AsyncDisposableStack();
  const env = { ...ENV, ...options.env };
  const node = stack.use(spawnNode({ wrapper: shownLimit(mib * 2 ** 20), ...options, env }));
  const peak = stack.use(watchPeak(node.pid));
  const { url = "" } = await node.line("started");
  await waitUntil("it is ready", async () => (await call(url, "/ready")).ok || undefined, 600_000);
  const port = await kafkaPort(node);
  const kafka = stack.use(await KafkaClient.connect(port));
  const owned = stack.move();
  const connect = async () => owned.use(await KafkaClient.connect(port));
  return {
    node,
    peak,
    url,
    port,
    kafka,
    connect,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** The MiB of each owner in `ayder_memory_bytes` that has one. */
export async function mibByOwner(url: string): Promise<Record<string, number>> {
  const text = await (await call(url, "/metrics")).text();
  const series = [...text.matchAll(/^ayder_memory_bytes\{owner="(\w+)"\} (\S+)/gm)];
  const pairs = series.map(([, owner, bytes]) => [owner, Math.round(Number(bytes) / 2 ** 20)]);
  return Object.fromEntries(pairs.filter(([, mib]) => mib !== 0));
}
