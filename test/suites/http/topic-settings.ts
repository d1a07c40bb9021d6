// Tests of the partitioner and the settings of a topic over HTTP.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";

export function topicSettingTests(client: () => ContractClient): void {
  const create = async (body: object): Promise<string> => {
    const name = freshName();
    const { json } = await client().post("/broker/topics", { name, partitions: 1, ...body });
    expect(json.ok).toBe(true);
    return name;
  };
  const configure = (topic: string, settings: object) =>
    client().post(`/broker/topics/${topic}/settings`, { settings });
  const produce = (topic: string, query: string, body = "v", route = "produce") =>
    client().post(`/broker/topics/${topic}/${route}?${query}`, body);

  describe("topic settings", () => {
    // The murmur2 of "foobar" is -790332482 in Kafka's Java client, and its CRC-32 is 0x9ef61f95.
    test.each([
      ["murmur2", (-790_332_482 & 0x7f_ff_ff_ff) % 251],
      ["crc32", 0x9e_f6_1f_95 % 251],
    ])("every way in chooses the partition by %s", async (partitioner, partition) => {
      const topic = await create({ partitions: 251, partitioner });
      const record = { key: "foobar", value: "v" };
      const batch = async () =>
        (
          await produce(
            topic,
            "idempotency_key=b",
            JSON.stringify({ records: [record] }),
            "produce-batch",
          )
        ).json.results[0];
      const places = [
        (await produce(topic, "key=foobar")).json,
        (await produce(topic, "key=foobar", "v", "produce-ndjson")).json,
        await batch(),
        await batch(),
        (await client().post("/broker/txn", { produce: [{ topic, ...record }] })).json.produced[0],
      ];

      expect(places.map((place) => place.partition)).toEqual(Array(5).fill(partition));
      const again = await client().post("/broker/topics", { name: topic, partitioner: "xxhash32" });
      expect(again.json.differs).toEqual(["partitioner"]);
      expect((await configure(topic, { "segment.ms": 5 })).json.partitioner).toBe(partitioner);
      await client().call("DELETE", `/broker/topics/${topic}`);
    });

    test("settings are shown, changed one by one, and reset by null", async () => {
      const topic = await create({ settings: { "retention.ms": 60_000, preallocate: true } });
      const changed = await configure(topic, { "retention.bytes": "-1", "segment.ms": "7" });
      expect([changed.json.retention, changed.json.settings]).toEqual([
        { ttl_ms: 60_000, max_bytes: Number.MAX_SAFE_INTEGER },
        { preallocate: "true", "segment.ms": "7" },
      ]);

      const { json } = await configure(topic, { "retention.ms": null, preallocate: null });
      expect([json.retention.ttl_ms, json.settings]).toEqual([0, { "segment.ms": "7" }]);
    });

    test.each([
      { nonsense: "1" },
      { partitioner: "crc32" },
      { "cleanup.policy": "shred" },
      { "retention.ms": "-2" },
      { "max.message.bytes": 1.5 },
      { "segment.ms": [] },
    ])("%j is refused", async (settings) => {
      const name = freshName();
      await client().refused(
        client().post("/broker/topics", { name, settings }),
        "invalid_parameter",
      );
      await client().refused(configure(name, { "segment.ms": 1 }), "topic_not_found");
      await client().refused(configure(await create({}), settings), "invalid_parameter");
    });

    test.each([
      [{ "cleanup.policy": "compact" }, undefined, "invalid_parameter"],
      [{ "max.message.bytes": 3 }, "key", "payload_too_large"],
    ])("%j refuses a record on every way in", async (settings, key, error) => {
      const topic = await create({ settings });
      const record = { key, value: "v" };
      for (const route of ["produce", "produce-ndjson"])
        await client().refused(produce(topic, key ? `key=${key}` : "", "v", route), error);
      await client().refused(
        client().post("/broker/txn", { produce: [{ topic, ...record }] }),
        error,
      );
      const records = [record, { key: "k", value: "v" }];
      const { json } = await client().post(
        `/broker/topics/${topic}/produce-batch`,
        { records },
        { headers: { "ayder-results": "each" } },
      );

      expect(json.results).toMatchObject([{ error }, { offset: 0 }]);
    });

    test("the list selects by name, counts all pages, and has a brief form", async () => {
      const prefix = `${freshName()}.`;
      for (const name of ["Alpha", "beta", "gamma"]) await client().topic(2, prefix + name);
      await client().produce(`${prefix}beta`, "one", "two");
      // A follower may not have applied the last write yet.
      await client().get(`/broker/consume/${prefix}beta/g?consistency=linearizable`);
      const list = async (query: string, token = "dev") =>
        (await client().get(`/broker/topics?prefix=${prefix}&${query}`, { token })).json;

      const [whole] = (await list("contains=bet")).topics;
      expect(await list(`brief=1&limit=1&after=${prefix}Alpha`)).toMatchObject({
        topics: [
          {
            topic: `${prefix}beta`,
            records: 2,
            bytes: whole.partition_details[0].bytes,
            partition_details: [],
          },
        ],
        truncated: true,
        total: 3,
      });
      expect(await list("contains=aLP")).toMatchObject({
        topics: [{ topic: `${prefix}Alpha` }],
        total: 1,
      });
      expect((await list("contains=%3Cno%20name")).total).toBe(0);
      expect((await list("", "narrow")).total).toBe(0);
    });

    test("LogAppendTime stores no event time", async () => {
      const topic = await create({ settings: { "message.timestamp.type": "LogAppendTime" } });
      await produce(topic, `tombstone=1&event_time_ms=${2 ** 50}`, "");

      const [record] = (await client().get(`/broker/consume/${topic}/g/0?offset=0`)).json.messages;
      expect([record.value, record.event_time_ms]).toEqual([null, undefined]);
    });
  });
}
