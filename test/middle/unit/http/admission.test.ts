// Memory for request bodies is freed, even if clients disconnect.

import { expect, test } from "bun:test";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { sendRaw } from "../../../suites/http/raw.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test.each(["/broker/commit", "/broker/query", "/broker/txn", "/admin/sealed/gc", "/broker/topics"])(
  "clients that disconnect while they send a body to %s leave no memory reserved and no log lines",
  async (path) => {
    const lines: string[] = [];
    const write = (line: string) => lines.push(line);
    const logger = createLogger({ level: "warn", component: "test", write, now: () => 0 });
    await using server = await startHttpNode({}, logger);
    const head = `POST ${path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer dev\r\n`;

    for (const rest of [
      "Content-Length: 1000\r\n\r\n{",
      "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n",
    ])
      await sendRaw(server.url, [head + rest], undefined, 20);
    const isFree = (): boolean => server.http.probe.inflightBytes === 0;
    await waitUntil("the room of their bodies is free", isFree, 5000);

    expect(lines).toEqual([]);
  },
);
