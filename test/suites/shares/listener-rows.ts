// The connections, waiting requests and memory that a node's listeners share, and how team B fills them.

import { expect } from "bun:test";
import { connect } from "node:net";
import type { SharedLimit } from "../../../src/base/model/shares.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { type KafkaClient, requestFrame } from "../../support/kafka.ts";
import { waitUntil } from "../../support/process/node.ts";
import { type Row, type Scene, untilRefused } from "./scene.ts";

const MIB = 1 << 20;
/** The reserve of a scope is a twentieth of it, or a little more. */
const SMALL_MEMORY = { RF_INFLIGHT_BYTES: "4MiB", RF_BODY_BYTES_MAX: "4MiB" };

export const limitOf = (scene: Scene, name: string): SharedLimit =>
  Array.from(scene.node.serving.shares.limits()).find(({ table }) => table.name === name)!;

/** Lowers a limit that no setting changes, until the restart. */
export function lowered(scene: Scene, name: string, max: number): SharedLimit {
  const limit = limitOf(scene, name);
  Object.defineProperty(limit.table, "max", { value: max });
  return limit;
}

const untilUsed = (limit: SharedLimit, amount: number) =>
  waitUntil(`team B has ${amount} of ${limit.table.name}`, () => usedByB(limit) >= amount);

const usedByB = (limit: SharedLimit): number => limit.usage().get("b.*") ?? 0;

/** Sends the head of a request of team B, and neither sends its body nor reads its reply. */
function begin(scene: Scene, line: string, length = 0): void {
  const socket = connect(Number(new URL(scene.node.url).port), "127.0.0.1").unref();
  socket.pause().on("error", () => undefined);
  const headers = `host: localhost\r\nauthorization: Bearer b\r\ncontent-length: ${length}`;
  socket.write(`${line} HTTP/1.1\r\n${headers}\r\n\r\n`);
  unfinished.set(scene, [...(unfinished.get(scene) ?? []), socket]);
}

const unfinished = new WeakMap<Scene, ReturnType<typeof connect>[]>();

/** Ends B's requests, for which a node that stops would wait. */
function hangUp(scene: Scene): void {
  for (const socket of unfinished.get(scene) ?? []) socket.destroy();
}

async function expectRefused(scene: Scene, limit: string, ...call: [string, string, string?]) {
  const { status, json } = await scene.http("b", ...call);
  expect([status, json.error, json.limit, json.scope]).toEqual([503, "overloaded", limit, "b.*"]);
  return json;
}

/** A Fetch of team B that names the empty partition 0 a number of times. */
export const waitingFetch = (count = 1, name = "b.t") => ({
  replicaId: -1,
  waitMs: 50_000,
  minBytes: 1,
  maxBytes: 16 * MIB,
  topics: [{ name, partitions: Array(count).fill({ index: 0, offset: 0, maxBytes: 16 * MIB }) }],
});

/** Team A's Fetch and consume wait for a record, and get it. */
async function waitsForRecord(scene: Scene, round: number): Promise<void> {
  const name = `a.wait${round}`;
  await scene.http("a-admin", "POST", "/broker/topics", { name, partitions: 1 });
  const fetched = (await scene.kafka("a")).fetch(name, 0, 0, { waitMs: 50_000 });
  const limit = limitOf(scene, "waiting_readers");
  await waitUntil("the fetch waits", () => limit.usage().get("a.*") === 1);
  await scene.http("a", "POST", `/broker/topics/${name}/produce`, "v");
  expect((await fetched).records.length).toBe(1);
}

/** Team A writes and reads a record that needs memory in both protocols. */
async function movesLargeRecord(scene: Scene, round: number): Promise<void> {
  const [name, value] = [`a.large${round}`, "v".repeat(100_000)];
  await scene.http("a-admin", "POST", "/broker/topics", { name, partitions: 1 });
  const kafka = await scene.kafka("a");
  expect((await kafka.produce(name, 0, [{ value }])).error).toBe(0);
  expect((await scene.http("a", "POST", `/broker/topics/${name}/produce`, value)).status).toBe(200);
  expect((await kafka.fetch(name, 0, 0)).records.length).toBeGreaterThan(0);
  const { json } = await scene.http("a", "GET", `/broker/consume/${name}/g/0?limit=1`);
  expect(json.messages[0].value).toBe(value);
  hangUp(scene);
}

/** Makes team B's clients leave replies unread until their memory is full. */
async function fillReplies(scene: Scene, ask: () => unknown): Promise<void> {
  const value = "v".repeat(MIB - 1000);
  for (let i = 0; i < 16; i++)
    await scene.http("b", "POST", "/broker/topics/b.t/produce?partition=0", value);
  const limit = limitOf(scene, "reply_bytes");
  await waitUntil("the memory is full", async () => {
    await ask();
    return usedByB(limit) >= limit.table.max;
  });
}

const PRODUCE_B = "/broker/topics/b.t/produce";
const SQL = { sql: "select 1 as one" };

export const LISTENER_ROWS: readonly Row[] = [
  {
    tables: ["kafka_connections"],
    connectionsMax: 160,
    fills: {
      async kafka(scene) {
        await untilRefused(
          () => scene.kafka("b").catch(() => undefined),
          (client) => client === undefined,
        );
        expect(usedByB(limitOf(scene, "kafka_connections"))).toBeGreaterThan(70);
      },
    },
  },
  {
    tables: ["waiting_readers"],
    use: async (scene, round) => waitsForRecord(scene, round).then(() => hangUp(scene)),
    fills: {
      async http(scene) {
        const limit = lowered(scene, "waiting_readers", 20);
        for (let i = 0; i < 10; i++) {
          begin(scene, "GET /broker/consume/b.t/g/0?wait_ms=50000");
          begin(scene, "GET /broker/tail/b.t/0");
        }
        await untilUsed(limit, 20);
        // A wait that is over before it begins needs no place.
        const path = "/broker/consume/b.t/g/0?wait_ms=50000";
        await expectRefused(scene, "waiting_readers", "GET", path);
      },
      async kafka(scene) {
        const limit = lowered(scene, "waiting_readers", 20);
        for (let i = 0; i < 20; i++)
          (await scene.kafka("b-read")).socket.write(requestFrame(FETCH, waitingFetch()));
        await untilUsed(limit, 20);
        await (await scene.kafka("b")).ask(FETCH, waitingFetch());
        expect(limit.refusals.total()).toBe(1);
      },
    },
  },
  {
    tables: ["streams"],
    async use(scene) {
      expect((await scene.http("a", "HEAD", "/broker/tail/a.t/0")).status).toBe(200);
      hangUp(scene);
    },
    fills: {
      async http(scene) {
        const limit = lowered(scene, "streams", 20);
        for (let i = 0; i < 20; i++) begin(scene, "GET /broker/tail/b.t/0");
        await untilUsed(limit, 20);
        await expectRefused(scene, "streams", "GET", "/broker/tail/b.t/0");
      },
    },
  },
  {
    tables: ["kafka_waiting_bytes"],
    env: SMALL_MEMORY,
    use: waitsForRecord,
    fills: {
      async kafka(scene) {
        const limit = limitOf(scene, "kafka_waiting_bytes");
        for (let count = 4096; count >= 1; count /= 2)
          while (limit.fits("b.*", 3000 + 112 * count + 256 * Math.min(count, 32))) {
            const before = usedByB(limit);
            const polls = scene.node.serving.longPolls.polls;
            (await scene.kafka("b-read")).socket.write(requestFrame(FETCH, waitingFetch(count)));
            await waitUntil("it waits", () => scene.node.serving.longPolls.polls > polls);
            expect(usedByB(limit)).toBeGreaterThan(before);
          }
        expect(scene.node.serving.admission.bytes).toBe(0);
        await (await scene.kafka("b")).ask(FETCH, waitingFetch(100));
        expect(limit.refusals.total()).toBe(1);
      },
    },
  },
  {
    tables: ["request_bytes"],
    env: SMALL_MEMORY,
    use: movesLargeRecord,
    fills: {
      async http(scene) {
        // Only a small body is reserved before it arrives.
        for (let i = 0; i < 128; i++) begin(scene, `POST ${PRODUCE_B}-ndjson`, MIB / 32);
        await untilUsed(limitOf(scene, "request_bytes"), 4 * MIB);
        const json = await expectRefused(scene, "request_bytes", "POST", PRODUCE_B, "v");
        expect(json.setting).toBe("RF_INFLIGHT_BYTES");
      },
      async kafka(scene) {
        const head = Buffer.alloc(6);
        head.writeInt32BE(4 * MIB);
        // The second waits in line for its memory.
        for (let i = 0; i < 2; i++) (await scene.kafka("b")).socket.write(head);
        await untilUsed(limitOf(scene, "request_bytes"), 4 * MIB);
      },
    },
  },
  {
    tables: ["kafka_input_bytes"],
    fills: {
      async kafka(scene) {
        const limit = lowered(scene, "kafka_input_bytes", 100_000);
        const park = async (client: KafkaClient, name: string) => {
          const frame = requestFrame(FETCH, waitingFetch(300, name));
          client.socket.write(Buffer.concat([frame, frame]));
        };
        await scene.http("a-admin", "POST", "/broker/topics", { name: "a.quiet", partitions: 1 });
        const oldest = await scene.kafka("a");
        await park(oldest, "a.quiet");
        await waitUntil("team A's input waits", () => limit.usage().has("a.*"));
        for (let i = 0; i < 30; i++) await park(await scene.kafka("b"), "b.t");
        await waitUntil("connections are closed", () => limit.refusals.total() > 10);
        expect(Array.from(limit.refusals.parts(), ([scope]) => scope)).toEqual(["b.*"]);
        expect(limit.usage().has("a.*")).toBe(true);
      },
    },
  },
  {
    tables: ["waiting_writes"],
    use: async (scene) => hangUp(scene),
    fills: {
      async http(scene) {
        const limit = lowered(scene, "waiting_writes", 20);
        for (let i = 0; i < 20; i++) begin(scene, `POST ${PRODUCE_B}`, 1);
        await untilUsed(limit, 20);
        await expectRefused(scene, "waiting_writes", "POST", PRODUCE_B, "v");
      },
    },
  },
  {
    tables: ["kafka_waiting_writes"],
    fills: {
      async kafka(scene) {
        const limit = lowered(scene, "kafka_waiting_writes", 20);
        const { broker } = scene.node.serving;
        const produce = broker.encoded.produce.bind(broker.encoded);
        // The log never reports on B's batches.
        broker.encoded.produce = (id, batch) =>
          batch.topicId === broker.topic("b.t")?.id ? undefined : produce(id, batch);
        const client = await scene.kafka("b");
        for (let i = 0; i < 30; i++) client.produce("b.t", 0, [{}]).catch(() => undefined);
        await untilUsed(limit, 20);
        expect([usedByB(limit), limit.fits("b.*")]).toEqual([20, false]);
      },
    },
  },
  {
    tables: ["reply_bytes"],
    env: { RF_INFLIGHT_BYTES: "16MiB" },
    use: movesLargeRecord,
    fills: {
      http: (scene) => fillReplies(scene, () => begin(scene, "GET /broker/tail/b.t/0?offset=0")),
      kafka: (scene) =>
        fillReplies(scene, async () => {
          const frames = Array(40).fill(requestFrame(FETCH, waitingFetch()));
          for (let i = 0; i < 8; i++)
            (await scene.kafka("b")).socket.pause().write(Buffer.concat(frames));
        }),
    },
  },
  {
    tables: ["waiting_changes"],
    fills: {
      // Both protocols call the broker, here in one turn, so that the queue does not drain meanwhile.
      async broker(scene) {
        lowered(scene, "waiting_changes", 20);
        const { broker } = scene.node;
        const answers: string[] = [];
        const create = async (name: string) => {
          const created = await broker.createTopic({ name, partitions: 1, mode: "sealed" });
          answers.push(created.ok ? name : `${created.error.fields?.["scope"]}`);
        };
        const ofB = Array.from({ length: 22 }, (_, i) => create(`b.${i}`));
        await Promise.all([...ofB, create("a.new")]);
        // Creations share entries, so the first that are answered are the refused ones.
        expect([answers[0], answers.includes("a.new")]).toEqual(["b.*", true]);
      },
    },
  },
  {
    tables: ["queries"],
    async use(scene) {
      expect((await scene.http("a", "POST", "/broker/sql", SQL)).status).toBe(200);
    },
    fills: {
      async http(scene) {
        const { queries, lifecycle } = scene.node.serving;
        const stopped = new Promise<void>((resolve) => lifecycle.onStop(resolve));
        const run = queries.run.bind(queries);
        // B's queries last until the node stops.
        queries.run = (query) =>
          query.scope === "b.*" ? stopped.then(() => run(query)) : run(query);
        for (let i = 0; i < 8; i++)
          scene.http("b", "POST", "/broker/sql", SQL).catch(() => undefined);
        await untilUsed(limitOf(scene, "queries"), 8);
        await expectRefused(scene, "queries", "POST", "/broker/sql", JSON.stringify(SQL));
      },
    },
  },
];
