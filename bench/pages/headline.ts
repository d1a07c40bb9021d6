// Renders the table of the README: one figure of Ayder for each kind of load, beside Kafka and the direct rivals, with wins and losses.

import { FIGURES } from "../kafka/loads.ts";
import { type Compared, KAFKAS, type KafkaName, measuredOf, rounded } from "./kafka.ts";
import type { Tasks } from "./parts.ts";
import { AYDER, type Peers, standingOf } from "./peers.ts";
import { RIVAL_FIGURES, type Rivals, rivalsAt } from "./rivals.ts";
import { NOT_MEASURED, type Part, table } from "./summary.ts";
import { type Measured, verdictOf } from "./verdict.ts";

/** A title, the load in the full table, and the Kafkas to compare with. */
const BESIDE_KAFKA: readonly (readonly [string, string, readonly KafkaName[]])[] = [
  ["a Kafka client writes 1 KB", "write 1 KB", ["kafka", "kafka-fsync"]],
  ["four Kafka clients read 1 KB", "read 1 KB, four readers", ["kafka"]],
];

const BESIDE_RIVALS = {
  single: "HTTP writes single records",
  batches: "HTTP writes batches",
  catchUp: "HTTP reads a backlog",
  live: "1,000 live readers",
} as const;

type Other = readonly [name: string, figure: Measured];

function rowOf(title: string, unit: string, ours: Measured, others: readonly Other[]): string[] {
  const compared = others.map(
    ([name, theirs]) =>
      `${name}: ${rounded(theirs.value)} (**${verdictOf(ours, theirs, unit.endsWith("/s"))}**)`,
  );
  return [`${title}, ${unit}`, rounded(ours.value), compared.join("; ")];
}

const kafkaRows = ({ rows }: Compared): string[][] =>
  BESIDE_KAFKA.flatMap(([title, load, names]) =>
    rows
      .filter((row) => row.load === load && row.unit === FIGURES.rate)
      .map((row) => {
        const others = names.map((name): Other => [KAFKAS[name], measuredOf(row, name)]);
        return rowOf(title, row.unit, measuredOf(row, "ayder"), others);
      }),
  );

const rivalRows = (rivals: Rivals): string[][] =>
  Object.entries(BESIDE_RIVALS).flatMap(([key, title]) => {
    const name = key as keyof typeof BESIDE_RIVALS;
    const found = rivalsAt(rivals, name);
    const [, unit] = RIVAL_FIGURES[name];
    return found === undefined ? [] : [rowOf(title, unit, found.ours, found.others)];
  });

function clusterRows(peers: Peers): string[][] {
  const [ours, etcd] = [AYDER, "etcd, gRPC"].map((name) => {
    const standing = standingOf(peers, "cluster", name);
    return standing && { ...standing, value: standing.recordsPerSecond };
  });
  if (ours === undefined || etcd === undefined) return [];
  return [rowOf("three nodes take single records", FIGURES.rate, ours, [["etcd", etcd]])];
}

function taskRow({ rows }: Tasks<"bullmq">): string[] {
  const [, ours, theirs] = rows[0] ?? [];
  const others = [["BullMQ", { value: Number(theirs) }] as const];
  return rowOf("one worker empties a queue", "tasks/s", { value: Number(ours) }, others);
}

/** The table of the README. */
export const headline: Part = (results) => {
  const kafka = results<Compared>("kafka");
  const rivals = results<Rivals>("rivals");
  const peers = results<Peers>("peers");
  const tasks = results<Tasks<"bullmq">>("tasks");
  if (!kafka || !rivals || !peers || !tasks) return NOT_MEASURED;
  return table({
    header: ["", "Ayder", "compared with"],
    rows: [...rivalRows(rivals), ...kafkaRows(kafka), ...clusterRows(peers), taskRow(tasks)],
  });
};
