// Operations that leave nothing behind on a node, once their records and keys have expired.

import { expect } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { LEAVE_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { commit, joining, member } from "../../suites/shares/scene.ts";
import { KafkaClient } from "../kafka.ts";
import { transactor } from "../kafka-transactor.ts";
import { call } from "../process/node-client.ts";

export const TTL_MS = 2000;
const EXPIRY_MS = 300;
const VALUE = JSON.stringify({ text: "v".repeat(200) });
/** A log file keeps its index while it is open. With this, a round fills several, so that their indexes do not look like a leak. */
const ANSWER = VALUE.repeat(150);
const FORMATS = ["text/event-stream", "application/x-ndjson"];
const QUEUE = { topic: "jobs", group: "q" };

/** Prepares a node, and returns its operations by name. Each takes a new number, and that of its lane of concurrent clients. */
export async function operationsOn(url, port) {
  const ask = async (method, path, body, { status = 200, headers = {} } = {}) => {
    const isText = body === undefined || typeof body === "string" || body instanceof Uint8Array;
    const reply = await call(url, path, {
      method,
      headers,
      body: isText ? body : JSON.stringify(body),
    });
    const text = await reply.text();
    expect(reply.status, text).toBe(status);
    return text;
  };
  const post = async (path, ...rest) => JSON.parse(await ask("POST", `/broker/${path}`, ...rest));
  /** Sends the start of a request, and hangs up. */
  const abandon = async (line, rest = "\r\n") => {
    const socket = connect(Number(new URL(url).port), "127.0.0.1").resume();
    await once(socket, "connect");
    socket.write(`${line} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer dev\r\n${rest}`);
    await Bun.sleep(5);
    socket.resetAndDestroy();
  };
  const onKafka = (work) => async (i, lane) => {
    using kafka = await KafkaClient.connect(port);
    await work(kafka, i, lane);
  };

  await post("retention", { ttl_ms: TTL_MS });
  for (const name of ["events", "empty", "jobs", "kafka", "atomic", "live"])
    await post("topics", { name, partitions: 1 });
  await post("retention", { topic: "kafka", ttl_ms: 10 * TTL_MS });
  await ask("PUT", "/broker/groups/jobs/q", { mode: "queue" });
  const zipped = Bun.gzipSync(`${VALUE}\n`.repeat(5));

  return {
    produce: (i) => post(`topics/events/produce?idempotency_key=${i}`, VALUE),
    gzip: () =>
      post("topics/events/produce-ndjson", zipped, { headers: { "content-encoding": "gzip" } }),
    poll: () => ask("GET", "/broker/consume/empty/g?wait_ms=2"),
    refusal: (i) => ask("GET", `/unknown/${i}`, undefined, { status: 404 }),
    "abandoned poll": () => abandon("GET /broker/consume/empty/g?wait_ms=30000"),
    "abandoned tail": () => abandon("GET /broker/tail/empty"),
    // The readers of all lanes share their reads, and each joins and leaves while the others go on.
    async "a tenth of a live reader"(i) {
      if (i % 10 > 0) return;
      const headers = { accept: FORMATS[(i / 10) % 2] };
      const { body } = await call(url, "/broker/tail/live", { headers });
      for (const value of [VALUE, VALUE, `last of ${i}.`]) await post("topics/live/produce", value);
      let text = "";
      // Leaving the loop hangs up.
      for await (const piece of body.pipeThrough(new TextDecoderStream())) {
        text += piece;
        if (text.includes(`last of ${i}.`)) break;
      }
      expect(text).toContain(`last of ${i}.`);
    },
    "abandoned watch": (i) => abandon(`GET /kv/keys?watch=1&prefix=${i}`),
    "abandoned body": () =>
      abandon("POST /broker/topics/events/produce", `content-length: 9000\r\n\r\n${VALUE}`),
    key: (i) => ask("PUT", `/kv/keys/${i % 5000}?ttl_ms=${TTL_MS}`, VALUE),
    timer: (i) =>
      ask("PUT", `/broker/topics/events/schedules/t${i % 500}`, {
        at_ms: Date.now() + 50,
        value: i,
      }),
    async job() {
      await post("topics/jobs/produce", VALUE);
      const { messages } = await post("lease", { ...QUEUE, limit: 5 });
      if (messages.length > 0)
        await post("settle", { ...QUEUE, ack: messages.map(({ lease }) => lease) });
    },
    // The life of a topic takes as long as ten other operations.
    async "a tenth of a topic"(i) {
      if (i % 10 > 0) return;
      await post("topics", { name: `t${i}`, partitions: 1 });
      await post(`topics/t${i}/produce`, VALUE);
      await ask("PUT", `/broker/groups/t${i}/q`, { mode: "queue" });
      await post("lease", { topic: `t${i}`, group: "q" });
      for (const name of [`t${i}`, `t${i}.dead`]) await ask("DELETE", `/broker/topics/${name}`);
    },
    // A closed topic ends its reader at once, and an open one when it expires.
    async "a tenth of an expiring topic"(i) {
      if (i % 10 > 0) return;
      const close = Number(i % 20 === 0);
      await post(`topics/e${i}/produce?expire_after_ms=${EXPIRY_MS}&close=${close}`, ANSWER);
      const text = await (await call(url, `/broker/tail/e${i}?offset=0&existing=1`)).text();
      // On a slow disk, the topic can be gone before its reader comes.
      expect(text).toMatch(/event: end|topic_not_found/);
    },
    overview: () => ask("GET", "/admin/overview"),
    "Kafka's records": onKafka(async (kafka) => {
      const { error, offset } = await kafka.produce("kafka", 0, [{ value: VALUE }]);
      expect([error, (await kafka.fetch("kafka", 0, offset, { maxBytes: 500 })).error]).toEqual([
        0, 0,
      ]);
    }),
    "Kafka's group": onKafka(async (kafka, _, lane) => {
      const { self } = await member(kafka, joining(`g${lane}`, ["empty"]));
      expect(await commit(kafka, self, "empty")).toBe(0);
      expect((await kafka.ask(LEAVE_GROUP, self, 2)).error).toBe(0);
    }),
    "Kafka's transaction": onKafka(async (kafka, i, lane) => {
      const producer = await transactor(() => kafka, `p${lane}`);
      const errors = [
        await producer.open("atomic"),
        await producer.send(0, VALUE, 0, "atomic"),
        await producer.end(i % 2 === 0),
      ];
      expect(errors).toEqual([0, 0, 0]);
    }),
  };
}
