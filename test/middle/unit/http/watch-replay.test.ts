// A replay of many changes is formatted in steps, which its client cannot tell.

import { expect, test } from "bun:test";
import { call } from "../../../support/process/node-client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test("each change comes once and in order, and only the last of an entry has an id", async () => {
  await using node = await startHttpNode({});
  const keys = Array.from({ length: 1200 }, (_, i) => `k${i}`);
  for (const part of [keys.slice(0, 500), keys.slice(500)]) {
    const kv = part.map((key) => ({ op: "put", key: `a/${key}`, value: "v" }));
    await call(node.url, "/broker/txn", { method: "POST", body: JSON.stringify({ kv }) });
  }

  let text = "";
  for await (const piece of (await call(node.url, "/kv/a?watch=1&from=1&prefix=k")).body) {
    text += Buffer.from(piece);
    if (text.includes('"k1199"')) break;
  }

  expect(text.match(/k\d+/g)).toEqual(keys);
  expect(text.match(/(?<=id: \S+\ndata: \{"key":")k\d+/g)).toEqual(["k499", "k1199"]);
});
