// Terminal output that is left out when the output is a pipe or a file: colours, progress bars, the updated progress line.

import { writeSync } from "node:fs";
import { outputState } from "../../adapters/io/mod.ts";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { EXIT_CODES } from "../../base/lib/fatal.ts";
import { escaped, escapedLines } from "./escape.ts";

/** Adds colours to text; returns it unchanged when the output is not a terminal. */
export interface Style {
  readonly bold: (text: string) => string;
  readonly dim: (text: string) => string;
  readonly red: (text: string) => string;
  readonly green: (text: string) => string;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns a style that colours text only on a terminal that supports colours, and not when `NO_COLOR` is set (no-color.org). */
export function styleOf(isTerminal: boolean, env: Environment): Style {
  const { NO_COLOR = "", TERM } = env;
  const isColoured = isTerminal && NO_COLOR === "" && TERM !== "dumb";
  const mark =
    (code: number) =>
    (text: string): string =>
      isColoured ? `\x1b[${code}m${text}\x1b[0m` : text;
  return { bold: mark(1), dim: mark(2), red: mark(31), green: mark(32) };
}

/** The output channels of a CLI command: standard output, standard error and the progress line. */
export interface Output {
  readonly print: (line: string) => void;
  /** Prints an error on standard error, so that it does not mix with the output in a pipe. */
  readonly complain: (line: string) => void;
  /** Replaces the progress line; does nothing when standard error is not a terminal. */
  readonly progress: (text: string) => void;
  readonly style: Style;
  /** Whether the command's output goes to a terminal, and not to a pipe or a file. */
  readonly isTerminal: boolean;
}

/** What `inOneWrite` has gathered so far. */
let gathered: (string | Uint8Array)[] | undefined;

/** Runs `print`, and writes all that it prints at once: a system call for each line costs more than the line. */
export function inOneWrite(print: () => void): void {
  const parts: typeof gathered = [];
  gathered = parts;
  try {
    print();
  } finally {
    gathered = undefined;
    emit(joined(parts));
  }
}

function joined(parts: readonly (string | Uint8Array)[]): string | Uint8Array {
  if (parts.every((part) => typeof part === "string")) return parts.join("");
  const sink = new Bun.ArrayBufferSink();
  for (const part of parts) sink.write(part);
  return new Uint8Array(sink.end());
}

/** Writes to standard output synchronously. Exits the process when the pipe's reader is gone, as in `ayder tail t | head -1`. */
export function emit(content: string | Uint8Array): void {
  if (gathered?.push(content)) return;
  let rest = typeof content === "string" ? Buffer.from(content) : content;
  while (rest.length > 0) {
    try {
      rest = rest.subarray(writeSync(1, rest));
    } catch (error) {
      const { code } = error as { readonly code?: string };
      if (code === "EPIPE") process.exit(EXIT_CODES.ok);
      if (code !== "EAGAIN") throw error;
      // Standard output is non-blocking and its reader is slow: wait, then retry.
      Bun.sleepSync(1);
    }
  }
}

const READ_PAUSE_MS_MAX = 50;
const READ_NOTE_MS = 5000;

/**
 * Waits until the reader of standard output has taken all that was written. Returns false if it has gone before that.
 * @param onLong Called once if the wait takes several seconds.
 */
export async function outputTaken(onLong: () => void): Promise<boolean> {
  let noteMs = performance.now() + READ_NOTE_MS;
  for (let pauseMs = 1; ; pauseMs = Math.min(READ_PAUSE_MS_MAX, pauseMs * 1.5)) {
    const state = outputState(1);
    if (state !== "unread") return state === "taken";
    if (performance.now() >= noteMs) {
      noteMs = Number.POSITIVE_INFINITY;
      onLong();
    }
    await Bun.sleep(pauseMs);
  }
}

/** Creates the output channels of a CLI command, which write to this process's standard output and standard error. */
export function openOutput(env: Environment): Output {
  return {
    print: (line) => emit(`${line}\n`),
    complain: (line) => console.error(process.stderr.isTTY ? escapedLines(line) : line),
    progress: (text) => {
      if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${escaped(text)}`);
    },
    style: styleOf(process.stdout.isTTY, env),
    isTerminal: process.stdout.isTTY === true,
  };
}

/**
 * An output for users' text. On a terminal it escapes all control characters of a line, except those of its own
 * style. A pipe gets the text unchanged.
 */
export function escapingOutput(output: Output): Output {
  if (!output.isTerminal) return output;
  // The style writes this mark in place of ESC. It is random, so that no text of a user can contain it.
  const mark = crypto.randomUUID();
  const marked = (paint: (text: string) => string) => {
    const [open, close] = paint(" ").replaceAll("\x1b", mark).split(" ");
    return (text: string): string => `${open}${text}${close}`;
  };
  const { bold, dim, red, green } = output.style;
  return {
    ...output,
    print: (line) => output.print(escaped(line).replaceAll(mark, "\x1b")),
    style: { bold: marked(bold), dim: marked(dim), red: marked(red), green: marked(green) },
  };
}

/** Writes the bytes of a value, and then `ending`. A terminal gets them as one line of an `escapingOutput`. */
export function printBytes(output: Output, bytes: Uint8Array, ending: "" | "\n"): void {
  if (output.isTerminal) output.print(decodeText(bytes));
  else for (const part of [bytes, ending]) emit(part);
}

/** A cell of a table that is printed on a terminal. Numbers are aligned to the right. */
export type Cell = string | number;

/** Formats a table with a header row. Each column is as wide as its widest cell; the last column is not padded. */
export function tableOf(
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  style: Style,
): readonly string[] {
  // Escapes make a cell wider.
  const textOf = (cell: Cell = ""): string => escaped(String(cell));
  const widths = head.map((title, i) =>
    rows.reduce((width, row) => Math.max(width, textOf(row[i]).length), textOf(title).length),
  );
  const isNumber = head.map(
    (_, i) => rows.length > 0 && rows.every((row) => typeof row[i] === "number"),
  );
  const lineOf = (cells: readonly Cell[]): string =>
    cells
      .map((cell, i) => {
        const width = widths[i] ?? 0;
        const text = textOf(cell);
        if (isNumber[i]) return text.padStart(width);
        return i === head.length - 1 ? text : text.padEnd(width);
      })
      .join("  ");
  return [style.dim(lineOf(head)), ...rows.map(lineOf)];
}

const UNITS = [
  [86_400_000, "d"],
  [3_600_000, "h"],
  [60_000, "min"],
  [1000, "s"],
] as const;

/** Formats a duration in its largest unit, such as `12 min`. */
export function ageText(ms: number): string {
  const [size, unit] = UNITS.find(([least]) => ms >= least) ?? [1, "ms"];
  return `${Math.floor(ms / size)} ${unit}`;
}

/** Formats a number of bytes in its largest unit, such as `3.5 MiB`. */
export function sizeText(bytes: number): string {
  const unit = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** unit;
  const text = unit === 0 || value >= 100 ? value.toFixed(0) : value.toFixed(1);
  return `${text} ${["bytes", "KiB", "MiB", "GiB", "TiB"][unit]}`;
}

const BAR_CHARS = 24;

/** Draws a progress bar as text. @param share 0 to 1; the bar is full at 1. */
export function barOf(share: number): string {
  const full = Math.round(Math.min(1, Math.max(0, share)) * BAR_CHARS);
  return `[${"#".repeat(full)}${"-".repeat(BAR_CHARS - full)}]`;
}
