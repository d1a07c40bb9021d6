// Tests of produce: exact bytes, documented replies and wrong parameters.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";

export function produceTests(client: () => ContractClient): void {
  const at = (topic: string, query = "partition=0") => `/broker/topics/${topic}/produce?${query}`;

  describe("produce", () => {
    test("a record is returned byte for byte, even with the content type of a form", async () => {
      const topic = await client().topic();

      const reply = await client().post(at(topic), '{"item":"widget"}');
      const read = await client().get(`/broker/consume/${topic}/g1/0?encoding=b64`);

      expect(reply.text).toMatch(
        /^\{"ok":true,"offset":0,"partition":0,"batch_id":[1-9]\d*,"sealed":true,"durable":true,"mode":"sealed","synced":true\}$/,
      );
      expect(Buffer.from(read.json.messages[0].value_b64, "base64").toString()).toBe(
        '{"item":"widget"}',
      );
    });

    test.each(["multipart/form-data; boundary=x", "application/json", "text/plain", "nonsense"])(
      "a content type of %s has no effect",
      async (type) => {
        const topic = await client().topic();
        const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);

        await client().post(at(topic), bytes, { headers: { "content-type": type } });
        const read = await client().get(`/broker/consume/${topic}/g/0?encoding=b64`);

        expect(read.json.messages[0].value_b64).toBe(Buffer.from(bytes).toString("base64"));
      },
    );

    test("an empty body is an empty record", async () => {
      const topic = await client().topic();

      const reply = await client().call("POST", at(topic));
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(reply.json).toMatchObject({ ok: true, offset: 0 });
      expect(read.json.messages).toMatchObject([{ offset: 0, value: "" }]);
    });

    test("offsets have no gaps, and batch ids increase", async () => {
      const topic = await client().topic();

      const first = await client().post(at(topic), "a");
      const later = await client().post(at(topic), "b");

      expect([first.json.offset, later.json.offset]).toEqual([0, 1]);
      expect(later.json.batch_id).toBeGreaterThan(first.json.batch_id);
    });

    test("a repeated idempotency key returns the first offset", async () => {
      const topic = await client().topic();
      const path = at(topic, "partition=0&idempotency_key=order%2D1");

      const first = await client().post(path, "x");
      const again = await client().post(path, "x");
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(first.text).toEndWith(`"synced":true,"duplicate":false}`);
      expect(again.text).toBe(
        `{"ok":true,"offset":0,"partition":0,"sealed":true,"synced":null,"duplicate":true}`,
      );
      expect(read.json.count).toBe(1);
    });

    test("a repetition with another body returns the first offset and reports the difference", async () => {
      const topic = await client().topic();
      await client().post(at(topic, "partition=0&idempotency_key=k"), "at 12:00");

      const retry = await client().post(at(topic, "partition=0&idempotency_key=k"), "at 12:01");
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(retry.text).toBe(
        `{"ok":true,"offset":0,"partition":0,"sealed":true,"synced":null,"duplicate":true,"differs":true}`,
      );
      expect(read.json.messages).toMatchObject([{ value: "at 12:00" }]);
    });

    test("an idempotency key applies to one partition", async () => {
      const topic = await client().topic();
      const send = async (partition: string) => {
        const query = `partition=${partition}&idempotency_key=k`;
        const { json } = await client().post(at(topic, query), "x");
        return [json.partition, json.offset, json.duplicate];
      };

      expect([await send("1"), await send("0"), await send("0"), await send("")]).toEqual([
        [1, 0, false],
        [0, 0, false],
        [0, 0, true],
        [1, 0, true],
      ]);
    });

    test("long idempotency keys with a common prefix are distinct", async () => {
      const topic = await client().topic();
      const key = "k".repeat(255);

      const first = await client().post(at(topic, `partition=0&idempotency_key=${key}1`), "x");
      const other = await client().post(at(topic, `partition=0&idempotency_key=${key}2`), "x");

      expect([first.json.offset, other.json.offset]).toEqual([0, 1]);
    });

    test("records without a partition are distributed, and the reply contains the partition", async () => {
      const topic = await client().topic(4);
      const seen = new Set<number>();

      for (let i = 0; i < 12; i++) {
        const { json } = await client().post(`/broker/topics/${topic}/produce`, "x");
        seen.add(json.partition);
      }

      expect([...seen].sort()).toEqual([0, 1, 2, 3]);
    });

    test("a key determines the partition by Kafka's murmur2 and is returned", async () => {
      const topic = await client().topic(8);

      for (const key of ["a", "b", "customer 42", "ключ"]) {
        const path = `/broker/topics/${topic}/produce?key=${encodeURIComponent(key)}`;
        const { json } = await client().post(path, "x");
        const read = await client().get(
          `/broker/consume/${topic}/g/${json.partition}?offset=${json.offset}`,
        );

        expect(json.partition).toBe((Bun.hash.murmur32v2(key, 0x97_47_b2_8c) & 0x7f_ff_ff_ff) % 8);
        expect(read.json.messages[0].key).toBe(key);
      }
    });

    test("a key may contain any bytes, percent-encoded", async () => {
      const topic = await client().topic();

      await client().post(at(topic, "partition=0&key=%FF%00+%2B"), "x");
      const read = await client().get(`/broker/consume/${topic}/g/0?encoding=b64`);

      expect(Buffer.from(read.json.messages[0].key_b64, "base64")).toEqual(
        Buffer.from([255, 0, 32, 43]),
      );
    });

    test.each([
      "partition=-2",
      "partition=1.5",
      "partition=x",
      "partition=%ZZ",
      "partition=9007199254740993",
      "partition=0&partition=1",
      "timeout_ms=-5",
      "timeout_ms=120001",
      "timeout_ms=99999999999999999999",
      "idempotency_key=%Z1",
      `idempotency_key=${"k".repeat(257)}`,
      "key=%",
      "key=%2",
      "timing=2",
      "ack=none",
      "expected_offset=-1",
      "expected_offset=1e3",
    ])("the query %s is refused", async (query) => {
      const topic = await client().topic();

      await client().refused(client().post(at(topic, query), "x"), "invalid_parameter");
    });

    test("empty parameters and partition -1 have no effect", async () => {
      const topic = await client().topic(1);
      const query =
        "partition=&key=&idempotency_key=&timeout_ms=&timing=&expected_offset=&ack=&partition=-1";

      const replies = [
        await client().post(at(topic, query), "x"),
        await client().post(at(topic, "partition=-1&key"), "x"),
      ];
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      for (const { text } of replies) expect(text).toEndWith(`"mode":"sealed","synced":true}`);
      expect(read.json.messages).toMatchObject([{ value: "x" }, { value: "x" }]);
      expect(read.json.messages[0].key).toBeUndefined();
    });

    test("a produce with a timeout of 0 returns once the leader has synced the record", async () => {
      const topic = await client().topic();

      const reply = await client().post(at(topic, "partition=0&timeout_ms=0"), "x");

      expect([reply.status, reply.json.offset]).toEqual([200, 0]);
    });

    test("a produce to a missing topic creates it with 8 partitions and reports this", async () => {
      const topic = freshName();

      const replies = await Promise.all(
        Array.from({ length: 5 }, () => client().post(at(topic, "partition=7"), "x")),
      );
      const batch = await client().post(`/broker/topics/${freshName()}/produce-ndjson`, "a\nb");

      expect(replies.map(({ json }) => json.offset).sort()).toEqual([0, 1, 2, 3, 4]);
      expect(replies.filter(({ json }) => json.created === true)).toHaveLength(1);
      expect(batch.json).toMatchObject({ first_offset: 0, count: 2, created: true });
      expect((await client().get(`/broker/topics/${topic}`)).json.partitions).toBe(8);
    });

    test("a token creates only topics that it may write to", async () => {
      const make = (topic: string, token: string) => client().post(at(topic, ""), "x", { token });

      expect((await make(freshName("narrow"), "narrow")).json.created).toBe(true);
      await client().refused(make(freshName(), "narrow"), "forbidden");
      await client().refused(make(freshName("narrow"), "reader"), "forbidden");
    });

    test("an unknown parameter is refused, unless it begins with an underscore", async () => {
      const topic = await client().topic();

      const reply = await client().post(at(topic, "partition=0&_=%ZZ&_=red&&"), "x");

      expect(reply.status).toBe(200);
      await client().refused(client().post(at(topic, "color=%ZZ"), "x"), "invalid_parameter");
    });

    test("errors name a missing partition and an invalid topic name", async () => {
      const topic = await client().topic(2);

      await client().refused(client().post(at(topic, "partition=2"), "x"), "partition_not_found");
      await client().refused(client().post(at("a%2Fb"), "x"), "invalid_parameter");
      await client().refused(client().post(at("a%ZZb"), "x"), "invalid_parameter");
    });

    test("timing returns the duration of each step", async () => {
      const topic = await client().topic();

      const { json } = await client().post(at(topic, "partition=0&timing=1"), "x");

      for (const field of [
        "queue_us",
        "recv_parse_us",
        "server_us",
        "produce_us",
        "sync_wait_us",
      ]) {
        expect(json[field]).toBeGreaterThanOrEqual(0);
      }
      expect(json.server_us).toBeGreaterThanOrEqual(json.sync_wait_us);
    });

    test("a wrong expected offset is refused with the next offset", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a");

      const wrong = await client().refused(
        client().post(at(topic, "partition=0&expected_offset=0"), "x"),
        "offset_mismatch",
      );
      const right = await client().post(at(topic, "partition=0&expected_offset=1"), "x");

      expect(wrong.next_offset).toBe(1);
      expect(right.json.offset).toBe(1);
    });

    test("a record above the size limit is refused, with or without a declared length", async () => {
      const topic = await client().topic();
      const large = new Uint8Array(1_048_577);
      const pieces = new ReadableStream({
        start(controller) {
          controller.enqueue(large);
          controller.close();
        },
      });

      const declared = await client().refused(client().post(at(topic), large), "payload_too_large");
      const undeclared = await fetch(`${client().url}${at(topic)}`, {
        method: "POST",
        headers: { authorization: "Bearer dev" },
        body: pieces,
      });
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(declared).toMatchObject({ max_bytes: 1_048_576, got_bytes: 1_048_577 });
      expect(undeclared.status).toBe(413);
      expect(read.json.count).toBe(0);
    });

    test("a record of exactly the size limit is stored", async () => {
      const topic = await client().topic();
      const largest = new Uint8Array(1_048_576).map((_, i) => i * 31);

      await client().post(at(topic), largest);
      const read = await client().get(`/broker/consume/${topic}/g/0?encoding=b64`);

      expect(Buffer.from(read.json.messages[0].value_b64, "base64").equals(largest)).toBe(true);
    });

    test("headers with the prefix record- and those of a trace are returned", async () => {
      const topic = await client().topic();
      const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
      const headers = {
        "record-Source": "shop é",
        "record-": "no",
        traceparent: trace,
        "x-a": "no",
      };
      await client().post(at(topic), "{}", { headers });
      await client().post(`/broker/topics/${topic}/produce-ndjson?partition=0`, "a\nb", {
        headers,
      });

      const read = await client().get(`/broker/consume/${topic}/g/0`);
      for (const message of read.json.messages)
        expect(message.headers).toEqual({ source: "shop é", traceparent: trace });
    });

    test("the headers of a CloudEvent are returned", async () => {
      const topic = await client().topic();
      const headers = { "ce-id": "1", "ce-type": "made", "ce-source": "/shop", "x-other": "no" };

      await client().post(at(topic), "{}", { headers });
      await client().post(at(topic), "{}", { headers: { "ce-type": "no id, no event" } });
      const read = await client().get(`/broker/consume/${topic}/g/0`);

      expect(read.json.messages[0].headers).toEqual({
        "ce-id": "1",
        "ce-type": "made",
        "ce-source": "/shop",
        "content-type": "application/x-www-form-urlencoded",
      });
      expect(read.json.messages[1].headers).toBeUndefined();
    });
  });
}
