// Every kind of request that waits, over both protocols, against everything that can be replaced during its wait.

import { expect, test } from "bun:test";
import { DELETE_RECORDS } from "../../../../src/server/kafka/admin/records.ts";
import type { ConnectionCall } from "../../../../src/server/kafka/api.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../../src/server/kafka/fetch.ts";
import { LIST_OFFSETS } from "../../../../src/server/kafka/list-offsets.ts";
import { outcomeOf } from "../../../../src/server/serving/pinned-topic.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { ADMIN_GRANT } from "../../../support/grant.ts";
import { decodeBatches } from "../../../support/kafka-batch.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

/** The listeners of a simulated cluster's leader. Topic `t` has two records, a group `g` and a queue `q`. Topic `u` has one. */
async function startScene() {
  const node = await startHttpNode();
  const { serving } = node;
  // Broken connections may take longer than an election to return. A node then rightly sends its readers away.
  const cluster = SimCluster.ready({ outlastsPartitions: true });
  const leader = cluster.leader();
  const { broker } = leader;
  serving.liveBroker = broker;
  const fill = (name: string, ...values: string[]): void => {
    const id = cluster.topic(name);
    for (const value of values) cluster.produce(id, `{"v":"${value}"}`);
  };
  fill("t", "old", "old");
  fill("u", "other");
  const turns = setInterval(() => cluster.pass(2), 1);
  const client = await ContractClient.connect(node.url);
  await client.post("/broker/groups/t/g/reset", { to: "earliest" });
  await client.call("PUT", "/broker/groups/t/q", { body: '{"mode":"queue"}' });
  const left = new AbortController();
  const call = {
    serving,
    get broker() {
      return serving.broker;
    },
    grant: ADMIN_GRANT,
    signal: left.signal,
    keep: () => true,
    renewGrant: () => undefined,
  } as unknown as ConnectionCall;
  const stop = async (): Promise<void> => {
    await node.stop();
    clearInterval(turns);
  };
  const { url } = node;
  return { url, serving, cluster, leader, broker, client, call, fill, [Symbol.asyncDispose]: stop };
}

type Scene = Awaited<ReturnType<typeof startScene>>;

/** Outlasts a change on a busy machine: a poll that wakes in the middle of one, with its time over, rightly gets nothing. */
const WAIT_MS = 2000;

const CHANGES: Readonly<Record<string, (scene: Scene) => void>> = {
  "a re-sync": ({ serving }) => {
    serving.liveBroker = undefined;
  },
  "a re-created topic": ({ cluster, broker, fill }) => {
    cluster.good(broker.deletions.deleteTopic(broker.topic("t")!));
    fill("t", "new");
  },
  "a lead that is lost and regained": ({ cluster, leader }) => {
    cluster.isolate(leader);
    cluster.until(() => !leader.replica.isLeading);
    cluster.heal();
    cluster.settle();
    if (cluster.leader() !== leader)
      cluster.good(cluster.leader().broker.handOver.request(leader.id));
    cluster.until(() => leader.broker.writeGate() === undefined);
  },
};

/** Where a request waits: for its turn to read, for the disk, for records, or for its entry in the log. */
type Wait = "turn" | "disk" | "poll" | "log";

/** Lets `change` happen during the first wait of this kind. */
function during({ serving, broker }: Scene, wait: Wait, change: () => void): Promise<void> {
  const done = Promise.withResolvers<void>();
  // Only the reads of listeners wait: the broker's own services keep the original.
  const { records } = broker;
  broker.records = new Proxy({}, { get: (own, name) => own[name] ?? records[name].bind(records) });
  const [owner, ...methods] = {
    turn: [serving.reading, "run"],
    disk: [broker.records, "read", "readSet"],
    poll: [serving.longPolls, "countPoll"],
    log: [serving.deadlines, "bound"],
  }[wait] as [Record<string, (...all: unknown[]) => unknown>, ...string[]];
  const originals = Object.fromEntries(methods.map((name) => [name, owner[name]!.bind(owner)]));
  for (const [name, original] of Object.entries(originals))
    owner[name] = (...all) => {
      Object.assign(owner, originals);
      const changed = Promise.resolve().then(change).then(done.resolve, done.reject);
      return wait === "turn" || wait === "disk"
        ? changed.then(() => original(...all))
        : original(...all);
    };
  return done.promise;
}

// biome-ignore lint/suspicious/noExplicitAny: the JSON of a reply
type Summary = (json: any) => unknown;
type Ask = (scene: Scene) => Promise<unknown>;

const http =
  (path: string, summary: Summary, body?: object): Ask =>
  async ({ client }) => {
    const { json } = await (body === undefined ? client.get(path) : client.post(path, body));
    return json.error ?? summary(json);
  };

const valuesIn = (text: string): string => text.match(/old|new/g)?.join() ?? "";
const values: Summary = (json) => valuesIn(JSON.stringify(json.messages ?? json.message ?? json));
const sql = (more = {}): Ask =>
  http("/broker/sql", values, { sql: "select value from t", ...more });
const query = (more = {}): Ask =>
  http("/broker/query", values, {
    source: { topic: "t", ...more },
    transform: { left_fields: ["v"], emit_rows: 9 },
  });

/** The values of a tail up to its second record, or the reason of its end. */
const tail =
  (parameters: string): Ask =>
  async ({ url }) => {
    const headers = { authorization: "Bearer dev", accept: "text/event-stream" };
    const reply = await fetch(`${url}/broker/tail/t/0?${parameters}`, { headers });
    let text = "";
    for await (const piece of reply.body ?? []) {
      text += Buffer.from(piece).toString();
      if (valuesIn(text) !== "") break;
    }
    return /"reason":"(\w+)"/.exec(text)?.[1] ?? valuesIn(text);
  };

const nameOf = (error: number | undefined): string | undefined =>
  Object.entries(CODE).find(([, code]) => code === error && code !== CODE.none)?.[0];

/** The listener closes the connection of a request that needs the broker again while there is none. */
const CLOSED = "closed";

const kafka =
  (api: { handle(request: never, call: never): unknown }, request: object, summary: Summary): Ask =>
  async ({ call }) => {
    const reply = await outcomeOf(api.handle(request as never, call as never));
    if (!reply.ok) return CLOSED;
    const { topics } = reply.value;
    const part = topics[0].partitions?.[0] ?? topics[0];
    return nameOf(part.error) ?? summary(part);
  };

const inTopic = (partition: object) => ({
  topics: [{ name: "t", partitions: [{ index: 0, ...partition }] }],
});

const kafkaFetch = (offset: number, minBytes = 1): Ask =>
  kafka(
    FETCH,
    {
      sessionId: 0,
      waitMs: WAIT_MS,
      minBytes,
      maxBytes: 999,
      ...inTopic({ offset, maxBytes: 999 }),
    },
    ({ records = new Uint8Array(0) }) =>
      decodeBatches(records).length === 0 ? "" : valuesIn(Buffer.from(records).toString()),
  );

const [OLD, NEW] = ["old,old", "new"];
const REFUSED = ["not_ready", "topic_not_found"] as const;
const KAFKA_REFUSED = ["notLeader", "unknownTopicOrPartition"] as const;
const CONSUME = "/broker/consume/t/g/0";
const lags: Summary = ({ groups }) => groups.map(({ lag }: { lag: number }) => lag).join();
const lease = (more = {}): Ask =>
  http("/broker/lease", values, { topic: "t", group: "q", limit: 2, ...more });
const leaseAgain: Ask = async (scene) => {
  // The first lease takes all messages without a long poll's wait, so that the second one has to wait.
  const request = { topic: "t", group: "q", limit: 2, leaseMs: 600_000, isWaiting: false };
  await scene.broker.queues.lease(request).leased;
  return lease({ wait_ms: WAIT_MS })(scene);
};

/** What each request is answered, in the order of `CHANGES`. */
const TABLE: readonly [name: string, waits: Wait[], ask: Ask, ...answers: unknown[]][] = [
  ["a statement", ["turn", "disk"], sql(), ...REFUSED, OLD],
  ["a statement since a time", ["turn"], sql({ since_ms: 1 }), ...REFUSED, OLD],
  ["a statement with a limit", ["turn"], sql({ records_max: 1 }), ...REFUSED, "old"],
  ["a query", ["turn", "disk"], query(), ...REFUSED, OLD],
  ["a query since a time", ["turn"], query({ since_ms: 1 }), ...REFUSED, OLD],
  ["a page", ["turn", "disk"], http("/broker/topics/t/messages", values), ...REFUSED, OLD],
  [
    "a page from a time",
    ["turn"],
    http("/broker/topics/t/messages?order=oldest&time=1h", values),
    ...REFUSED,
    OLD,
  ],
  ["a message", ["turn", "disk"], http("/broker/topics/t/messages/0/1", values), ...REFUSED, "old"],
  ["a group", ["turn", "disk"], http("/broker/groups/t/g", ({ lag }) => lag), ...REFUSED, 2],
  ["the list of groups", ["turn"], http("/broker/groups?queues=0", lags), "not_ready", "", "2"],
  [
    "the list of topics",
    ["turn"],
    http("/broker/topics?brief=1", ({ topics }) => topics.at(-1).records),
    "not_ready",
    1,
    1,
  ],
  [
    "a reset to a time",
    ["turn"],
    http("/broker/groups/t/g/reset", ({ ok }) => ok, { to: { time_ms: 1 } }),
    ...REFUSED,
    true,
  ],
  ["a consume", ["turn", "disk"], http(CONSUME, values), "not_ready", NEW, OLD],
  [
    "a consume since a time",
    ["turn"],
    http(`${CONSUME}?since_ms=1`, values),
    "not_ready",
    NEW,
    OLD,
  ],
  [
    "a member's page",
    ["log"],
    http("/broker/consume/t/g?member=w", values),
    "not_ready",
    "",
    "not_leader",
  ],
  [
    "a long poll",
    ["poll"],
    http(`${CONSUME}?offset=2&wait_ms=${WAIT_MS}`, values),
    "not_ready",
    NEW,
    "",
  ],
  ["a tail", ["turn", "disk"], tail("offset=0"), "not_ready", "topic_deleted", OLD],
  ["a tail since a time", ["turn"], tail("since_ms=1"), "not_ready", NEW, OLD],
  ["a lease", ["disk"], lease(), "", "", OLD],
  ["a waiting lease", ["poll"], leaseAgain, "", "not_found", "not_ready"],
  [
    "a commit",
    ["log"],
    http("/broker/commit", ({ ok }) => ok, { topic: "t", group: "g", partition: 0, offset: 1 }),
    true,
    true,
    "timeout",
  ],
  ["Fetch", ["turn", "disk"], kafkaFetch(0), ...KAFKA_REFUSED, OLD],
  [
    "a Fetch that counts bytes",
    ["turn", "disk"],
    kafkaFetch(0, 500),
    CLOSED,
    "unknownTopicOrPartition",
    OLD,
  ],
  ["a waiting Fetch", ["poll"], kafkaFetch(2), CLOSED, "unknownTopicOrPartition", ""],
  [
    "ListOffsets",
    ["turn", "disk"],
    kafka(LIST_OFFSETS, inTopic({ timeMs: 1 }), ({ offset }) => offset),
    ...KAFKA_REFUSED,
    0,
  ],
  [
    "DeleteRecords",
    ["log"],
    kafka(DELETE_RECORDS, inTopic({ offset: 1 }), ({ startOffset }) => startOffset),
    1,
    1,
    "requestTimedOut",
  ],
];

for (const [name, waits, ask, ...answers] of TABLE)
  for (const wait of waits)
    for (const [i, [what, change]] of Object.entries(CHANGES).entries())
      test(`${name} that waits for the ${wait} during ${what} gets ${JSON.stringify(answers[i])}`, async () => {
        await using scene = await startScene();
        const changed = during(scene, wait, () => change(scene));

        const [answer] = await Promise.all([ask(scene), changed]);

        expect(answer).toEqual(answers[i]);
        expect(scene.serving.longPolls.polls).toBe(0);
      });

test("a waiting Fetch that wakes only when its topic's successor has records gets none of them", async () => {
  await using scene = await startScene();
  const { serving, cluster, broker, fill } = scene;
  serving.longPolls.wait = async () => {
    cluster.good(broker.deletions.deleteTopic(broker.topic("t")!));
    fill("t", "new", "new", "new");
    return { ok: true, value: undefined };
  };

  expect(await kafkaFetch(2)(scene)).toBe("unknownTopicOrPartition");
});

test("a Fetch that has waited leaves no listener on its connection, and no reader in the broker", async () => {
  await using scene = await startScene();
  const listeners = new Set<unknown>();
  let added = 0;
  const signal = {
    aborted: false,
    addEventListener: (_: string, listener: unknown) => {
      added += 1;
      listeners.add(listener);
    },
    removeEventListener: (_: string, listener: unknown) => listeners.delete(listener),
  };
  Object.assign(scene.call, { signal });

  await kafkaFetch(2)(scene);
  void during(scene, "poll", () => scene.cluster.produce(scene.broker.topic("t")!.id, "new"));
  expect(await kafkaFetch(2)(scene)).toBe("new");

  expect(added).toBeGreaterThan(1);
  expect([listeners.size, scene.leader.replica.readers.size]).toEqual([0, 0]);
});

test("a wait whose client has already left ends at once", async () => {
  await using scene = await startScene();
  const { longPolls } = scene.serving;

  await longPolls.wait("", AbortSignal.abort(), 3_600_000, () => () => undefined);

  expect(longPolls.polls).toBe(0);
});
