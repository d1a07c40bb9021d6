// A reset of a group to a time searches the topic first, and other requests run meanwhile.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test("offsets that were found in a deleted topic do not move a group of a new topic of that name", async () => {
  await using node = await startHttpNode();
  const { broker } = node;
  const client = await ContractClient.connect(node.url);
  const fill = async (): Promise<void> => {
    await broker.createTopic({ name: "t", partitions: 1 });
    await client.post("/broker/topics/t/produce-ndjson", "1\n2\n3\n");
  };
  await fill();
  const timeMs = broker.now() + 1;
  const findTime = broker.findTime.bind(broker);
  broker.findTime = (...wanted) => {
    const search = findTime(...wanted);
    const step = search.step.bind(search);
    let replaced: Promise<void> | undefined;
    const replace = () => (replaced = broker.deletions.deleteTopic(broker.topic("t")!).then(fill));
    return Object.assign(search, { step: () => (replaced === undefined ? replace() : step()) });
  };

  const body = JSON.stringify({ to: { time_ms: timeMs } });
  const { json } = await client.post("/broker/groups/t/g/reset", body);

  expect(broker.groupOffsets(broker.topic("t")?.id ?? 0, "g")).toEqual([undefined]);
  expect(json.error).toBe("topic_not_found");
});
