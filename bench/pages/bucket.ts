// Renders the summaries of `bench/bucket.ts` as one table.

import {
  counted,
  figure,
  NOT_MEASURED,
  type Part,
  type Rows,
  table,
  withCommands,
} from "./summary.ts";

const LOCAL = "the slower of a local replay and plain GETs";
const PLAIN = "a node without a bucket";
const TENTH = "a tenth of the history";
const DOWNLOAD = "a download of its objects to disk";

/** For each row of the summaries: its name on the page, its baseline, its unit, and its decimals. */
const MEASURES: Readonly<Record<string, readonly [string, string, string, number]>> = {
  "cold replay, 0 ms added: million records/s": [
    "replay of one partition from packs",
    LOCAL,
    "million records/s",
    2,
  ],
  "cold replay, 30 ms added: million records/s": [
    "the same with 30 ms added to each request",
    LOCAL,
    "million records/s",
    2,
  ],
  "fetched and stored MiB": ["bytes fetched", "the partition's bytes in packs", "MiB", 1],
  "produce beside uploads: p99 in ms": ["p99 of produce during uploads", PLAIN, "ms", 1],
  "produce beside 16 readers of history: p99 in ms": [
    "the same with 16 readers of history",
    PLAIN,
    "ms",
    1,
  ],
  "produce while the bucket hangs: p99 in ms": [
    "p99 of produce while the bucket hangs",
    PLAIN,
    "ms",
    1,
  ],
  "consume while the bucket hangs: p99 in ms": [
    "p99 of a consume of new records while it hangs",
    PLAIN,
    "ms",
    1,
  ],
  "10 and 1 times the history: re-sync in s": ["re-sync of a wiped node", TENTH, "s", 2],
  "10 and 1 times the history: restart in s": ["restart", TENTH, "s", 2],
  "10 and 1 times the history: memory after it in MB": ["memory after the restart", TENTH, "MB", 0],
  "10 and 1 times the history: restore in s": ["restore", TENTH, "s", 1],
  "restore and download, 0 ms added: s": ["restore", DOWNLOAD, "s", 2],
  "restore and download, 30 ms added: s": [
    "the same with 30 ms added to each request",
    DOWNLOAD,
    "s",
    2,
  ],
  "restored and lost directory in MiB": ["restored directory", "that of the lost node", "MiB", 0],
  "disk at its peak, and the setting, in MiB": [
    "largest size of the data directory",
    `RF_LOCAL_BYTES`,
    "MiB",
    0,
  ],
};

function rowOf([name = "", ours, other]: readonly string[]): string[] {
  const [title, baseline, unit, digits] = MEASURES[name] ?? [name, "", "", 2];
  return [`${title}, ${unit}`, figure(ours, digits), baseline, figure(other, digits)];
}

/** The costs of a bucket on the benchmarks page. */
export const bucket: Part = (results) => {
  const [replay, latency, history, disk] = ["replay", "latency", "history", "disk"].map((part) =>
    results<Rows>(`bucket-${part}`),
  );
  if (!(replay && latency && history && disk)) return NOT_MEASURED;
  const restore = results<Rows>("bucket-restore");
  const summaries = [replay, latency, history, ...(restore ? [restore] : []), disk];
  const { rounds, seconds } = latency.settings;
  return withCommands(summaries, [
    `MinIO runs on loopback, on the same cores as the nodes and the load. Records are JSON events of about 200 bytes. Latencies are of 1,000 requests a second beside batches of 10 MB/s; a node with a bucket and one without have ${counted(rounds, "turn")} of ${seconds} s each. Latencies vary widely between runs. The whole history is ${figure(10 * Number(history.settings["local-mib"]))} MiB.`,
    table({
      header: ["measure", "with a bucket", "baseline", "its figure"],
      rows: summaries.flatMap(({ rows }) => rows.map(rowOf)),
    }),
  ]);
};
