// Measures a node with a topic for each conversation: 100,000 at rest, 1,000 a second that come and go, single writes spread
// over 100,000 beside Durable Streams (DS_BIN), and the holds of the main thread at 250,000. Needs `cc`.
// Usage: bun bench/many-topics.ts [--only rest,churn,writes,rival,holds] [--churn-seconds 1200] [--seconds 5] [--rounds 3]
//   [--scale 1] [--binary FILE]

import { parseArgs } from "node:util";
import { buildBinary, chosen, positive } from "./load/command-line.ts";
import { printTable } from "./load/report.ts";
import { PARTS, type Settings } from "./topics/parts.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "all" },
    "churn-seconds": { type: "string", default: "1200" },
    seconds: { type: "string", default: "5" },
    rounds: { type: "string", default: "3" },
    scale: { type: "string", default: "1" },
    binary: { type: "string" },
  },
});
const names = chosen("only", values.only, Object.keys(PARTS) as (keyof typeof PARTS)[]);
const settings: Settings = {
  churnSeconds: positive("churn-seconds", values["churn-seconds"]),
  seconds: positive("seconds", values.seconds),
  rounds: positive("rounds", values.rounds),
  scale: positive("scale", values.scale),
  binary: values.binary ?? (await buildBinary()),
};
for (const name of names) {
  const rows = await PARTS[name](settings);
  printTable(
    [name, "measured", "target"],
    rows.map(([figure, value, target = ""]) => [figure, value, target]),
  );
}
