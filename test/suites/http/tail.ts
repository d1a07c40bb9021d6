// Tests of tailing a topic over HTTP: streams of records that continue, end and resume.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";
import { readUntil } from "./stream.ts";

const NDJSON = { accept: "application/x-ndjson" };

export function tailTests(client: () => ContractClient): void {
  const open = (topic: string, query = "", headers: Record<string, string> = {}) =>
    fetch(`${client().url}/broker/tail/${topic}/0?${query}`, {
      headers: { authorization: "Bearer dev", ...headers },
    });

  describe("tail", () => {
    test("events have the offset in their id and the record as data", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b\nc");

      const response = await open(topic, "offset=0");
      const text = await readUntil(response, (seen) => seen.includes("id: 1"));

      expect(response.headers.get("content-type")).toBe("text/event-stream");
      expect(text).toMatch(
        /^id: 0:\S+\ndata: \{"offset":0,"partition":0,"timestamp_ms":\d+,"value":"a"\}\n\n/m,
      );
      expect(text).toMatch(/^id: 1:\S+\ndata: \{.*"value":"b\\nc"\}\n\n/m);
    });

    test("a tail continues with later records", async () => {
      const topic = await client().topic();
      await client().produce(topic, "before");

      const response = await open(topic);
      const reading = readUntil(response, (seen) => seen.includes("later"));
      await client().produce(topic, "later");
      const text = await reading;

      expect(text).toContain("id: 1:");
      expect(text).not.toContain("before");
    });

    test("Last-Event-ID resumes after that record and overrides the query", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");

      const response = await open(topic, "offset=0", { "last-event-id": "1" });
      const text = await readUntil(response, (seen) => seen.includes("id: 2"));

      expect(text).not.toContain("id: 1:");
    });

    test("NDJSON has one record per line", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b");

      const response = await open(topic, "offset=-1&encoding=b64", NDJSON);
      const text = await readUntil(response, (seen) => seen.split("\n").length > 2);
      const records = text
        .split("\n")
        .filter(Boolean)
        .map((line) => JSON.parse(line));

      expect(response.headers.get("content-type")).toBe("application/x-ndjson");
      expect(records).toMatchObject([
        { offset: 0, value_b64: "YQ==" },
        { offset: 1, value_b64: "Yg==" },
      ]);
    });

    test("raw lines contain only the values", async () => {
      const topic = await client().topic();
      await client().produce(topic, '{"a":1}', "x".repeat(100));

      const text = await readUntil(await open(topic, "offset=0&encoding=raw", NDJSON), (seen) =>
        seen.includes("x\n"),
      );

      expect(text).toBe(`{"a":1}\n${"x".repeat(100)}\n`);
      await client().refused(
        client().get(`/broker/tail/${topic}/0?encoding=raw`),
        "invalid_parameter",
      );
    });

    test.each([
      ["events", "", {}],
      ["lines", "", NDJSON],
      ["raw", "encoding=raw", NDJSON],
    ] as const)("a quiet topic answers at once: %s", async (_form, query, headers) => {
      // A tail of an empty topic must send a byte at once, because Bun completes the response headers only with the body's first byte.
      const response = await open(await client().topic(), query, headers);
      expect((await readUntil(response, (seen) => seen !== "")).length).toBeGreaterThan(0);
    });

    test("many records arrive completely and in order", async () => {
      const topic = await client().topic();
      const body = Array.from(
        { length: 20_000 },
        (_, i) => `record ${i} ${"x".repeat(i % 50)}`,
      ).join("\n");
      await client().post(`/broker/topics/${topic}/produce-ndjson?partition=0`, body);

      const text = await readUntil(
        await open(topic, "offset=0&encoding=raw", NDJSON),
        (seen) => seen.length > body.length,
      );

      expect(text.trimEnd()).toBe(body);
    });

    test("an offset that an operator has deleted is skipped, unless the tail is strict", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");
      await client().post("/broker/delete-before", { topic, partition: 0, before_offset: 2 });

      const path = `/broker/tail/${topic}/0?offset=1&strict=1`;
      const refusal = await client().refused(client().get(path), "offset_out_of_range");

      expect(refusal.first_offset).toBe(2);
      const response = await open(topic, "offset=1");
      expect(await readUntil(response, (seen) => seen.includes("data: "))).toContain("id: 2:");
    });

    test("a tail ends with an event when the topic is deleted", async () => {
      const topic = await client().topic();

      const response = await open(topic);
      const reading = readUntil(response, () => false);
      await client().call("DELETE", `/broker/topics/${topic}`);

      expect(await reading).toContain("event: end\n");
    });

    test("a tail waits for a missing topic and returns its first record", async () => {
      for (const [query, headers] of [
        ["", {}],
        ["", { "last-event-id": "" }],
        ["", { "last-event-id": "7" }],
        ["offset=7", NDJSON],
        ["encoding=raw", NDJSON],
      ] as const) {
        const topic = freshName();
        const reading = readUntil(await open(topic, query, headers), (seen) =>
          seen.includes("second"),
        );
        await client().produce(topic, "first", "second");

        expect(await reading).toContain("first");
      }
    });

    test("a tail that resumes a recreated topic reads the new one from its start", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");
      const response = await open(topic, "offset=0");
      const reading = readUntil(response, () => false);
      await client().call("DELETE", `/broker/topics/${topic}`);
      const ended = await reading;
      await client().produce(topic, "new");

      // To resume a stream, a client of Server-Sent Events sends the id of the last event that it received.
      const lastId = ended.match(/id: (\S+)\nevent: end/)?.[1] ?? "";
      for (const id of [lastId, "2", "0"]) {
        const resumed = await open(topic, "", { "last-event-id": id });
        if (id === "0") await client().produce(topic, "newer");
        const text = await readUntil(resumed, (seen) => seen.includes("new"));
        expect({ id, text }).toEqual({
          id,
          text: expect.stringContaining(id === "0" ? "newer" : '"new"'),
        });
      }
    });

    test("errors name a wrong part of the request", async () => {
      const topic = await client().topic(1);

      await client().refused(client().get(`/broker/tail/${topic}/1`), "partition_not_found");
      await client().refused(client().get(`/broker/tail/${topic}/0?offset=x`), "invalid_parameter");
      const path = `/broker/tail/${topic}/0`;
      const headers = { "last-event-id": "x" };
      await client().refused(client().get(path, { headers }), "invalid_parameter");
    });
  });
}
