// The speed of SQL over clean records, as a part of another build's. The statements alternate between the two nodes.
// Usage: bun build.ts && bun bench/sql.ts BINARY

import { rmSync } from "node:fs";
import { startNode } from "../test/support/process/node.ts";
import { median } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const STATEMENTS = {
  sum: "select value->>'user', sum(value->>'amount') from t where value->>'status' >= 200 group by 1",
  order:
    "select value from t where value->>'at' >= '2024-05-01' order by value->>'at' desc limit 10",
};
const PART = 5000;
const directory = scratchDirectory("sql");
await using stack = new AsyncDisposableStack();
stack.defer(() => rmSync(directory, { recursive: true }));
const nodes = [
  stack.use(await startNode({ dataDir: `${directory}/old`, program: process.argv.slice(2) })),
  stack.use(await startNode({ dataDir: `${directory}/new` })),
];

/** The milliseconds of a request at each node. */
async function post(path: string, body: string): Promise<number[]> {
  const times = [];
  for (const { url } of nodes) {
    const startMs = performance.now();
    const reply = await fetch(`${url}/broker/${path}`, {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body,
    });
    const text = await reply.text();
    if (!reply.ok || text.includes("warnings")) throw new Error(text);
    times.push(performance.now() - startMs);
  }
  return times;
}

const recordOf = (n: number) =>
  JSON.stringify({
    user: `u${n % 100}`,
    amount: (n % 997) / 4,
    status: 200,
    at: new Date(1_714_557_600_000 + n * 1001),
  });
let count = 0;
for (const records of [PART, 10 * PART, 60 * PART]) {
  while (count < records)
    await post(
      "topics/t/produce-ndjson",
      Array.from({ length: PART }, () => recordOf(count++)).join("\n"),
    );
  for (const [name, sql] of Object.entries(STATEMENTS)) {
    const rounds: number[][] = [];
    while (rounds.length < 9) rounds.push(await post("sql", sql));
    const [before = 0, now = 0] = [0, 1].map((i) => median(rounds.map((times) => times[i] ?? 0)));
    console.log(
      `${records} records, ${name}: ${now.toFixed(0)} ms, ${(before / now).toFixed(2)} of the other's speed`,
    );
  }
}
