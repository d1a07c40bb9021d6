// DeleteRecords and DescribeLogDirs: where the partitions begin, and how large they are.

import { statfsSync } from "node:fs";
import { outsideStep, PinnedTopic } from "../../serving/mod.ts";
import { api, type Call, mayUse } from "../api.ts";
import { CODE, codeOf } from "../codes.ts";
import { catchUp } from "../locate.ts";
import { Pace } from "../steps.ts";
import { isListed, topicWith } from "../topics.ts";
import {
  bool,
  int16,
  int32,
  int64,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
  withDefault,
} from "../wire/fields.ts";
import { commitMs } from "./verdicts.ts";

/** The offset in DeleteRecords that stands for the end of the partition. */
const AT_END = -1;
/** The name of a node's one directory. Clients do not learn its path. */
export const DIRECTORY = "/ayder";

async function deleteBefore(
  call: Call,
  name: string,
  partition: number,
  offset: number,
  timeoutMs: number,
): Promise<{ readonly startOffset?: number; readonly error?: number }> {
  const refusal = call.broker.writeGate("new");
  if (refusal !== undefined) return { error: codeOf(refusal) };
  const topic = topicWith(call.broker, name, partition);
  if (topic === undefined) return { error: CODE.unknownTopicOrPartition };
  if (call.broker.topicSettings(topic.id).isKept) return { error: CODE.policyViolation };
  const held = new PinnedTopic(call.serving, topic);
  const { startOffset, nextOffset } = held.partition(partition);
  if (offset < AT_END || offset > held.writtenOffset(partition))
    return { error: CODE.offsetOutOfRange };
  // Records that an open transaction holds back stay. The reply tells the real start.
  const beforeOffset = offset === AT_END ? nextOffset : Math.min(offset, nextOffset);
  if (beforeOffset <= startOffset) return { startOffset };
  const remove = () =>
    call.serving.deadlines.bound(
      call.broker.deletions
        .deleteBefore({ topic: name, partition, beforeOffset })
        .then((outcome) => {
          const fields = { topic: name, partition, before_offset: beforeOffset };
          if (outcome.ok) call.serving.audit.changed(call.grant, "DeleteRecords", fields);
          return outcome;
        }),
      commitMs(call, timeoutMs),
    );
  // A start inside a pack needs the bucket.
  const deleted = await (held.isCold(partition, beforeOffset) ? outsideStep(remove) : remove());
  return deleted.ok ? { startOffset: beforeOffset } : { error: codeOf(deleted.error) };
}

/** Raises the start offsets of partitions, one after the other. */
export const DELETE_RECORDS = api({
  name: "DeleteRecords",
  key: 21,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({
    topics: listOf({ name: string, partitions: listOf({ index: int32, offset: int64 }) }),
    timeoutMs: int32,
  }),
  reply: struct({
    throttleMs: int32,
    topics: listOf({
      name: string,
      partitions: listOf({ index: int32, startOffset: withDefault(-1, int64), error: int16 }),
    }),
  }),
  handle: async ({ topics, timeoutMs }, call) => {
    // After a timeout, the other partitions would each wait as long.
    let givenUp: number | undefined = (await catchUp(call)) ? undefined : CODE.notLeader;
    const replies = [];
    const pace = new Pace();
    for (const { name, partitions: wanted } of topics) {
      const partitions = [];
      for (const { index, offset } of wanted) {
        if (pace.isOver()) await pace.rest();
        if (call.signal.aborted) break;
        const error = mayUse(call, "full", name) ? givenUp : CODE.topicAuthorizationFailed;
        const outcome =
          error === undefined
            ? await deleteBefore(call, name, index, offset, timeoutMs)
            : { error };
        if (outcome.error === CODE.requestTimedOut) givenUp = outcome.error;
        partitions.push({ index, ...outcome });
      }
      replies.push({ name, partitions });
    }
    return { topics: replies };
  },
});

/** The size and the free bytes of the file system that holds a directory, if it tells them. */
function spaceOf(directory: string): { totalBytes?: number; usableBytes?: number } {
  try {
    const volume: ReturnType<typeof statfsSync> & { frsize?: number } = statfsSync(directory);
    const blockBytes = volume.frsize || Number(volume.bsize);
    return {
      totalBytes: Number(volume.blocks) * blockBytes,
      usableBytes: Number(volume.bavail) * blockBytes,
    };
  } catch {
    return {};
  }
}

/** Tells the bytes of the records in each partition that the token covers. */
export const DESCRIBE_LOG_DIRS = api({
  name: "DescribeLogDirs",
  key: 35,
  versions: [0, 4],
  flexibleFrom: 2,
  request: struct({ topics: nullable(listOf({ name: string, partitions: list(int32) })) }),
  reply: struct({
    throttleMs: int32,
    error: since(3, int16),
    directories: listOf({
      error: int16,
      path: string,
      topics: listOf({
        name: string,
        partitions: listOf({ index: int32, bytes: int64, lag: int64, isFuture: bool }),
      }),
      totalBytes: since(4, withDefault(-1, int64)),
      usableBytes: since(4, withDefault(-1, int64)),
    }),
  }),
  handle: ({ topics: asked }, { broker, grant, serving }) => {
    const wanted =
      asked && new Map(asked.map(({ name, partitions }) => [name, new Set(partitions)]));
    const topics = [...broker.topics()]
      .filter(
        (topic) =>
          isListed(topic) && grant.may("read", topic.name) && (wanted?.has(topic.name) ?? true),
      )
      .map((topic) => new PinnedTopic(serving, topic))
      .map((topic) => ({
        name: topic.name,
        partitions: Array.from({ length: topic.partitions }, (_, index) => index)
          .filter((index) => wanted?.get(topic.name)?.has(index) ?? true)
          .map((index) => ({ index, bytes: topic.partition(index).bytes })),
      }));
    return { directories: [{ path: DIRECTORY, topics, ...spaceOf(serving.config.dataDir) }] };
  },
});
