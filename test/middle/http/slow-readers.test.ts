// A buffer goes back to the pool only when it is sent. Slow clients read one topic, while fast ones fill every spare buffer with
// another. A buffer that came back too early would show as the other topic's bytes.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import https from "node:https";
import { makeAuthority } from "../../support/certificates/authority.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { spawnNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(120_000);

const authority = await makeAuthority(["node1"]);
afterAll(authority.clean);

const { certPath, keyPath } = authority.pathsOf("node1");
const HEADERS = { authorization: "Bearer dev", accept: "application/x-ndjson" };
/** More than the buffers of a socket take, so that the server must wait in the middle of a chunk. */
const VALUES = Array.from({ length: 12_000 }, (_, i) => `slow${i}-`.padEnd(1000, `${i % 10}`));

/** Opens a reply as a stream that takes nothing from its socket while it is not read. */
async function open(url: string, version: string) {
  const options = { rejectUnauthorized: false, headers: HEADERS, agent: false };
  if (version === "1.1")
    return (await once((url.startsWith("https") ? https : http).get(url, options), "response"))[0];
  const { origin, pathname, search } = new URL(url);
  const session = http2.connect(origin, options);
  const reply = session.request({ ":path": pathname + search, ...HEADERS });
  await once(reply, "response");
  return reply.on("close", () => session.close());
}

/** Reads until the text has the last value or ends, and pauses after each 512 KiB. */
async function readSlowly(reply): Promise<string> {
  let text = "";
  for await (const piece of reply) {
    if (text.length >> 19 !== (text.length + piece.length) >> 19) await Bun.sleep(25);
    if (piece.includes("F")) throw new Error("A slow client has got bytes of another reply");
    text += piece;
    if (text.length > 12_000_000 && text.slice(-1100).includes(`${VALUES.at(-1)}`)) break;
  }
  return text;
}

test.each([
  ["1.1", "plain", "0"],
  ["1.1", "TLS", "0"],
  ["2", "plain", "0"],
  ["2", "TLS", "0"],
  ["1.1", "plain", "1"],
])(
  "slow clients get their own bytes over HTTP/%s, %s, with %s threads",
  async (version, kind, threads) => {
    const tls = kind === "TLS" && { RF_TLS_CERT: certPath, RF_TLS_KEY: keyPath };
    const env = { RF_HTTP_THREADS: threads, RF_BEARER_TOKENS: "dev", ...tls };
    await using node = spawnNode({ dataDir: testDirectory(), env });
    const { url } = await node.line("started");
    const init = { headers: HEADERS, tls: { rejectUnauthorized: false } };
    await waitUntil("the node is ready", async () => (await fetch(`${url}/ready`, init)).ok);
    const call = async (path: string, body?: string) => {
      const reply = await fetch(url + path, { ...init, ...(body && { method: "POST", body }) });
      expect(reply.status).toBe(200);
      await reply.bytes();
    };
    const write = async (topic: string, values: string[]) => {
      for (let at = 0; at < values.length; at += 500)
        await call(`/broker/topics/${topic}/produce-ndjson`, values.slice(at, at + 500).join("\n"));
    };
    for (const name of ["slow", "fast"])
      await call("/broker/topics", JSON.stringify({ name, partitions: 1 }));
    await write("fast", Array(2000).fill("F".repeat(1000)));
    let isOver = false;
    const churn = async () => {
      while (!isOver) await call("/broker/tail/fast?until=end");
    };
    const churning = Promise.all([churn(), churn()]);
    const read = async (path: string) => readSlowly(await open(url + path, version));

    // These share a feed, until they fall behind.
    const live = await Promise.all(
      [1, 2, 3].map(() => open(`${url}/broker/tail/slow?offset=0`, version)),
    );
    const tails = live.map(readSlowly);
    await write("slow", VALUES);
    tails.push(
      read("/broker/tail/slow?until=end"),
      read("/broker/tail/slow?until=end&encoding=raw"),
    );
    const page = await read("/broker/consume/slow/g/0?limit=1000");
    const texts = await Promise.all(tails);
    isOver = true;
    await churning;

    const valuesIn = (text: string) => text.match(/slow\d+-\d+/g)?.join();
    for (const text of texts) expect(valuesIn(text) === VALUES.join()).toBe(true);
    expect(valuesIn(page) === VALUES.slice(0, 1000).join()).toBe(true);
  },
);
