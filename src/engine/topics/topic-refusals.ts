// The errors for requests that name a topic or partition that does not exist, or use a rocket (in-memory) topic for what it does not support.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { ProduceRequest } from "../../base/model/produce.ts";
import type { Topic } from "./topic.ts";

/** The error for a request that names a topic which does not exist. */
export const noSuchTopic = (name: string): Refusal =>
  refuse("topic_not_found", `Topic ${name} does not exist`, { topic: name });

/** The refusal of something that would add records to a closed topic. */
export const topicClosed = (name: string): Refusal =>
  refuse("topic_closed", `Topic ${name} is closed: it takes no more records`, { topic: name });

/** The error for a request that names a partition which its topic does not have. */
export const noSuchPartition = (
  { name, partitions }: Pick<Topic, "name" | "partitions">,
  partition: number,
): Refusal =>
  refuse(
    "partition_not_found",
    `Topic ${name} has no partition ${partition}: it has ${partitions}, from 0`,
    { partitions },
  );

/** The refusal of a produce request with an idempotency key to a rocket (in-memory) topic. */
export const NO_ROCKET_KEY = refuse(
  "invalid_parameter",
  "A rocket topic takes no idempotency_key: the leader keeps its data in memory only",
);

/** The error for a request that does not fit a consumer group's mode: committed offsets or work queue. */
export const wrongMode = (
  group: string,
  mode: "a consumer group, not a work queue" | "a work queue",
): Refusal => refuse("wrong_group_mode", `Group ${group} is ${mode}`);

/** The refusal of a write that expects another offset than the next one. */
export const offsetMismatch = (expected: number, next: number): Refusal =>
  refuse("offset_mismatch", `The next offset is ${next}, not ${expected}`, { next_offset: next });

/** Refuses an expected offset if the request leaves its partition open: writers with the same condition would each get another. */
export const openPartitionRefusal = (
  { name, partitions }: { readonly name: string; readonly partitions: number },
  { expectedOffset, partition, key }: Pick<ProduceRequest, "expectedOffset" | "partition" | "key">,
): Refusal | undefined =>
  expectedOffset < 0 || partition >= 0 || key !== undefined || partitions === 1
    ? undefined
    : refuse(
        "invalid_parameter",
        `expected_offset needs partition or key, because topic ${name} has ${partitions} partitions`,
        { parameter: "partition" },
      );
