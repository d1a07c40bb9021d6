// What must level off over the months, and the judge of that.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { listAll } from "../../../src/engine/bucket/port.ts";
import { readProcessesCpu } from "../../../src/tools/load/process-cpu.ts";

/** The longest rule, that of idle groups, takes effect after 30 days. */
const SETTLED_DAY = 31;
/** Tables of requests, which say nothing about age. */
const PASSING = /^(?:request|reply|kafka|waiting|streams|queries|cold)/;
const DAY_INPUT_BYTES = 1e6;
const SIZES = ["disk_bytes", "bucket_bytes", "memory_bytes"];

const sum = (values) => values.reduce((all, one) => all + one, 0);
const mean = (values) => sum(values) / values.length;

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

/** The slope of the least-squares line through evenly spaced values, and its standard error. */
export function trendOf(values) {
  const level = mean(values);
  const days = values.map((_, i) => i - (values.length - 1) / 2);
  const spread = sum(days.map((day) => day ** 2));
  const slope = sum(days.map((day, i) => day * values[i])) / spread;
  const misses = sum(days.map((day, i) => (values[i] - level - slope * day) ** 2));
  return { level, slope, error: Math.sqrt(misses / (values.length - 2) / spread) };
}

/** What a figure may gain a day. A size is judged by the input, so that a large base hides no leak. */
function allowedSlope(name, level) {
  if (SIZES.includes(name)) return DAY_INPUT_BYTES / 10;
  // Times drift with the machine's load, and a small count may step up once.
  return name.endsWith("_ms") ? level / 100 : level / 1000 + 0.05;
}

/** The figures that keep growing after the first month, beyond three standard errors. Prints all slopes. */
export function growthIn(days) {
  const settled = days.slice(SETTLED_DAY);
  const rows = Object.keys(days[0]).map((name) => {
    const { level, slope, error } = trendOf(settled.map((day) => day[name]));
    return { name, level, slope, limit: allowedSlope(name, level) + 3 * error };
  });
  console.table(rows.filter(({ level }) => level > 0));
  return rows.filter(({ slope, limit }) => !(slope <= limit));
}

/** The same figures with leaks: a third of each day's input stays on the disk, and all of it in memory. */
export const withLeaks = (days) =>
  days.map((day, i) => ({
    ...day,
    disk_bytes: day.disk_bytes + (i * DAY_INPUT_BYTES) / 3,
    memory_bytes: day.memory_bytes + i * DAY_INPUT_BYTES,
  }));
