// OffsetForLeaderEpoch: after a change of leader, a consumer asks whether the records before its position are still there.

import { api } from "./api.ts";
import { CODE } from "./codes.ts";
import { leaderEpochOf, NO_EPOCH } from "./epochs.ts";
import { confirmLead, NamedTopic } from "./locate.ts";
import { int16, int32, int64, listOf, since, string, struct, withDefault } from "./wire/fields.ts";

/** Answers with the present end. A consumer beyond it has read from a log that a restore has replaced, and moves back. */
export const OFFSET_FOR_LEADER_EPOCH = api({
  name: "OffsetForLeaderEpoch",
  key: 23,
  versions: [0, 4],
  flexibleFrom: 4,
  request: struct({
    replicaId: since(3, int32),
    topics: listOf({
      name: string,
      partitions: listOf({
        index: int32,
        leaderEpoch: since(2, withDefault(NO_EPOCH, int32)),
        epoch: int32,
      }),
    }),
  }),
  reply: struct({
    throttleMs: since(2, int32),
    topics: listOf({
      name: string,
      partitions: listOf({
        error: int16,
        index: int32,
        epoch: since(1, withDefault(NO_EPOCH, int32)),
        endOffset: withDefault(-1, int64),
      }),
    }),
  }),
  handle: async ({ topics }, call) => {
    const isLeading = await confirmLead(call);
    const present = leaderEpochOf(call.broker);
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ index, leaderEpoch, epoch }) => {
          if (!isLeading) return { index, error: CODE.notLeader };
          const { error, writtenOffset } = new NamedTopic(call, name).locate(index, leaderEpoch);
          if (error !== CODE.none || epoch < 0) return { index, error };
          // Without an epoch in the reply, a consumer would reset its offset.
          const known = present === NO_EPOCH ? epoch : Math.min(epoch, present);
          return { index, epoch: known, endOffset: writtenOffset };
        }),
      })),
    };
  },
});
