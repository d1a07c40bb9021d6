// `ayder inspect <dir>`: shows the content of a data directory and changes nothing. It also works when a node refuses to
// start.

import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import {
  type ArchiveReport,
  type DirectoryReport,
  FileError,
  type Files,
  inspectLog,
  type SegmentReport,
  type TopicReport,
} from "../../engine/log/mod.ts";
import { dataDirectory } from "./data-directory.ts";
import { reportFailure } from "./failure.ts";
import { missingLines, packedLines } from "./missing-records.ts";
import type { Given } from "./parse.ts";
import { type Cell, type Output, tableOf } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

const SEGMENT_HEAD = [
  "segment",
  "first index",
  "last index",
  "entries",
  "records",
  "bytes",
  "synced",
  "checksums",
  "state",
];
const ARCHIVE_HEAD = [
  "archive",
  "first index",
  "last index",
  "chunks",
  "records",
  "bytes",
  "checksums",
];
const TOPIC_HEAD = ["topic", "id", "mode", "partitions", "records", "ever written"];
/**
 * Maximum number of attempts to inspect a data directory, whose files a running node may change meanwhile.
 * Damage or a missing file is reported only if every attempt finds it.
 */
const ATTEMPTS_MAX = 4;
const RETRY_PAUSE_MS = 150;

/**
 * Runs `ayder inspect` on a data directory. Returns the exit status: 3 when durable data is damaged.
 * Throws `FatalError` or `FileError` when the directory is not a data directory, or a file in it cannot be read.
 */
export async function inspect(
  { values, words: [directory = ""] }: Given<"inspect">,
  output: Output,
): Promise<number> {
  const { print, style } = output;
  const files = dataDirectory(directory, "inspect");
  const report = await inspectWithRetries(files);
  if (values.json && report.isDamaged) {
    const failure = new FatalError("log_corrupt", report.problems.join("; "));
    return reportFailure(failure, true, output, inSnakeCase(report));
  }
  if (values.json) {
    print(JSON.stringify(inSnakeCase({ ok: true, ...report })));
  } else {
    print(`node ${report.nodeId ?? "unknown"}, cluster ${report.clusterId ?? "unknown"}`);
    for (const problem of report.problems) print(style.red(`! ${problem}`));
    for (const line of missingLines(report.missing)) print(style.red(`! ${line}`));
    for (const name of report.unusable)
      print(`${name} is damaged or missing: the node rebuilds it`);
    for (const line of tableOf(SEGMENT_HEAD, report.segments.map(segmentRow), style)) print(line);
    if (report.archives.length > 0)
      for (const line of tableOf(ARCHIVE_HEAD, report.archives.map(archiveRow), style)) print(line);
    if (report.topics.length > 0)
      for (const line of tableOf(TOPIC_HEAD, report.topics.map(topicRow), style)) print(line);
    for (const line of packedLines(report.packed)) print(line);
    if (report.compressed.length > 0) print(compressedLine(report));
    print(`the log begins after index ${report.compactedIndex}`);
    print(`last term ${report.lastTerm}, last index ${report.lastIndex}`);
    print(`reclaimable: ${report.deadBytes} of ${report.liveBytes + report.deadBytes} bytes`);
  }
  return report.isDamaged ? EXIT_CODES.log_corrupt : EXIT_CODES.ok;
}

async function inspectWithRetries(files: Files): Promise<DirectoryReport> {
  for (let attempt = 1; ; attempt++) {
    try {
      const report = inspectLog(files);
      if (!report.isDamaged || attempt === ATTEMPTS_MAX) return report;
    } catch (error) {
      // A file is missing if a running node deleted it after the data directory was listed.
      const isGone = error instanceof FileError && error.kind === "not_found";
      if (!isGone || attempt === ATTEMPTS_MAX) throw error;
    }
    await Bun.sleep(RETRY_PAUSE_MS);
  }
}

function compressedLine({ compressed }: DirectoryReport): string {
  const sumOf = (size: "plainBytes" | "diskBytes"): number =>
    compressed.reduce((sum, file) => sum + file[size], 0);
  return `compressed: ${compressed.length} files, from ${sumOf("plainBytes")} to ${sumOf("diskBytes")} bytes`;
}

const archiveRow = (archive: ArchiveReport): readonly Cell[] => [
  archive.name,
  archive.firstIndex,
  archive.lastIndex,
  archive.chunks,
  archive.records,
  archive.validBytes,
  archive.fault ?? "good",
];

const segmentRow = (segment: SegmentReport): readonly Cell[] => [
  segment.name,
  segment.firstIndex,
  segment.lastIndex,
  segment.entries,
  segment.records,
  segment.validBytes,
  segment.syncedIndex,
  segment.fault === undefined ? "good" : `${segment.fault} at ${segment.validBytes}`,
  segment.state,
];

const topicRow = (topic: TopicReport): readonly Cell[] => [
  topic.name,
  topic.topicId,
  topic.mode,
  topic.partitions,
  topic.records,
  topic.written,
];
