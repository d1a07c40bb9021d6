// Reads take several turns. Between two of them, a re-sync can replace the broker, and records or their topic can be deleted.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { HOOKS } from "../../../support/hooks.ts";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";

interface Scene extends HttpNode {
  readonly client: ContractClient;
  /** Creates a topic with three records in each of two partitions, and a group that has read none. */
  fill(topic: string): Promise<void>;
}

async function startScene(env = {}): Promise<Scene> {
  const node = await startHttpNode(env);
  const client = await ContractClient.connect(node.url);
  const fill = async (topic: string): Promise<void> => {
    await client.topic(2, topic);
    for (const partition of [0, 1])
      await client.post(
        `/broker/topics/${topic}/produce-ndjson?partition=${partition}`,
        "{}\n".repeat(3),
      );
    await client.post(`/broker/groups/${topic}/g/reset`, '{"to":{"offset":0}}');
  };
  await fill("t");
  return { ...node, client, fill };
}

/** Lets `change` happen while a read waits for its turn with this number, counted from 1. */
function beforeTurn({ serving: { reading } }: Scene, turn: number, change: () => unknown): void {
  const run = reading.run.bind(reading);
  let turns = 0;
  const delayed = (make: () => unknown): unknown =>
    ++turns === turn ? Promise.resolve(change()).then(() => run(make)) : run(make);
  Object.assign(reading, { run: delayed });
}

const resync = ({ serving }: Scene): void => {
  serving.liveBroker = undefined;
};

const recreate = ({ broker, fill }: Scene): Promise<void> =>
  broker.deletions.deleteTopic(broker.topic("t")!).then(() => fill("t"));

const COUNT = "select count(*) from t";

test("a statement does not count a part if its topic is deleted before the last read", async () => {
  await using scene = await startScene();
  await scene.broker.createTopic({ name: "one", partitions: 1 });
  await scene.client.produce("one", "1");
  beforeTurn(scene, 1, () => scene.broker.deletions.deleteTopic(scene.broker.topic("one")!));

  const { json } = await scene.client.post("/broker/sql", "select count(*) from one");

  expect(json).toMatchObject({ error: "topic_not_found" });
});

test("a statement does not miss its topic if a re-sync begins before it names its tables", async () => {
  await using scene = await startScene();
  const { queries } = scene.serving;
  const run = queries.run.bind(queries);
  queries.run = (query) => {
    resync(scene);
    return run(query);
  };

  expect((await scene.client.post("/broker/sql", COUNT)).json.error).toBe("not_ready");
});

test("a statement reads on behind records that are deleted while it waits for them", async () => {
  await using scene = await startScene();
  const { broker, client } = scene;
  const { readSet } = broker.records;
  // A read from the disk or the bucket finds nothing if its first record is gone by then.
  broker.records.readSet = async (requests) => {
    broker.records.readSet = readSet;
    const { topicId, partition } = requests[0]!;
    await broker.deletions.deleteBefore({ topic: "t", partition, beforeOffset: 1 });
    return {
      batches: [{ slices: [], ...broker.records.range(topicId, partition) }],
      passedBytes: 0,
    };
  };

  const { json } = await client.post("/broker/sql", `${COUNT} where "offset" >= 1`);

  expect(json.rows).toEqual([[4]]);
});

test("a statement on a node that lags behind its offsets does not send its client back", async () => {
  await using scene = await startScene();
  const { broker, client } = scene;
  const readBarrier = broker.readBarrier.bind(broker);
  // The node gets two more records when it catches up.
  broker.readBarrier = async (timeoutMs) => {
    await client.post("/broker/topics/t/produce-ndjson?partition=0", "{}\n{}");
    return readBarrier(timeoutMs);
  };

  const { json } = await client.post("/broker/sql", { sql: COUNT, from_offsets: { t: [4, 3] } });

  expect(json).toMatchObject({ rows: [[1]], stats: { tables: { t: { next_offsets: [5, 3] } } } });
});

test("the list of all groups leaves out a group whose topic is deleted meanwhile", async () => {
  await using scene = await startScene();
  await scene.fill("u");
  beforeTurn(scene, 1, () => scene.broker.deletions.deleteTopic(scene.broker.topic("t")!));

  const { groups } = (await scene.client.get("/broker/groups")).json;

  expect(groups).toMatchObject([{ topic: "u", lag: 6 }]);
});

test("a tail since a time does not use the offsets of a deleted topic in its successor", async () => {
  await using scene = await startScene();
  const sinceMs = scene.broker.now() + 1;
  beforeTurn(scene, 1, () => recreate(scene));

  const reply = await fetch(`${scene.url}/broker/tail/t/0?since_ms=${sinceMs}`, {
    headers: { authorization: "Bearer dev" },
  });
  const first = await reply.body?.getReader().read();

  expect(Buffer.from(first?.value ?? []).toString()).toStartWith(
    ": open\nevent: position\nid: -1:",
  );
});

test.each([
  ["its re-creation", recreate],
  ["a re-sync", resync],
])("the list of hooks does not fail if the search of one topic meets %s", async (_, change) => {
  const hooks = { a: { ...HOOKS.github, topic: "t" }, b: { ...HOOKS.github, topic: "other" } };
  await using scene = await startScene({ RF_HOOKS: JSON.stringify(hooks) });
  beforeTurn(scene, 1, () => change(scene));

  const { json } = await scene.client.call("GET", "/broker/hooks");

  expect(json).toMatchObject({
    hooks: [{ name: "a", last_event: null, searched_all: false }, { name: "b" }],
  });
});
