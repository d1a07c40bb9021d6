// What a reassignment stores, and who may set its throttles.

import { expect, test } from "bun:test";
import { ALTER_PARTITION_REASSIGNMENTS } from "../../../../src/server/kafka/admin/placement.ts";
import { INCREMENTAL_ALTER_CONFIGS } from "../../../../src/server/kafka/admin/settings.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { startScene } from "../../../suites/shares/scene.ts";
import { only } from "../../../support/kafka.ts";

test("a reassignment to the size that is shown stores it, so that further nodes do not raise it", async () => {
  await using scene = await startScene();
  const client = await scene.kafka("dev");
  const topics = [{ name: "a.t", partitions: [{ index: 0, replicas: [1] }] }];
  await client.ask(ALTER_PARTITION_REASSIGNMENTS, { topics });
  const { broker } = scene.node.serving;
  const factors = ["a.t", "b.t"].map(
    (name) => broker.topicSettings(broker.topic(name)!.id).replicas,
  );
  expect(factors).toEqual([1, Infinity]);
});

test("a throttle needs the right admin on some topic", async () => {
  await using scene = await startScene();
  const settings = [{ name: "leader.replication.throttled.rate", operation: 1 }];
  const clear = async (token: string) => {
    const request = { resources: [{ type: 4, name: "1", settings }] };
    return only(
      (await (await scene.kafka(token)).ask(INCREMENTAL_ALTER_CONFIGS, request)).resources,
    ).error;
  };
  expect([await clear("a"), await clear("a-admin")]).toEqual([CODE.clusterAuthorizationFailed, 0]);
});
