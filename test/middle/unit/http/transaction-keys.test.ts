// A transaction names one key in two spellings of its namespace.

import { expect, test } from "bun:test";
import { call } from "../../../support/process/node-client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const transact = async (url: string, ...kv: object[]): Promise<unknown> =>
  (await call(url, "/broker/txn", { method: "POST", body: JSON.stringify({ kv }) })).json();

const ENCODED = "n%C3%A9/k";
const put = { op: "put", key: "né/k", value: "v" };
const add = { op: "add", key: "né/k", by: 1 };

test("puts and deletions take effect in their order", async () => {
  await using node = await startHttpNode();

  expect(await transact(node.url, put, { op: "delete", key: ENCODED })).toMatchObject({
    kv: [{ cas: 1 }, { cas: 2 }],
  });
  expect((await call(node.url, `/kv/${ENCODED}`)).status).toBe(404);
  expect(await transact(node.url, put, { ...put, key: ENCODED, value: "w" })).toMatchObject({
    kv: [{ cas: 3 }, { cas: 4 }],
  });
  expect(await (await call(node.url, `/kv/${ENCODED}`)).json()).toMatchObject({ value: btoa("w") });
});

test("an addition shares its key only with other additions", async () => {
  await using node = await startHttpNode();
  const refused = { error: "invalid_parameter", failed: { kv: 1 } };

  expect(await transact(node.url, { op: "delete", key: ENCODED }, add)).toMatchObject(refused);
  expect(await transact(node.url, add, { ...put, key: ENCODED })).toMatchObject(refused);
  expect(await transact(node.url, add, { ...add, key: ENCODED })).toMatchObject({
    kv: [{ value: 1 }, { value: 2 }],
  });
  expect(
    await transact(node.url, { ...put, key: "a%2Fb/c" }, { ...add, key: "a/b/c" }),
  ).toMatchObject({ ok: true });
});
