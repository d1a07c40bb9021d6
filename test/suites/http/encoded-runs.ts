// Tests of `records_b64`: runs of encoded records in a transaction.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";

/** A key, a header that is null, an event time of -2, and the value `v`. */
const RICH = [54, 254, 255, 255, 255, 255, 255, 1, 107, 3, 1, 97, 0, 1, 118];
const plain = (value: string): number[] => [0, value.length, ...Buffer.from(value)];
const base64 = (bytes: readonly number[]): string => Uint8Array.from(bytes).toBase64();
const runOf = (topic: string, bytes: readonly number[], more: object = {}) => ({
  topic,
  partition: 0,
  records_b64: base64(bytes),
  ...more,
});

export function encodedRunTests(client: () => ContractClient): void {
  const transact = (...produce: readonly object[]) => client().post("/broker/txn", { produce });
  const stored = async (topic: string) =>
    (await client().get(`/broker/consume/${topic}/g/0?offset=0`)).json.messages;
  const topicWith = async (settings: object): Promise<string> => {
    const name = freshName();
    await client().post("/broker/topics", { name, partitions: 1, settings });
    return name;
  };

  describe("runs of encoded records", () => {
    test("a run is stored in order among other parts, and only once", async () => {
      const topic = await client().topic(1);
      const single = { topic, value: "single" };
      const body = {
        idempotency_key: freshName(),
        produce: [single, runOf(topic, [...plain("a"), ...RICH], { expected_offset: 1 }), single],
      };
      const produced = [0, 1, 3].map((offset) => ({ topic, partition: 0, offset }));

      for (const duplicate of [false, true])
        expect((await client().post("/broker/txn", body)).json).toMatchObject({
          produced,
          duplicate,
        });
      body.produce[1] = runOf(topic, [...plain("b"), ...RICH], { expected_offset: 1 });
      await client().refused(client().post("/broker/txn", body), "idempotency_key_reused");

      expect(await stored(topic)).toMatchObject([
        { value: "single" },
        { value: "a" },
        { key: "k", value: "v", event_time_ms: -2, header_list: [{ name: "a", value_b64: null }] },
        { value: "single" },
      ]);
    });

    test("a bad run is named, and nothing is stored", async () => {
      const topic = await client().topic(1);
      const good = runOf(topic, RICH);
      const badBytes = [
        [],
        [0, 2, 1],
        [64, 1],
        [1, 5, 0],
        [128, 1, 0],
        [8, 1, 118],
        [4, 0, 0],
        [32, 0],
      ];
      for (const [part, error] of [
        ...badBytes.map((bytes) => [runOf(topic, bytes), "invalid_parameter"] as const),
        [runOf(topic, [...RICH, 64, 1, ...RICH]), "invalid_parameter"],
        [{ ...good, records_b64: "!" }, "invalid_parameter"],
        [{ ...good, partition: undefined }, "invalid_parameter"],
        [{ ...good, value: null }, "invalid_parameter"],
        [{ ...good, key: "k" }, "invalid_parameter"],
        [{ topic, partition: 0, value: "v", expected_offset: 1 }, "invalid_parameter"],
        [{ ...good, partition: 1 }, "partition_not_found"],
        [{ ...good, expected_offset: 0 }, "offset_mismatch"],
      ] as const)
        expect((await client().refused(transact(good, part), error)).failed).toEqual({
          produce: 1,
        });
      await client().refused(transact({ ...good, records_b64: 7 }), "invalid_parameter");
      await client().refused(
        client().post("/broker/txn", { produce: [good] }, { token: "reader" }),
        "forbidden",
      );

      expect(await stored(topic)).toEqual([]);
    });

    test("all runs of a transaction share its limit of records", async () => {
      const topic = await client().topic(1);
      const empties = (count: number) => runOf(topic, Array(2 * count).fill(0));

      const refusal = await client().refused(
        transact(empties(4000), empties(1001)),
        "payload_too_large",
      );
      expect(refusal).toMatchObject({ max_records: 5000 });
      const { json } = await transact(empties(4000), empties(1000));
      expect(json.produced).toMatchObject([{ offset: 0 }, { offset: 4000 }]);
    });

    test.each([
      [{ "max.message.bytes": "100" }, plain("a"), plain("x".repeat(101)), "payload_too_large"],
      [{ "cleanup.policy": "compact" }, RICH, plain("a"), "invalid_parameter"],
      [{ "message.timestamp.before.max.ms": "1000" }, plain("a"), RICH, "event_time_behind"],
    ])("the setting %j holds for each record", async (settings, good, bad, error) => {
      const topic = await topicWith(settings);

      const refusal = await client().refused(transact(runOf(topic, [...good, ...bad])), error);

      expect(refusal).toMatchObject({ failed: { produce: 0 }, failed_record: 1 });
      expect(await stored(topic)).toEqual([]);
    });
  });
}
