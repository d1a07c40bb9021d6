// The requests with which tools and stream processors look at producers and transactions, and abort one that hangs.

import { fullName, partsOfName } from "../../../base/model/scopes.ts";
import { abortRefusal, rightRefusal, viewerOf } from "../../serving/mod.ts";
import { api, type Call, denial, mayUse } from "../api.ts";
import { CODE } from "../codes.ts";
import { inTime } from "../groups/shared.ts";
import { Pace } from "../steps.ts";
import { topicWith } from "../topics.ts";
import { errorOf } from "../transactions.ts";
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

const STATE_OF = {
  none: "Empty",
  open: "Ongoing",
  committed: "CompleteCommit",
  aborted: "CompleteAbort",
} as const;
/** Kafka's other states last while it writes markers. An end is one entry here, so no transaction is ever in them. */
const KNOWN_STATES: ReadonlySet<string> = new Set([
  ...Object.values(STATE_OF),
  ...["PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"],
]);

const PARTITIONS = listOf({ name: string, partitions: list(int32) });

/** The name by which a client knows an id. @param keys Those of all ids that it sees. */
function shownName({ grant }: Call, key: string, keys: ReadonlySet<string>): string {
  const { name } = partsOfName(key);
  return fullName(name, grant.scope) === key && !(grant.user && keys.has(name)) ? name : key;
}

/** Whether this node leads, and has applied all that was committed before the call. */
async function leads(call: Call): Promise<boolean> {
  if (call.broker.leaderGate() !== undefined) return false;
  const confirmed = await call.broker.readBarrier(call.serving.config.writeTimeoutMs);
  return confirmed.ok && call.broker.leaderGate() === undefined;
}

/** Lists the producers of partitions. */
export const DESCRIBE_PRODUCERS = api({
  name: "DescribeProducers",
  key: 61,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ topics: PARTITIONS }),
  reply: struct({
    throttleMs: int32,
    topics: listOf({
      name: string,
      partitions: listOf({
        partition: int32,
        error: int16,
        message: nullable(string),
        producers: listOf({
          producerId: int64,
          epoch: int32,
          lastSequence: int32,
          lastMs: int64,
          coordinatorEpoch: int32,
          openOffset: int64,
        }),
      }),
    }),
  }),
  async handle(request, call) {
    const isLeading = await leads(call);
    const asked = new Map<string, Set<number>>();
    for (const { name, partitions } of request.topics) {
      const known = asked.get(name) ?? new Set();
      for (const partition of partitions) known.add(partition);
      asked.set(name, known);
    }
    const topics = await new Pace().map([...asked], ([name, partitions]) => {
      const { broker } = call;
      const isAllowed = mayUse(call, "read", name);
      const topicId = isAllowed && isLeading ? broker.topic(name)?.id : undefined;
      const all = topicId === undefined ? [] : broker.transactionViews.producers(topicId);
      const byPartition = Map.groupBy(all, ({ partition }) => partition);
      const faultOf = (partition: number): number => {
        if (!isAllowed) return CODE.topicAuthorizationFailed;
        if (!isLeading) return CODE.notLeader;
        return topicWith(broker, name, partition) ? CODE.none : CODE.unknownTopicOrPartition;
      };
      const describe = (partition: number) => ({
        partition,
        error: faultOf(partition),
        producers: byPartition.get(partition),
      });
      return { name, partitions: Array.from(partitions, describe) };
    });
    return { topics };
  },
});

/** Describes transactional ids. */
export const DESCRIBE_TRANSACTIONS = api({
  name: "DescribeTransactions",
  key: 65,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ ids: list(string) }),
  reply: struct({
    throttleMs: int32,
    transactions: listOf({
      error: int16,
      id: string,
      state: string,
      timeoutMs: int32,
      startMs: int64,
      producerId: int64,
      epoch: int16,
      topics: PARTITIONS,
    }),
  }),
  async handle(request, call) {
    const isLeading = await leads(call);
    const viewer = viewerOf(call.grant);
    const describe = (id: string) => {
      if (!isLeading) return { id, error: CODE.notCoordinator };
      const { kafkaTransactions, transactionViews } = call.broker;
      const view =
        transactionViews.get(kafkaTransactions.keyOf(id, call.grant)) ??
        transactionViews.get(kafkaTransactions.keyOf(id, viewer));
      if (view === undefined) return { id, error: CODE.transactionalIdNotFound };
      if (!transactionViews.maySee(viewer, view))
        return { id, error: CODE.transactionalIdAuthorizationFailed };
      const topics = Array.from(
        Map.groupBy(view.partitions, ({ topic }) => topic),
        ([name, written]) => ({ name, partitions: written.map(({ partition }) => partition) }),
      );
      return { ...view, id, state: STATE_OF[view.phase], topics };
    };
    return { transactions: await new Pace().map([...new Set(request.ids)], describe) };
  },
});

/** Lists transactional ids. Clients ask every node, and only the leader coordinates any. */
export const LIST_TRANSACTIONS = api({
  name: "ListTransactions",
  key: 66,
  versions: [0, 1],
  flexibleFrom: 0,
  request: struct({
    states: list(string),
    producerIds: list(int64),
    durationMs: since(1, withDefault(-1, int64)),
  }),
  reply: struct({
    throttleMs: int32,
    error: int16,
    unknownStates: list(string),
    transactions: listOf({ id: string, producerId: int64, state: string }),
  }),
  async handle(request, call) {
    const unknownStates = request.states.filter((state) => !KNOWN_STATES.has(state));
    const { hasLeader } = call.broker.status();
    // An empty list from every node would tell a stream processor that it has nothing to abort.
    if (hasLeader && call.broker.leaderGate()?.code === "redirect_to_leader")
      return { unknownStates };
    if (!(await leads(call))) return { error: CODE.coordinatorLoading };
    const [states, producerIds] = [new Set(request.states), new Set(request.producerIds)];
    const { transactionViews: views } = call.broker;
    const beforeMs = call.broker.now() - request.durationMs;
    const seen = views.recent(viewerOf(call.grant));
    const keys = new Set(seen.map(({ id }) => id));
    const transactions = seen
      .filter(
        (view) =>
          (states.size === 0 || states.has(STATE_OF[view.phase])) &&
          (producerIds.size === 0 || producerIds.has(view.producerId)) &&
          (request.durationMs < 0 || (view.startMs >= 0 && view.startMs < beforeMs)),
      )
      .map(({ id, producerId, phase }) => ({
        id: shownName(call, id, keys),
        producerId,
        state: STATE_OF[phase],
      }));
    return { unknownStates, transactions };
  },
});

/** Aborts a producer's whole transaction, whichever of its partitions the request names. */
export const WRITE_TXN_MARKERS = api({
  name: "WriteTxnMarkers",
  key: 27,
  versions: [0, 1],
  flexibleFrom: 1,
  request: struct({
    markers: listOf({
      producerId: int64,
      epoch: int16,
      isCommit: bool,
      topics: PARTITIONS,
      coordinatorEpoch: int32,
    }),
  }),
  reply: struct({
    markers: listOf({
      producerId: int64,
      topics: listOf({ name: string, partitions: listOf({ partition: int32, error: int16 }) }),
    }),
  }),
  async handle(request, call) {
    const isAllowed = denial(call, rightRefusal(call.grant, "full")) === undefined;
    const isLeading = isAllowed && (await leads(call));
    const views = isLeading ? call.broker.transactionViews.open() : [];
    const open = new Map(views.map((view) => [view.producerId, view]));
    const abort = async (marker: (typeof request.markers)[number]): Promise<number> => {
      const view = open.get(marker.producerId);
      if (!isAllowed || (view && denial(call, abortRefusal(call.broker, call.grant, view))))
        return CODE.clusterAuthorizationFailed;
      if (!isLeading) return CODE.notLeader;
      if (marker.isCommit) return CODE.invalidRequest;
      // The request may be a repetition.
      if (view === undefined) return CODE.none;
      const aborted = await inTime(call, call.broker.kafkaTransactions.abort(view.id, marker));
      if (aborted.ok) call.serving.audit.changed(call.grant, "WriteTxnMarkers", { id: view.id });
      const error = errorOf(aborted);
      const isElsewhere = error === CODE.notCoordinator || error === CODE.coordinatorLoading;
      return isElsewhere ? CODE.notLeader : error;
    };
    const markers = await new Pace().map(request.markers, async (marker) => {
      const error = await abort(marker);
      const topics = marker.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((partition) => ({ partition, error })),
      }));
      return { producerId: marker.producerId, topics };
    });
    return { markers: await Promise.all(markers) };
  },
});
