// Joins drawn topics through a node, in pages of drawn sizes and with appends between them, and compares with a nested loop.

import { expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, SEED, seeds } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";
import {
  DISORDER_MS,
  drawJoin,
  isLive,
  nestedLoop,
  pick,
  textOf,
} from "../../../support/streams/drawn-joins.ts";

const SIDES = ["left", "right"];

test(`the pages of a join have the rows of a nested loop (SEED=${SEED})`, async () => {
  await using node = await startHttpNode();
  const client = await ContractClient.connect(node.url);
  const post = async (path, body) => {
    const { status, json } = await client.post(path, body);
    if (status !== 200) throw new Error(JSON.stringify(json));
    return json;
  };

  for (const seed of seeds(runs(320))) {
    const random = new Prng(seed);
    const join = drawJoin(random);
    const { type, dedupe, ...window } = join;
    const partitions = { left: 1 + random.below(4), right: 1 + random.below(4) };
    const topics = { left: `a${seed}`, right: `b${seed}` };
    for (const side of SIDES) await client.topic(partitions[side], topics[side]);
    // Event times run beside the append times, so that a side with the one can match a side with the other.
    let [ids, nowMs] = [0, 0];
    const append = async (sides) => {
      const produce = sides.map((side) => {
        nowMs += random.below(4);
        const value = { id: ids++, k: random.below(8), ts: nowMs - random.below(DISORDER_MS + 1) };
        const partition = random.below(partitions[side]);
        return { topic: topics[side], partition, value: JSON.stringify(value) };
      });
      await post("/broker/txn", { produce });
    };
    const appendSome = () =>
      append(Array.from({ length: 1 + random.below(30) }, () => pick(random, SIDES)));
    const recordsOf = async (side) => {
      const left_fields = ["id", "k", "ts", "$time_ms", "$partition", "$offset"];
      const source = { topic: topics[side] };
      const { rows } = await post("/broker/query", { source, transform: { left_fields } });
      return rows.map(({ $time_ms, $partition, $offset, ...value }) => ({
        ...value,
        timeMs: $time_ms,
        partition: $partition,
        offset: $offset,
      }));
    };
    await append(SIDES);
    nowMs = (await recordsOf("left"))[0].timeMs;

    const found = [];
    let cursor = "start";
    for (let round = 0; round < (isLive(join) ? 3 : 1); round++) {
      for (let i = random.below(4); i > 0; i--) await appendSome();
      const expected = nestedLoop(join, await recordsOf("left"), await recordsOf("right"));
      for (let covers = "page"; covers !== "all"; ) {
        const limit = () => pick(random, [3, 10, 50, undefined]);
        const page = await post("/broker/join", {
          left: { topic: topics.left, limit: limit() },
          right: { topic: topics.right, limit: limit() },
          on: { left_key: "k", right_key: "k" },
          join: { type },
          dedupe: { mode: dedupe },
          window,
          emit: { max_rows: pick(random, [undefined, undefined, 20]) },
          cursor,
        });
        found.push(...page.rows.map(textOf));
        [cursor, covers] = [page.cursor, page.stats.covers];
        if (random.chance(0.2)) await appendSome();
      }

      expect({ seed, rows: found.toSorted() }).toEqual({ seed, rows: expected });
    }
  }
}, 600_000);
