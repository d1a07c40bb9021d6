// Renders the examples of the page on sizing, which it extrapolates from the comparisons.

import { FIGURES } from "../kafka/loads.ts";
import type { Compared } from "./kafka.ts";
import { AYDER, type Peers, standingOf } from "./peers.ts";
import { figure, NOT_MEASURED, type Part, table } from "./summary.ts";

const RECORD_BYTES = 1000;
const WEEK_SECONDS = 7 * 24 * 3600;
/** Above this rate, compression of log files falls behind the writes. */
const COMPRESSED_BYTES_PER_SECOND_MAX = 21 * 2 ** 20;

const terabytes = (bytes: number): string =>
  `${(bytes / 1e12).toLocaleString("en-US", { maximumSignificantDigits: 2 })} TB`;

/** Some loads, with their share of the measured maximum and the disk and network that they need. */
export const sizing: Part = (results) => {
  const [kafka, peers] = [results<Compared>("kafka"), results<Peers>("peers")];
  const disk = results<{ readonly ayder: number }>("kafka-disk");
  if (kafka === undefined || peers === undefined || disk === undefined) return NOT_MEASURED;
  // What compression writes replaces what the load has written, so it takes no more space.
  const batched = (unit: string): number => {
    const row = kafka.rows.find((it) => it.load === "write 1 KB" && it.unit === unit);
    return Number(row?.values.ayder) - (row?.background?.ayder ?? 0);
  };
  const singlesMax = Number(standingOf(peers, "cluster", AYDER)?.recordsPerSecond);
  const shrunk = disk.ayder / (Number(disk.settings["mb"]) * 1e6);
  const row = (rate: number, how: string, rateMax: number): string[] => {
    const perSecond = rate * RECORD_BYTES;
    const plain = perSecond * WEEK_SECONDS * batched(FIGURES.written);
    return [
      `${figure(rate)}, ${how}`,
      `${figure((100 * rate) / rateMax, 1)} %`,
      terabytes(plain),
      perSecond > COMPRESSED_BYTES_PER_SECOND_MAX ? "falls behind" : terabytes(plain * shrunk),
      `${figure((2 * 8 * perSecond) / 1e6)} Mbit/s`,
    ];
  };
  return table({
    header: [
      "records of 1 KB a second",
      "of the measured maximum",
      "a week on each disk",
      "if it compresses like JSON",
      "leader to two followers",
    ],
    rows: [
      ...[100, 1000, 4000].map((rate) => row(rate, "one per request", singlesMax)),
      ...[10_000, 50_000].map((rate) => row(rate, "in batches", batched(FIGURES.rate))),
    ],
  });
};
