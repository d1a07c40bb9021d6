// Tests queries over many partitions: records in memory and on disk, small and large records, and any start offsets.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SEED } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const PARTITIONS = 40;

test(`all records of many partitions come in the order of their times (SEED=${SEED})`, async () => {
  const prng = new Prng(SEED);
  await using node = await startHttpNode();
  const post = async (path: string, body: object, accept = "application/json") => {
    const reply = await fetch(`${node.url}${path}`, {
      method: "POST",
      headers: { authorization: "Bearer dev", accept },
      body: JSON.stringify(body),
    });
    const text = await reply.text();
    if (!reply.ok) throw new Error(text);
    return text;
  };
  await post("/broker/topics", { name: "t", partitions: PARTITIONS });
  const written: number[] = Array(PARTITIONS).fill(0);
  for (let batch = 0; batch < 80; batch++) {
    // Some partitions get no records for a while, and some records are larger than a query's read-ahead.
    const span = 1 + prng.below(PARTITIONS);
    const produce = Array.from({ length: 1 + prng.below(400) }, () => {
      const partition = prng.below(span);
      const size = prng.below(300) === 0 ? 200_000 : prng.below(1500);
      const n = written[partition] ?? 0;
      written[partition] = n + 1;
      return { topic: "t", partition, value: JSON.stringify({ n, pad: "x".repeat(size) }) };
    });
    await post("/broker/txn", { produce });
  }

  for (let round = 0; round < 6; round++) {
    const offset = written.map((count) => (round === 0 ? 0 : prng.below(count + 1)));
    const lines = await post(
      "/broker/query?timeout_ms=120000",
      {
        source: { topic: "t", offset, limit: "all" },
        transform: { left_fields: ["n", "$partition", "$offset", "$time_ms"], emit_rows: 1e6 },
      },
      "application/x-ndjson",
    );
    const read = lines
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    const { source, stats } = read.pop();
    const next = [...offset];
    let last = [0, 0, 0];
    for (const { row } of read) {
      const place = [row.$time_ms, row.$partition, row.$offset];
      const order = place.findIndex((part, i) => part !== last[i]);
      if (order >= 0 && (place[order] as number) < (last[order] as number))
        throw new Error(`${place} comes after ${last}`);
      last = place;
      if (row.$offset !== next[row.$partition] || row.n !== row.$offset)
        throw new Error(`Expected offset ${next[row.$partition]}, found ${JSON.stringify(row)}`);
      next[row.$partition] = row.$offset + 1;
    }
    expect(next).toEqual(written);
    expect(source.next_offset).toEqual(written);
    expect(stats.covers).toBe("all");
  }
}, 300_000);
