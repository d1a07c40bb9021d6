// `produce-ndjson` frees a large body as soon as its records are copied.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test("large batches that arrive together keep their values, key and headers", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const batches = Array.from({ length: 8 }, (_, batch) =>
    Array.from({ length: 150 * (2 + (batch % 4)) }, (_, i) => `${batch} ${i}`.padEnd(i % 300, "x")),
  );
  const key = "k".repeat(70);
  const headers = { "record-source": "test" };
  const [write, read] = [
    (i: number) => `/broker/topics/t/produce-ndjson?partition=${i}&key=${key}`,
    (i: number) => `/broker/consume/t/g/${i}?limit=1000`,
  ];
  await Promise.all(
    batches.map((lines, i) => client.post(write(i), lines.join("\n"), { headers })),
  );
  for (const [i, lines] of batches.entries())
    expect((await client.get(read(i))).json.messages).toMatchObject(
      lines.map((value) => ({ key, value, headers: { source: "test" } })),
    );
});
