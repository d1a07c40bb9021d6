// A JSON body is decoded by its charset, and is never stored in a guessed one.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test.each([
  ["POST", "/broker/txn", { produce: [{ topic: "t", value: "Zoë" }] }, "/broker/consume/t/g"],
  [
    "POST",
    "/broker/topics/t/produce-batch",
    { records: [{ value: "Zoë" }] },
    "/broker/consume/t/g",
  ],
  ["PUT", "/broker/topics/t/schedules/s", { cron: "@daily", value: "Zoë" }, ""],
  [
    "POST",
    "/broker/commit",
    { topic: "t", group: "Zoë", partition: 0, offset: 0 },
    "/broker/groups/t",
  ],
])("%s %s takes Latin-1 only with its charset", async (method, path, fields, shownAt) => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  await client.post("/broker/topics/t/produce?partition=0", "first");
  const send = (type: string) =>
    fetch(server.url + path, {
      method,
      headers: { authorization: "Bearer dev", "content-type": type },
      body: Buffer.from(JSON.stringify(fields), "latin1"),
    });

  expect(await (await send("application/json")).json()).toMatchObject({
    error: "invalid_json",
    message: expect.stringContaining("charset"),
  });
  expect((await send('application/json; charset="ISO-8859-1"')).status).toBe(200);
  expect((await client.get(shownAt || path)).text).toContain('"Zoë"');
});

test("UTF-8 that is labelled as ASCII stays as it is", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const headers = { "content-type": "application/json; charset=US-ASCII" };

  await client.post(
    "/broker/topics/t/produce-batch",
    { records: [{ value: "Łódź" }] },
    { headers },
  );

  expect((await client.get("/broker/consume/t/g")).json.messages[0].value).toBe("Łódź");
});
