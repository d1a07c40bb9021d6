// Compares Raft membership changes with etcd's test data, including every directive (test command).

import { describe, expect, test } from "bun:test";
import {
  type Configuration,
  type ConfigurationChange,
  changeSimply,
  membersOf,
} from "../../../src/engine/raft/mod.ts";
import { type Directive, dataFilesIn, parseDataFile } from "../../raft/data-file.ts";
import { describeConfiguration, parseChanges } from "../../raft/describe.ts";
import { NOBODY } from "../../raft/driver.ts";

const { isAbsent, files } = dataFilesIn("confchange/testdata");

/** Maps Ayder's error messages for refused membership changes to those in etcd's test data. */
const REFUSALS: Record<string, string> = {
  "Only one voter can change at a time":
    "more than one voter changed without entering joint config",
  "No voter would be left": "removed all voters",
};

describe("membership tables", () => {
  test.skipIf(isAbsent).each(files)("%s", (_file, text) => {
    const directives = parseDataFile(text);
    expect(directives.length).toBeGreaterThan(0);
    const table = new Table();
    for (const directive of directives)
      expect(`${directive.line}: ${table.answer(directive)}`).toBe(
        `${directive.line}: ${directive.expected}`,
      );
  });
});

/** A Raft configuration and each member's initial next index, which is the number of the etcd test directive that added it. */
class Table {
  #configuration: Configuration = NOBODY;
  #nextIndexes = new Map<string, number>();
  #count = 0;

  answer(directive: Directive): string {
    const lastIndex = this.#count;
    this.#count += 1;
    const changed = this.#change(directive, parseChanges(directive.input.join(" ")));
    if (!changed.ok) return REFUSALS[changed.error] ?? changed.error;
    this.#configuration = changed.value;
    const before = this.#nextIndexes;
    this.#nextIndexes = new Map(
      membersOf(changed.value).map((nodeId) => [
        nodeId,
        before.get(nodeId) ?? Math.max(lastIndex, 1),
      ]),
    );
    return this.#describe();
  }

  #change(directive: Directive, changes: readonly ConfigurationChange[]) {
    if (directive.name !== "simple") throw new Error(`Unknown directive ${directive.name}`);
    return changeSimply(this.#configuration, changes);
  }

  #describe(): string {
    const lines = [...this.#nextIndexes]
      .sort(([left], [right]) => Number(left) - Number(right))
      .map(([nodeId, nextIndex]) => {
        const learner = this.#configuration.learners.includes(nodeId) ? " learner" : "";
        return `${nodeId}: StateProbe match=0 next=${nextIndex}${learner}`;
      });
    return [describeConfiguration(this.#configuration), ...lines].join("\n");
  }
}
