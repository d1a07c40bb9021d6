// Parser for the data-driven tests of etcd. A test case is a directive with arguments, input lines, four dashes, the
// expected output and an empty line. Lines that start with # are comments.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isAvailable } from "../support/available.ts";

const DATA = join(import.meta.dir, "../../.tools/etcd-raft");
/** Matches text that occurs only in etcd's scenarios with joint consensus. Ayder's Raft changes one voter at a time. */
const JOINT =
  /enter-joint|cfgj=|VotersOutgoing:\[\d|&&\(|^propose-conf-change \d+.*\n[vlr]\d+ [vlr]/m;

/** Reads a folder of etcd's test data, except files with joint consensus. If the data is missing, returns one placeholder file. */
export function dataFilesIn(folder: string): { isAbsent: boolean; files: [string, string][] } {
  const path = join(DATA, folder);
  if (!isAvailable("the scenarios of etcd (.ci/install)", existsSync(path)))
    return { isAbsent: true, files: [["(the data is not here)", ""]] };
  const files = readdirSync(path)
    .sort()
    .map((name): [string, string] => [name, readFileSync(join(path, name), "utf8")]);
  return { isAbsent: false, files: files.filter(([, text]) => !JOINT.test(text)) };
}

/** A directive (one command in etcd's test data) and its expected output. */
export interface Directive {
  /** The directive's line number in the test data file, for error messages. */
  readonly line: number;
  readonly name: string;
  /** The test directive's arguments that have no value, in order. */
  readonly words: readonly string[];
  /** The test directive's arguments of the form key=value or key=(value,value). */
  readonly values: ReadonlyMap<string, readonly string[]>;
  readonly input: readonly string[];
  readonly expected: string;
}

/** Splits a file of etcd's test data into directives (test commands). */
export function parseDataFile(text: string): Directive[] {
  const lines = text.split("\n");
  const directives: Directive[] = [];
  for (let at = 0; at < lines.length; at += 1) {
    const head = (lines[at] ?? "").trim();
    if (head === "" || head.startsWith("#")) continue;
    const line = at + 1;
    const input: string[] = [];
    for (at += 1; at < lines.length && lines[at] !== "----"; at += 1) input.push(lines[at] ?? "");
    const expected: string[] = [];
    for (at += 1; at < lines.length && lines[at] !== ""; at += 1) expected.push(lines[at] ?? "");
    directives.push({ line, ...parseHead(head), input, expected: expected.join("\n") });
  }
  return directives;
}

function parseHead(head: string): Pick<Directive, "name" | "words" | "values"> {
  const [name = "", ...rest] = head.match(/[^\s=]+=\([^)]*\)|\S+/g) ?? [];
  const words: string[] = [];
  const values = new Map<string, readonly string[]>();
  for (const argument of rest) {
    const [, key, value] = /^([\w-]+)=(.*)$/.exec(argument) ?? [];
    if (key === undefined || value === undefined) words.push(argument);
    else
      values.set(
        key,
        value
          .replace(/^\(|\)$/g, "")
          .split(",")
          .map((part) => part.trim())
          .filter((part) => part !== ""),
      );
  }
  return { name, words, values };
}
