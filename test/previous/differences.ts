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
    file: "test/contract/node.test.ts",
    test: "a short-lived token sets, pauses and resumes a timer, and no recurring schedule",
    lines: ["when it pauses or resumes a timer that another token has set or paused"],
    edited: "test/suites/http/schedules.ts",
    edits: [
      [
        'await put(topic, "once", { at_ms: FAR_MS });\n      await put(topic, "often", { cron: "@yearly" });\n      await steer("once", "pause");',
        'await client().call("PUT", pathOf(topic, "once"), { token, body: JSON.stringify({ at_ms: FAR_MS }) }); await put(topic, "often", { cron: "@yearly" }); await steer("once", "pause");',
      ],
      ['(await steer("often", "pause")).json.paused', '(await get(topic, "often")).json.paused'],
    ],
  },
  {
    file: "test/contract/node.test.ts",
    test: "is a complete stream of the applied state",
    lines: ["backups have format 7"],
    edited: "src/log/backup/format.ts",
    edits: [
      ["!isKnownFormat(version) && version", "version !== 7 && !isKnownFormat(version) && version"],
      ["!isKnownFormat(head.format)", "head.format !== 7 && !isKnownFormat(head.format)"],
    ],
  },
];

/** Edits of tests that compare the old manual with the binary, by file. These are no differences. */
export const OLD_MANUAL: Readonly<Record<string, readonly Edit[]>> = {
  "test/contract/command-failures.test.ts": [["must be start, ", "must be model, start, "]],
};
