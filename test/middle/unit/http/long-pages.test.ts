// Large replies to consumers use shared buffers, which are reused as soon as a client has received them. Many clients
// that read at different speeds must each get the correct records.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { connect } from "node:http2";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";

const RECORDS = 3000;
const READERS = 16;
const PAGES_EACH = 2;
const AUTHORIZATION = { authorization: "Bearer dev" };

let server: HttpNode;

const contentOf = (offset: number): string =>
  `${offset}:`.padEnd(1000 + (offset % 500), String.fromCharCode(97 + (offset % 26)));

beforeAll(async () => {
  server = await startHttpNode();
  const headers = { ...AUTHORIZATION, "content-type": "application/json" };
  const made = await fetch(`${server.url}/broker/topics`, {
    method: "POST",
    headers,
    body: JSON.stringify({ name: "t", partitions: 1 }),
  });
  expect(made.ok).toBe(true);
  const lines = Array.from({ length: RECORDS }, (_, offset) => contentOf(offset));
  for (let at = 0; at < RECORDS; at += 500) {
    const stored = await fetch(`${server.url}/broker/topics/t/produce-ndjson`, {
      method: "POST",
      headers: AUTHORIZATION,
      body: `${lines.slice(at, at + 500).join("\n")}\n`,
    });
    expect(await stored.json()).toMatchObject({ ok: true });
  }
});

afterAll(() => server.stop());

const pathOf = (offset: number): string =>
  `/broker/consume/t/g/0?offset=${offset}&limit=1000&max_bytes=4000000`;

function check(text: string, offset: number): void {
  const { messages } = JSON.parse(text) as { messages: { offset: number; value: string }[] };
  expect(messages.length).toBe(1000);
  const wrong = messages.findIndex(
    (message, i) => message.offset !== offset + i || message.value !== contentOf(offset + i),
  );
  expect(wrong).toBe(-1);
}

/** Reads an HTTP reply's body, with a pause after each chunk if `pauseMs` is not 0. */
async function readSlowly(pieces: AsyncIterable<Uint8Array>, pauseMs: number): Promise<string> {
  const taken: Uint8Array[] = [];
  for await (const piece of pieces) {
    taken.push(Uint8Array.from(piece));
    if (pauseMs > 0) await Bun.sleep(pauseMs);
  }
  return Buffer.concat(taken).toString();
}

const each = (read: (offset: number, pauseMs: number) => Promise<string>): Promise<unknown> =>
  Promise.all(
    Array.from({ length: READERS }, async (_, reader) => {
      for (let page = 0; page < PAGES_EACH; page++) {
        const offset = 1 + ((reader * 389 + page * 521) % (RECORDS - 1001));
        check(await read(offset, reader % 3), offset);
      }
    }),
  );

test("many simultaneous readers each get the correct records over HTTP/1.1", async () => {
  await each(async (offset, pauseMs) => {
    const reply = await fetch(server.url + pathOf(offset), { headers: AUTHORIZATION });
    return readSlowly(reply.body as AsyncIterable<Uint8Array>, pauseMs);
  });
});

test("many simultaneous readers each get the correct records over HTTP/2", async () => {
  const session = connect(server.url);
  try {
    await each((offset, pauseMs) => {
      const stream = session.request({ ":path": pathOf(offset), ...AUTHORIZATION });
      return readSlowly(stream as AsyncIterable<Uint8Array>, pauseMs);
    });
  } finally {
    session.close();
  }
});
