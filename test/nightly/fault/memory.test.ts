// Holds the counts of the memory pool against the memory of a real process, whose limit only a setting states.

import { expect, test } from "bun:test";
import { send } from "../../../bench/growth/subject.ts";
import { startLimited } from "../../../bench/memory/limited.ts";
import { OWNERS } from "../../../bench/memory/owners.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { metrics } from "../../support/process/node-client.ts";

const start = (dataDir: string) =>
  startLimited(256, {
    dataDir,
    wrapper: [],
    env: { RF_MEMORY_BYTES: "256MiB", RF_DISK: "worker" },
  });

test("a node with a full pool stays within 256 MiB, and so does its next start", async () => {
  const dataDir = testDirectory();
  {
    await using node = await start(dataDir);
    const { delayed, ...owners } = OWNERS;
    for (const owner of Object.values(OWNERS)) await owner.prepare?.(node);
    for (let round = 0; round < 5; round++) await delayed!.add(node, round);
    for (let round = 0; (await OWNERS["keys"]!.add(node, -1 - round)) > 0; round++)
      for (const owner of Object.values(owners)) await owner.add(node, round);
    expect(node.peak.mib).toBeWithin(150, 256);
    const [processBytes, poolBytes] = await metrics(node.url, [
      "ayder_memory_process_bytes",
      "ayder_memory_pool_bytes",
    ]);
    expect(processBytes).toBeGreaterThan(40 << 20);
    // Compiled code may use 16 MiB of the margin.
    expect(processBytes + poolBytes).toBeLessThanOrEqual(216 << 20);
  }
  await using again = await start(dataDir);
  expect(again.peak.mib).toBeWithin(80, 256);
}, 300_000);

test("without io_uring, large writes leave nothing in memory", async () => {
  await using node = await start(testDirectory());
  const body = `"${"x".repeat(500_000)}"\n`.repeat(12);
  for (let i = 0; i < 50; i++) await send(node, "POST", "/broker/topics/t/produce-ndjson", body);
  expect(node.peak.mib).toBeWithin(40, 256);
}, 120_000);

test("four groups read a record of 16 MB of zeros within 512 MiB", async () => {
  const env = { RF_MEMORY_BYTES: "512MiB", RF_RECORD_BYTES_MAX: "16MiB" };
  await using node = await startLimited(512, { dataDir: testDirectory(), wrapper: [], env });
  await send(node, "POST", "/broker/topics/t/produce?partition=0", "\0".repeat(16e6));
  const read = async (group: string): Promise<number> => {
    const headers = { authorization: "Bearer dev" };
    const reply = await fetch(new URL(`/broker/consume/t/${group}`, node.url), { headers });
    const { messages } = (await reply.json()) as { messages: { value: string }[] };
    if (reply.status === 503) return Bun.sleep(200).then(() => read(group));
    return /^\0*$/.test(messages[0]!.value) ? messages[0]!.value.length : -1;
  };
  expect(await Promise.all(["a", "b", "c", "d"].map(read))).toEqual([16e6, 16e6, 16e6, 16e6]);
  expect(node.peak.mib).toBeWithin(96, 450);
}, 300_000);
