// `ayder repair <dir>`: reports which records are lost in a damaged data directory of a single node. With `--accept-loss`
// it repairs the directory, so that the node can start and serve all undamaged data.

import { join, resolve } from "node:path";
import { lockDirectory } from "../../adapters/io/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { type LeftOutItem, planRepair, type RepairReport } from "../../engine/lifecycle/mod.ts";
import type { Files, KeyChange } from "../../engine/log/mod.ts";
import { dataDirectory } from "./data-directory.ts";
import { linesOf as recordLines, textOrBase64 } from "./export.ts";
import { reportFailure } from "./failure.ts";
import type { Given } from "./parse.ts";
import { tableOf, type Voice } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

/** Maximum lines of a list in the text output of `ayder repair`; `--json` prints everything. */
const LINES_MAX = 50;
/** The file with what lies behind a cut, and the size of a write to it. */
const SAVED_FILE = "left-out.jsonl";
const WRITE_CHARS = 1 << 20;

/**
 * Plans the repair of a data directory, and carries it out with `--accept-loss`. Returns the exit status: 3 when there is damage that was not
 * repaired.
 */
export function repair({ values, words: [path = ""] }: Given<"repair">, voice: Voice): number {
  const directory = resolve(path);
  const files = dataDirectory(directory, "repair");
  const lock = lockDirectory(directory);
  try {
    const { apply, folder, ...plan } = planRepair(files, {
      randomId: () => crypto.getRandomValues(new Uint8Array(16)).toHex(),
      skipOffsets: values["skip-offsets"],
      save: (items) => save(files, items),
    });
    const isDamaged = plan.problems.length > 0;
    const isRepaired = isDamaged && values["accept-loss"];
    if (!values.json) for (const line of linesOf(plan, voice)) voice.print(line);
    if (isDamaged && !isRepaired) {
      const failure = new FatalError(
        "log_corrupt",
        `Nothing was changed. A backup may contain the lost data: ayder restore. To repair the directory without it: ayder repair ${path} --accept-loss`,
      );
      return reportFailure(failure, values.json, voice, inSnakeCase(plan));
    }
    apply();
    const keptIn = isRepaired ? join(directory, "quarantine", folder) : null;
    const savedFile = keptIn !== null && plan.cutIndex !== null ? join(keptIn, SAVED_FILE) : null;
    const steps = savedFile === null ? [] : stepsAfterCut(savedFile, plan.hasBucket);
    if (values.json)
      voice.print(
        JSON.stringify(inSnakeCase({ ok: true, isRepaired, ...plan, keptIn, savedFile, steps })),
      );
    else if (isRepaired) {
      voice.print(`The files that have left the log are kept in ${keptIn}`);
      for (const step of steps) voice.print(step);
      voice.print(`Repaired ${directory}: start the node`);
    }
    return EXIT_CODES.ok;
  } finally {
    lock.release();
  }
}

const stepsAfterCut = (savedFile: string, hasBucket: boolean): string[] => [
  `Once the node runs, and before clients write, load the records and keys from behind the cut: ayder reload ${savedFile}`,
  ...(hasBucket
    ? [
        "If the node then logs bucket_diverged, it keeps its packs but uploads nothing. To discard the old backup and begin a new one: ayder claim --force",
      ]
    : []),
];

/** Writes what lies behind a cut as the JSON lines that `ayder reload` takes. */
function save(files: Files, items: Iterable<LeftOutItem>): string[] {
  files.remove(SAVED_FILE);
  files.create(SAVED_FILE);
  let [text, position] = ["", 0];
  const flush = (): void => {
    const bytes = Buffer.from(text);
    files.write(SAVED_FILE, position, bytes);
    [text, position] = ["", position + bytes.length];
  };
  for (const item of items) {
    if ("records" in item)
      for (const line of recordLines(item.records, item.isLeftOut)) text += `${line}\n`;
    else text += `${JSON.stringify(factsOf(item.change))}\n`;
    if (text.length >= WRITE_CHARS) flush();
  }
  flush();
  files.sync(SAVED_FILE);
  return [SAVED_FILE];
}

const factsOf = ({ namespace, namespaceId, key, value, expiresMs }: KeyChange): object => ({
  ...(namespace === undefined ? { namespace_id: namespaceId } : { namespace }),
  ...textOrBase64("key", key),
  ...(value === undefined ? { deleted: true } : textOrBase64("value", value)),
  ...(value !== undefined && expiresMs > 0 && { expires_ms: expiresMs }),
});

function linesOf(plan: Omit<RepairReport, "folder">, { style }: Voice): readonly string[] {
  const { nodeId, problems, lost, cutIndex } = plan;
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
      ? [cutIndex === null ? "No record is lost" : "No record before the cut is lost"]
      : tableOf(["lost records of", "partition", "from offset", "to offset"], rows, style)),
    ...more(lost),
    ...(cutIndex === null ? [] : cutLines(plan)),
    ...plan.undoneDeletions
      .slice(0, LINES_MAX)
      .map(({ topic, partition, beforeOffset }) =>
        partition === undefined
          ? `The deleted topic ${topic} comes back: delete it again. Records of a later topic of that name are saved for a topic recovered-N`
          : `The deleted records of ${topic}, partition ${partition}, below offset ${beforeOffset} come back: delete them again`,
      ),
    ...more(plan.undoneDeletions),
    ...(plan.abortedTransactions === 0
      ? []
      : [`${plan.abortedTransactions} open transactions are aborted, and their producers fenced`]),
    ...(plan.hasBucket && (cutIndex !== null || lost.length > 0)
      ? [
          `The backup in the bucket may have what is lost here. Try ayder restore first: ayder restore s3://BUCKET/PREFIX --list shows how far it reaches`,
        ]
      : []),
    "",
  ];
}

const cutLines = (plan: Omit<RepairReport, "folder">): readonly string[] => [
  `The log goes back to index ${plan.cutIndex}, written at ${new Date(plan.lastWholeMs).toISOString()}. All later changes are lost, of which ${plan.lostEntries} entries are known`,
  "Their intact records and keys are saved in a file. Changes of settings, groups, queues and schedules are not, and timers can fire again",
  "The log gets a new id, and all transactional producers are fenced",
  `Every partition skips ${plan.skippedOffsets} offsets, so that none is used twice. A topic whose creation is lost is gone, and begins at 0 if it is made again`,
];
