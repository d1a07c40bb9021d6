// Workers of a work queue that die at any time, on a cluster whose leader is killed again and again: the effect of each job must
// exist exactly once. `JOBS=100000 KILLS=20 WORKERS=50` for a longer test.

import { expect, setDefaultTimeout, test } from "bun:test";
import { Prng } from "../../support/prng.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";
import { headersOf } from "../../support/process/node-client.ts";

const { JOBS = "3000", KILLS = "2", WORKERS = "12" } = process.env;
const jobs = Number(JOBS);
const TIMEOUT_MS = 120_000 + jobs * 20 + Number(KILLS) * 20_000;
setDefaultTimeout(TIMEOUT_MS);
/** Fraction of the message leases that a queue worker abandons, as if it had died. */
const DEATHS = 0.03;
const ASK_MS_MAX = 5000;

interface Reply {
  readonly status: number;
  // biome-ignore lint/suspicious/noExplicitAny: the assertions say what is in there.
  readonly json: any;
}

/** A test client that sends each request to whichever node of the cluster accepts it. */
class Caller {
  readonly #cluster: Cluster;
  #node = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Sends one request. Returns undefined if there was no reply, in which case the request's outcome is unknown. */
  async try(path: string, body: object, method = "POST"): Promise<Reply | undefined> {
    const { url } = this.#cluster.node(this.#node % 3);
    try {
      const reply = await fetch(`${url}${path}`, {
        method,
        headers: headersOf(url),
        body: JSON.stringify(body),
        redirect: "manual",
        signal: AbortSignal.timeout(ASK_MS_MAX),
      });
      if (reply.status === 307 || reply.status === 503) this.#node += 1;
      return { status: reply.status, json: await reply.json() };
    } catch {
      this.#node += 1;
      return undefined;
    }
  }

  /** Repeats an HTTP request to the node until it succeeds. */
  async must(path: string, body: object, method = "POST"): Promise<Reply["json"]> {
    for (;;) {
      const reply = await this.try(path, body, method);
      if (reply?.status === 200) return reply.json;
      await Bun.sleep(50);
    }
  }
}

test("the effect of each job exists exactly once, although workers and leaders die", async () => {
  await using cluster = await startCluster();
  await cluster.ready();
  const caller = new Caller(cluster);
  await caller.must("/broker/topics", { name: "jobs", partitions: 4 });
  await caller.must("/broker/topics", { name: "effects", partitions: 4 });
  const queue = { topic: "jobs", group: "g" };
  const settings = { mode: "queue", lease_ms: 2000, max_attempts: 1000, backoff_ms: [0] };
  await caller.must("/broker/groups/jobs/g", settings, "PUT");
  for (let from = 0; from < jobs; from += 1000) {
    const names = Array.from({ length: Math.min(1000, jobs - from) }, (_, i) => `job-${from + i}`);
    // A repeated transaction with the same idempotency key stores nothing.
    const produce = names.map((value) => ({ topic: "jobs", value }));
    await caller.must("/broker/txn", { idempotency_key: `${from}`, produce });
  }

  const counts = { done: 0, abandoned: 0, late: 0, unknown: 0 };
  const work = async (seed: number): Promise<void> => {
    const own = new Caller(cluster);
    const random = new Prng(seed);
    while (counts.done + counts.unknown < jobs || (await left()) > 0) {
      const leased = await own.try("/broker/lease", { ...queue, limit: 5, wait_ms: 500 });
      for (const { value, lease } of leased?.json.messages ?? []) {
        if (random.chance(DEATHS)) {
          counts.abandoned += 1;
          continue;
        }
        const reply = await own.try("/broker/txn", {
          produce: [{ topic: "effects", value }],
          settle: [{ ...queue, ack: [lease] }],
        });
        if (reply?.status === 200) counts.done += 1;
        else if (reply?.json.error === "lease_expired") counts.late += 1;
        else if (reply === undefined || reply.status === 504) counts.unknown += 1;
      }
    }
  };
  const left = async (): Promise<number> => {
    const { leader } = { leader: await cluster.leaderNow() };
    const reply = await leader?.ask("/broker/groups/jobs/g").catch(() => undefined);
    if (reply?.status !== 200) return 1;
    const { ready, leased, delayed } = (await reply.json()) as Record<string, number>;
    return (ready ?? 0) + (leased ?? 0) + (delayed ?? 0);
  };
  const workers = Promise.all(Array.from({ length: Number(WORKERS) }, (_, i) => work(i + 1)));
  for (let kill = 0; kill < Number(KILLS); kill++) {
    const target = ((kill + 1) * jobs) / (Number(KILLS) + 1);
    await cluster.until("some jobs are done", () => counts.done >= target, TIMEOUT_MS);
    const leader = await cluster.leader();
    await leader.kill();
    leader.start();
    await cluster.ready();
  }
  await workers;
  await cluster.ready();
  await cluster.same();

  const seen = new Map<string, number>();
  const url = cluster.node(0).url;
  let positions = "";
  for (;;) {
    const query = positions === "" ? "" : `&offsets=${positions}`;
    const reply = await fetch(`${url}/broker/consume/effects/reader?limit=1000${query}`, {
      headers: headersOf(url),
    });
    const { messages, next_offsets: next } = (await reply.json()) as Reply["json"];
    for (const { value } of messages) seen.set(value, (seen.get(value) ?? 0) + 1);
    if (messages.length === 0) break;
    positions = Object.entries(next)
      .map(([partition, offset]) => `${partition}:${offset}`)
      .join();
  }
  console.log(`${jobs} jobs: ${JSON.stringify(counts)}`);
  expect([...seen].filter(([, count]) => count !== 1)).toEqual([]);
  expect(seen.size).toBe(jobs);
});

test("leases, results and dead letters outlive a SIGKILL of all nodes at once", async () => {
  await using cluster = await startCluster();
  await cluster.ready();
  const caller = new Caller(cluster);
  const queue = { topic: "jobs", group: "g" };
  await caller.must("/broker/topics", { name: "jobs", partitions: 1 });
  const settings = { mode: "queue", max_attempts: 5, dead_letter: "jobs.dead" };
  await caller.must("/broker/groups/jobs/g", settings, "PUT");
  const produce = ["done", "bad", "held", "left", "new"].map((value) => ({ topic: "jobs", value }));
  await caller.must("/broker/txn", { idempotency_key: "jobs", produce });
  const lease = async (limit: number, leaseMs: number) =>
    (await caller.must("/broker/lease", { ...queue, limit, lease_ms: leaseMs, wait_ms: 5000 }))
      .messages;
  const [done, bad, held] = await lease(3, 600_000);
  const [left] = await lease(1, 100);
  expect(left.value).toBe("left");
  const settle = { ...queue, ack: [done.lease], reject: [{ lease: bad.lease, reason: "no" }] };
  await caller.must("/broker/settle", settle);

  await Promise.all(cluster.nodes.map((node) => node.kill()));
  for (const node of cluster.nodes) node.start();
  await cluster.ready();

  const rest = [...(await lease(10, 60_000))];
  // The retried message may still be in its backoff when the new message is delivered.
  if (rest.length < 2) rest.push(...(await lease(10, 60_000)));
  expect(Object.fromEntries(rest.map(({ value, attempt }) => [value, attempt]))).toEqual({
    left: 2,
    new: 1,
  });
  const leases = [held, ...rest].map((message) => message.lease);
  const { results } = await caller.must("/broker/settle", { ...queue, ack: leases });
  expect(results.map(({ outcome }: { outcome: string }) => outcome)).toEqual([
    "acked",
    "acked",
    "acked",
  ]);
  const leader = await cluster.leader();
  const status = await (await leader.ask("/broker/groups/jobs/g")).json();
  expect(status).toMatchObject({ ready: 0, leased: 0, delayed: 0, dead: 1, trouble: null });
  const dead = await (await leader.ask("/broker/consume/jobs.dead/reader")).json();
  expect(dead).toMatchObject({ count: 1, messages: [{ value: "bad" }] });
  await cluster.same();
});
