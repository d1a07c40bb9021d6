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
  /** The file that the edits are for, if the test's file only imports it. */
  readonly edited?: string;
}

export const DIFFERENCES: readonly Difference[] = [
  {
    file: "test/quick/contract/node.test.ts",
    test: "another authentication scheme is refused",
    lines: ["Basic authentication with a valid token"],
    edited: "test/suites/http/auth.ts",
    edits: [["headers: { authorization: basic }", 'headers: { authorization: "Token dev" }']],
  },
  {
    file: "test/middle/contract/node-rest.test.ts",
    test: "counts, orders, compares and returns integers beyond 2^63 exactly",
    lines: ["A name in SQL that is no built-in column"],
    edited: "test/suites/http/sql.ts",
    edits: [
      [
        "write value->>'price', in a join TABLE.value->>'price', or if it is nested value->>'$.OUTER.price'",
        "No record has this field",
      ],
      ["write value->>'unit price'", "No record has this field"],
    ],
  },
  {
    file: "test/middle/contract/command-failures.test.ts",
    test: "an unknown command, page or shell and an invalid address or id are invalid arguments",
    lines: ["`ayder docs` searches the manual"],
    edits: [
      [
        '["docs", "nothing"], "must be model, start, how-to, "',
        '["docs", "xyzzyq"], "No page has"',
      ],
    ],
  },
];

/** Edits of tests that compare the old manual with the binary, by file. These are no differences. */
export const OLD_MANUAL: Readonly<Record<string, readonly Edit[]>> = {};
