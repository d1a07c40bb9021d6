// Where the tests of the previous release disagree with this version. A new release empties both lists.

/** A replacement of text in a file of the previous release. */
export type Edit = readonly [before: string, after: string];

/** A test of the previous release that fails for an accepted reason. */
export interface Difference {
  readonly file: string;
  readonly test: string;
  /** A phrase from each line of UPGRADING.md that announces it. */
  readonly lines: readonly string[];
  /** Make the test expect the new result, so that its later assertions run too. */
  readonly edits: readonly Edit[];
}

export const DIFFERENCES: readonly Difference[] = [
  {
    file: "test/contract/kafka-groups.test.ts",
    test: "a group may have any characters in its name, and HTTP reaches it",
    lines: ["name is empty or has more than 255 characters"],
    edits: [["{ group }, 1)).toBe(CODE.invalidGroupId)", "{ group }, 1)).toBe(CODE.none)"]],
  },
  {
    file: "test/contract/kafka-groups.test.ts",
    test: "a narrow token uses only the groups and positions of its topics",
    lines: ["whose name a token for other topics uses"],
    edits: [
      ['expect(await joinError(narrow, "theirs", "u")).toBe(denied);', ""],
      ["error: denied,\n    members: [],", 'state: "Dead", members: [],'],
      [
        '[{ instanceId: "i" }] })).error,\n  ).toBe(denied)',
        '[{ instanceId: "i" }] })).members[0].error).toBe(CODE.unknownMemberId)',
      ],
    ],
  },
  {
    file: "test/contract/kafka-records.test.ts",
    test: "a bad batch gets its error, and stores nothing",
    lines: ["can be negative"],
    edits: [["{ timeMs: -5 }", "{ timeMs: -(2 ** 47) }"]],
  },
];

/** Edits of tests that compare the old manual with the binary, by file. These are no differences. */
export const OLD_MANUAL: Readonly<Record<string, readonly Edit[]>> = {
  "test/contract/command-failures.test.ts": [['"start, how-to, client, clients, "', '"start, "']],
};
