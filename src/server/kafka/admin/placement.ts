// The requests that move replicas and leaders. Every node has every partition and the Raft leader leads all of them, so a
// reassignment only sets the replication factor that is shown, and no partition needs an election.

import { succeed } from "../../../base/lib/result.ts";
import type { SettingsRequest } from "../../../engine/broker/mod.ts";
import { api, type Call } from "../api.ts";
import { CODE } from "../codes.ts";
import { catchUp, confirmLead } from "../locate.ts";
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
  withDefault,
} from "../wire/fields.ts";
import { atLeader } from "./at-leader.ts";
import { DIRECTORY } from "./records.ts";
import { DONE, forbidden, logged, submitAll, UNKNOWN, type Verdict } from "./verdicts.ts";

const NOT_RUNNING: Verdict = {
  error: CODE.noReassignmentInProgress,
  message: "No reassignment is running",
};
const BAD_REPLICAS: Verdict = {
  error: CODE.invalidReplicaAssignment,
  message: "The replicas must be one or more different brokers of the cluster",
};
const NOT_RESIZABLE: Verdict = {
  error: CODE.invalidReplicationFactor,
  message: "The request does not allow a change of the replication factor",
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
  const isKnown = topicWith(call.broker, name, index) !== undefined;
  return forbidden(call, "full", name) ?? (isKnown ? undefined : UNKNOWN);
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

/** Stores the replication factors of topics. Resolves to the verdict of each. */
async function resize(
  call: Call,
  factors: ReadonlyMap<string, number>,
  timeoutMs: number,
): Promise<ReadonlyMap<string, Verdict | undefined>> {
  const verdicts = await submitAll(
    call,
    [...factors],
    ([name, replicas]): SettingsRequest => ({
      name,
      replicas,
      changesOf: () => succeed(new Map()),
    }),
    (requests: readonly SettingsRequest[]) =>
      logged(
        call,
        "AlterPartitionReassignments",
        requests,
        call.broker.topicChanges.configure(requests, false),
      ),
    CODE.invalidReplicaAssignment,
    timeoutMs,
  );
  return new Map(factors.keys().map((name, i) => [name, verdicts[i]]));
}

/** Completes a reassignment at once, so there is none to cancel. A topic has one factor: the largest of the request. */
export const ALTER_PARTITION_REASSIGNMENTS = atLeader({
  name: "AlterPartitionReassignments",
  key: 45,
  versions: [0, 1],
  flexibleFrom: 0,
  request: struct({
    timeoutMs: int32,
    mayResize: since(1, withDefault(true, bool)),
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
  verdictsOf: (reply) =>
    reply.error ? [reply] : reply.topics?.flatMap(({ partitions }) => partitions ?? []),
  handle: async ({ mayResize, topics, timeoutMs }, call) => {
    if (!(await confirmLead(call))) return { mayResize, error: CODE.notController };
    const brokers = new Set(call.broker.kafkaBrokers.numbers().brokers.map(({ id }) => id));
    const factors = new Map<string, number>();
    const storedOf = (name: string): number =>
      call.broker.topicSettings(call.broker.topic(name)?.id ?? 0).replicas;
    const shownOf = (name: string): number => Math.min(brokers.size, storedOf(name));
    /** Undefined: the verdict is that of the topic's new factor. */
    const judge = (name: string, replicas: readonly number[] | null): Verdict | undefined => {
      if (replicas === null) return NOT_RUNNING;
      const { size } = brokers.intersection(new Set(replicas));
      if (size === 0 || size < replicas.length) return BAD_REPLICAS;
      if (!mayResize && size !== shownOf(name)) return NOT_RESIZABLE;
      factors.set(name, Math.max(size, factors.get(name) ?? 0));
      return undefined;
    };
    const pace = new Pace();
    const judged = await pace.mapPartitions(topics, (name, { index, replicas }) => ({
      index,
      verdict: refusalOf(call, name, index) ?? judge(name, replicas),
    }));
    // A factor that is shown but not stored would grow with the cluster.
    for (const [name, size] of factors) if (size === storedOf(name)) factors.delete(name);
    const resized = await resize(call, factors, timeoutMs);
    return {
      mayResize,
      topics: await pace.mapPartitions(judged, (name, { index, verdict }) => ({
        index,
        ...(verdict ?? resized.get(name) ?? DONE),
      })),
    };
  },
});

/** Confirms the directory that partitions are in, and refuses any other: all share one log. */
export const ALTER_REPLICA_LOG_DIRS = api({
  name: "AlterReplicaLogDirs",
  key: 34,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({
    directories: listOf({
      path: string,
      topics: listOf({ name: string, partitions: list(int32) }),
    }),
  }),
  reply: struct({
    throttleMs: int32,
    topics: listOf({ name: string, partitions: listOf({ index: int32, error: int16 }) }),
  }),
  handle: async ({ directories }, call) => {
    await catchUp(call);
    const pace = new Pace();
    const topicsIn = (isPresent: boolean) =>
      directories.flatMap(({ path, topics }) => ((path === DIRECTORY) === isPresent ? topics : []));
    const staying = await pace.mapPartitions(topicsIn(true), (name, index) => ({
      index,
      ...(refusalOf(call, name, index) ?? DONE),
    }));
    const moving = await pace.mapPartitions(topicsIn(false), (_, index) => ({
      index,
      error: CODE.policyViolation,
    }));
    return { topics: [...staying, ...moving] };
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
