// Renders the figures of the README: three nodes under load, and a few rows of the comparisons, with wins and losses.

import { FIGURES } from "../kafka/loads.ts";
import { type Compared, KAFKAS, type KafkaName, losses, measuredOf, rounded } from "./kafka.ts";
import type { Tasks } from "./parts.ts";
import { AYDER, type Peers, REDIS, standingOf } from "./peers.ts";
import { counted, NOT_MEASURED, type Part, table } from "./summary.ts";
import { type Measured, TIE_RULE, verdictOf } from "./verdict.ts";

/** A title, the load and the figure in the full table, and the Kafka to compare with. */
const BESIDE_KAFKA: readonly (readonly [string, string, string, KafkaName])[] = [
  ["Kafka client writes 1 KB", "write 1 KB", FIGURES.rate, "kafka"],
  ["Kafka client writes 1 KB", "write 1 KB", FIGURES.rate, "kafka-fsync"],
];

/** A title, the section of the comparison, and the other system. */
const BESIDE_PEERS = [
  ["HTTP single records", "single", REDIS],
  ["HTTP single records, three nodes", "cluster", "etcd, gRPC"],
] as const;

const cells = (title: string, unit: string, ours: Measured, name: string, theirs: Measured) => [
  `${title}, ${unit}`,
  rounded(ours.value),
  `${name}: ${rounded(theirs.value)}`,
  verdictOf(ours, theirs, unit.endsWith("/s")),
];

const kafkaCells = ({ rows }: Compared): string[][] =>
  BESIDE_KAFKA.flatMap(([title, load, unit, name]) =>
    rows
      .filter((row) => row.load === load && row.unit === unit)
      .map((row) =>
        cells(title, unit, measuredOf(row, "ayder"), KAFKAS[name], measuredOf(row, name)),
      ),
  );

const peerCells = (peers: Peers): string[][] =>
  BESIDE_PEERS.flatMap(([title, key, name]) => {
    const [ours, theirs] = [AYDER, name].map((one) => {
      const standing = standingOf(peers, key, one);
      return standing && { ...standing, value: standing.recordsPerSecond };
    });
    return ours && theirs
      ? [cells(title, FIGURES.rate, ours, name.replace(/,.*/, ""), theirs)]
      : [];
  });

function taskCells({ rows }: Tasks<"bullmq">): string[] {
  const [concurrency, ours, theirs] = rows[0] ?? [];
  const title = `one worker, ${concurrency} at a time (only Ayder prefetches tasks)`;
  return cells(title, "tasks/s", { value: Number(ours) }, "BullMQ", { value: Number(theirs) });
}

/** The first figures of the README: the rate and the latency of three nodes under the load of `published.ts`. */
export const scenario: Part = (results) => {
  const it = results<{ readonly rows: readonly (readonly string[])[] }>("published");
  if (it === undefined) return NOT_MEASURED;
  const atFullRate = (name: string): string =>
    rounded(Number(it.rows.find(([label]) => label === name)?.[1]));
  return `**Three nodes acknowledge ${atFullRate("records/s")} writes a second,** each fsynced on a majority, in a median of ${atFullRate("client, p50 ms")} ms and ${atFullRate("client, p99 ms")} ms at p99. These are [single records of ${it.settings["bytes"]} bytes on ${it.settings["connections"]} connections](bench/README.md#three-nodes-with-many-connections), with all nodes and the load on ${counted(it.cores, "shared core")}.`;
};

/** The table of the README, with its circumstances. */
export const headline: Part = (results) => {
  const [kafka, peers] = [results<Compared>("kafka"), results<Peers>("peers")];
  const tasks = results<Tasks<"bullmq">>("tasks");
  if (!kafka || !peers || !tasks) return NOT_MEASURED;
  return [
    `Ayder ${kafka.version}, writing through ${kafka.backend}: medians of interleaved rounds, on ${counted(kafka.cores, "shared core")} that also ran the load. Ayder, Redis (also under BullMQ) and etcd fsync before they reply; ${kafka.kafka} does so only "with fsync". ${TIE_RULE}`,
    table({
      header: ["one node, unless stated", "Ayder", "compared with", ""],
      rows: [...kafkaCells(kafka), ...peerCells(peers), taskCells(tasks)],
    }),
    `In the [full tables](bench/README.md#beside-kafka), which add latency, CPU time and memory, ${losses(kafka.rows)}.`,
  ].join("\n\n");
};
