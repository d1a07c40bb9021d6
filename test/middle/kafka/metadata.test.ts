// Metadata, DescribeCluster and DescribeQuorum on a cluster of real processes tell which nodes run.

import { expect, setDefaultTimeout, test } from "bun:test";
import { DESCRIBE_QUORUM } from "../../../src/server/kafka/admin/quorum.ts";
import { DESCRIBE_CLUSTER, METADATA } from "../../../src/server/kafka/metadata.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { waitUntil } from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

test.each(["paused", "killed"])("a %s node is offline until it is back", async (fault) => {
  await using cluster = await startCluster({ env: KAFKA_ENV });
  const leader = await cluster.leader();
  const [gone, other] = await cluster.followers();
  if (gone === undefined || other === undefined) throw new Error("The cluster has two followers");
  await createTopic(leader.url, "t", 1);
  const clients = await Promise.all(
    [leader, other].map(async (node) => KafkaClient.connect(await kafkaPort(node))),
  );
  const shown = async (client: KafkaClient) => {
    const { brokers, topics } = await client.ask(METADATA, { topics: [{ name: "t" }] });
    const { replicas, inSync, offline } = only(only(topics).partitions);
    const described = (await client.ask(DESCRIBE_CLUSTER, {})).brokers;
    const isListed = (id: number) => brokers.some((broker) => broker.id === id);
    expect([inSync.every(isListed), offline.some(isListed)]).toEqual([true, false]);
    return [brokers, described, replicas, inSync, offline].map(({ length }) => length).join();
  };
  const untilAllShow = async (counts: string) => {
    for (const client of clients)
      await waitUntil(`a node shows ${counts}`, async () => (await shown(client)) === counts);
  };
  await untilAllShow("3,3,3,3,0");
  for (const client of clients) {
    const topics = [{ name: "__cluster_metadata", partitions: [{ index: 0 }] }];
    const quorum = await client.ask(DESCRIBE_QUORUM, { topics }, 2);
    const { brokers, controllerId } = await client.ask(DESCRIBE_CLUSTER, {});
    expect(only(only(quorum.topics).partitions).leaderId).toBe(controllerId);
    expect(quorum.nodes).toEqual(
      brokers.map(({ id, host, port }) => ({ id, listeners: [{ name: "DEFAULT", host, port }] })),
    );
  }

  if (fault === "paused") gone.pause();
  else await gone.kill("SIGKILL");
  await untilAllShow("2,2,3,2,1");
  const all = (await clients[0]?.ask(DESCRIBE_CLUSTER, { wantsFenced: true }))?.brokers;
  expect(all?.map(({ isFenced }) => isFenced).sort()).toEqual([false, false, true]);

  if (fault === "paused") gone.resume();
  else await gone.start();
  await untilAllShow("3,3,3,3,0");
  for (const client of clients) client[Symbol.dispose]();
});
