// A repeat under an idempotency key is known as one, whatever trace its records belong to.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
type Texts = Record<string, string>;
const A = { traceparent: `00-${"a".repeat(32)}-${"a".repeat(16)}-01` };
const B = { traceparent: `00-${"b".repeat(32)}-${"b".repeat(16)}-00`, tracestate: "shop=1" };

const listOf = (headers: Texts) =>
  Object.entries(headers).map(([name, value]) => ({ name, value }));
const prefixed = ({ kind, ...trace }: Texts): Texts => ({
  ...trace,
  ...(kind && { "record-kind": kind }),
});

/** Each way to write one record with headers under a key: the path, the body and the HTTP headers. */
const WAYS = {
  produce: (key, headers) => [`topics/t/produce?idempotency_key=${key}`, 1, prefixed(headers)],
  record: (key, headers) => [
    "topics/t/produce-batch",
    { records: [{ value: 1, headers, delay_ms: 1, idempotency_key: key }] },
  ],
  batch: (key, headers) => [
    `topics/t/produce-batch?idempotency_key=${key}`,
    { records: [{ value: 0 }, { value: 1, headers }] },
  ],
  transaction: (key, headers) => [
    "txn",
    { idempotency_key: key, produce: [{ topic: "t", value: 1, headers }] },
  ],
  withNull: (key, headers) => [
    "txn",
    {
      idempotency_key: key,
      produce: [
        { topic: "t", value: 1, header_list: [...listOf(headers), { name: "n", value: null }] },
      ],
    },
  ],
} satisfies Record<string, (key: string, headers: Texts) => [string, unknown, Texts?]>;
const ALL = Object.keys(WAYS) as (keyof typeof WAYS)[];

async function post(url: string, [path, body, more]: [string, unknown, Texts?]): Promise<string> {
  const headers = { authorization: "Bearer dev", ...more };
  const request = { method: "POST", headers, body: JSON.stringify(body) };
  return (await fetch(`${url}/broker/${path}`, request)).text();
}

/** How the node takes writes with these headers under one key. */
async function outcomes(url: string, way: keyof typeof WAYS, key: string, ...attempts: Texts[]) {
  const found: string[] = [];
  for (const headers of attempts) {
    const reply = await post(url, WAYS[way](`${way}-${key}`, headers));
    if (/"differs":true|idempotency_key_reused/.test(reply)) found.push("other");
    else if (reply.includes('"error"')) found.push(reply);
    else found.push(reply.includes('"duplicate":true') ? "repeat" : "new");
  }
  return `${way}: ${found.join(" ")}`;
}

test("a repeat may have another trace or none, but no other header", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const kind = { kind: "x" };
  for (const way of ALL) {
    expect(await outcomes(node.url, way, "alone", A, A, B, {}, { ...A, ...kind })).toBe(
      `${way}: new repeat repeat repeat other`,
    );
    const mixed = [{ ...A, ...kind }, { ...kind, ...B }, kind, { ...A, kind: "y" }, A];
    expect(await outcomes(node.url, way, "mixed", ...mixed)).toBe(
      `${way}: new repeat repeat other other`,
    );
    // Of a whole batch without a trace, the node knows only the hash of the body.
    expect(await outcomes(node.url, way, "late", {}, B)).toBe(
      `${way}: new ${way === "batch" ? "other" : "repeat"}`,
    );
  }
});
