// The default data directory is a relative path, and a query process does not run where its node does.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

test("SQL works with a relative data directory", async () => {
  const wrapper = ["env", "-C", testDirectory()];
  await using node = await startNode({ dataDir: "data", wrapper });

  const reply = await call(node.url, "/broker/sql", { method: "POST", body: "select 1" });

  expect(await reply.json()).toMatchObject({ rows: [[1]] });
}, 60_000);
