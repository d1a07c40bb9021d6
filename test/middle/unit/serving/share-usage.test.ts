// Metrics, a route and a problem show which scope uses what, and a team sees nothing of another.

import { expect, test } from "bun:test";
import { startScene, untilRefused } from "../../../suites/shares/scene.ts";

test("a full table names the scope that has most, to those who cover it", async () => {
  await using scene = await startScene({ brokerLimits: { keysMax: 20 } });
  const get = async (token: string, path: string) => (await scene.http(token, "GET", path)).json;
  const keysFor = async (token: string) =>
    (await get(token, "/admin/shares")).tables.find(
      ({ name }: { name: string }) => name === "keys",
    );
  const fullFor = async (token: string) =>
    (await get(token, "/admin/problems")).problems.filter(
      ({ code }: { code: string }) => code === "table_full",
    );
  await scene.http("a", "PUT", "/kv/a.n/key", "v");

  const { json } = await untilRefused(
    (i) => scene.http("b", "PUT", `/kv/b.n/${i}`, "v"),
    ({ status }) => status >= 400,
  );

  expect(json).toMatchObject({ limit: 20, scope: "b.*", setting: "RF_SHARED_ENTRIES" });
  const [a, b] = [
    { scope: "a.*", used: 1, refusals: 0 },
    { scope: "b.*", used: 19, refusals: 1 },
  ];
  expect(await keysFor("dev")).toMatchObject({ max: 20, full: true, used: 20, scopes: [b, a] });
  expect(await keysFor("a")).toMatchObject({ reserve: 2, used: 1, scopes: [a] });
  const metrics = await (
    await fetch(`${scene.node.url}/metrics`, { headers: { authorization: "Bearer dev" } })
  ).text();
  expect(metrics).toContain('ayder_share_used{table="keys",scope="b.*"} 19');
  expect(metrics).toContain('ayder_share_refusals_total{table="keys",scope="b.*"} 1');
  expect(metrics).toContain('ayder_share_full{table="keys"} 1');
  while ((await fullFor("dev")).length === 0) await Bun.sleep(20);
  expect(await fullFor("b")).toMatchObject([{ scope: "b.*" }]);
  expect(await fullFor("a")).toEqual([]);
}, 60_000);
