// Compares the work queues of two binaries, which take turns: jobs per second from a full queue of each kind. Then measures
// cancellations at the far end of a backlog, on the built binary.
// Usage: bun bench/queues.ts [--against dist/ayder-0.6.0] [--jobs 40000] [--rounds 5]

import { join } from "node:path";
import { parseArgs } from "node:util";
import { temporaryDirectory } from "../test/support/disk/real-disk.ts";
import { startNode } from "../test/support/process/node.ts";
import { call } from "../test/support/process/node-client.ts";
import { median } from "./load/report.ts";

const { values } = parseArgs({
  options: {
    against: { type: "string", default: "dist/ayder-0.6.0" },
    jobs: { type: "string", default: "40000" },
    rounds: { type: "string", default: "5" },
  },
});
const KINDS = {
  plain: {},
  ordered: { order: "key" },
  coalescing: { order: "key", coalesce: true },
};
const WORKERS = 4;

interface Reply {
  readonly messages: readonly { readonly lease: string }[];
  readonly discarded: number;
}

async function ask(url: string, path: string, body: object, method = "POST"): Promise<Reply> {
  const reply = await call(url, path, { method, body: JSON.stringify(body) });
  if (!reply.ok) throw new Error(`${path}: ${await reply.text()}`);
  return (await reply.json()) as Reply;
}

/** Creates the queue `w` with `count` jobs of 100 bytes, each with its own key. Returns its topic. */
async function filled(
  url: string,
  settings: object,
  count: number,
  partitions = 8,
): Promise<string> {
  const name = crypto.randomUUID();
  await ask(url, "/broker/topics", { name, partitions });
  await ask(url, `/broker/groups/${name}/w`, { mode: "queue", ...settings }, "PUT");
  for (let from = 0; from < count; from += 1000) {
    const length = Math.min(1000, count - from);
    const records = Array.from({ length }, (_, i) => ({
      key: `k${from + i}`,
      value: "x".repeat(100),
    }));
    await ask(url, `/broker/topics/${name}/produce-batch`, { records });
  }
  return name;
}

async function jobsPerSecond(url: string, settings: object, limit: number): Promise<number> {
  const count = Number(values.jobs) / (limit === 1 ? 20 : 1);
  const topic = await filled(url, settings, count);
  const startMs = performance.now();
  let left = count;
  const work = async (): Promise<void> => {
    for (let ack: string[] = []; left > 0 || ack.length > 0; left -= ack.length) {
      const { messages } = await ask(url, "/broker/lease", { topic, group: "w", limit, ack });
      ack = messages.map(({ lease }) => lease);
    }
  };
  await Promise.all(Array.from({ length: WORKERS }, work));
  return (1000 * count) / (performance.now() - startMs);
}

/** Milliseconds that simultaneous cancellations take together. */
async function cancelMs(url: string, topic: string, jobs: readonly object[]): Promise<number> {
  const startMs = performance.now();
  const cancel = (job: object): Promise<Reply> =>
    ask(url, `/broker/groups/${topic}/w/discard`, job);
  const replies = await Promise.all(jobs.map(cancel));
  if (replies.some(({ discarded }) => discarded !== 1)) throw new Error("A job was not cancelled");
  return Math.round(performance.now() - startMs);
}

const { path, clean } = temporaryDirectory();
using _ = { [Symbol.dispose]: clean };
await using built = await startNode({ dataDir: join(path, "built") });
await using other = await startNode({ dataDir: join(path, "other"), program: [values.against] });
for (const [kind, settings] of Object.entries(KINDS))
  for (const limit of [1, 100]) {
    const rates = new Map([built, other].map((node) => [node, [] as number[]]));
    for (let round = 0; round < Number(values.rounds); round++)
      for (const node of round % 2 === 0 ? [built, other] : [other, built])
        rates.get(node)?.push(await jobsPerSecond(node.url, settings, limit));
    const [own = 0, its = 0] = Array.from(rates.values(), (all) => Math.round(median(all)));
    console.log(
      `${kind}, ${limit} per lease: ${own} against ${its} jobs/s, ratio ${(own / its).toFixed(2)}`,
    );
  }
const last = Array.from({ length: 50 }, (_, i) => ({ key: `k${99_950 + i}` }));
for (const [kind, settings] of Object.entries(KINDS)) {
  const ms = await cancelMs(built.url, await filled(built.url, settings, 100_000), last);
  console.log(`${kind}: 50 cancellations by key behind 100,000 jobs take ${ms} ms`);
}
const long = await filled(built.url, {}, 1_000_000, 1);
const ms = await cancelMs(built.url, long, [{ partition: 0, offset: 999_999 }]);
console.log(`One cancellation by offset behind a million jobs takes ${ms} ms`);
