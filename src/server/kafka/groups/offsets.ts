// The requests that store, read and delete the positions of a group.

import { fail, type Result } from "../../../base/lib/result.ts";
import type { Access } from "../../../base/model/rights.ts";
import { hasName } from "../../../base/model/scopes.ts";
import type {
  FoundGroup,
  GroupError,
  Position,
  TransactionError,
} from "../../../engine/broker/mod.ts";
import { atLeader } from "../admin/at-leader.ts";
import { api, type Call, mayUse } from "../api.ts";
import { CODE } from "../codes.ts";
import { leaderEpochOf } from "../epochs.ts";
import { Pace } from "../steps.ts";
import { STEP_POSITIONS } from "../tuning.ts";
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
  stringBytes,
  struct,
  until,
  type ValueOf,
  withDefault,
} from "../wire/fields.ts";
import {
  callerOf,
  codeOfGroup,
  confirmedGateOf,
  gateOf,
  groupOf,
  inTime,
  rightOf,
} from "./shared.ts";

const NO_BYTES = new Uint8Array(0);
const NO_EPOCH = withDefault(-1, int32);
/** Most bytes of positions in one reply, each counted with its objects. A request may name the same group or partition many times. */
const REPLY_BYTES_MAX = 64 << 20;
const POSITION_BYTES = 128;

/** The error of each partition. */
export const OUTCOMES = listOf({
  name: string,
  partitions: listOf({ partition: int32, error: int16 }),
});

interface TopicParts<Part> {
  readonly name: string;
  readonly partitions: readonly Part[];
}

type Changed = Result<readonly (GroupError | undefined)[], TransactionError>;

/** The partitions of topics, in at least one step. */
function* stepsOf<Part>(
  topics: readonly TopicParts<Part>[],
): Iterable<(Part & { readonly topic: string })[]> {
  let step = [];
  for (const { name, partitions } of topics)
    for (const part of partitions) {
      if (step.length === STEP_POSITIONS) {
        yield step;
        step = [];
      }
      step.push({ ...part, topic: name });
    }
  yield step;
}

/**
 * Changes the partitions on whose topics the client has a right, `STEP_POSITIONS` at a time. Returns the error that has ended the steps,
 * and that of each partition.
 */
export async function changeEach<Part extends { readonly partition: number }>(
  call: Call,
  need: Access,
  topics: readonly TopicParts<Part>[],
  change: (parts: readonly (Part & { readonly topic: string })[]) => Promise<Changed>,
): Promise<{ readonly error: number; readonly topics: ValueOf<typeof OUTCOMES> }> {
  // A client that has the right on no topic is refused by `change`, with the error of the group or the transactional id.
  const checked = call.grant.allows(need) ? need : "any";
  const pace = new Pace();
  const codes: number[] = [];
  let error: number = CODE.none;
  for (const parts of stepsOf(topics.filter(({ name }) => mayUse(call, checked, name)))) {
    if (codes.length > 0) await pace.rest();
    const changed = await inTime(call, change(parts));
    if (!changed.ok) {
      error = codeOfGroup(changed.error);
      break;
    }
    for (const one of changed.value) codes.push(codeOfGroup(one));
  }
  let next = 0;
  const outcomes = await pace.mapPartitions(topics, (name, { partition }) => ({
    partition,
    error: call.grant.may(checked, name) ? (codes[next++] ?? error) : CODE.topicAuthorizationFailed,
  }));
  return { error, topics: outcomes };
}

/** What older clients get for the errors of a commit that they do not know. */
const BEFORE_VERSION_9: Partial<Record<GroupError, GroupError>> = {
  staleMemberEpoch: "illegalGeneration",
  groupIdNotFound: "unknownMemberId",
};

/** Stores positions of a group. */
export const OFFSET_COMMIT = api({
  name: "OffsetCommit",
  key: 8,
  versions: [0, 9],
  flexibleFrom: 8,
  request: struct({
    group: string,
    generation: since(1, withDefault(-1, int32)),
    memberId: since(1, string),
    instanceId: since(7, nullable(string)),
    retentionMs: since(2, until(4, int64)),
    topics: listOf({
      name: string,
      partitions: listOf({
        partition: int32,
        nextOffset: int64,
        leaderEpoch: since(6, NO_EPOCH),
        timeMs: since(1, until(1, int64)),
        metadata: nullable(stringBytes),
      }),
    }),
  }),
  reply: struct({ throttleMs: since(3, int32), topics: OUTCOMES }),
  handle: (request, call) =>
    changeEach(call, rightOf(call, request.group), request.topics, async (parts) => {
      const error = gateOf(call, rightOf(call, request.group), request.group);
      if (error !== undefined) return fail(error);
      const positions = parts.map((part) => ({ ...part, metadata: part.metadata ?? NO_BYTES }));
      const committed = await call.broker.kafkaGroups.commit(
        callerOf(call, request, request.topics),
        positions,
      );
      if (committed.ok || call.version >= 9) return committed;
      return fail(BEFORE_VERSION_9[committed.error] ?? committed.error);
    }),
});

/** Deletes positions of a group in topics that it no longer reads. */
export const OFFSET_DELETE = api({
  name: "OffsetDelete",
  key: 47,
  versions: [0, 0],
  request: struct({
    group: string,
    topics: listOf({ name: string, partitions: listOf({ partition: int32 }) }),
  }),
  reply: struct({ error: int16, throttleMs: int32, topics: OUTCOMES }),
  async handle({ group, topics }, call) {
    const gate = await confirmedGateOf(call, "full", group);
    if (gate !== undefined) return { error: codeOfGroup(gate) };
    const reply = await changeEach(call, "full", topics, (places) =>
      call.broker.kafkaGroups.deletePositions(groupOf(call, "full", group).id, places),
    );
    for (const { name: topic, partitions } of reply.topics)
      if (partitions.some(({ error }) => error === CODE.none))
        call.serving.audit.changed(call.grant, "OffsetDelete", { group, topic });
    return reply.error === CODE.none ? reply : { error: reply.error };
  },
});

const wanted = nullable(listOf({ name: string, partitions: list(int32) }));
const positions = listOf({
  name: string,
  partitions: listOf({
    partition: int32,
    nextOffset: withDefault(-1, int64),
    leaderEpoch: since(5, NO_EPOCH),
    metadata: withDefault(NO_BYTES, nullable(stringBytes)),
    error: int16,
  }),
});

/**
 * A position as clients see it. A consumer would wait for ever for the leader of an epoch from before a
 * restore, so that is left out. The highest stored offset stands for Java's `Long.MAX_VALUE`.
 */
const shownAt =
  (epoch: number) =>
  (position: Position): Position => ({
    ...position,
    nextOffset: position.nextOffset >= Number.MAX_SAFE_INTEGER ? 2 ** 63 : position.nextOffset,
    leaderEpoch: epoch >= 0 && position.leaderEpoch > epoch ? -1 : position.leaderEpoch,
  });

/** The positions of a group in the wanted partitions; with null, all that the client's token covers. */
function positionsOf(
  call: Call,
  { name: group, topics: seen }: FoundGroup,
  topics: ValueOf<typeof wanted>,
) {
  const { broker } = call;
  const shown = shownAt(leaderEpochOf(broker));
  if (topics === null) {
    const all = broker.kafkaGroups.positions(group).filter(({ topic }) => hasName(seen, topic));
    return Array.from(
      Map.groupBy(all.map(shown), ({ topic }) => topic),
      ([name, partitions]) => ({ name, partitions }),
    );
  }
  const known = new Map<string, ReadonlyMap<number, Position>>();
  return topics.map(({ name, partitions }) => {
    if (!mayUse(call, "read", name))
      return refusedTopic({ name, partitions }, CODE.topicAuthorizationFailed);
    if (broker.topic(name) === undefined) return refusedTopic({ name, partitions }, CODE.none);
    const stored =
      known.get(name) ??
      new Map(broker.kafkaGroups.positions(group, name).map((one) => [one.partition, shown(one)]));
    known.set(name, stored);
    return {
      name,
      partitions: partitions.map((partition) => stored.get(partition) ?? { partition }),
    };
  });
}

/** Like `positionsOf`, but a position that a transaction may still move is an error, after which the client asks again. */
function stablePositionsOf(call: Call, group: FoundGroup, topics: ValueOf<typeof wanted>) {
  const isUnstable = call.broker.kafkaTransactions.unstable(group.name);
  return positionsOf(call, group, topics).map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((one) =>
      call.grant.may("read", name) && isUnstable({ topic: name, partition: one.partition })
        ? { partition: one.partition, error: CODE.unstableOffsetCommit }
        : one,
    ),
  }));
}

const refusedTopic = ({ name, partitions }: TopicParts<number>, error: number) => ({
  name,
  partitions: partitions.map((partition) => ({ partition, error })),
});

/**
 * The errors with which each partition of a refused group is listed. `notCoordinator` makes librdkafka find the leader, but only
 * an unstable partition makes it ask again; its consumer would otherwise never fetch. sarama, which does not ask for stable
 * positions, goes by a partition's last error instead of the group's.
 */
function partitionErrorsOf(error: number, version: number, isStable: boolean): readonly number[] {
  // Versions 0 and 1 have errors only for partitions.
  if (error !== CODE.notCoordinator) return version < 2 ? [error] : [];
  if (version < 7) return [error];
  return isStable ? [CODE.unstableOffsetCommit] : [CODE.unstableOffsetCommit, error];
}

/** Reads the positions of groups, at any node: librdkafka's admin client crashes on `notCoordinator`. */
export const OFFSET_FETCH = atLeader({
  name: "OffsetFetch",
  key: 9,
  versions: [0, 9],
  flexibleFrom: 6,
  request: struct({
    group: until(7, string),
    topics: until(7, wanted),
    groups: since(
      8,
      listOf({
        group: string,
        memberId: since(9, nullable(string)),
        generation: since(9, NO_EPOCH),
        topics: wanted,
      }),
    ),
    isStable: since(7, bool),
  }),
  reply: struct({
    throttleMs: since(3, int32),
    topics: until(7, positions),
    error: since(2, until(7, int16)),
    groups: since(8, listOf({ group: string, topics: positions, error: int16 })),
  }),
  isCoordinated: true,
  verdictsOf: (reply) => (reply.groups?.length ? reply.groups : [reply]),
  async handle(request, call) {
    const gate = codeOfGroup(await confirmedGateOf(call, "read"));
    const find = request.isStable ? stablePositionsOf : positionsOf;
    const groups = [];
    let replyBytes = 0;
    const asked =
      call.version < 8 ? [{ ...request, memberId: null, generation: -1 }] : request.groups;
    for (const { group, topics, memberId, generation } of asked) {
      const caller = callerOf(
        call,
        {
          group,
          generation,
          memberId: memberId ?? "",
          instanceId: null,
        },
        undefined,
        "read",
      );
      const refusal = gate || codeOfGroup(call.broker.kafkaGroups.readError(caller));
      const found =
        refusal !== CODE.none || replyBytes > REPLY_BYTES_MAX
          ? []
          : await call.serving.reading.run(() => find(call, groupOf(call, "read", group), topics));
      for (const { partitions } of found)
        for (const one of partitions)
          replyBytes += POSITION_BYTES + ("metadata" in one ? one.metadata.length : 0);
      const error = refusal || (replyBytes > REPLY_BYTES_MAX ? CODE.invalidRequest : CODE.none);
      const refused = () =>
        partitionErrorsOf(error, call.version, request.isStable).flatMap((each) =>
          (topics ?? []).map((topic) => refusedTopic(topic, each)),
        );
      groups.push({ group, error, topics: error === CODE.none ? found : refused() });
    }
    return { ...groups[0], groups };
  },
});
