// The requests that move replicas and leaders. Every node has every partition and the Raft leader leads all of them, so no
// reassignment ever runs and no partition needs an election.

import { api, type Call, mayUse } from "../api.ts";
import { CODE } from "../codes.ts";
import { catchUp } from "../locate.ts";
import { Pace } from "../steps.ts";
import { topicWith } from "../topics.ts";
import {
  bool,
  int8,
  int16,
  int32,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
} from "../wire/fields.ts";
import { FORBIDDEN, UNKNOWN, type Verdict } from "./verdicts.ts";

const NOT_RUNNING: Verdict = {
  error: CODE.noReassignmentInProgress,
  message: "No reassignment is running",
};
const NOT_MOVABLE: Verdict = {
  error: CODE.invalidReplicaAssignment,
  message: "Every node has every partition: add or remove nodes instead",
};
const NOT_NEEDED: Verdict = {
  error: CODE.electionNotNeeded,
  message: "The Raft leader leads every partition: POST /ha/transfer chooses another",
};

const OUTCOMES = listOf({
  name: string,
  partitions: listOf({ index: int32, error: int16, message: nullable(string) }),
});

/** Why the client cannot change a partition at all; undefined if it may try. */
function refusalOf(call: Call, name: string, index: number): Verdict | undefined {
  if (!mayUse(call, "full", name)) return FORBIDDEN;
  return topicWith(call.broker, name, index) === undefined ? UNKNOWN : undefined;
}

/** Lists the running reassignments: none. */
export const LIST_PARTITION_REASSIGNMENTS = api({
  name: "ListPartitionReassignments",
  key: 46,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({
    timeoutMs: int32,
    topics: nullable(listOf({ name: string, partitions: list(int32) })),
  }),
  reply: struct({ throttleMs: int32, error: int16, message: nullable(string), topics: listOf({}) }),
  handle: () => ({}),
});

/** Refuses to start a reassignment, and finds none to cancel. */
export const ALTER_PARTITION_REASSIGNMENTS = api({
  name: "AlterPartitionReassignments",
  key: 45,
  versions: [0, 1],
  flexibleFrom: 0,
  request: struct({
    timeoutMs: int32,
    mayResize: since(1, bool),
    topics: listOf({
      name: string,
      partitions: listOf({ index: int32, replicas: nullable(list(int32)) }),
    }),
  }),
  reply: struct({
    throttleMs: int32,
    mayResize: since(1, bool),
    error: int16,
    message: nullable(string),
    topics: OUTCOMES,
  }),
  handle: async ({ mayResize, topics }, call) => {
    await catchUp(call);
    return {
      mayResize,
      topics: await new Pace().mapPartitions(topics, (name, { index, replicas }) => ({
        index,
        ...(refusalOf(call, name, index) ?? (replicas === null ? NOT_RUNNING : NOT_MOVABLE)),
      })),
    };
  },
});

/** Tells that no election is needed. Like Kafka, it lists no such partitions if the request names none. */
export const ELECT_LEADERS = api({
  name: "ElectLeaders",
  key: 43,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({
    election: since(1, int8),
    topics: nullable(listOf({ name: string, partitions: list(int32) })),
    timeoutMs: int32,
  }),
  reply: struct({ throttleMs: int32, error: since(1, int16), topics: OUTCOMES }),
  handle: async ({ topics }, call) => {
    const verdict = (await catchUp(call)) ? NOT_NEEDED : { error: CODE.leaderNotAvailable };
    return {
      topics: await new Pace().mapPartitions(topics ?? [], (name, index) => ({
        index,
        ...(refusalOf(call, name, index) ?? verdict),
      })),
    };
  },
});
