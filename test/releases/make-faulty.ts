// Lets a release write a `directory` in a form that only a fault of its own, or its repair, has produced.

import { expect } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/process/node.ts";
import type { Release } from "../support/process/releases.ts";
import { startOn } from "./running.ts";

/** 0.2.0 commits a transaction that acknowledges a job twice, and then cannot apply it. Returns what the requests imply. */
export async function makeTwice({ version, program }: Release, folder: string) {
  await using node = await startOn(version, { dataDir: join(folder, "directory"), program });
  const { session } = node;
  const queue = { topic: "jobs", group: "mailer" };
  await session.ask("/broker/topics", { name: "jobs", partitions: 1 });
  await session.put("/broker/groups/jobs/mailer", { mode: "queue" });
  await session.ask("/broker/topics/jobs/produce-ndjson", "twice\nready");
  const [{ lease }] = (await session.ask("/broker/lease", { ...queue, limit: 1 })).messages;
  const kv = [{ op: "put", key: "config/sent", value: "yes" }];
  await session
    .send("/broker/txn", { settle: [{ ...queue, ack: [lease, lease] }], kv })
    .catch(() => undefined);
  expect((await node.exited).code).not.toBe(0);
  return {
    replies: {
      "/broker/groups/jobs/mailer": { ready: 1, leased: 0, delayed: 0, dead: 0 },
      "/kv/config/sent": { value: btoa("yes") },
    },
  };
}

/** Up to 0.5.0, a repair replaces a lost segment by a placeholder. Returns what it reports as lost, the other records, and the next offset. */
export async function makeRepaired({ version, program }: Release, folder: string) {
  const dataDir = join(folder, "directory");
  await using node = await startOn(version, { dataDir, program });
  await node.session.ask("/broker/topics", { name: "events", partitions: 1 });
  for (let at = 0; at < 30; at++)
    await node.session.ask("/broker/topics/events/produce", `${at} `.padEnd(100_000, "x"));
  const records = await node.session.records("events");
  await Bun.sleep(1000);
  await node.kill("SIGTERM");
  for (const kind of ["log", "index", "delta"]) rmSync(join(dataDir, `000000000002.${kind}`));
  const { out } = await runCommand(["repair", dataDir, "--accept-loss", "--json"], { program });
  const { lost } = JSON.parse(out);
  const isLost = ({ offset }) =>
    lost.some((gap) => offset >= gap.first_offset && offset < gap.next_offset);
  await using repaired = await startOn(version, { dataDir, program });
  const [{ next_offset }] = (await repaired.session.ask("/broker/topics/events")).partition_details;
  await repaired.kill("SIGTERM");
  return { lost, next_offset, records: records.filter((record) => !isLost(record)) };
}
