// A produce request that meets the deletion of its topic creates the topic again, as one that comes later does.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test.each(["0", "2"])(
  "no produce fails while its topic is deleted again and again, with %s HTTP threads",
  async (threads) => {
    await using node = await startHttpNode({ RF_HTTP_THREADS: threads });
    const client = await ContractClient.connect(node.url);
    const statuses = new Set<number>();
    const values = new Set<string>();
    const produce = async (): Promise<void> => {
      // A string in a string shows if a line is decoded twice.
      const path = "/broker/topics/t/produce-ndjson?partition=0";
      for (let i = 0; i < 4; i++) statuses.add((await client.post(path, '"\\"a\\""')).status);
    };

    for (let round = 0; round < 15; round++) {
      await produce();
      const writers = Array.from({ length: 6 }, produce);
      await Promise.all([client.call("DELETE", "/broker/topics/t"), ...writers]);
      const { json } = await client.get("/broker/consume/t/g/0");
      for (const { value } of json.messages) values.add(value);
    }

    expect([...statuses]).toEqual([200]);
    expect([...values]).toEqual(['"a"']);
  },
);
