// How the benchmark of availability starts Ayder and etcd with their defaults, asks a node for its state, and writes to it.

import { createTopic } from "../load/servers.ts";

const ASK_MS_MAX = 5000;
const REDIRECTS_MAX = 5;
const TOKEN = "dev";
const AUTHORIZED = { authorization: `Bearer ${TOKEN}` };
const WRITTEN_TOPIC = "events";
/** The topic that kcat fills. */
export const LOADED_TOPIC = "loaded";

/** A node's name, directory and addresses. */
export interface Place {
  readonly name: string;
  readonly dataDir: string;
  readonly url: string;
  readonly peerAddress: string;
  readonly kafkaAddress: string;
}

/** A system under measurement. */
export interface System {
  readonly name: string;
  readonly program: string;
  readonly hasKafka: boolean;
  /** Answers with 200 when a node serves. */
  readonly readyPath: string;
  launch(place: Place, all: readonly Place[]): { args: string[]; env: Record<string, string> };
  state(url: string): Promise<{ readonly isLeader: boolean; readonly term: number }>;
  prepare?(leaderUrl: string): Promise<void>;
  /** Sends one small write, and returns its status. It follows redirects, and repeats nothing. */
  write(url: string, signal: AbortSignal): Promise<number>;
}

/** Sends a request on a connection of its own, as curl does. `fetch` would repeat a request whose reused connection is closed. */
export const ask = (url: string, init: RequestInit = {}): Promise<Response> =>
  fetch(url, {
    keepalive: false,
    redirect: "manual",
    signal: AbortSignal.timeout(ASK_MS_MAX),
    ...init,
  });

/** @param writes What a follower does with a write: `redirect` or `forward`. */
export const ayderSystem = (name: string, program: string, writes: string): System => ({
  name,
  program,
  hasKafka: true,
  readyPath: "/ready",
  launch: (place, all) => ({
    args: ["--http", new URL(place.url).host, "--data", place.dataDir],
    env: {
      RF_HA_ENABLED: "1",
      RF_HA_NODE_ID: place.name,
      RF_HA_NODES: all.map((one) => `${one.name}:${one.peerAddress}:100`).join(","),
      RF_HA_WRITES: writes,
      RF_KAFKA_ADDR: place.kafkaAddress,
    },
  }),
  async state(url) {
    const text = await (await ask(`${url}/metrics_ha`, { headers: AUTHORIZED })).text();
    const term = /^ramforge_ha_term (\d+)$/m.exec(text)?.[1];
    if (term === undefined) throw new Error(`${url} shows no term`);
    return { isLeader: /^ramforge_ha_role 0$/m.test(text), term: Number(term) };
  },
  async prepare(url) {
    for (const topic of [WRITTEN_TOPIC, LOADED_TOPIC])
      await createTopic(url, { topic, token: TOKEN });
  },
  write: (url, signal) =>
    post(`${url}/broker/topics/${WRITTEN_TOPIC}/produce`, {
      headers: AUTHORIZED,
      body: "value",
      signal,
    }),
});

/** etcd, over its HTTP gateway. Its followers always forward. */
export const ETCD_SYSTEM: System = {
  name: "etcd",
  program: "etcd",
  hasKafka: false,
  readyPath: "/health",
  launch: ({ name, dataDir, url, peerAddress }, all) => ({
    args: [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=http://${peerAddress}`,
      `--initial-advertise-peer-urls=http://${peerAddress}`,
      `--initial-cluster=${all.map((one) => `${one.name}=http://${one.peerAddress}`).join(",")}`,
    ],
    env: {},
  }),
  async state(url) {
    const reply = await ask(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
    const { header, leader, raftTerm } = (await reply.json()) as {
      readonly header: { readonly member_id: string };
      readonly leader?: string;
      readonly raftTerm: string;
    };
    return { isLeader: header.member_id === leader, term: Number(raftTerm) };
  },
  write: (url, signal) =>
    post(`${url}/v3/kv/put`, {
      body: JSON.stringify({ key: btoa("key"), value: btoa("value") }),
      signal,
    }),
};

async function post(
  url: string,
  init: RequestInit,
  redirectsLeft = REDIRECTS_MAX,
): Promise<number> {
  const reply = await ask(url, { ...init, method: "POST" });
  await reply.arrayBuffer();
  const location = reply.headers.get("location");
  if (reply.status !== 307 || location === null || redirectsLeft === 0) return reply.status;
  return post(location, init, redirectsLeft - 1);
}
