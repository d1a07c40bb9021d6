// What the comparisons share: their load, their turns, and the form of a row.

import { type LoadResult, produceWork } from "../../src/tools/load/mod.ts";
import { type ProtocolOptions, runLoadOver } from "../load/protocols.ts";
import { median, milliseconds } from "../load/report.ts";
import { demandGood } from "../load/rounds.ts";

/** The options of a run. */
export interface Settings {
  readonly binary: string;
  readonly rounds: number;
  /** Duration of one side's turn. */
  readonly seconds: number;
}

export const HEADER = ["measure", "Ayder", "compared with", "ratio"] as const;
/** The cells under `HEADER`. */
export type Row = readonly [string, string, string, string];
export type Measure = (settings: Settings) => Promise<Row[]>;

export const TARGET = { topic: "bench", partition: 0, token: "dev" };
export const IN_FLIGHT = 64;
const VALUE_BYTES = 64;
/** Lets the connections of a turn settle before it is measured. */
const SETTLE_MS = 200;
/** Turns of each side that are discarded, because the JIT compiler is still at work. */
const WARM_TURNS = 2;

/** Formats a figure with its unit. */
export const UNITS = {
  rate: (value: number): string => `${Math.round(value).toLocaleString("en-US")} records/s`,
  microseconds: (value: number): string => `${value.toFixed(1)} µs`,
  milliseconds: (value: number): string => `${milliseconds(value)} ms`,
};

/** Runs each side once per round, and reverses the order after each round. @returns each side's figures by round. */
export async function byTurns<Name extends string, Figure>(
  sides: Readonly<Record<Name, () => Promise<Figure>>>,
  rounds: number,
  warmTurns = WARM_TURNS,
): Promise<Record<Name, Figure[]>> {
  const names = Object.keys(sides) as Name[];
  const figures = {} as Record<Name, Figure[]>;
  for (const name of names) figures[name] = [];
  for (let round = -warmTurns; round < rounds; round++) {
    for (const name of names) {
      const figure = await sides[name]();
      if (round >= 0) figures[name].push(figure);
    }
    names.reverse();
  }
  return figures;
}

/** A row with the median of each side, and their ratio. It prints the ratios of the rounds as progress. */
export function rowOf(
  measure: string,
  unit: (value: number) => string,
  own: readonly number[],
  other: readonly number[],
): Row {
  const ratios = own.map((figure, round) => figure / other[round]!);
  console.error(`${measure}: ${ratios.map((ratio) => ratio.toFixed(2)).join(" ")}`);
  return [
    measure,
    unit(median(own)),
    unit(median(other)),
    (median(own) / median(other)).toFixed(2),
  ];
}

/** Writes single records for one turn, by default over HTTP/1.1 at the highest rate. Rejects if one is refused. */
export const produce = (
  url: string,
  { seconds }: Settings,
  options: Partial<ProtocolOptions> = {},
): Promise<LoadResult> =>
  runLoadOver({
    url,
    work: produceWork(TARGET, VALUE_BYTES),
    protocol: "http1",
    connections: IN_FLIGHT,
    warmupMs: SETTLE_MS,
    durationMs: seconds * 1000,
    ...options,
  }).then(demandGood);

/** The records per second of one turn of `produce`. */
export const rateOf = async (...given: Parameters<typeof produce>): Promise<number> =>
  (await produce(...given)).recordsPerSecond;

/** Sends a request and returns the JSON of its reply. Rejects unless it succeeds. */
export async function call(url: string, body: object | string, method = "POST"): Promise<unknown> {
  const reply = await fetch(url, {
    method,
    headers: { authorization: `Bearer ${TARGET.token}` },
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
  if (!reply.ok) throw new Error(`${method} ${url}: ${reply.status} ${await reply.text()}`);
  return reply.json();
}
