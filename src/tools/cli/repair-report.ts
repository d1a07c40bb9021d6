// The report of `ayder repair` in words, and the commands with which an operator sets retention again.

import type { DroppedChange, RepairReport, RetentionStep } from "../../engine/lifecycle/mod.ts";
import { typedWord } from "./escape.ts";
import { type Output, tableOf } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

/** Maximum lines of a list; `--json` prints everything. */
const LINES_MAX = 50;

type Report = Omit<RepairReport, "folder">;

/** What a repair finds and would do. */
export function reportLines(report: Report, { style }: Output): readonly string[] {
  const { nodeId, problems, lost, cutIndex } = report;
  if (problems.length === 0) return [`The data directory of ${nodeId} is not damaged`];
  const lostRows = lost.map((one) => [
    one.topic,
    one.partition,
    one.firstOffset,
    one.nextOffset - 1,
  ]);
  return [
    ...limited(problems, (some) => some.map((problem) => style.red(`! ${problem}`))),
    "",
    ...(lost.length === 0
      ? [cutIndex === null ? "No record is lost" : "No record before the cut is lost"]
      : limited(lostRows, (rows) =>
          tableOf(["lost records of", "partition", "from offset", "to offset"], rows, style),
        )),
    ...(cutIndex === null ? [] : cutLines(report, style)),
    ...(report.abortedTransactions === 0
      ? []
      : [
          `${report.abortedTransactions} open transactions are aborted, and their producers fenced`,
        ]),
    ...(report.hasBucket && (cutIndex !== null || lost.length > 0)
      ? [
          "The backup in the bucket may have what is lost here. Try ayder restore first: ayder restore s3://BUCKET/PREFIX --list shows how far it reaches",
        ]
      : []),
    ...(report.isRetentionOff ? ["", ...retentionLines(report)] : []),
    "",
  ];
}

function limited<T>(
  all: readonly T[],
  linesOf: (some: readonly T[]) => readonly string[],
): readonly string[] {
  if (all.length <= LINES_MAX) return all.length === 0 ? [] : linesOf(all);
  return [
    ...linesOf(all.slice(0, LINES_MAX)),
    `and ${all.length - LINES_MAX} more: --json prints all`,
  ];
}

function cutLines(report: Report, style: Output["style"]): readonly string[] {
  const ends = report.lastIntact.map(({ topic, partition, offset }) => [
    topic,
    partition,
    offset ?? "none",
  ]);
  const unlisted = report.droppedCount - report.dropped.length;
  return [
    ...limited(ends, (rows) => [
      "An unreadable entry may have had a partition's last records. Any that were written after these are lost too:",
      ...tableOf(["topic", "partition", "last intact offset"], rows, style),
    ]),
    `The log goes back to index ${report.cutIndex}, written at ${new Date(report.lastWholeMs).toISOString()}. All later changes are lost, of which ${report.lostEntries} entries are known`,
    "Their intact records and keys are saved in a file. Changes of settings, groups, queues and schedules are not, and timers can fire again",
    "Jobs that were finished or cancelled after that will run again, and groups read those records again. Redrives, pauses and resets of groups are undone: repeat them before the reload",
    "The log gets a new id, and all transactional producers are fenced",
    `Every partition skips ${report.skippedOffsets} offsets, so that none is used twice. A topic whose creation is lost is gone, and begins at 0 if it is made again`,
    ...limited(report.undoneDeletions, (some) =>
      some.map(({ topic, partition, beforeOffset }) =>
        partition === undefined
          ? `The deleted topic ${topic} comes back: delete it again. Records of a later topic of that name are saved for a topic recovered-N`
          : `The deleted records of ${topic}, partition ${partition}, below offset ${beforeOffset} come back: delete them again`,
      ),
    ),
    ...limited(report.dropped, (some) => some.map(droppedLine)),
    ...(unlisted > 0 ? [`${unlisted} further changes are dropped, and not listed`] : []),
  ];
}

function droppedLine({ kind, topic, partition, name, value }: DroppedChange): string {
  const place = `${topic === "*" ? "all topics" : topic}${partition === undefined ? "" : `, partition ${partition},`}`;
  const what = `${kind}${name === undefined ? "" : ` ${JSON.stringify(name)}`} of ${place}`;
  if (kind === "retention")
    return `A change of the ${what} is dropped. Set it only by the commands below`;
  if (kind === "closing") return `The ${what} is dropped: close it again after the reload`;
  return value === null
    ? `The deleted ${what} comes back: delete it again`
    : `A change of the ${what} is dropped. It had become ${JSON.stringify(value)}`;
}

/** The warning that goes with the commands. */
export const retentionWarning = ({ governedTopics }: Pick<Report, "governedTopics">): string[] => [
  "The repair switches all retention off and pauses compaction, because an unreadable entry may have changed them. The last known values may be outdated, and delete records at once",
  ...(governedTopics.length === 0
    ? []
    : [
        `The last command also limits these topics. If one had a longer retention of its own, set that first: ${governedTopics.join(", ")}`,
      ]),
  "Do not paste the commands: check each, also whether another queue needs --retain. Keep their order, and stop if one fails",
];

/** The list is never shortened: without an earlier command, a later one may delete too much. */
const retentionLines = (report: Report): readonly string[] =>
  report.retentionSteps.length === 0
    ? ["No retention is known, and none is in force after the repair"]
    : [...retentionWarning(report), ...report.retentionSteps.map((step) => `  ${commandOf(step)}`)];

/** The shell command of a step. */
export function commandOf(step: RetentionStep): string {
  if (step.kind === "rule") {
    const body = JSON.stringify(
      inSnakeCase({ topic: step.topic, partition: step.partition, ...step.rule }),
    );
    return `curl "$AYDER_URL/broker/retention" -H "Authorization: Bearer $AYDER_TOKEN" -d ${typedWord(body)}`;
  }
  if (step.kind === "topic") {
    const settings = Object.entries(step.settings).map(
      (pair) => `--setting ${typedWord(pair.join("="))}`,
    );
    return `ayder topics set ${step.topic} ${settings.join(" ")}`;
  }
  // The command may create the queue, whose order cannot change later. Retention deletes dead jobs that have no letter.
  const { isOrderedByKey, deadLetter } = step.settings;
  const flags = `${isOrderedByKey ? " --by-key" : ""}${deadLetter === "" ? "" : ` --dead-letter ${deadLetter}`}`;
  return `ayder queue create ${step.topic} ${typedWord(step.group)} --retain${flags}`;
}
