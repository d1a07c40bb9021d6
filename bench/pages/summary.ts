// Reads the summaries in `bench/results`, and formats their figures as Markdown.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Circumstances } from "../load/report.ts";

/** What a benchmark has saved: its circumstances, its options, and its figures. */
export type Summary<Figures = unknown> = Circumstances &
  Figures & { readonly settings: Readonly<Record<string, string>> };

/** Figures that a benchmark has formatted itself. */
export interface Rows {
  readonly header: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

/** Returns the summary with a name, or undefined if that benchmark has never run. */
export type Results = <Figures>(name: string) => Summary<Figures> | undefined;

/** Renders one marked part of a page. */
export type Part = (results: Results) => string;

/** The summaries in `bench/results`. */
export const savedResults: Results = (name) => {
  const path = join(import.meta.dir, `../results/${name}.json`);
  return existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : undefined;
};

/** Stands on a page in place of figures that have no summary. */
export const NOT_MEASURED = "Not measured yet: `npm run bench` fills this in.";

/** A part that shows the command of one summary, and then the paragraphs that `render` makes of it. */
export const partOf =
  <Figures>(name: string, render: (summary: Summary<Figures>) => readonly string[]): Part =>
  (results) => {
    const summary = results<Figures>(name);
    return summary === undefined ? NOT_MEASURED : withCommands([summary], render(summary));
  };

/** Joins paragraphs, below a block with the commands, versions and commits that have produced their figures. */
export const withCommands = (
  summaries: readonly Summary[],
  paragraphs: readonly string[],
): string =>
  [
    [
      "```sh",
      ...summaries.map((it) => `${it.command}  # Ayder ${it.version}, at commit ${it.commit}`),
      "```",
    ].join("\n"),
    ...paragraphs,
  ].join("\n\n");

/** Formats a number with commas between thousands and exactly `digits` decimals. Throws if a summary lacks the figure. */
export function figure(value: number | string | undefined, digits = 0): string {
  const number = Number(value ?? Number.NaN);
  if (!Number.isFinite(number)) throw new Error(`A summary has ${value} in place of a number`);
  return number.toLocaleString("en-US", {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  });
}

/** Formats a count with its noun: "1 round", "3 rounds". */
export const counted = (count: number | string | undefined, noun: string): string =>
  `${figure(count)} ${noun}${Number(count) === 1 ? "" : "s"}`;

/** Formats a Markdown table. Cells that are plain numbers get commas between thousands. */
export function table({ header, rows }: Rows): string {
  const cell = (text: string): string =>
    /^\d+(\.\d+)?$/.test(text)
      ? figure(text, text.split(".")[1]?.length)
      : text.replaceAll("|", "\\|");
  return [header, header.map(() => "---"), ...rows]
    .map((row) => `| ${row.map(cell).join(" | ")} |`)
    .join("\n");
}
