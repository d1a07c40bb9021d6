// The commands, when the first node of their list has lost the cluster, and when it is the last survivor.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import { runCommand } from "../../support/process/node.ts";
import { PeerLinks } from "../../support/process/peer-links.ts";

setDefaultTimeout(300_000);

test("commands prefer a ready node, and say when only a stale one is left", async () => {
  await using cluster = await makeCluster({ isTls: false });
  using links = await PeerLinks.start(cluster);
  await cluster.ready();
  const victim = await cluster.follower();
  const others = cluster.nodes.filter((node) => node !== victim);
  const ayder = new Ayder({ nodes: others.map(({ url }) => url) });
  await ayder.topics.create("orders", { partitions: 1 });
  await ayder.produce("orders", 1);
  await cluster.same();
  links.cut(victim, others, "silence");
  await ayder.produce("orders", 2);
  await cluster.until("the node has lost the cluster", async () => !(await victim.isReady()));
  const path = testDirectory();
  const list = [victim, ...others].map(({ url }) => url).join();
  const ask = (...words: string[]) => runCommand([...words, "--url", list]);
  const backUp = (name: string, ...more: string[]) =>
    runCommand(["backup", list, join(path, name), "--json", ...more]);
  const exportTo = (folder: string) =>
    runCommand(["export", list, "--topic", "orders", "--to", join(path, folder), "--json"]);
  const fine = (part: string) => ({ code: 0, out: expect.stringContaining(part), err: "" });

  expect(await ask("consume", "orders", "--raw")).toMatchObject(fine("1\n2\n"));
  expect(await ask("sql", "select count(*) as n from orders")).toMatchObject(fine('{"n":2}'));
  expect(await ask("status")).toMatchObject(fine('"role":"leader"'));
  expect(await exportTo("whole")).toMatchObject(fine('"ok":true,"records":2'));
  expect(await backUp("first")).toMatchObject(fine(`"node_id":"${others[0]?.id}"`));

  for (const node of others) await node.kill();
  const stale = (code: number, part: string) => ({
    code,
    out: expect.stringContaining(part),
    err: expect.stringContaining(`No given node is ready, and ${victim.url} has no leader`),
  });
  expect(await ask("status")).toMatchObject(stale(0, victim.id));
  expect(await ask("consume", "orders", "--raw")).toMatchObject(stale(0, "1\n"));
  const count = ["sql", "select count(*) as n from orders", "--consistency", "local"];
  expect(await ask(...count)).toMatchObject(stale(0, '{"n":1}'));
  expect(await backUp("first")).toMatchObject(stale(1, ""));
  expect(await backUp("last")).toMatchObject(stale(3, '"ok":false'));
  const local = await backUp("last", "--consistency", "local");
  expect(local).toMatchObject(stale(0, `"node_id":"${victim.id}"`));
  const strict = await backUp("last", "--consistency", "linearizable");
  expect(strict).toMatchObject({ code: 1, err: expect.stringContaining("no_quorum") });
  expect(await exportTo("rest")).toMatchObject(stale(3, '"ok":false,"records":1'));
  expect(readdirSync(join(path, "rest/partition=0"))).toContain("0000000000000000.parquet");
  const continued = await exportTo("whole");
  expect(continued).toMatchObject({ code: 1, err: expect.stringContaining("has files") });

  links.heal();
  for (const node of others) links.startNode(node);
  // The nodes have no leader yet, which is no reason for a local export.
  expect(await exportTo("whole")).toMatchObject(fine('"ok":true'));
  const mixed = await exportTo("rest");
  expect(mixed).toMatchObject({ code: 64, err: expect.stringContaining("without a leader") });
});
