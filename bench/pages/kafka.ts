// Renders the comparison with Kafka, for the benchmarks page.

import type { BrokerName } from "../kafka/brokers.ts";
import { FIGURES, WIDE } from "../kafka/loads.ts";
import { counted, figure, type Part, partOf, type Rows, table } from "./summary.ts";
import { type Measured, TIE_RULE, type Verdict, verdictOf } from "./verdict.ts";

type ByBroker = Partial<Record<BrokerName, number>>;

/** One figure of each broker that was measured: the median of its rounds, and their range. */
export interface KafkaRow {
  readonly load: string;
  readonly unit: string;
  readonly values: ByBroker;
  readonly lowest?: ByBroker;
  readonly highest?: ByBroker;
  /** The part of each figure that a broker has spent after the runs. */
  readonly background?: ByBroker;
  /** The brokers that have no figure, because a read has exceeded its time limit. */
  readonly stopped?: readonly BrokerName[];
}

/** The figures of `bench/kafka/run.ts`, and the versions of the client and of Kafka. */
export interface Compared {
  readonly client: string;
  readonly kafka: string;
  /** A summary without it has neither background work nor wide loads. */
  readonly method?: Readonly<Record<"compressAfterMs" | "limitSeconds", number>>;
  readonly rows: readonly KafkaRow[];
}

/** The titles of the two Kafkas. */
export const KAFKAS = { kafka: "Kafka", "kafka-fsync": "Kafka with fsync" } as const;

/** One of the two Kafkas. */
export type KafkaName = keyof typeof KAFKAS;

const TITLES = { ...KAFKAS, before: "other binary" } as const;
type OtherName = keyof typeof TITLES;
const OTHERS: readonly OtherName[] = ["kafka", "kafka-fsync", "before"];

/** Formats a figure with three significant digits. */
export const rounded = (value: number | undefined): string =>
  value?.toLocaleString("en-US", { maximumSignificantDigits: 3 }) ?? "";

/** The figure of one broker. */
export const measuredOf = ({ values, lowest, highest }: KafkaRow, name: BrokerName): Measured => ({
  value: Number(values[name]),
  lowest: lowest?.[name],
  highest: highest?.[name],
});

const stops = (row: KafkaRow, name: BrokerName): boolean => row.stopped?.includes(name) ?? false;

const hasRun = (row: KafkaRow, name: BrokerName): boolean =>
  row.values[name] !== undefined || stops(row, name);

function verdictBeside(row: KafkaRow, name: OtherName): Verdict | undefined {
  if (!hasRun(row, name)) return undefined;
  if (stops(row, "ayder")) return stops(row, name) ? "tie" : "loss";
  if (stops(row, name)) return "win";
  return verdictOf(measuredOf(row, "ayder"), measuredOf(row, name), row.unit === FIGURES.rate);
}

function figureCell(row: KafkaRow, name: BrokerName): string {
  if (stops(row, name)) return "stops";
  const [value, background = 0] = [row.values[name], row.background?.[name]];
  // Less than a hundredth is noise.
  return rounded(value) + (100 * background > Number(value) ? ` (${rounded(background)})` : "");
}

function ratioCell(row: KafkaRow, name: OtherName): string {
  const ratio = Number(row.values.ayder) / Number(row.values[name]);
  const verdict = verdictBeside(row, name) ?? "";
  return Number.isFinite(ratio) ? `${ratio.toFixed(2)} ${verdict}` : verdict;
}

/** The table with all figures, and Ayder's ratio to each other broker that was measured. */
export function kafkaRows(rows: readonly KafkaRow[]): Rows {
  const others = OTHERS.filter((name) => rows.some((row) => hasRun(row, name)));
  const titles = others.map((name) => TITLES[name]);
  return {
    header: ["", "", "Ayder", ...titles, ...titles.map((title) => `÷ ${title}`)],
    rows: rows.map((row) => [
      ...[row.load, row.unit, figureCell(row, "ayder")],
      ...others.map((name) => figureCell(row, name)),
      ...others.map((name) => ratioCell(row, name)),
    ]),
  };
}

/** Counts the figures that Ayder loses, as a clause. */
function losses(rows: readonly KafkaRow[]): string {
  const lost = (name: KafkaName): number =>
    rows.filter((row) => verdictBeside(row, name) === "loss").length;
  const synced = rows.filter((row) => hasRun(row, "kafka-fsync")).length;
  const ofSynced = synced === rows.length ? "" : ` of ${synced}`;
  return `Ayder loses ${lost("kafka")} of ${rows.length} figures to Kafka, and ${lost("kafka-fsync")}${ofSynced} to Kafka with fsync`;
}

const methodOf = ({ method }: Compared, rounds: number): string[] =>
  method === undefined
    ? []
    : [
        `CPU time and bytes written include the background work that a load causes, such as Ayder's compression and sorting of full log files. The part that came after the runs is in parentheses. To shorten the wait for it, Ayder compresses a file after ${figure(method.compressAfterMs / 1000)} s instead of 30.`,
        `The 1,000 partitions belong to ${WIDE.topics} topics. Their records have ${WIDE.bytes} bytes and random keys, and most batches have one record. The old backlog is all ${figure(WIDE.records * (rounds + 1))} of them, once they are older than Ayder's two newest full log files and its background work has ended. A read that takes more than ${method.limitSeconds} s "stops". Kafka with fsync is left out there, since it would sync a file for nearly every record.`,
      ];

const speed = partOf<Compared>("kafka", ({ settings, ...compared }) => [
  `${compared.kafka} and ${compared.client}; medians of ${counted(settings["rounds"], "round")}, after one that warms up. ${losses(compared.rows)}. ${TIE_RULE}`,
  table(kafkaRows(compared.rows)),
  ...methodOf(compared, Number(settings["rounds"])),
]);

const disk = partOf<Record<"ayder" | "kafka", number>>("kafka-disk", ({ settings, ...bytes }) => [
  `One producer writes ${figure(Number(settings["mb"]) / 1000, 1)} GB of JSON events in values of 1 KB, and does not compress them. ${settings["wait"]} s after the last write, Ayder's data directory occupies ${figure(bytes.ayder / 1e9, 2)} GB. Kafka's occupies ${figure(bytes.kafka / 1e9, 2)} GB: by default it stores batches as they arrive, so it needs much less with a producer that compresses, or with \`compression.type\` on the topic.`,
]);

/** The parts, by the names in their markers. */
export const KAFKA_PARTS: Readonly<Record<string, Part>> = {
  kafka: speed,
  "kafka-disk": disk,
};
