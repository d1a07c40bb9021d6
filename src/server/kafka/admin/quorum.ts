// DescribeQuorum: Raft's term, voters and learners. Kafka's offsets count from 0, so an index of the log is an end offset.

import type { Call } from "../api.ts";
import { CODE } from "../codes.ts";
import { confirmLead } from "../locate.ts";
import {
  int16,
  int32,
  int64,
  listOf,
  nullable,
  since,
  string,
  struct,
  uint16,
  uuid,
  withDefault,
} from "../wire/fields.ts";
import { atLeader } from "./at-leader.ts";

/** The name under which Kafka's tools ask for the quorum. */
const QUORUM_TOPIC = "__cluster_metadata";

const MEMBERS = listOf({
  id: int32,
  directoryId: since(2, uuid),
  endOffset: int64,
  heardMs: since(1, withDefault(-1, int64)),
  caughtUpMs: since(1, withDefault(-1, int64)),
});

/** The quorum as the leader sees it. A member without a Kafka listener has the number -1. */
function quorumOf({ broker }: Call) {
  const { brokers, leaderId } = broker.kafkaBrokers.numbers();
  const { nodes, term, lastIndex } = broker.membership();
  const members = nodes.map(({ nodeId, isVoter, health: { lagEntries = 0, lastContactMs } }) => {
    const heardMs = Math.max(-1, Math.round(Date.now() - lastContactMs));
    return {
      isVoter,
      id: brokers.find((one) => one.nodeId === nodeId)?.id ?? -1,
      endOffset: lastIndex - lagEntries,
      heardMs,
      caughtUpMs: lagEntries === 0 ? heardMs : -1,
    };
  });
  return {
    leaderId,
    leaderEpoch: term,
    committedOffset: broker.status().lastSyncedBatchId,
    voters: members.filter(({ isVoter }) => isVoter),
    observers: members.filter(({ isVoter }) => !isVoter),
  };
}

/** Only the leader knows how far each member is. */
const AT_LEADER = atLeader({
  name: "DescribeQuorum",
  key: 55,
  versions: [0, 2],
  flexibleFrom: 0,
  request: struct({ topics: listOf({ name: string, partitions: listOf({ index: int32 }) }) }),
  reply: struct({
    error: int16,
    message: since(2, nullable(string)),
    topics: listOf({
      name: string,
      partitions: listOf({
        index: int32,
        error: int16,
        message: since(2, nullable(string)),
        leaderId: int32,
        leaderEpoch: int32,
        committedOffset: int64,
        voters: MEMBERS,
        observers: MEMBERS,
      }),
    }),
    nodes: since(
      2,
      listOf({ id: int32, listeners: listOf({ name: string, host: string, port: uint16 }) }),
    ),
  }),
  verdictsOf: (reply) => [reply],
  handle: async ({ topics }, call) => {
    if (!(await confirmLead(call))) return { error: CODE.notController };
    const quorum = quorumOf(call);
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ index }) =>
          name === QUORUM_TOPIC && index === 0
            ? { index, ...quorum }
            : { index, error: CODE.unknownTopicOrPartition },
        ),
      })),
    };
  },
});

/** Describes the Raft cluster. The client's own node adds the addresses, because they depend on its listener. */
export const DESCRIBE_QUORUM: typeof AT_LEADER = {
  ...AT_LEADER,
  async handle(request, call) {
    const reply = await AT_LEADER.handle(request, call);
    const { brokers } = call.broker.kafkaBrokers.list(call.listener);
    // Java's client refuses a name that is empty or in lower case.
    const name = call.listener.toUpperCase() || "DEFAULT";
    const nodes = brokers.map(({ id, host, port }) => ({ id, listeners: [{ name, host, port }] }));
    return { ...reply, nodes };
  },
};
