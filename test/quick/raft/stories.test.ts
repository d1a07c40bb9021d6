// Runs etcd's Raft test scenarios on Ayder's Raft and compares logs, progress and messages line by line. `README.md`
// describes the differences.

import { describe, expect, test } from "bun:test";
import { type Directive, dataFilesIn, parseDataFile } from "../../raft/data-file.ts";
import { Story } from "../../raft/story.ts";

const { isAbsent, files } = dataFilesIn("testdata");

/** Matches etcd's diagnostic log lines in the expected output of a test scenario. */
const DIAGNOSTICS = /^ *(INFO|DEBUG|WARN|ERROR) /;

describe("stories", () => {
  test.skipIf(isAbsent).each(files)("%s", (file, text) => {
    const directives = parseDataFile(text);
    expect(directives.length).toBeGreaterThan(2);
    const story = new Story();
    // With asynchronous storage, etcd and Ayder use different messages between a node and its disk.
    const isAsync = file.startsWith("async_");
    const [ours, theirs] = [new DiskTalk(), new DiskTalk()];
    let isSilent = false;
    for (const directive of directives) {
      const actual = story.play(directive);
      if (directive.name === "log-level") isSilent = directive.words[0] === "none";
      const isHidden = isSilent || directive.values.get("log-level")?.[0] === "none";
      if (isHidden) continue;
      const expected = expectationOf(directive);
      const [left, right] = isAsync
        ? [ours.leaveOut(actual), theirs.leaveOut(expected)]
        : [actual, expected];
      expect(`${place(directive)}\n${left}`).toBe(`${place(directive)}\n${right}`);
    }
  });
});

const place = ({ line, name, words }: Directive): string => `${line}: ${name} ${words.join(" ")}`;

function expectationOf({ expected }: Directive): string {
  const lines = expected.split("\n").filter((line) => !DIAGNOSTICS.test(line));
  return lines.join("\n") === "ok" ? "" : lines.join("\n");
}

/** Filters a test scenario's output: removes messages between a node and its own disk, and repeated acknowledgements. */
class DiskTalk {
  readonly #answered = new Map<string, number>();

  leaveOut(text: string): string {
    let lines = text
      .replace(/^ *> \d processing (append|apply) thread\n?(?: .*\n?)*/gm, "")
      .replace(/^Processing:\n(?:.*\n?)*/gm, "")
      .replace(/^( *)\S*->A\w+Thread .*\[\n(?:\1 .*\n)*\1\]\n?/gm, "")
      .replace(/^ *(?:\S*->A\w+Thread|A\w+Thread->| *(\d)->\1 ).*\n?/gm, "")
      .split("\n")
      .filter((line) => line !== "" && !this.#isRepeated(line));
    const isTitle = (line: string | undefined): boolean =>
      line === undefined || /^> |^ *Messages:$/.test(line);
    // Remove headings of the scenario's output that have no lines left below them.
    lines = lines.filter((line, i) => !isTitle(line) || !isTitle(lines[i + 1]));
    return lines.join("\n");
  }

  #isRepeated(line: string): boolean {
    const [, way, index] = /^ *(\d->\d MsgAppResp Term:\d+) Log:0\/(\d+)$/.exec(line) ?? [];
    if (way === undefined) return false;
    const before = this.#answered.get(way) ?? 0;
    this.#answered.set(way, Math.max(before, Number(index)));
    return Number(index) <= before;
  }
}
