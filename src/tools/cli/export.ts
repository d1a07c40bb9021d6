// `ayder export --data <dir>`: prints the records of a data directory as JSON lines, even if no node can start on it.

import { isUtf8 } from "node:buffer";
import { resolve } from "node:path";
import { isLocked, NodeFiles } from "../../adapters/io/mod.ts";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { headerMembersOf } from "../../base/model/header-list.ts";
import { RecordCursor } from "../../base/model/record.ts";
import {
  type CheckedFiles,
  FileError,
  pinnedLog,
  Salvage,
  type SalvagedRecords,
  startProblems,
} from "../../engine/log/mod.ts";
import { parseSettings, UNNAMED_PARTITIONER } from "../../engine/topics/mod.ts";
import { needed } from "./commands/plan.ts";
import { dataDirectory } from "./data-directory.ts";
import { usageOf } from "./help.ts";
import { missingDetails, missingLines, packedDetails, packedLines } from "./missing-records.ts";
import type { Given } from "./parse.ts";
import type { Output } from "./terminal.ts";

/** Output lines are buffered up to this many characters, because printing each line separately is slow. */
const PRINT_CHARS = 1 << 16;
/** The pause before an incomplete entry of a running node is read again. */
const WRITE_WAIT_MS = 100;

/** Exports from a node or from a data directory. Returns the exit status. */
export async function exportRecords(
  given: Given<"export">,
  env: Readonly<Record<string, string | undefined>>,
  output: Output,
): Promise<number> {
  const { data, to } = given.values;
  if (given.words.length > 0 && data === undefined)
    return (await import("./parquet/command.ts")).exportParquet(given, env, output);
  if (given.words.length > 0 || to !== undefined)
    throw new FatalError(
      "invalid_arguments",
      `Give either the address of a node and --to, or --data\n${usageOf("export")}`,
    );
  if (given.values.decode)
    throw new FatalError(
      "invalid_arguments",
      "--decode needs the address of a node, which does the decoding. It cannot be used with --data",
    );
  return printDirectory(resolve(needed("export", "--data DIR", data)), given, output);
}

/** Why the directory cannot tell which records it had. If a node starts on it, the state is whole and shows every missing one. */
export function stateProblems(files: CheckedFiles): readonly string[] {
  try {
    return startProblems(files);
  } catch (error) {
    if (error instanceof FileError) return [error.message];
    throw error;
  }
}

/** Prints every undamaged record of a data directory. Returns the exit status: 3 when records may be missing. */
function printDirectory(directory: string, { values }: Given<"export">, output: Output): number {
  const files = dataDirectory(directory, "export");
  const isRunning = isLocked(directory);
  const opened = new NodeFiles(directory);
  const pinned = isRunning
    ? pinnedLog(opened, files, () => Bun.sleepSync(WRITE_WAIT_MS))
    : undefined;
  const salvage = new Salvage(pinned ?? files, { topic: values.topic || undefined });
  const isWanted = ({ topic, topicId }: Pick<SalvagedRecords, "topic" | "topicId">): boolean =>
    values.topic === "" || values.topic === (topic ?? String(topicId));
  let lines: string[] = [];
  let chars = 0;
  let count = 0;
  const flush = (): void => {
    if (lines.length > 0) output.print(lines.join("\n"));
    lines = [];
    chars = 0;
  };
  for (const records of salvage.records()) {
    if (!isWanted(records)) continue;
    for (const line of linesOf(records)) {
      lines.push(line);
      chars += line.length;
      count += 1;
      if (chars >= PRINT_CHARS) flush();
    }
  }
  flush();
  const found = stateProblems(pinned ?? files);
  opened.unpinAll();
  // A running node has passed these checks at its start, and its writes can make them fail on files that are not pinned.
  const isInUse = (isRunning && pinned === undefined) || (found.length > 0 && isLocked(directory));
  const problems = [
    ...salvage.foreign.map(
      (name) => `Left out ${name}: it belongs to another cluster than meta.json`,
    ),
    ...(isInUse ? [] : found),
  ];
  if (isInUse && !values.json)
    output.complain("Another process uses the directory, so the export may be incomplete");
  const damagedPlaces = salvage.damagedPlaces || problems.length;
  const missing = salvage.missing.filter(isWanted);
  const packed = salvage.packed.filter(isWanted);
  // Standard output contains only records, so missing records are reported on standard error.
  const isWhole = damagedPlaces === 0 && packed.length === 0;
  if (!isWhole)
    output.complain(
      values.json
        ? JSON.stringify({
            ok: false,
            records: count,
            damaged_places: damagedPlaces,
            missing: missingDetails(missing),
            ...(isInUse && { in_use: true }),
            ...(problems.length > 0 && { problems }),
            ...packedDetails(packed),
          })
        : [
            `Exported ${count} records, skipped ${damagedPlaces} damaged parts`,
            ...missingLines(missing),
            ...packedLines(packed),
            ...problems,
          ].join("\n"),
    );
  else if (values.json && isInUse)
    output.complain(JSON.stringify({ ok: true, records: count, in_use: true }));
  else if (count === 0 && values.topic !== "")
    output.complain(
      values.json
        ? JSON.stringify({ ok: true, records: 0, topic: values.topic })
        : `The directory has no records of the topic ${values.topic}`,
    );
  return isWhole ? EXIT_CODES.ok : EXIT_CODES.log_corrupt;
}

/** The JSON lines of some records. */
export function* linesOf(
  records: SalvagedRecords,
  isWanted = (_offset: number): boolean => true,
): Generator<string> {
  const { topic, topicId, partitions, partition, bytes } = records;
  const { partitioner } = parseSettings(records.settingsText ?? "");
  const cursor = new RecordCursor().open(records).skipTo(records.firstOffset);
  const place = JSON.stringify({
    ...(topic === undefined ? { topic_id: topicId } : { topic }),
    partition,
  }).slice(0, -1);
  // With these, `ayder reload` creates a topic in which a key keeps its partition, even from a selection of the lines.
  const spread = partitioner === UNNAMED_PARTITIONER ? "" : membersOf({ partitioner });
  const keyedSpread = partitions === undefined ? spread : spread + membersOf({ partitions });
  // An object for each line would cost more than its text.
  while (cursor.next()) {
    if (!isWanted(cursor.offset)) continue;
    const { keyStart, keyEnd, valueStart, valueEnd, headersStart, eventTimeMs } = cursor;
    let line = `${place},"offset":${cursor.offset},"timestamp_ms":${cursor.timestampMs}`;
    if (eventTimeMs !== -1) line += `,"event_time_ms":${eventTimeMs}`;
    if (keyStart >= 0) line += contentMember("key", bytes, keyStart, keyEnd);
    if (headersStart >= 0) line += membersOf(headerMembersOf(cursor));
    line += cursor.isNull ? ',"value":null' : contentMember("value", bytes, valueStart, valueEnd);
    yield `${line}${keyStart >= 0 ? keyedSpread : spread}}`;
  }
}

/** The members of an object as JSON, after a comma. */
const membersOf = (object: object): string => `,${JSON.stringify(object).slice(1, -1)}`;

/** `textOrBase64` of a range as JSON, after a comma. */
function contentMember(name: string, bytes: Uint8Array, start: number, end: number): string {
  const text = Buffer.prototype.toString.call(bytes, "utf8", start, end);
  // Bytes that are not UTF-8 decode to a replacement character.
  return text.includes("\ufffd")
    ? membersOf(textOrBase64(name, bytes.subarray(start, end)))
    : `,"${name}":${JSON.stringify(text)}`;
}

/** Exports bytes as a JSON field: text as it is, and other bytes as base64 in a field with the suffix `_b64`. */
export const textOrBase64 = (name: string, bytes: Uint8Array): Record<string, string> =>
  isUtf8(bytes) ? { [name]: decodeText(bytes) } : { [`${name}_b64`]: bytes.toBase64() };
