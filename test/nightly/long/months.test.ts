// Months of a shop on three nodes with a bucket. Each night all nodes restart with a clock that is a day further ahead.
// Settings that count time keep their defaults, except the backup window. `DAYS=365` runs a year.

import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { hasTools, isAvailable } from "../../support/available.ts";
import { patientClient } from "../../support/console-data.ts";
import { buildClock, resigningProxy } from "../../support/months/clock.ts";
import * as shop from "../../support/months/day.ts";
import { cpuMsOf, figuresOf, growthIn, withLeaks } from "../../support/months/figures.ts";
import { python } from "../../support/packages.ts";
import { artefact } from "../../support/process/browser.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import { startMinio } from "../../support/process/minio.ts";
import { freePorts } from "../../support/process/network.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { readAll } from "../../support/process/node-client.ts";

const DAYS = Number(process.env["DAYS"] ?? 60);
/** No task dies in the last days, so that retention ends the problem of dead jobs. */
const GOOD_DAYS = 8;
const canRun = hasTools("minio", "cc") && isAvailable("AYDER_PYTHON", python !== "");

async function liveDay({ cluster, minio, place, time, brokers }, day) {
  time.skip(0);
  const [clock, beganMs] = [time.envOf(day), performance.now()];
  // Every ten days a node stays away for a day, and every other time it returns without its disk.
  const absent = day % 10 === 5 && day < DAYS ? cluster.node(1 + (day % 3 === 0)) : undefined;
  if (day % 20 === 5) absent?.wipe();
  for (const node of cluster.nodes) if (node !== absent) node.start(clock);
  await cluster.ready();
  const [startMs, startCpuMs] = [performance.now() - beganMs, cpuMsOf(cluster.running)];
  const urls = cluster.running.map(({ url }) => url);
  const ayder = patientClient(urls);
  if (day === 1) await shop.openShop(ayder);
  const today = {
    ayder,
    day,
    clock,
    nowMs: Date.now() + day * shop.DAY_MS,
    brokers: cluster.running.map(({ number }) => brokers[number]),
    hosts: urls.map((url) => new URL(url).host).join(),
    failures: day > DAYS - GOOD_DAYS ? 0 : 10,
  };
  await Promise.all([
    shop.kafkaDay(today).then(() => shop.httpDay(today)),
    shop.tasksDay(today),
    shop.celeryDay(today),
  ]);
  rmSync(`${place.path}/backup`, { force: true });
  const backup = await runCommand(["backup", (await cluster.leader()).url, `${place.path}/backup`]);
  expect(backup.code, backup.output).toBe(0);
  // A node forgets idle producers only after it has run for ten minutes.
  time.skip(660);
  await Bun.sleep(1000);
  return {
    ...(await figuresOf(cluster, minio, ayder)),
    start_ms: Math.round(startMs),
    start_cpu_ms: startCpuMs,
    // Every day has the same number of records.
    day_cpu_ms: cpuMsOf(cluster.running) - startCpuMs,
  };
}

/** The last week's orders, each once, and the effect of every task since the first day. */
async function expectWhole(url) {
  const read = async () =>
    (await Promise.all([0, 1, 2].map((at) => readAll(url, "orders", at)))).flat();
  const wanted = Array.from({ length: Math.min(7, DAYS) * shop.ORDERS }, (_, i) =>
    shop.orderOf(DAYS - Math.floor(i / shop.ORDERS), i % shop.ORDERS),
  );
  const found = (await read()).map(({ value }) => value);
  expect([found.length, Bun.hash(found.sort().join())]).toEqual([
    wanted.length,
    Bun.hash(wanted.sort().join()),
  ]);
  const totals = await Array.fromAsync(patientClient([url]).keys.list("totals"), (one) => [
    one.key,
    one.json(),
  ]);
  const { "totals/cron": nights, ...others } = Object.fromEntries(totals);
  expect(others).toEqual({ "totals/receipts": DAYS * shop.RECEIPTS, "totals/delay": DAYS - 1 });
  // The run itself may pass 3 o'clock.
  expect(nights).toBeWithin(DAYS - 1, DAYS + 1);
}

test.if(canRun)(
  `over ${DAYS} days everything levels off, no problem stays, and the last day is restored whole`,
  async () => {
    await using minio = await startMinio();
    using proxy = resigningProxy(minio);
    using place = bucketPlace(minio, "months");
    const time = await buildClock(place.path);
    const brokers = freePorts("127.0.0.1", 3).map((port) => `127.0.0.1:${port}`);
    const env = { ...place.env, ...SMALL_SEGMENTS, RF_BUCKET_ENDPOINT: proxy.url.origin };
    await using cluster = await makeCluster({
      env: { ...env, RF_LOCAL_BYTES: "3MiB", RF_BACKUP_KEEP_MS: "6000", RF_HTTP_THREADS: "0" },
      envOf: (node) => ({ RF_KAFKA_ADDR: brokers[node] }),
    });
    const days = [];
    for (let day = 1; day <= DAYS; day++) {
      await Promise.all(cluster.running.map((node) => node.kill(day % 7 ? "SIGTERM" : "SIGKILL")));
      days.push(await liveDay({ cluster, minio, place, time, brokers }, day));
      await Bun.write(artefact("months.json"), JSON.stringify(days));
    }

    const leader = await cluster.leader();
    // The last day's group has stopped less than an hour ago, which is a true problem.
    await patientClient([leader.url]).cluster.text({
      method: "DELETE",
      path: `/broker/groups/orders/report-${DAYS}`,
    });
    const problems = async () => (await (await leader.ask("/admin/problems")).json()).problems;
    await waitUntil(
      "no problem is left",
      async () => (await problems()).length === 0,
      20_000,
    ).catch(() => undefined);
    expect(await problems()).toEqual([]);
    await cluster.same();
    for (const { url } of cluster.nodes) await expectWhole(url);
    await place.shipped(leader.url);
    await Promise.all(cluster.running.map((node) => node.kill()));
    for (const [name, source] of [
      ["of-bucket", place.url],
      ["of-file", `${place.path}/backup`],
    ]) {
      const dataDir = `${place.path}/${name}`;
      const restored = await place.run("restore", source, dataDir, "--borrow");
      expect(restored.code, restored.err).toBe(0);
      await using node = await startNode({ dataDir, env: { ...env, ...time.envOf(DAYS) } });
      await expectWhole(node.url);
    }
    expect(days.at(-1).packs).toBeGreaterThan(0);
    expect(growthIn(days)).toEqual([]);
    // Figures that are too noisy to show a leak prove nothing.
    const found = growthIn(withLeaks(days)).map(({ name }) => name);
    expect(found).toEqual(["disk_bytes", "memory_bytes"]);
  },
  120_000 + DAYS * 60_000,
);
