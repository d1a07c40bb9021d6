// `ayder restore <file> <url> --topic <name>`: restores one topic of a backup into a running cluster, over the HTTP API.
//
// For example, `ayder restore full.bak http://localhost:1109 --topic orders --as copy` takes these steps:
//
// 1. It reads the backup's commands into a state of its own, which then knows the queues and the schedules of `orders`.
// 2. It creates `copy`. If that has records, it checks that they are from this backup.
// 3. It writes the records that `copy` lacks, with their keys and headers (`restore-records.ts`).
// 4. It sets the committed offsets of the groups, and then the topic's settings.
// 5. It gives the queues their jobs' states and sets the schedules. Both are resumed last; with `--as`, schedules stay paused.
//
// It keeps no file of its progress. After an interruption, the same command finds in the cluster what is done, and goes on.

import { dirname } from "node:path";
import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { COMMAND, type CommandCursor, isKeyed, isMessage } from "../../base/model/command-codec.ts";
import { withDueTime } from "../../base/model/due-time.ts";
import { groupStartIn } from "../../base/model/group-starts.ts";
import { isJobTable } from "../../base/model/job-key.ts";
import { KEYED_TABLE, keyedTableOf } from "../../base/model/keyed-commands.ts";
import { REDRIVEN_QUEUE } from "../../base/model/queue.ts";
import { openBackup, type StoredPosition, StoredTopic } from "../../engine/log/mod.ts";
import { isLabel, LABEL_RULE, TopicsState, UNNAMED_PARTITIONER } from "../../engine/topics/mod.ts";
import { asBackupFailure, BackupShelf } from "./backup-shelf.ts";
import { Connection } from "./connection.ts";
import { missingDetails, missingLines, packedDetails, packedLines } from "./missing-records.ts";
import { readAuthorities } from "./node-client.ts";
import type { Given } from "./parse.ts";
import { DeadLetters } from "./restore-letters.ts";
import { QueueRestore } from "./restore-queues.ts";
import { RecordsRestore } from "./restore-records.ts";
import { SchedulesRestore } from "./restore-schedules.ts";
import { RestoreTarget } from "./restore-target.ts";
import type { Output } from "./terminal.ts";
import { tokenOf } from "./token.ts";

/** The stored number of the mode of a topic on disk. */
const SEALED_MODE = 0;
/** The progress line is redrawn at most this often, since that costs more than a record. */
const PROGRESS_MS = 200;
/** The commands and the keyed tables that `isNeeded` names. The others would only take memory. */
const NEEDED_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND.topicCreated,
  COMMAND.topicDeleted,
  COMMAND.queueSet,
  COMMAND.queueDeleted,
  COMMAND.queueAdvanced,
]);
const NEEDED_TABLES: ReadonlySet<number> = new Set([
  KEYED_TABLE.schedule,
  KEYED_TABLE.deletionMarks,
  KEYED_TABLE.groupStarts,
  KEYED_TABLE.topicEnd,
]);

/**
 * Restores one topic from a backup, and returns the exit status. That is 3 if the backup lacks records, packed ones included, or if
 * a part of a group, a queue or a schedule is left out. Throws if the backup lacks the topic, or the restore cannot be completed.
 */
export async function restoreTopic(
  given: Given<"restore">,
  url: URL,
  name: string,
  output: Output,
): Promise<number> {
  const { as = name, earlier, json } = given.values;
  const [file = ""] = given.words;
  const token = tokenOf(given.values);
  const ca = readAuthorities(given.values.ca);
  using shelf = new BackupShelf(earlier ?? dirname(file));
  const state = new TopicsState();
  const topic = storedTopic(file, shelf, name, (command) => {
    if (isNeeded(command)) state.fold(command);
  });
  const { partitions } = topic.metadata ?? { partitions: 0 };
  const connection = new Connection({ urls: [url], token, ca });
  const target = new RecordsRestore(connection, url, as);
  const jobs = new RestoreTarget(connection, as);
  const topicId = state.byName(name)?.id ?? 0;
  const queues = Array.from(state.queues.all(topicId), (queue) => {
    const letters = new DeadLetters(queue, state, (other) => storedTopic(file, shelf, other));
    return new QueueRestore(queue, letters, jobs);
  });
  const schedules = new SchedulesRestore(state, topicId, jobs);
  const { partitioner = UNNAMED_PARTITIONER, replicas, ...settings } = topic.settings;
  const shape = { partitions, partitioner, replication_factor: replicas && Number(replicas) };
  const hasKeys = (): boolean =>
    storedTopic(file, shelf, name)
      .records()
      .some(({ key }) => key !== undefined);
  await target.open(shape, hasKeys);
  const hasRecords =
    target.found > 0 && (await target.verify(storedTopic(file, shelf, name).records()));
  const wasInterrupted = queues.length > 0 && (await jobs.wasInterrupted());
  // The topic has some of the records, but no restore was interrupted. So they only look the same, and are other jobs.
  if (queues.length > 0 && target.found > 0 && !hasRecords && !wasInterrupted)
    throw target.isOther();
  for (const queue of queues) await queue.open(hasRecords, wasInterrupted);
  let shownMs = 0;
  for (const record of topic.records()) {
    const headers = withDueTime(record.headers, record.appendedMs);
    const offset = await target.take({ ...record, headers });
    for (const queue of queues) queue.take(record, offset);
    const now = performance.now();
    if (now - shownMs < PROGRESS_MS) continue;
    shownMs = now;
    output.progress(`${target.stored} records stored`);
  }
  // Kafka clients can give a group a name with which no HTTP request can create one.
  const positions = topic.positions();
  await target.finish(positions.filter(({ group }) => isLabel(group)));
  for (const name of new Set(positions.map(({ group }) => group)))
    if (!isLabel(name))
      output.complain(`Left out the group ${JSON.stringify(name)}: its name ${LABEL_RULE}`);
  jobs.leftOut.push(...lossesOf(positions, state, topicId));
  await target.configure(settings);
  if (state.byId(topicId)?.end?.isClosed)
    await jobs.attempt("the closing of the topic", () => target.close());
  let settled = 0;
  for (const queue of queues) if (await queue.settle()) settled += 1;
  const command = `ayder restore ${file} ${url.origin}${earlier ? ` --earlier ${earlier}` : ""} --topic`;
  for (const { letters } of queues) await letters.check(jobs, command);
  await schedules.set();
  for (const queue of queues) await queue.resume();
  // Beside the original, a copy's schedules would do all their work a second time.
  const isCopy = given.values.as !== undefined;
  if (!isCopy) await schedules.resume();
  if (queues.length > 0) await jobs.end();
  if (state.queues.byName(topicId, REDRIVEN_QUEUE)?.tracked.size)
    jobs.leftOut.push(
      "which dead letters a redrive with a filter has sent back: another redrive sends them again",
    );
  output.progress("");
  return report(
    {
      isCopy,
      as,
      partitions,
      topic,
      target,
      queues: settled,
      schedules: schedules.count,
      leftOut: jobs.leftOut,
    },
    json,
    output,
  );
}

/** What a restore has done. */
interface Restored {
  readonly isCopy: boolean;
  readonly as: string;
  readonly partitions: number;
  readonly topic: StoredTopic;
  readonly target: RecordsRestore;
  readonly queues: number;
  readonly schedules: number;
  readonly leftOut: readonly string[];
}

/** Prints the result, and returns the exit status. */
function report(restored: Restored, json: boolean, output: Output): number {
  const { isCopy, as, partitions, queues, schedules, leftOut } = restored;
  const { stored, found, groups } = restored.target;
  const { missing, packed } = restored.topic;
  const isWhole = missing.length + packed.length + leftOut.length === 0;
  const paused = !isCopy || schedules === 0 ? "" : ", which are paused";
  const jobs =
    queues + schedules === 0 ? "" : `, ${queues} queues, ${schedules} schedules${paused}`;
  output.print(
    json
      ? JSON.stringify({
          ok: isWhole,
          topic: as,
          partitions,
          stored,
          already_there: found,
          groups,
          ...(queues + schedules > 0 && { queues, schedules }),
          missing: missingDetails(missing),
          ...(leftOut.length > 0 && { left_out: leftOut }),
          ...packedDetails(packed),
        })
      : `Restored ${as}: ${stored} records stored, ${found} already there, ${groups} committed offsets of groups set${jobs}`,
  );
  if (!json)
    for (const line of [...missingLines(missing), ...packedLines(packed)]) output.complain(line);
  for (const what of leftOut) output.complain(`Left out ${what}`);
  return isWhole ? EXIT_CODES.ok : EXIT_CODES.log_corrupt;
}

/**
 * Describes each group whose unread records retention had deleted. The original topic would tell such a group with a 410. The
 * restored one begins at offset 0 and cannot, so the user is told instead.
 */
function lossesOf(
  positions: readonly StoredPosition[],
  state: TopicsState,
  topicId: number,
): string[] {
  const committed = new Set(positions.map(({ group, partition }) => `${partition} ${group}`));
  const { partitions = 0 } = state.byId(topicId) ?? {};
  const uncommitted = [...new Set(positions.map(({ group }) => group))].flatMap((group) => {
    const starts = state.groupStarts.get(topicId, encodeText(group));
    if (starts === undefined) return [];
    return Array.from({ length: partitions }, (_, partition) => ({
      group,
      partition,
      committedOffset: groupStartIn(starts, partition) - 1,
    })).filter(({ partition }) => !committed.has(`${partition} ${group}`));
  });
  return [...positions, ...uncommitted].flatMap(({ group, partition, committedOffset }) => {
    const lastLost = (state.deletionMarksOf(topicId, partition)?.expiredTo ?? 0) - 1;
    if (committedOffset >= lastLost) return [];
    return `the loss of the group ${group} in partition ${partition}: retention had deleted its unread offsets ${committedOffset + 1} to ${lastLost}. It reads on from the first restored record, without a 410`;
  });
}

/** Whether the state of queues, schedules and deletions needs a command. */
function isNeeded(command: CommandCursor): boolean {
  if (!isKeyed(command.kind)) return isMessage(command.kind) || NEEDED_COMMANDS.has(command.kind);
  const table = keyedTableOf(command);
  return isJobTable(table) || NEEDED_TABLES.has(table);
}

/** Opens a topic of the backup for one pass over its records. @param fold Gets the backup's commands. */
function storedTopic(
  file: string,
  shelf: BackupShelf,
  name: string,
  fold?: (command: CommandCursor) => void,
): StoredTopic {
  try {
    const { head, files } = openBackup(shelf.open(file), shelf.find, () => undefined);
    const topic = new StoredTopic(files, name, head, fold);
    const { metadata, names } = topic;
    if (metadata === undefined)
      throw new FatalError(
        "invalid_arguments",
        `--topic ${name}: not in the backup, which has ${names.length === 0 ? "no topics" : names.join(", ")}`,
      );
    if (metadata.mode !== SEALED_MODE)
      throw new FatalError(
        "invalid_arguments",
        `--topic ${name}: this is a rocket topic, whose records are not included in backups`,
      );
    return topic;
  } catch (error) {
    throw asBackupFailure(error);
  }
}
