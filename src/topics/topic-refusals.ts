// Refusals of requests that name a topic or partition that does not exist, or use a rocket topic for what it does not
// support.

import { type Refusal, refuse } from "../model/errors.ts";
import type { Topic } from "./state.ts";

/** The refusal for a topic that does not exist. */
export const noSuchTopic = (name: string): Refusal =>
  refuse("topic_not_found", `Topic ${name} does not exist`, { topic: name });

/** The refusal for a partition that a topic does not have. */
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

/** The refusal of a request that does not fit the mode of a group. */
export const wrongMode = (group: string, mode: "a cursor group" | "a work queue"): Refusal =>
  refuse("wrong_group_mode", `Group ${group} is ${mode}`);
