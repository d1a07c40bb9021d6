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

export const DIFFERENCES: readonly Difference[] = [
  {
    file: "test/middle/contract/client-commands.test.ts",
    test: "a command says what it has not done, and a dry run changes nothing",
    lines: ["`ayder topics create` exits with 1"],
    edits: [['said("--ttl is not applied")', '{ ...said("--ttl is not applied"), code: 1 }']],
  },
];

/** Edits of tests that compare the old manual with the binary, by file. These are no differences. */
export const OLD_MANUAL: Readonly<Record<string, readonly Edit[]>> = {};
