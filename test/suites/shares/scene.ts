// Two teams on one node with a simulated disk, which serves HTTP and Kafka's protocol on loopback.

import { expect } from "bun:test";
import { silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import { HEARTBEAT, JOIN_GROUP, SYNC_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { OFFSET_COMMIT } from "../../../src/server/kafka/groups/offsets.ts";
import { KafkaListener } from "../../../src/server/kafka/mod.ts";
import { KafkaClient, only } from "../../support/kafka.ts";
import { subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";
import { type SimNodeOptions, simDisk } from "../../support/sim/node.ts";
import { type CallOptions, ContractClient } from "../http/client.ts";

/** The tokens, each named after its scope. The teams' topics are `a.t` and `b.t`, with 4 partitions each. */
const TOKENS =
  "dev,a@write=a.*,b@write=b.*,a-admin@admin=a.*,b-admin@admin=b.*,b-read@read=b.*,a-narrow@write=a.t";

/** What makes a node's limits small. */
export interface SceneOptions extends SimNodeOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly connectionsMax?: number;
}

/** One of the tables that all tokens share. */
export interface Row extends SceneOptions {
  /** The names of the tables that the fills use up. */
  readonly tables: readonly string[];
  /** By protocol: how team B fills them. It checks that B has met the limit. Requests that it leaves waiting end with the node. */
  readonly fills: Readonly<Record<string, (scene: Scene) => Promise<void>>>;
  /** What team A must still be able to do, besides producing, consuming, joining, committing and transacting. */
  readonly use?: (scene: Scene, round: number) => Promise<void>;
}

export type Scene = Awaited<ReturnType<typeof startScene>>;

async function startRun(disk: ReturnType<typeof simDisk>, given: SceneOptions) {
  const { env, connectionsMax = 1000, tuning, ...options } = given;
  const settings = { RF_BEARER_TOKENS: TOKENS, RF_KAFKA_ADDR: "127.0.0.1:0", ...env };
  const broker = { firstRebalanceMs: 0, ...tuning?.broker };
  const node = await startHttpNode(settings, silentLogger, undefined, {
    ...options,
    disk,
    tuning: { ...tuning, broker },
  });
  const listener = new KafkaListener(node.serving, node.serving.config.kafka!, {
    logger: silentLogger,
    connectionsMax: () => connectionsMax,
    die: (error) => {
      throw error;
    },
  });
  const { port } = await listener.start();
  const ticks = setInterval(() => listener.tick(), 20);
  const stop = async (): Promise<void> => {
    clearInterval(ticks);
    await listener.stop(true);
    await node.stop();
  };
  return { node, port, client: await ContractClient.connect(node.url), stop };
}

export async function startScene(options: SceneOptions = {}) {
  let run = await startRun(simDisk(), options);
  const clients: KafkaClient[] = [];
  const stop = (): Promise<void> => {
    for (const client of clients.splice(0)) client[Symbol.dispose]();
    return run.stop();
  };
  for (const name of ["a.t", "b.t"]) await run.client.topic(4, name);
  return {
    get node() {
      return run.node;
    },
    get port() {
      return run.port;
    },
    http: (token: string, method: string, path: string, body?: CallOptions["body"]) =>
      run.client.call(method, path, { token, body }),
    /** Opens a connection, which ends with the node. */
    async kafka(token: string): Promise<KafkaClient> {
      const client = await KafkaClient.connect(run.port, { token });
      clients.push(client);
      return client;
    },
    /** Kills the node, and starts it on its disk. */
    async restart(): Promise<void> {
      await stop();
      run = await startRun(run.node.disk.reopened(), options);
    },
    [Symbol.asyncDispose]: stop,
  };
}

/** A request to join a group as a consumer of some topics. In version 3 it needs no second half. */
export const joining = (group: string, topics: readonly string[], more = {}) => ({
  group,
  sessionMs: 600_000,
  rebalanceMs: 600_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: subscriptionOf(topics) }],
  ...more,
});

/** Joins a group as its only member, and completes the rebalance. */
export async function member(client: KafkaClient, request: ReturnType<typeof joining>) {
  const { error, generation, memberId, members } = await client.ask(JOIN_GROUP, request, 3);
  expect([error, members.length]).toEqual([0, 1]);
  const self = { group: request.group, generation, memberId };
  const assignments = [{ memberId, assignment: Buffer.from("mine") }];
  expect((await client.ask(SYNC_GROUP, { ...self, assignments }, 2)).error).toBe(0);
  return { self, beat: async (by = client) => (await by.ask(HEARTBEAT, self, 2)).error };
}

/** Commits a position in partition 0, and returns Kafka's error. */
export async function commit(
  client: KafkaClient,
  sender: object,
  name: string,
  more = {},
  version = 7,
) {
  const topics = [{ name, partitions: [{ partition: 0, nextOffset: 0, ...more }] }];
  const reply = await client.ask(OFFSET_COMMIT, { generation: -1, ...sender, topics }, version);
  return only(only(reply.topics).partitions).error;
}

/** Repeats a request until it is refused, and returns that answer. */
export async function untilRefused<T>(
  ask: (i: number) => Promise<T>,
  isRefused: (answer: T) => boolean,
): Promise<T> {
  for (let i = 0; i < 2000; i++) {
    const answer = await ask(i);
    if (isRefused(answer)) return answer;
  }
  throw new Error("Nothing is refused");
}
