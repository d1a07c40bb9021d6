// Typical uses of a node, as clients that never stop: sessions, locks, counters, documents, logs, tenants, job queues,
// replays, many partitions, a quiet topic beside a busy one. Each call of `act` is one small step of such a use.

import { gzipSync } from "node:zlib";
import type { Prng } from "../prng.ts";

/** Sends a request to the cluster's leader. Returns undefined if the request's outcome is unknown. */
export type Ask = (
  method: string,
  path: string,
  body?: string | Uint8Array,
  headers?: Readonly<Record<string, string>>,
) => Promise<{ readonly status: number; readonly text: string } | undefined>;

/** A test workload that imitates a typical use of a node, such as sessions, locks or job queues. */
export interface Workload {
  readonly name: string;
  /** Creates the data that the workload's clients need. */
  prepare?(ask: Ask): Promise<void>;
  /** Runs one step of one of the workload's clients. */
  act(ask: Ask, random: Prng, number: number): Promise<void>;
  /** Milliseconds after which all keys of the workload must have expired; undefined if they never expire. */
  readonly expiresMs?: number;
}

const json = (value: unknown): string => JSON.stringify(value);
const noise = (bytes: number): string => "x".repeat(bytes);

const sessions: Workload = {
  name: "sessions",
  expiresMs: 2000,
  async act(ask, random) {
    // Clients renew their session keys shortly before or after the keys expire.
    const path = `/kv/sessions/user-${random.below(2000)}`;
    if (random.chance(0.3)) await ask("GET", path);
    else await ask("PUT", `${path}?ttl_ms=${100 + random.below(1500)}`, noise(200));
  },
};

const locks: Workload = {
  name: "locks",
  async act(ask, _random, number) {
    const path = `/kv/locks/job-${number}`;
    await ask("PUT", `${path}?cas=0`, "me");
    await ask("DELETE", path);
  },
};

const limiter: Workload = {
  name: "rate limiter",
  async prepare(ask) {
    // Fill the key-value store with additional keys that no client uses.
    for (let i = 0; i < 20; i++) {
      const kv = Array.from({ length: 500 }, (_, j) => ({
        op: "put",
        key: `users/${i * 500 + j}`,
        value: noise(50),
      }));
      await ask("POST", "/broker/txn", json({ kv }));
    }
  },
  async act(ask, random) {
    const path = `/kv/limits/ip-${random.below(300)}`;
    const seen = await ask("GET", path);
    if (seen === undefined) return;
    const { value = "", cas = 0 } = seen.status === 200 ? JSON.parse(seen.text) : {};
    const count = Number(atob(value)) + 1;
    await ask("PUT", `${path}?cas=${cas}&ttl_ms=1000`, String(count));
  },
};

const documents: Workload = {
  name: "documents",
  async act(ask, random) {
    const path = `/kv/documents/${random.below(300)}`;
    if (random.chance(0.1)) await ask("DELETE", path);
    else await ask("PUT", path, noise(1 << (4 + random.below(11))));
  },
};

const shipper: Workload = {
  name: "log shipper",
  async prepare(ask) {
    const retention = { max_bytes: 2_000_000 };
    await ask("POST", "/broker/topics", json({ name: "logs", partitions: 4, retention }));
  },
  async act(ask, random, number) {
    const partition = number % 4;
    const lines = Array.from({ length: 100 }, (_, i) => json({ number, i, text: noise(100) }));
    const body = gzipSync(lines.join("\n"));
    const path = `/broker/topics/logs/produce-ndjson?partition=${partition}`;
    await ask("POST", path, body, { "content-encoding": "gzip" });
    if (!random.chance(0.5)) return;
    const page = await ask("GET", `/broker/consume/logs/indexer/${partition}?limit=1000`);
    const { count = 0, next_offset = 0 } = page?.status === 200 ? JSON.parse(page.text) : {};
    const commit = { topic: "logs", group: "indexer", partition, offset: next_offset - 1 };
    if (count > 0) await ask("POST", "/broker/commit", json(commit));
  },
};

const tenants: Workload = {
  name: "tenants",
  expiresMs: 2000,
  async act(ask, random) {
    const tenant = random.below(200);
    await ask("PUT", `/kv/tenant-${tenant}/s-${random.below(50)}?ttl_ms=800`, noise(100));
  },
};

const jobs: Workload = {
  name: "jobs",
  async act(ask, _random, number) {
    await ask("POST", "/broker/topics/jobs/produce?partition=0", json({ job: number }));
    const page = await ask("GET", "/broker/consume/jobs/workers/0?limit=1");
    const [job] = page?.status === 200 ? JSON.parse(page.text).messages : [];
    if (job === undefined) return;
    const commit = [{ topic: "jobs", group: "workers", partition: 0, offset: job.offset }];
    const kv = [{ op: "put", key: `results/${job.offset % 500}`, value: "done" }];
    await ask(
      "POST",
      "/broker/txn",
      json({ commit, kv, produce: [{ topic: "done", value: "1" }] }),
    );
  },
};

const REPLAY_BATCHES = 20;
const replay: Workload = {
  name: "replay",
  async prepare(ask) {
    await ask("POST", "/broker/topics", json({ name: "history", partitions: 1 }));
    const lines = Array.from({ length: 10_000 }, (_, i) => json({ i, text: noise(80) })).join("\n");
    for (let i = 0; i < REPLAY_BATCHES; i++)
      await ask("POST", "/broker/topics/history/produce-ndjson?partition=0", lines);
  },
  async act(ask, random) {
    if (random.chance(0.5)) {
      await ask("POST", "/broker/topics/history/produce?partition=0", noise(200));
      return;
    }
    const offset = random.below(REPLAY_BATCHES * 10_000);
    await ask("GET", `/broker/consume/history/reader/0?offset=${offset}&limit=1000&encoding=b64`);
  },
};

const PARTITIONS = 250;
const partitions: Workload = {
  name: "partitions",
  async prepare(ask) {
    for (let i = 0; i < 4; i++) {
      const retention = { ttl_ms: 1500 };
      await ask(
        "POST",
        "/broker/topics",
        json({ name: `p${i}`, partitions: PARTITIONS, retention }),
      );
    }
  },
  async act(ask, random) {
    const topic = `p${random.below(4)}`;
    const first = random.below(PARTITIONS - 20);
    const produce = Array.from({ length: 20 }, (_, i) => ({
      topic,
      partition: first + i,
      value: noise(100),
    }));
    await ask("POST", "/broker/txn", json({ produce }));
  },
};

/** A few jobs with much other data between them. The workload test measures what it costs to read them. */
const quiet: Workload = {
  name: "quiet",
  async prepare(ask) {
    await ask("POST", "/broker/topics", json({ name: "quiet", partitions: 8 }));
  },
  async act(ask, _random, number) {
    await ask("POST", "/broker/topics/quiet/produce", json({ job: number }));
    await ask("POST", "/broker/topics/busy/produce?partition=0", noise(900_000));
    await Bun.sleep(200);
  },
};

export const WORKLOADS: readonly Workload[] = [
  sessions,
  locks,
  limiter,
  documents,
  shipper,
  tenants,
  jobs,
  replay,
  partitions,
  quiet,
];
