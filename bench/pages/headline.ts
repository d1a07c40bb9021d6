// Renders the figures of the README: a few rows of the comparisons, with wins and losses.

import { FIGURES } from "../kafka/loads.ts";
import { type Compared, KAFKAS, type KafkaName, losses, measuredOf, rounded } from "./kafka.ts";
import type { Tasks } from "./parts.ts";
import { AYDER, type Peers, REDIS, standingOf } from "./peers.ts";
import { counted, NOT_MEASURED, type Part, type Rows, table } from "./summary.ts";
import { type Measured, TIE_RULE, verdictOf } from "./verdict.ts";

/** A title, the load and the figure in the full table, and the Kafka to compare with. */
const BESIDE_KAFKA: readonly (readonly [string, string, string, KafkaName])[] = [
  ["Kafka client writes 1 KB", "write 1 KB", FIGURES.rate, "kafka"],
  ["the same", "write 1 KB", FIGURES.rate, "kafka-fsync"],
  ["64 writers of single records", "64 writers of single records", FIGURES.rate, "kafka-fsync"],
  ["reads 100 B", "read 100 B", FIGURES.rate, "kafka"],
  [
    "reads an old backlog in 1,000 partitions of ten topics",
    "read an old backlog in all 1,000",
    FIGURES.rate,
    "kafka",
  ],
  ["writer to reader", "writer to reader, 1,000 records/s", FIGURES.p50, "kafka"],
  ["memory (Kafka's is mostly its fixed heap)", "memory", "MiB at the peak", "kafka"],
];

/** A title, the section of the comparison, and the other system. */
const BESIDE_PEERS = [
  ["HTTP batches", "batch", REDIS],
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

function taskCells({ rows, resultMs }: Tasks<"bullmq">): string[][] {
  const [concurrency, ours, theirs] = rows[0] ?? [];
  const beside = (title: string, unit: string, own: unknown, other: unknown): string[] =>
    cells(title, unit, { value: Number(own) }, "BullMQ", { value: Number(other) });
  return [
    beside(
      `one worker, ${concurrency} at a time (only Ayder leases ahead)`,
      "tasks/s",
      ours,
      theirs,
    ),
    beside("a task from send to result", "p50 ms", resultMs.ayder, resultMs.bullmq),
  ];
}

/** The table of the README, with its circumstances. */
export const headline: Part = (results) => {
  const [kafka, peers] = [results<Compared>("kafka"), results<Peers>("peers")];
  const tasks = results<Tasks<"bullmq">>("tasks");
  const availability = results<Record<"failed" | "pauses", Rows>>("availability");
  if (!kafka || !peers || !tasks) return NOT_MEASURED;
  return [
    `Ayder ${kafka.version}, writing through ${kafka.backend}: medians of interleaved rounds, on ${counted(kafka.cores, "shared core")} that also ran the load. Ayder, Redis (also under BullMQ) and etcd fsync before they reply; ${kafka.kafka} does so only "with fsync". ${TIE_RULE}`,
    table({
      header: ["one node, unless stated", "Ayder", "compared with", ""],
      rows: [...kafkaCells(kafka), ...peerCells(peers), ...taskCells(tasks)],
    }),
    `In the [full tables](docs/concepts/performance.md), which add the settings, CPU time and bytes, ${losses(kafka.rows)}.`,
    ...(availability
      ? [
          "Three nodes beside etcd, each with its default timeouts, on [modelled disks](docs/concepts/performance.md#slow-disks-and-restarts):",
          table(availability.failed),
          table(availability.pauses),
        ]
      : []),
  ].join("\n\n");
};
