// Compares a node that has one HTTP thread with a node that has none: the rate of single records, and the main
// thread's CPU time for the requests of consumers and workers.

import { threadMs } from "../load/proc.ts";
import { createTopic, type RunningServer, startAyder } from "../load/servers.ts";
import {
  byTurns,
  call,
  IN_FLIGHT,
  type Measure,
  type Row,
  rateOf,
  rowOf,
  type Settings,
  TARGET,
  UNITS,
} from "./turns.ts";

/** No run reaches these limits, so the node counts every request and refuses none. */
const TOKENS = {
  "a token with a rate limit": `${TARGET.token}@1000000:1000000:1000000000`,
  "a plain token": TARGET.token,
};
/** A turn has a fixed number of requests, because each settle needs a lease before it. */
const REQUESTS_PER_SECOND = 10_000;
const KINDS = ["commit", "lease", "settle"] as const;
const QUEUE = { topic: TARGET.topic, group: "workers" };

export const limit: Measure = async (settings) => {
  const rows: Row[] = [];
  for (const [name, token] of Object.entries(TOKENS)) {
    await using threaded = await startWith(settings, 1, token);
    await using plain = await startWith(settings, 0, token);
    const { own, other } = await byTurns(
      { own: () => rateOf(threaded.url, settings), other: () => rateOf(plain.url, settings) },
      settings.rounds,
    );
    const measure = `Single records with an HTTP thread ÷ without, for ${name}`;
    rows.push(rowOf(measure, UNITS.rate, own, other));
  }
  return rows;
};

export const threads: Measure = async (settings) => {
  await using threaded = await startWith(settings, 1);
  await using plain = await startWith(settings, 0);
  const queue = { mode: "queue", lease_ms: 600_000 };
  for (const { url } of [threaded, plain])
    await call(`${url}/broker/groups/${QUEUE.topic}/${QUEUE.group}`, queue, "PUT");
  const count = Math.ceil(REQUESTS_PER_SECOND * settings.seconds);
  const { own, other } = await byTurns(
    { own: consumerTurns(threaded, count), other: consumerTurns(plain, count) },
    settings.rounds,
  );
  return KINDS.map((kind) =>
    rowOf(
      `Main thread's CPU time per ${kind} with an HTTP thread ÷ without`,
      UNITS.microseconds,
      own.map((turn) => turn[kind]),
      other.map((turn) => turn[kind]),
    ),
  );
};

async function startWith(
  { binary }: Settings,
  httpThreads: number,
  token = TARGET.token,
): Promise<RunningServer> {
  const node = await startAyder(binary, {
    RF_HTTP_THREADS: String(httpThreads),
    RF_HTTP_THREADS_FROM: "0",
    RF_HTTP_ADDR: "127.0.0.1",
    RF_BEARER_TOKENS: token,
  });
  await createTopic(node.url, TARGET);
  return node;
}

/** Each turn writes `count` records, and then commits, leases and settles them one by one. */
function consumerTurns(
  { url, pid }: RunningServer,
  count: number,
): () => Promise<Record<(typeof KINDS)[number], number>> {
  const { topic, partition } = TARGET;
  let offset = 0;
  const microsecondsOf = async (request: (i: number) => Promise<unknown>): Promise<number> => {
    const beforeMs = threadMs(pid);
    let next = 0;
    const client = async (): Promise<void> => {
      while (next < count) await request(next++);
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, client));
    return ((threadMs(pid) - beforeMs) * 1000) / count;
  };
  return async () => {
    for (let left = count; left > 0; left -= 1000) {
      const lines = `${"x".repeat(64)}\n`.repeat(Math.min(left, 1000));
      await call(`${url}/broker/topics/${topic}/produce-ndjson?partition=${partition}`, lines);
    }
    const commit = await microsecondsOf((i) => {
      const group = `readers-${i % IN_FLIGHT}`;
      return call(`${url}/broker/commit`, { topic, group, partition, offset: offset++ });
    });
    const leases: string[] = [];
    const lease = await microsecondsOf(async () => {
      const reply = await call(`${url}/broker/lease`, { ...QUEUE, limit: 1, wait_ms: 5000 });
      const [message] = (reply as { messages: { lease: string }[] }).messages;
      if (message === undefined) throw new Error("The queue handed out no message");
      leases.push(message.lease);
    });
    const settle = await microsecondsOf(async (i) => {
      const reply = await call(`${url}/broker/settle`, { ...QUEUE, ack: [leases[i]] });
      const text = JSON.stringify(reply);
      if (!text.includes('"acked"')) throw new Error(`The queue did not settle a message: ${text}`);
    });
    return { commit, lease, settle };
  };
}
