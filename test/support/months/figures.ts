// What must level off over the months, and the judge of that.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { listAll } from "../../../src/engine/bucket/port.ts";
import { readProcessesCpu } from "../../../src/tools/load/process-cpu.ts";

/** The longest rule, that of idle groups, takes effect after 30 days. */
const SETTLED_DAY = 31;
const COMPARED_DAYS = 10;
/** Tables of requests, which say nothing about age. */
const PASSING = /^(?:request|reply|kafka|waiting|streams|queries|cold)/;
/** These vary with the machine's load and the moment of the last checkpoint. What grows from the first day gains half by day 60. */
const SLACK = {
  files: 1.35,
  disk_bytes: 1.45,
  objects: 1.4,
  packs: 1.45,
  bucket_bytes: 1.45,
  memory_bytes: 1.2,
  pool_bytes: 1.2,
  start_cpu_ms: 1.45,
  day_cpu_ms: 1.45,
  start_ms: 3,
};

const sum = (values) => values.reduce((all, one) => all + one, 0);
const median = (values) => values.toSorted((one, other) => one - other)[values.length >> 1];

export const cpuMsOf = (nodes) => {
  const { user, system } = readProcessesCpu(nodes.map((node) => node.process.pid));
  return (user + system) / 1000;
};

/** The figures of one evening. The files are those of the first node, which never loses its disk, and the rest is the leader's. */
export async function figuresOf(cluster, minio, ayder) {
  const [{ dataDir }, node] = [cluster.node(0), await cluster.leader()];
  const sizes = readdirSync(dataDir, { recursive: true }).map((name) => [
    name,
    statSync(join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0,
  ]);
  const objects = await Array.fromAsync(listAll(minio.bucket, ""));
  const { tables, memory } = await (await node.ask("/admin/shares")).json();
  const { queues } = await ayder.cluster.json({ path: "/broker/queues" });
  const metrics = await (await node.ask("/metrics")).text();
  const metric = (name) => Number(new RegExp(`^${name} (.*)`, "m").exec(metrics)[1]);
  return {
    files: sizes.length,
    disk_bytes: sum(sizes.filter(([name]) => name !== "room").map(([, bytes]) => bytes)),
    objects: objects.length,
    packs: objects.filter(({ key }) => key.includes("/pack/")).length,
    bucket_bytes: sum(objects.map(({ bytes }) => bytes)),
    memory_bytes: metric("ayder_memory_used_bytes"),
    dead: sum(queues.map(({ dead }) => dead)),
    pool_bytes: memory.used_bytes,
    metric_lines: metrics.split("\n").length,
    ...Object.fromEntries(
      tables.filter(({ name }) => !PASSING.test(name)).map(({ name, used }) => [name, used]),
    ),
  };
}

/** The figures whose median of the last days is above that of the first settled ones. Prints both. */
export function growthIn(days) {
  const spans = [days.slice(SETTLED_DAY, SETTLED_DAY + COMPARED_DAYS), days.slice(-COMPARED_DAYS)];
  const rows = Object.keys(days[0]).map((name) => {
    const [early, late] = spans.map((span) => median(span.map((day) => day[name])));
    return { name, early, late };
  });
  console.table(rows.filter(({ late }) => late > 0));
  return rows.filter(({ name, early, late }) => !(late <= early * (SLACK[name] ?? 1.05) + 1));
}
