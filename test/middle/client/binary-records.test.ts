// The client library and the commands show bytes that are not UTF-8 exactly, or name the field that has them.

import { afterAll, expect, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { runCommand } from "../../support/process/node.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";

const node = await startHttpNode();
afterAll(() => node.stop());
const ayder = new Ayder({ nodes: [node.url], silenceMs: 30_000 });

const VALUE = Uint8Array.of(8, 150, 1);
const KEY = Uint8Array.of(255);
const HEADERS = [
  { name: "/g==", nameBytes: Uint8Array.of(254), value: VALUE },
  { name: "plain", value: Uint8Array.of(49) },
];

async function topicWithBytes(name: string): Promise<void> {
  await ayder.topics.create(name, { partitions: 1 });
  await ayder.produce(name, VALUE, { key: KEY, headerList: HEADERS });
  await ayder.queues.put(name, "q");
}

test("messages and listed jobs have the bytes, and no text with replaced ones", async () => {
  await topicWithBytes("read");
  await ayder.produce("read", `a${"é".repeat(512)}`);

  const { value: message } = await ayder.tail("read", { from: "earliest" }).next();
  const [job, cut] = await Array.fromAsync(ayder.queues.jobs("read", "q"));

  for (const one of [message || undefined, job]) {
    expect([one?.bytes, one?.keyBytes, one?.headers]).toEqual([VALUE, KEY, { plain: "1" }]);
    expect(() => one?.text()).toThrow("not UTF-8: use bytes");
    expect(() => one?.key).toThrow("not UTF-8: use keyBytes");
  }
  expect(message?.headerList).toEqual(HEADERS);
  expect(cut?.text()).toBe(`a${"é".repeat(511)}`);
});

test("a consumer's dead letter keeps the bytes of its headers", async () => {
  await topicWithBytes("buried");
  const options = { deadLetter: "letters", maxAttempts: 1, onError: () => undefined };

  const consumer = ayder.consume("buried", "g", ([first]) => first?.text(), options);
  const { value: letter } = await ayder.tail("letters", { from: "earliest" }).next();
  await consumer.stop();

  expect([letter?.bytes, letter?.keyBytes]).toEqual([VALUE, KEY]);
  expect(letter?.headerList.slice(0, 2)).toEqual(HEADERS);
});

test("the commands print them as base64", async () => {
  await topicWithBytes("printed");

  for (const words of [
    ["consume", "printed"],
    ["queue", "jobs", "printed", "q"],
  ]) {
    const { out } = await runCommand([...words, "--url", node.url]);
    const shown = JSON.parse(out);

    expect(shown).toMatchObject({ key_b64: "/w==", value_b64: "CJYB" });
    expect(shown.header_list[0]).toEqual({ name_b64: "/g==", value_b64: "CJYB" });
    expect(out).not.toContain("\ufffd");
  }
});
