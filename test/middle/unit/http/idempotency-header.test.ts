// The header `Idempotency-Key` where it cannot deduplicate, and repeats that differ.

import { describe, expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const KEYED = { headers: { "idempotency-key": "request-1" } };
const WRITES: readonly (readonly [string, (value: string) => string | object])[] = [
  ["/broker/topics/t/produce", String],
  ["/broker/topics/t/produce-ndjson", String],
  ["/broker/topics/t/produce-batch", (value) => ({ records: [{ value }] })],
];

async function start(settings: Record<string, string>, mode = "sealed") {
  const node = await startHttpNode(settings);
  const client = await ContractClient.connect(node.url);
  await client.post("/broker/topics", { name: "t", partitions: 1, mode });
  const text = async (path: string, init: RequestInit = {}): Promise<string> => {
    const headers = { authorization: "Bearer dev", accept: "text/csv, */*;q=0.1" };
    return (await fetch(node.url + path, { ...init, headers })).text();
  };
  return {
    client,
    text,
    count: async () => (await client.get("/broker/consume/t/g/0")).json.count,
    csv: () => text("/broker/sql", { method: "POST", body: "select 3 n" }),
    [Symbol.asyncDispose]: () => node.stop(),
  };
}

describe.each(["0", "2"])("with %s HTTP threads", (RF_HTTP_THREADS) => {
  test("a rocket topic ignores the header, and refuses the parameter", async () => {
    await using node = await start({ RF_HTTP_THREADS }, "rocket");

    // An HTTP thread serves a topic by itself only from the second request on.
    for (const [path, bodyOf] of [...WRITES, ...WRITES]) {
      await node.client.post(path, bodyOf("x"), KEYED);
      expect((await node.client.post(`${path}?idempotency_key=a`, bodyOf("x"))).status).toBe(400);
    }

    expect([await node.count(), await node.csv()]).toEqual([6, "n\r\n3\r\n"]);
  });

  test("records that are dropped although they differ are counted, and are a problem", async () => {
    await using node = await start({ RF_HTTP_THREADS });

    for (const body of ["a", "a", "b\nc"])
      await node.client.post("/broker/topics/t/produce-ndjson?idempotency_key=k", body);

    expect(await node.count()).toBe(1);
    expect(await node.text("/metrics")).toContain("\nayder_differing_duplicates_total 2\n");
    await waitUntil("the problem is listed", async () =>
      (await node.text("/admin/problems")).includes("duplicates_differ"),
    );
  });
});
