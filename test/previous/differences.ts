// Where the tests of the previous release disagree with this version. A new release empties both lists.

/** A replacement of text in a file of the previous release. */
export type Edit = readonly [before: string, after: string];

/** A test of the previous release that fails for an accepted reason. */
export interface Difference {
  readonly file: string;
  readonly test: string;
  /** A phrase from each line of CHANGELOG.md that announces it. */
  readonly lines: readonly string[];
  /** Make the test expect the new result, so that its later assertions run too. */
  readonly edits: readonly Edit[];
  /** Edits before the first run, which make the test fail where it would hang. */
  readonly bounds?: readonly Edit[];
  /** The file that the edits are for, if the test's file only imports it. */
  readonly edited?: string;
}

const REST = "test/middle/contract/node-rest.test.ts";
const IDS = ["The id of an event names its log and its topic"];
const EACH = '{ headers: { "ayder-results": "each" } }';

/** Tests that fail for one reason, and that the same edits mend. */
const alike = (tests: readonly string[], difference: Omit<Difference, "test">): Difference[] =>
  tests.map((test, at) => ({ ...difference, test, edits: at === 0 ? difference.edits : [] }));

const ofBatches = (suite: string, edit: Edit, tests: readonly string[]): Difference[] =>
  alike(tests, {
    file: REST,
    edited: `test/suites/http/${suite}.ts`,
    lines: ["`produce-batch` stores all of its records or none"],
    edits: [edit],
  });
const ASKS_FOR_EACH: Edit = [
  "produce-batch`, { records })",
  `produce-batch\`, { records }, ${EACH})`,
];

export const DIFFERENCES: readonly Difference[] = [
  ...ofBatches(
    "record-batches",
    [
      "      options,\n",
      '      { ...options, headers: { "ayder-results": "each", ...options?.headers } },\n',
    ],
    [
      "a bad record does not stop the others",
      "a repeated batch stores nothing and gets the same results",
      "a record shares its idempotency key and its partition with produce",
      "a rocket topic takes batches, but no idempotency keys",
    ],
  ),
  ...ofBatches("exact-records", ASKS_FOR_EACH, [
    "an event time may lie before 1970, as far as a record can hold it",
    "bad input is refused by name, and stores nothing",
  ]),
  ...ofBatches("topic-settings", ASKS_FOR_EACH, [
    '{"cleanup.policy":"compact"} refuses a record on every way in',
    '{"max.message.bytes":3} refuses a record on every way in',
  ]),
  ...alike(
    [
      "continues after a reconnect with the id of the last event",
      "has one id per chunk when there are many partitions",
    ],
    {
      file: REST,
      edited: "test/suites/http/whole-topic.ts",
      lines: [...IDS, "`event: position`"],
      edits: [
        ["/^id: (.*)$/gm", "/^id: (.*):[a-z].*$/gm"],
        ['(seen) => seen.includes("id: ")', "(seen) => idsOf(seen).length > 1"],
        ["expect(idsOf(text)).toHaveLength(1)", "expect(idsOf(text)).toHaveLength(2)"],
        ['idsOf(text)[0] ?? ""', 'idsOf(text)[1] ?? ""'],
      ],
    },
  ),
  {
    file: REST,
    test: "continues from the offsets of the last reply",
    edited: "test/suites/http/sql.ts",
    lines: ["SQL takes its own `next_offsets` after partitions were added"],
    edits: [["{ [topic]: [1] }", "{ [topic]: [1, 1, 1] }"]],
  },
  ...alike(
    [
      "events have the offset as id and the record as data",
      "a tail continues with later records",
      "an offset that an operator has deleted is skipped, unless the tail is strict",
    ],
    {
      file: "test/quick/contract/node.test.ts",
      edited: "test/suites/http/tail.ts",
      lines: IDS,
      edits: [
        ["/^id: 0\\ndata", "/^id: 0:\\S+\\ndata"],
        ["/^id: 1\\ndata", "/^id: 1:\\S+\\ndata"],
        ['expect(text).toContain("id: 1\\n")', 'expect(text).toContain("id: 1:")'],
        ['toContain("id: 2\\n")', 'toContain("id: 2:")'],
      ],
    },
  ),
  // It runs once for each number of threads.
  {
    file: "test/middle/contract/unchanged-records.test.ts",
    test: "the first bytes of a stream have an id that resumes it without a gap",
    lines: IDS,
    edits: [
      ['expect(ids).toEqual(["0:1', 'expect(ids.map((id) => id.split(/:[a-z]/)[0])).toEqual(["0:1'],
    ],
  },
  {
    file: "test/middle/contract/client-commands.test.ts",
    test: "a command says what it has not done, and a dry run changes nothing",
    lines: ["`ayder topics create` exits with 1"],
    edits: [['said("--ttl is not applied")', '{ ...said("--ttl is not applied"), code: 1 }']],
  },
  {
    file: REST,
    edited: "test/suites/http/members.ts",
    test: "are refused what they cannot do",
    lines: ["A member's consume no longer knows `held`"],
    edits: [['held=all")).parameter).toBe("held")', 'paused=all")).parameter).toBe("paused")']],
  },
];

/** Edits of tests that compare the old manual with the binary, by file. These are no differences. */
export const OLD_MANUAL: Readonly<Record<string, readonly Edit[]>> = {
  "docs/reference/configuration.md": [["Range: 8 to 9.", "Range: 8 to 10."]],
  // The summary of a route begins with that word too.
  "test/nightly/contract/swagger.test.ts": [
    ['{ name: "Close" }', '{ name: "Close", exact: true }'],
  ],
};
