// Tests of reads over all partitions of a topic: consume, commit, tail, and reads from a time.

import { describe, expect, test } from "bun:test";
import { waitUntil } from "../../support/process/node.ts";
import { type ContractClient, freshName } from "./client.ts";
import { readUntil } from "./stream.ts";

/** The parts of a reply to a consume that these tests check. */
interface Page {
  readonly messages: readonly {
    readonly partition: number;
    readonly offset: number;
    readonly value: string;
    readonly timestamp_ms: number;
  }[];
  readonly next_offsets: Readonly<Record<string, number>>;
  readonly commit: Readonly<Record<string, number>>;
  readonly truncated: boolean;
}

const places = ({ messages }: Page): readonly string[] =>
  messages.map(({ partition, offset }) => `${partition}:${offset}`);

export function wholeTopicTests(client: () => ContractClient): void {
  const write = async (topic: string, ...partitions: readonly number[]): Promise<void> => {
    for (const partition of partitions)
      await client().post(`/broker/topics/${topic}/produce?partition=${partition}`, "x");
  };
  const lines = (topic: string, partition: number, count: number) =>
    client().post(
      `/broker/topics/${topic}/produce-ndjson?partition=${partition}`,
      Array.from({ length: count }, (_, i) => i).join("\n"),
    );
  const read = async (topic: string, query = ""): Promise<Page> =>
    (await client().get(`/broker/consume/${topic}/g?${query}`)).json;
  const commit = (topic: string, offsets: object) =>
    client().post("/broker/commit", { topic, group: "g", offsets });

  describe("a consume of all partitions", () => {
    test("has the documented fields in their order", async () => {
      const topic = await client().topic(2);
      await write(topic, 1);

      const { text } = await client().get(`/broker/consume/${topic}/g`);

      expect(text).toMatch(
        /^\{"messages":\[\{"offset":0,"partition":1,"timestamp_ms":\d{13},"value":"x"\}\],"count":1,"next_offsets":\{"1":1\},"commit":\{"1":0\},"truncated":false\}$/,
      );
    });

    test("a group reads everything once when it posts each commit as it is", async () => {
      const topic = await client().topic(5);
      await write(topic, 0, 3, 3, 1, 0, 0);
      const seen: string[] = [];
      for (;;) {
        const page = await read(topic, "limit=2");
        seen.push(...places(page));
        const { json } = await commit(topic, page.commit);
        expect(json).toEqual({ ok: true, committed_offsets: page.commit });
        if (!page.truncated) break;
      }

      expect(seen.sort()).toEqual(["0:0", "0:1", "0:2", "1:0", "3:0", "3:1"]);
      expect(await read(topic)).toMatchObject({ messages: [], next_offsets: {}, commit: {} });
    });

    test("a busy partition leaves room for the others", async () => {
      const topic = await client().topic(256);
      await lines(topic, 7, 2000);
      await write(topic, 200, 201);

      const page = await read(topic, "limit=30");

      expect(places(page)).toHaveLength(30);
      expect(places(page)).toEqual(expect.arrayContaining(["200:0", "201:0"]));
      expect(page.truncated).toBe(true);
      expect((await read(topic, "limit=1000&max_bytes=12")).messages.length).toBeGreaterThan(2);
    });

    test("every partition comes when a page has fewer records than partitions", async () => {
      const topic = await client().topic(3);
      await write(topic, 0, 1, 2);
      const seen = new Set<string>();
      for (let i = 0; i < 100 && seen.size < 3; i++)
        for (const place of places(await read(topic, "limit=1"))) seen.add(place);

      expect(seen.size).toBe(3);
    });

    test("offsets sets positions, which next_offsets returns", async () => {
      const topic = await client().topic(3);
      await write(topic, 0, 0, 0, 1);
      await commit(topic, { 0: 1 });

      const page = await read(topic, "offsets=0:1,2:0");
      expect(places(page)).toEqual(["0:1", "0:2", "1:0"]);
      expect(page.next_offsets).toEqual({ 0: 3, 1: 1, 2: 0 });
      expect(page.commit).toEqual({ 0: 2, 1: 0 });
      expect(places(await read(topic, "offset=0"))).toEqual(["0:0", "0:1", "0:2", "1:0"]);

      const path = `/broker/consume/${topic}/g`;
      await client().refused(client().get(`${path}?offsets=3:0`), "partition_not_found");
      for (const query of ["offsets=0", "offsets=0:1,0:2", "offsets=0:-1", "offset=1"])
        await client().refused(client().get(`${path}?${query}`), "invalid_parameter");
    });

    test("a long poll wakes for a record of any partition, and of a topic that comes later", async () => {
      for (const topic of [await client().topic(256), freshName()]) {
        const waiting = read(topic, "wait_ms=20000");
        await Bun.sleep(30);
        if (topic.includes(".")) await client().topic(256, topic);
        await write(topic, 255);

        expect(places(await waiting)).toEqual(["255:0"]);
      }
    });

    test("is empty for a topic that does not exist", async () => {
      expect(await read(freshName())).toEqual({
        messages: [],
        count: 0,
        next_offsets: {},
        commit: {},
        truncated: false,
      } as unknown as Page);
    });
  });

  describe("min_count and linger_ms", () => {
    test("a read waits for min_count records, and no longer than wait_ms", async () => {
      const topic = await client().topic(2);
      await write(topic, 0);
      for (const path of [`${topic}/g`, `${topic}/g/0`]) {
        const before = performance.now();
        const { json } = await client().get(`/broker/consume/${path}?wait_ms=300&min_count=2`);
        expect([json.count, performance.now() - before > 200]).toEqual([1, true]);
      }
      const waiting = client().get(`/broker/consume/${topic}/g/0?wait_ms=20000&min_count=3`);
      await write(topic, 0, 0);

      expect((await waiting).json.count).toBe(3);
    });

    test("a read ends linger_ms after its first record", async () => {
      for (const [path, partition] of [
        ["g", 1],
        ["g/0", 0],
      ] as const) {
        // A second record that a busy machine writes too late is rightly left out.
        const count = await waitUntil("both records are written within linger_ms", async () => {
          const topic = await client().topic(2);
          const waiting = client().get(
            `/broker/consume/${topic}/${path}?wait_ms=20000&linger_ms=500&min_count=50`,
          );
          await client().longPolls(1);
          const startMs = performance.now();
          await write(topic, partition, partition);
          const isInTime = performance.now() - startMs < 400;
          const { json } = await waiting;
          return isInTime ? json.count : undefined;
        });

        expect(count).toBe(2);
      }
    });
  });

  describe("a commit of several partitions", () => {
    test("commits all or none", async () => {
      const topic = await client().topic(2);
      await write(topic, 0, 0, 1);

      await client().refused(commit(topic, { 0: 1, 2: 0 }), "partition_not_found");
      expect(places(await read(topic))).toHaveLength(3);
      expect((await commit(topic, {})).json).toEqual({ ok: true, committed_offsets: {} });
      await commit(topic, { 0: 1 });
      expect((await commit(topic, { 0: 0, 1: 9 })).json).toEqual({
        ok: true,
        ignored: true,
        committed_offsets: { 0: 1, 1: 0 },
      });
    });

    test("refuses a mixture, a missing part and bad names", async () => {
      const topic = await client().topic(2);
      const post = (body: object) =>
        client().post("/broker/commit", { topic, group: "g", ...body });

      const { missing } = await client().refused(post({ partition: 0 }), "missing_fields");
      expect(missing).toEqual(["offset"]);
      await client().refused(post({ partition: 0, offsets: {} }), "invalid_parameter");
      for (const offsets of [{ "-1": 0 }, { "01": 0 }, { x: 0 }, { 0: -1 }])
        await client().refused(post({ offsets }), "invalid_parameter");
    });
  });

  describe("since", () => {
    test("consume and tail start at the first record of a time", async () => {
      const topic = await client().topic(3);
      await write(topic, 0, 0, 1);
      await Bun.sleep(5);
      await write(topic, 0, 1);
      const { messages } = await read(topic);
      const sinceMs = messages.find(({ partition, offset }) => partition === 0 && offset === 2)
        ?.timestamp_ms as number;

      const page = await read(topic, `since_ms=${sinceMs}`);
      expect(places(page)).toEqual(["0:2", "1:1"]);
      expect(page.commit).toEqual({ 0: 2, 1: 1 });
      expect(places(await read(topic, "since=15m"))).toHaveLength(5);
      const one = await client().get(`/broker/consume/${topic}/g/0?since_ms=${sinceMs}`);
      expect(one.json).toMatchObject({ count: 1, next_offset: 3 });
      expect(places(await read(topic, `since_ms=${sinceMs + 1e9}`))).toEqual([]);

      for (const path of [topic, `${topic}/0`]) {
        const response = await fetch(`${client().url}/broker/tail/${path}?since_ms=${sinceMs}`, {
          headers: { authorization: "Bearer dev" },
        });
        const text = await readUntil(response, (seen) => seen.includes("timestamp_ms"));
        expect(text).toContain('{"offset":2,"partition":0');
        expect(text).not.toContain('"offset":0,');
      }
    });

    test("finds the record in a long partition", async () => {
      const topic = await client().topic(1);
      for (let i = 0; i < 5; i++) {
        await lines(topic, 0, 20_000);
        await Bun.sleep(2);
      }
      const { json } = await client().get(`/broker/consume/${topic}/g/0?offset=60000&limit=1`);
      const sinceMs = json.messages[0].timestamp_ms;

      expect(places(await read(topic, `since_ms=${sinceMs}&limit=1`))).toEqual(["0:60000"]);
    });

    test("needs a unit, and excludes an offset", async () => {
      const topic = await client().topic(1);
      for (const query of ["since=15", "since=x", "since=1h&offset=0", "since=1h&since_ms=1"])
        for (const path of ["consume/T/g", "consume/T/g/0", "tail/T", "tail/T/0"])
          await client().refused(
            client().get(`/broker/${path.replace("T", topic)}?${query}`),
            "invalid_parameter",
          );
    });
  });

  describe("a tail of all partitions", () => {
    const open = (topic: string, query = "", headers: Record<string, string> = {}) =>
      fetch(`${client().url}/broker/tail/${topic}?${query}`, {
        headers: { authorization: "Bearer dev", ...headers },
      });
    const idsOf = (text: string) => [...text.matchAll(/^id: (.*):[a-z].*$/gm)].map(([, id]) => id);

    test("continues after a reconnect with the id of the last event", async () => {
      const topic = await client().topic(3);
      await write(topic, 0, 2, 2);

      const response = await open(topic, "offset=0");
      const text = await readUntil(response, (seen) => idsOf(seen).length === 3);
      expect(idsOf(text)).toEqual(["0:1,1:0,2:0", "0:1,1:0,2:1", "0:1,1:0,2:2"]);

      const resumed = await open(topic, "offset=0", { "last-event-id": "0:1,1:0,2:1" });
      const reading = readUntil(resumed, (seen) => idsOf(seen).length === 2);
      await write(topic, 1);
      expect(idsOf(await reading)).toEqual(["0:1,1:0,2:2", "0:1,1:1,2:2"]);
      await client().refused(
        client().get(`/broker/tail/${topic}`, { headers: { "last-event-id": "5" } }),
        "invalid_parameter",
      );
    });

    test("has one id per chunk when there are many partitions", async () => {
      const topic = await client().topic(100);
      await write(topic, 5, 99);
      const text = await readUntil(await open(topic, "offset=0"), (seen) => idsOf(seen).length > 1);

      // The first one tells where the stream begins.
      expect(idsOf(text)).toHaveLength(2);
      const resumed = await open(topic, "", { "last-event-id": idsOf(text)[1] ?? "" });
      const reading = readUntil(resumed, (seen) => /data: .*id: /s.test(seen));
      await write(topic, 5);
      expect((await reading).match(/"offset":\d+,"partition":\d+/g)).toEqual([
        '"offset":1,"partition":5',
      ]);
    });

    test("sends all records of all partitions, old and new, and of partitions that are added", async () => {
      const topic = await client().topic(2);
      await lines(topic, 0, 9000);
      await lines(topic, 1, 9000);
      const response = await open(topic, "offsets=0:0,1:0", { accept: "application/x-ndjson" });
      const reading = readUntil(
        response,
        (seen) => seen.endsWith("\n") && seen.trim().split("\n").length > 18_000,
      );
      await client().post("/broker/topics", { name: topic, partitions: 3 });
      await write(topic, 2);
      const records = (await reading)
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line) as { partition: number; offset: number });
      for (const partition of [0, 1]) {
        const offsets = records
          .filter((one) => one.partition === partition)
          .map((one) => one.offset);
        expect(offsets).toEqual(Array.from({ length: 9000 }, (_, i) => i));
      }
    });

    test("begins with new records, waits for a topic, and ends with it", async () => {
      const topic = await client().topic(2);
      await write(topic, 0);
      const response = await open(topic);
      const reading = readUntil(response, () => false);
      await write(topic, 1);
      await client().call("DELETE", `/broker/topics/${topic}`);
      const text = await reading;
      expect(text).not.toContain('"partition":0');
      expect(text).toContain("id: -1\nevent: end\n");

      const later = freshName();
      const waiting = readUntil(await open(later), (seen) => seen.includes("data: "));
      await client().topic(4, later);
      await write(later, 3);
      expect(await waiting).toContain('{"offset":0,"partition":3');
    });
  });
}
