// What every route answers on a node whose log is not open.

import { expect, test } from "bun:test";
import { startHttpNode } from "../../../support/sim/http-node.ts";

/** Of the routes for data and administration, these need no log. */
const SERVED = [
  "GET /admin/history",
  "GET /admin/overview",
  "GET /admin/problems",
  "GET /admin/sealed/status",
  "GET /admin/shares",
  "GET /broker/hooks",
  "GET /ha/membership",
];

test.each(["0", "1"])(
  "with %s HTTP threads, a route that needs the log refuses, and none fails",
  async (threads) => {
    await using node = await startHttpNode({ RF_HTTP_THREADS: threads });
    const headers = { authorization: "Bearer dev" };
    const { paths } = await (await fetch(`${node.url}/openapi.json`, { headers })).json();
    node.serving.liveBroker = undefined;
    const [served, failed] = [[], []];

    for (const [path, operations] of Object.entries(paths))
      for (const [name, { requestBody }] of Object.entries(operations)) {
        const method = name.toUpperCase();
        const url = path.replace(/\{(partition|offset)\}/g, "0").replace(/\{\w+\}/g, "x");
        const body =
          requestBody && JSON.stringify(requestBody.content["application/json"]?.example ?? {});
        const reply = await fetch(node.url + url, { method, headers, body, keepalive: false });
        await reply.text();
        if (reply.status >= 500 && reply.status !== 503) failed.push(`${method} ${path}`);
        if (reply.ok && /^\/(admin|broker|ha|kv)\b/.test(path)) served.push(`${method} ${path}`);
      }

    expect(failed).toEqual([]);
    expect(served.sort()).toEqual(SERVED);
  },
);

test("a scrape that loses the log before its first part is refused", async () => {
  await using node = await startHttpNode();
  const { broker } = node;
  broker.queues.statuses = () => {
    node.serving.liveBroker = undefined;
    return node.serving.broker.queues.statuses();
  };

  const reply = await fetch(`${node.url}/metrics`, { headers: { authorization: "Bearer dev" } });

  expect([reply.status, (await reply.json()).error]).toEqual([503, "not_ready"]);
});
