// The warning about a log clock that is ahead, in the replies that set schedules.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test("while the log's clock is ahead, setting a schedule warns, and cancelling one does not", async () => {
  await using node = await startHttpNode();
  const client = await ContractClient.connect(node.url);
  const timer = { topic: await client.topic(1), name: "n" };
  const body = { at_ms: Date.now() + 1_800_000 };
  const warnings = async () =>
    [
      await client.call("PUT", `/broker/topics/${timer.topic}/schedules/n`, { body }),
      await client.post("/broker/txn", { schedule: [{ ...timer, ...body }] }),
      await client.post("/broker/txn", { unschedule: [timer] }),
    ].map(({ json }) => json.warnings);
  expect(await warnings()).toEqual([undefined, undefined, undefined]);

  node.broker.replica.time.follow(Date.now() + 86_400_000);

  const warned = [expect.stringMatching(/clock is 86\d{3} s ahead/)];
  expect(await warnings()).toEqual([warned, warned, undefined]);
});
