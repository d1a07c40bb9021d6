// A backup or an export waits for a cluster that is starting.

import { expect, test } from "bun:test";
import { awaitReady } from "../../../../src/tools/cli/connection.ts";

test.each([
  [["waiting_for_peers", "no_leader", "replaying", "replaying"], 5],
  [["removed"], 1],
])("a node that answers %j and is then ready gets %d questions", async (reasons, questions) => {
  let asked = 0;
  using server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => Response.json({ ready: asked >= reasons.length, reason: reasons[asked++] }),
  });

  await awaitReady({ urls: [server.url], token: "dev", ca: undefined });

  expect(asked).toBe(questions);
});
