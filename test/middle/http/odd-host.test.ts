// A route that reads fields from its URL does not depend on the header Host.

import { expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";

const TOKEN = "a-token-for-any-host-0123";

test("fields of the URL are read without a valid host", async () => {
  await using node = await startNode({
    dataDir: `${testDirectory()}/data`,
    env: { RF_BEARER_TOKENS: TOKEN },
  });
  const { hostname, port } = new URL(node.url);
  for (const host of ["", "Host: a:99999\r\n", "Host: [x\r\n"]) {
    const socket = connect(Number(port), hostname);
    const head = `POST /broker/redrive?from=none HTTP/1.0\r\n${host}Authorization: Bearer ${TOKEN}\r\n`;
    socket.write(`${head}Content-Length: 2\r\n\r\n{}`);
    expect(`${await once(socket, "data")}`, host).toContain("topic_not_found");
    socket.destroy();
  }
});
