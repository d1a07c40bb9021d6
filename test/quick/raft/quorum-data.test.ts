// Compares Raft's quorum computation with etcd's test data, including every directive (test command).

import { describe, expect, test } from "bun:test";
import { quorumIndex, voteOutcome } from "../../../src/engine/raft/configuration.ts";
import type { Configuration } from "../../../src/engine/raft/mod.ts";
import { type Directive, dataFilesIn, parseDataFile } from "../../raft/data-file.ts";
import { NOBODY } from "../../raft/driver.ts";

const { isAbsent, files } = dataFilesIn("quorum/testdata");

describe("quorum tables", () => {
  test.skipIf(isAbsent).each(files)("%s", (_file, text) => {
    const directives = parseDataFile(text);
    expect(directives.length).toBeGreaterThan(5);
    for (const directive of directives)
      expect(`${directive.line}: ${answer(directive)}`).toBe(
        `${directive.line}: ${directive.expected}`,
      );
  });
});

function answer(directive: Directive): string {
  const { name, values } = directive;
  const voters = values.get("cfg") ?? [];
  const configuration: Configuration = { ...NOBODY, voters };
  if (name === "vote") {
    const words = values.get("votes") ?? [];
    const votes = new Map(voters.map((nodeId, i) => [nodeId, words[i]] as const));
    const voteOf = (nodeId: string): boolean | undefined =>
      ({ y: true, n: false })[votes.get(nodeId) ?? "_"];
    const outcome = voteOutcome(configuration, voteOf);
    return `Vote${outcome[0]?.toUpperCase()}${outcome.slice(1)}`;
  }
  const words = values.get("idx") ?? [];
  const indexes = new Map(voters.map((nodeId, i) => [nodeId, words[i] ?? "_"] as const));
  const matchOf = (nodeId: string): number => Number(indexes.get(nodeId)?.replace("_", "0"));
  const index = quorumIndex(configuration, matchOf);
  const result = index === Number.POSITIVE_INFINITY ? "∞" : String(index);
  return `${draw(indexes)}${result}`;
}

/** Draws the text bar chart of etcd's quorum test data. Each voter's bar is as long as the number of voters with a lower index. */
function draw(indexes: ReadonlyMap<string, string>): string {
  if (indexes.size === 0) return "<empty majority quorum>";
  const rows = [...indexes].map(([nodeId, word]) => ({
    nodeId: Number(nodeId),
    isKnown: word !== "_",
    index: Number(word.replace("_", "0")),
  }));
  rows.sort((left, right) => left.nodeId - right.nodeId);
  const width = rows.length;
  const lines = rows.map(({ nodeId, isKnown, index }) => {
    const bar = rows.filter((other) => other.index < index).length;
    const mark = isKnown ? `${"x".repeat(bar)}>`.padEnd(width + 1) : "?".padEnd(width + 1);
    return `${mark} ${String(index).padStart(5)}    (id=${nodeId})\n`;
  });
  return `${" ".repeat(width)}    idx\n${lines.join("")}`;
}
