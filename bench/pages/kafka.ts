// Renders the comparison with Kafka, for the benchmarks page and for the README.

import type { BrokerName } from "../kafka/brokers.ts";
import { FIGURES } from "../kafka/loads.ts";
import { counted, figure, NOT_MEASURED, type Part, partOf, type Rows, table } from "./summary.ts";

/** One figure of each broker that was measured. */
export interface KafkaRow {
  readonly load: string;
  readonly unit: string;
  readonly values: Partial<Record<BrokerName, number>>;
}

/** The figures of `bench/kafka/run.ts`, and the versions of the client and of Kafka. */
interface Compared {
  readonly client: string;
  readonly kafka: string;
  readonly rows: readonly KafkaRow[];
}

const OTHERS = [
  ["kafka", "Kafka"],
  ["kafka-fsync", "Kafka with fsync"],
] as const;

const rounded = (value: number | undefined): string =>
  value?.toLocaleString("en-US", { maximumSignificantDigits: 3 }) ?? "";

/** The Kafkas that have a better figure than Ayder. Every figure but a rate is better when it is lower. */
const winnersOf = ({ unit, values }: KafkaRow): string[] =>
  OTHERS.filter(([name]) => {
    const lead = Number(values[name]) - Number(values.ayder);
    return unit === FIGURES.rate ? lead > 0 : lead < 0;
  }).map(([, title]) => title);

function verdictOf(row: KafkaRow): string {
  const winners = winnersOf(row);
  return winners.length > 1 ? "both" : (winners[0] ?? "");
}

/** The table with all figures, and Ayder's ratio to each Kafka. */
export const kafkaRows = (rows: readonly KafkaRow[]): Rows => ({
  header: [
    ...["", "", "Ayder"],
    ...OTHERS.map(([, title]) => title),
    ...OTHERS.map(([, title]) => `÷ ${title}`),
    "Ayder loses to",
  ],
  rows: rows.map((row) => {
    const { ayder = 0 } = row.values;
    const others = OTHERS.map(([name]) => row.values[name]);
    const ratios = others.map((other) => (other ? (ayder / other).toFixed(2) : ""));
    return [row.load, row.unit, ...[ayder, ...others].map(rounded), ...ratios, verdictOf(row)];
  }),
});

const losses = (rows: readonly KafkaRow[]): string => {
  const [plain, synced] = OTHERS.map(
    ([, title]) => rows.filter((row) => winnersOf(row).includes(title)).length,
  );
  return `Ayder loses ${plain} of ${rows.length} figures to Kafka, and ${synced} to Kafka with fsync`;
};

const speed = partOf<Compared>("kafka", ({ settings, client, kafka, rows }) => [
  `${kafka} and ${client}; medians of ${counted(settings["rounds"], "round")}, after one that warms up. ${losses(rows)}.`,
  table(kafkaRows(rows)),
]);

const disk = partOf<Record<"ayder" | "kafka", number>>("kafka-disk", ({ settings, ...bytes }) => [
  `One producer writes ${figure(Number(settings["mb"]) / 1000, 1)} GB of JSON events in values of 1 KB, and does not compress them. ${settings["wait"]} s after the last write, Ayder's data directory occupies ${figure(bytes.ayder / 1e9, 2)} GB. Kafka's occupies ${figure(bytes.kafka / 1e9, 2)} GB: by default it stores batches as they arrive, so it needs much less with a producer that compresses, or with \`compression.type\` on the topic.`,
]);

/** The first figure of each load. */
const headline: Part = (results) => {
  const compared = results<Compared>("kafka");
  if (compared === undefined) return NOT_MEASURED;
  const { kafka, client, cores, commit, settings } = compared;
  const firsts = compared.rows.filter(({ load }, i, all) => load !== all[i - 1]?.load);
  const { header, rows } = kafkaRows(firsts);
  const withoutRatios = (cells: readonly string[]): string[] =>
    cells.toSpliced(-1 - OTHERS.length, OTHERS.length);
  return [
    `One node beside ${kafka}, on ${counted(cores, "shared core")} that also ran the client, ${client}: medians of ${counted(settings["rounds"], "interleaved round")} at commit ${commit}. Ayder fsyncs before each reply, and runs with \`RF_KAFKA_COMPRESSION=producer\`. Kafka replies before an fsync, unless it has \`flush.messages=1\` ("with fsync").`,
    table({ header: withoutRatios(header), rows: rows.map(withoutRatios) }),
    `In the [full table](docs/concepts/performance.md#beside-kafka), which adds CPU time and bytes, ${losses(compared.rows)}.`,
  ].join("\n\n");
};

/** The parts, by the names in their markers. */
export const KAFKA_PARTS: Readonly<Record<string, Part>> = {
  kafka: speed,
  "kafka-disk": disk,
  "kafka-headline": headline,
};
