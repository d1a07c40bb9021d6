// Renders the comparison with other systems: its tables and its chart.

import { barChart } from "../load/bars.ts";
import { milliseconds } from "../load/report.ts";
import type { MeasuredSection, Standing } from "../peers/peer.ts";
import { counted, figure, type Part, partOf, type Rows, table } from "./summary.ts";

/** The figures of `bench/peers/run.ts`. */
export interface Peers {
  readonly sections: readonly MeasuredSection[];
}

/** The name of Ayder's row, to which the others are related. */
export const AYDER = "Ayder, HTTP/1.1";
/** The name of Redis's row. */
export const REDIS = "Redis Streams, XADD";
const SETTINGS: Readonly<Record<string, string>> = {
  "Redis Streams": "`appendonly yes`, `appendfsync always`",
  "NATS JetStream": "file store, three copies on three nodes",
  "RabbitMQ streams": "defaults; the test writes to the leader of the stream",
};

/** The table of one section of the comparison. */
export const standingRows = (standings: readonly Standing[]): Rows => ({
  header: ["", "records/s", "lowest–highest", "CPU µs per record", "p50 ms", "p99 ms", "to Ayder"],
  rows: standings.map((standing) => [
    standing.name,
    figure(standing.recordsPerSecond),
    `${figure(standing.lowest)}–${figure(standing.highest)}`,
    figure(standing.cpuMicrosecondsPerRecord, standing.cpuMicrosecondsPerRecord < 10 ? 2 : 1),
    milliseconds(standing.p50),
    milliseconds(standing.p99),
    standing.ratio < 0.01 ? "below 0.01" : figure(standing.ratio, 2),
  ]),
});

/** Draws the comparison as an SVG document. */
export const peersChart = ({ sections }: Peers): string =>
  barChart(
    "Durable writes, records a second: the median of all rounds, and their spread",
    sections.map((section) => ({
      title: section.title,
      bars: section.table.map((standing) => ({
        name: standing.name,
        value: standing.recordsPerSecond,
        lowest: standing.lowest,
        highest: standing.highest,
        isOwn: standing.name.startsWith("Ayder"),
        label: `${figure(standing.recordsPerSecond)}   ${standing.cpuMicrosecondsPerRecord.toPrecision(3)} us CPU per record`,
      })),
    })),
  );

/** The row of one system in one section. */
export const standingOf = ({ sections }: Peers, key: string, name: string): Standing | undefined =>
  sections.find((section) => section.key === key)?.table.find((row) => row.name === name);

function sectionOf(section: MeasuredSection): string[] {
  const { nodes, records, valueBytes, inFlight } = section;
  const load =
    records === 1
      ? `single records of ${valueBytes} bytes, ${inFlight} requests`
      : `batches of ${figure(records)} records of ${valueBytes} bytes, ${inFlight} batches`;
  return [
    `**${nodes === 1 ? "One node" : "Three nodes"}, ${load} in flight**`,
    table(standingRows(section.table)),
  ];
}

function promisesOf({ sections }: Peers): string {
  const systems = new Map(sections.flatMap(({ peers }) => peers).map((peer) => [peer.name, peer]));
  systems.delete("No-op baseline");
  return table({
    header: ["", "version", "settings", "an acknowledged write is"],
    rows: [...systems.values()].map(({ name, version, durability }) => [
      name,
      /\d+\.\d+\.\d+/.exec(version)?.[0] ?? version,
      SETTINGS[name] ?? "defaults",
      durability,
    ]),
  });
}

/** The comparison on the benchmarks page. */
export const peers: Part = partOf<Peers>("peers", (summary) => {
  const { settings, sections } = summary;
  const isBehind = (standingOf(summary, "single", REDIS)?.ratio ?? 0) > 1;
  return [
    `All servers start at once and are interleaved, in ${counted(settings["rounds"], "round")} of ${settings["seconds"]} s. The tables show the median, the lowest and the highest round, and the CPU time of all processes of a server. "To Ayder" divides by the median of Ayder over HTTP/1.1.`,
    "![Durable writes a second of Ayder and others, one node, batches, three nodes](results/peers.svg)",
    ...sections.flatMap(sectionOf),
    `"No-op baseline" is the upper limit for Ayder: a route on the same HTTP server that reads the body, returns a reply of the same size, and stores nothing.${isBehind ? " At single records, Redis is ahead of Ayder over HTTP/1.1." : ""}`,
    "The systems promise different things when they acknowledge a write:",
    promisesOf(summary),
  ];
});
