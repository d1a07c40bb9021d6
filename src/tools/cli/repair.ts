// `ayder repair <dir>`: reports which records are lost in a damaged data directory of a single node. With `--accept-loss`
// it repairs the directory, so that the node can start and serve all undamaged data.

import { resolve } from "node:path";
import { lockDirectory } from "../../adapters/io/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { planRepair, type RepairPlan } from "../../engine/log/mod.ts";
import { dataDirectory } from "./data-directory.ts";
import { reportFailure } from "./failure.ts";
import type { Given } from "./parse.ts";
import { tableOf, type Voice } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

/** Maximum lines of a list in the text output of `ayder repair`; `--json` prints everything. */
const LINES_MAX = 50;

/**
 * Plans the repair of a data directory, and carries it out with `--accept-loss`. Returns the exit status: 3 when there is damage that was not
 * repaired.
 */
export function repair({ values, words: [path = ""] }: Given<"repair">, voice: Voice): number {
  const directory = resolve(path);
  const files = dataDirectory(directory, "repair");
  const lock = lockDirectory(directory);
  try {
    const { apply, ...plan } = planRepair(files, randomSalt);
    const isDamaged = plan.problems.length > 0;
    const isRepaired = isDamaged && values["accept-loss"];
    if (!values.json) for (const line of linesOf(plan, voice)) voice.print(line);
    if (isRepaired) apply();
    if (isDamaged && !isRepaired) {
      const failure = new FatalError(
        "log_corrupt",
        `Nothing was changed. A backup may contain the lost data: ayder restore. To repair the directory without it: ayder repair ${path} --accept-loss`,
      );
      return reportFailure(failure, values.json, voice, inSnakeCase(plan));
    }
    if (values.json) voice.print(JSON.stringify(inSnakeCase({ ok: true, isRepaired, ...plan })));
    else if (isRepaired) voice.print(`Repaired ${directory}: start the node`);
    return EXIT_CODES.ok;
  } finally {
    lock.release();
  }
}

const randomSalt = (): number => crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;

function linesOf(plan: Omit<RepairPlan, "apply">, { style }: Voice): readonly string[] {
  const { nodeId, problems, lost, lostEntries, skippedOffsets, lastWholeMs } = plan;
  if (problems.length === 0) return [`The data directory of ${nodeId} is not damaged`];
  const rows = lost
    .slice(0, LINES_MAX)
    .map(({ topic, partition, firstOffset, nextOffset }) => [
      topic,
      partition,
      firstOffset,
      nextOffset - 1,
    ]);
  const more = (all: readonly unknown[]): readonly string[] =>
    all.length > LINES_MAX ? [`and ${all.length - LINES_MAX} more: --json prints all`] : [];
  return [
    ...problems.slice(0, LINES_MAX).map((problem) => style.red(`! ${problem}`)),
    ...more(problems),
    "",
    ...(rows.length === 0
      ? ["No lost records are known"]
      : tableOf(["lost records of", "partition", "from offset", "to offset"], rows, style)),
    ...more(lost),
    ...(lostEntries === 0
      ? []
      : [
          `${lostEntries} log entries are lost, together with the changes of topics, groups and keys in them`,
        ]),
    ...(plan.abortedTransactions === 0
      ? []
      : [
          `${plan.abortedTransactions} transactions are open or have lost their commit: they are aborted, and their records are hidden`,
        ]),
    ...(skippedOffsets === 0
      ? []
      : [
          `More records may be lost without a trace: partitions skip up to ${skippedOffsets} offsets, so that no offset is used twice`,
        ]),
    `The last undamaged entry was written at ${new Date(lastWholeMs).toISOString()}`,
    "",
  ];
}
