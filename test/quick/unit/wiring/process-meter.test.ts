// The pool of 512 MiB follows what the process takes.

import { expect, test } from "bun:test";
import { loadConfig, poolSizeOf } from "../../../../src/base/config/mod.ts";
import { MemoryPool } from "../../../../src/base/model/memory-pool.ts";
import { ProcessMeter } from "../../../../src/wiring/process-meter.ts";

const MIB = 1 << 20;

/** A process whose parts, in MiB, a test sets. `after` returns the size of the pool. */
function metered(parts) {
  const { config } = loadConfig({
    argv: [],
    env: {},
    memoryBytes: 512 * MIB,
    readFile: () => undefined,
  }).value;
  const pool = new MemoryPool(poolSizeOf(config));
  const made = { state: 0, fixed: 100, charged: 0, ...parts };
  pool.count({ state: () => made.state * MIB });
  const meter = new ProcessMeter(pool, {
    bytes: () => (made.state + made.fixed) * MIB,
    chargedBytes: () => made.charged * MIB,
  });
  let nowMs = 0;
  made.after = (seconds) => {
    for (const endMs = nowMs + 1000 * seconds; nowMs < endMs; nowMs += 100) {
      pool.check();
      meter.tick(nowMs);
    }
    return pool.fullBytes / MIB;
  };
  return made;
}

test("a fresh node keeps room for warming up, and a lasting excess shrinks the pool", () => {
  const node = metered({});
  expect(node.after(60)).toBe(272);
  node.fixed = 200;
  expect([node.after(14), node.after(2)]).toEqual([272, 232]);
  node.fixed = 100;
  expect(node.after(1)).toBe(272);
});

test("a request that takes less than its charge makes no room, and one that takes it costs none", () => {
  const node = metered({ fixed: 200 });
  expect(node.after(20)).toBe(232);
  node.charged = 30;
  expect(node.after(1)).toBe(232);
  node.fixed = 230;
  expect(node.after(20)).toBe(232);
  node.fixed = 190;
  expect(node.after(1)).toBe(242);
});
