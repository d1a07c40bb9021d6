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
import { commandOf, reportLines, retentionWarning } from "./repair-report.ts";
import type { Output } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

/** The file with what lies behind a cut, and the size of a write to it. */
const SAVED_FILE = "left-out.jsonl";
const WRITE_CHARS = 1 << 20;
/** After a cut, only the report still has the retention. */
const REPORT_FILE = "report.json";

/**
 * Plans the repair of a data directory, and carries it out with `--accept-loss`. Returns the exit status: 3 when there is damage that was not
 * repaired.
 */
export function repair({ values, words: [path = ""] }: Given<"repair">, output: Output): number {
  const directory = resolve(path);
  const files = dataDirectory(directory, "repair");
  const lock = lockDirectory(directory);
  try {
    const { apply, folder, ...plan } = planRepair(files, {
      randomId: () => crypto.getRandomValues(new Uint8Array(16)).toHex(),
      skipOffsets: values["skip-offsets"],
      nowMs: Date.now(),
      save: (items, report) => [
        save(files, SAVED_FILE, savedLines(items)),
        save(files, REPORT_FILE, [JSON.stringify(shown(report), undefined, 2)]),
      ],
    });
    const isDamaged = plan.problems.length > 0;
    const isRepaired = isDamaged && values["accept-loss"];
    if (!values.json) for (const line of reportLines(plan, output)) output.print(line);
    if (isDamaged && !isRepaired) {
      const failure = new FatalError(
        "log_corrupt",
        `Nothing was changed. A backup may contain the lost data: ayder restore. To repair the directory without it: ayder repair ${path} --accept-loss`,
      );
      return reportFailure(failure, values.json, output, shown(plan));
    }
    apply();
    const keptIn = isRepaired ? join(directory, "quarantine", folder) : null;
    const savedFile = keptIn !== null && plan.cutIndex !== null ? join(keptIn, SAVED_FILE) : null;
    const steps = savedFile === null ? [] : stepsAfterCut(savedFile, plan);
    if (values.json)
      output.print(
        JSON.stringify({
          ...inSnakeCase({ ok: true, isRepaired, keptIn, savedFile, steps }),
          ...shown(plan),
        }),
      );
    else if (isRepaired) {
      output.print(`The files that have left the log are kept in ${keptIn}`);
      for (const step of steps) output.print(step);
      const how =
        savedFile === null ? "" : " without its clients, as ayder docs recovery describes";
      output.print(`Repaired ${directory}: start the node${how}`);
    }
    return EXIT_CODES.ok;
  } finally {
    lock.release();
  }
}

const shown = ({ retentionSteps, dropped, ...report }: Omit<RepairReport, "folder">): object => ({
  ...inSnakeCase(report),
  // It has the names of users' headers, which must not be converted.
  dropped,
  retention_warning: retentionSteps.length > 0 ? retentionWarning(report).join(". ") : null,
  retention_commands: retentionSteps.map(commandOf),
});

const stepsAfterCut = (
  savedFile: string,
  { hasBucket, retentionSteps }: Omit<RepairReport, "folder">,
): string[] => [
  `Once the node runs, and before clients write, repeat the undone deletions. Then load the records and keys from behind the cut: ayder reload ${savedFile}`,
  ...(hasBucket
    ? [
        "If the node then logs bucket_diverged, it keeps its packs but uploads nothing. To discard the old backup and begin a new one: ayder claim --force",
      ]
    : []),
  ...(retentionSteps.length > 0
    ? [
        `Then check the retention, and set it again. Its commands are kept in ${join(savedFile, "..", REPORT_FILE)}`,
      ]
    : []),
];

/** What lies behind a cut, as the JSON lines that `ayder reload` takes. */
function* savedLines(items: Iterable<LeftOutItem>): Generator<string> {
  for (const item of items)
    if ("records" in item) yield* recordLines(item.records, item.isLeftOut);
    else yield JSON.stringify(detailsOf(item.change));
}

/** Writes and syncs a file of the data directory. Returns its name. */
function save(files: Files, name: string, lines: Iterable<string>): string {
  files.remove(name);
  files.create(name);
  let [text, position] = ["", 0];
  const flush = (): void => {
    const bytes = Buffer.from(text);
    files.write(name, position, bytes);
    [text, position] = ["", position + bytes.length];
  };
  for (const line of lines) {
    text += `${line}\n`;
    if (text.length >= WRITE_CHARS) flush();
  }
  flush();
  files.sync(name);
  return name;
}

const detailsOf = ({ namespace, namespaceId, key, value, expiresMs }: KeyChange): object => ({
  ...(namespace === undefined ? { namespace_id: namespaceId } : { namespace }),
  ...textOrBase64("key", key),
  ...(value === undefined ? { deleted: true } : textOrBase64("value", value)),
  ...(value !== undefined && expiresMs > 0 && { expires_ms: expiresMs }),
});
