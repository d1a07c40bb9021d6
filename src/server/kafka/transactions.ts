// The requests with which a producer gets its id, and opens, fills and ends a transaction. Its batches come by Produce.

import { fail, type Result } from "../../base/lib/result.ts";
import { partsOfName } from "../../base/model/scopes.ts";
import type { TransactionError, Transactor } from "../../engine/broker/mod.ts";
import { nameRefusal, rightRefusal } from "../serving/mod.ts";
import { atLeader } from "./admin/at-leader.ts";
import { api, type Call, type ConnectionCall, denial, mayUse } from "./api.ts";
import { CODE } from "./codes.ts";
import { changeEach, OUTCOMES } from "./groups/offsets.ts";
import { callerOf, codeOfGroup, groupDenial, inTime, rightOf } from "./groups/shared.ts";
import { noteTransactional } from "./markers.ts";
import { topicWith } from "./topics.ts";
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
  type ValueOf,
  withDefault,
} from "./wire/fields.ts";

const NO_BYTES = new Uint8Array(0);
const SENDER = { id: string, producerId: int64, epoch: int16 };
const PLAIN_REPLY = struct({ throttleMs: int32, error: int16 });

type Outcome<T> = Result<T, TransactionError>;

/** What a request names of its sender. */
type Named = Pick<Transactor, "id" | "producerId" | "epoch">;
type Meaning = Named & Pick<Transactor, "transaction">;

/** Kafka's number for an outcome. See `codeOfGroup`. */
export const errorOf = (outcome: Outcome<unknown>, knowsFenced = false): number =>
  codeOfGroup(outcome.ok ? undefined : outcome.error, knowsFenced);

/** The sender of a request, as the coordinator knows it. */
export const senderOf = (
  { broker, grant, connectedMs }: Call,
  { id, producerId, epoch }: Named,
  isVersionTwo: boolean,
): Transactor => ({
  id: broker.kafkaTransactions.keyOf(id, grant, producerId),
  name: id,
  producerId,
  epoch,
  scope: grant.scope,
  scopeName: grant.scopeName,
  user: grant.user,
  produced: grant.produced,
  maker: grant.maker,
  connectedMs,
  isVersionTwo,
});

/** Whether a client may use a transactional id. A full name counts as the id that it stands for. */
export function mayTransact(call: Call, id: string): boolean {
  const { broker, grant } = call;
  const name = id.includes("@") ? partsOfName(broker.kafkaTransactions.keyOf(id, grant)).name : id;
  return !denial(call, rightRefusal(grant, "transact") ?? nameRefusal(grant, name));
}

/** Passes a request to the coordinator if its client may use the id, and waits within the deadline of writes. */
function coordinated<T>(
  call: Call,
  { id }: Pick<Named, "id">,
  ask: () => Promise<Outcome<T>>,
): Promise<Outcome<T>> {
  if (!mayTransact(call, id)) return Promise.resolve(fail("transactionalIdAuthorizationFailed"));
  // Clients repeat a request after this error. After a timeout some give up, although a commit may still take effect.
  return inTime(call, ask()).then((outcome) =>
    !outcome.ok && outcome.error === "requestTimedOut" ? fail("coordinatorLoading") : outcome,
  );
}

/** A producer id is random, so that any node can give one to an idempotent producer without a write. */
function freshProducerId(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 11) * 2 ** 32 + low;
}

/** Gives a producer its id and epoch. */
export const INIT_PRODUCER_ID = api({
  name: "InitProducerId",
  key: 22,
  versions: [0, 5],
  flexibleFrom: 2,
  request: struct({
    id: nullable(string),
    timeoutMs: int32,
    producerId: since(3, withDefault(-1, int64)),
    epoch: since(3, withDefault(-1, int16)),
  }),
  reply: struct({
    throttleMs: int32,
    error: int16,
    producerId: withDefault(-1, int64),
    epoch: withDefault(-1, int16),
  }),
  async handle({ id, timeoutMs, producerId, epoch }, call) {
    if (id === null)
      return denial(call, rightRefusal(call.grant, "produce"))
        ? { error: CODE.clusterAuthorizationFailed }
        : { producerId: freshProducerId(), epoch: 0 };
    const sender = senderOf(call, { id, producerId, epoch }, false);
    const given = await coordinated(call, { id }, () =>
      call.broker.kafkaTransactions.init(sender, timeoutMs, freshProducerId()),
    );
    return given.ok ? given.value : { error: errorOf(given, call.version >= 4) };
  },
});

/** The first flexible version of the requests that open and end a transaction. */
const FLEXIBLE = 3;

/**
 * The transaction that an old client has last opened on a connection, by its session. No later request on that connection means an
 * earlier one. So with this number a request can follow the leader, and a late copy ends no other transaction.
 */
const lastOpened = new WeakMap<object, { readonly id: string; readonly transaction: number }>();

function openedBy({ session }: ConnectionCall, { id }: Named): number | undefined {
  const last = lastOpened.get(session);
  return last?.id === id ? last.transaction : undefined;
}

async function openHere(request: Meaning, call: Call) {
  const sender = { ...senderOf(call, request, false), transaction: request.transaction };
  const opened = await coordinated(call, request, () => call.broker.kafkaTransactions.open(sender));
  return {
    error: errorOf(opened, call.version >= 2),
    transaction: opened.ok ? (opened.value ?? 0) : 0,
  };
}

/** @param meant With it, the request follows the leader. */
async function open(call: ConnectionCall, request: Named, meant?: number): Promise<number> {
  const { error = CODE.none, transaction } = await (meant === undefined
    ? openHere(request, call)
    : OPEN_AT_LEADER.handle({ ...request, transaction: meant }, call));
  if (error === CODE.none || error === CODE.invalidTransactionState)
    lastOpened.delete(call.session);
  // That transaction has ended or moved, so only the age of the connection counts.
  if (error === CODE.invalidTransactionState && meant !== undefined) return open(call, request);
  if (transaction && call.version < FLEXIBLE)
    lastOpened.set(call.session, { id: request.id, transaction });
  return error;
}

/** AddOffsetsToTxn between nodes. kafkajs does not repeat it, TxnOffsetCommit or EndTxn after a change of leader, so the node does. */
const OPEN_AT_LEADER = atLeader({
  name: "AddOffsetsToTxn",
  key: 25,
  versions: [0, 4],
  request: struct({ ...SENDER, transaction: int64 }),
  reply: struct({ error: int16, transaction: int64 }),
  isCoordinated: true,
  verdictsOf: (reply) => [reply],
  handle: (request, call) => openHere(request, call),
});

/** Opens a transaction. The partitions are checked, but not kept: no markers have to be written to them. */
export const ADD_PARTITIONS_TO_TXN = api({
  name: "AddPartitionsToTxn",
  key: 24,
  versions: [0, 3],
  flexibleFrom: 3,
  request: struct({ ...SENDER, topics: listOf({ name: string, partitions: list(int32) }) }),
  reply: struct({ throttleMs: int32, topics: OUTCOMES }),
  async handle(request, call: ConnectionCall) {
    const isLeading = call.broker.leaderGate() === undefined;
    const need = call.grant.allows("transact") ? "produce" : "any";
    const faultOf = (name: string, partition: number): number => {
      if (!mayUse(call, need, name)) return CODE.topicAuthorizationFailed;
      const isMissing = isLeading && topicWith(call.broker, name, partition) === undefined;
      return isMissing ? CODE.unknownTopicOrPartition : CODE.none;
    };
    const topics = request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((partition) => ({ partition, error: faultOf(name, partition) })),
    }));
    const all = topics.flatMap(({ partitions }) => partitions);
    const isSound = all.every(({ error }) => error === CODE.none);
    const shared = isSound ? await open(call, request) : CODE.operationNotAttempted;
    for (const one of all) one.error ||= shared;
    return { topics };
  },
});

/** Opens a transaction, before it gets the positions of a group. */
export const ADD_OFFSETS_TO_TXN = api({
  name: "AddOffsetsToTxn",
  key: 25,
  versions: [0, 4],
  flexibleFrom: 3,
  request: struct({ ...SENDER, group: string }),
  reply: PLAIN_REPLY,
  handle: async (request, call: ConnectionCall) => ({
    error:
      call.grant.allows("transact") && groupDenial(call, "consume", request.group)
        ? CODE.groupAuthorizationFailed
        : await open(call, request, openedBy(call, request)),
  }),
});

const POSITIONS = struct({
  id: string,
  group: string,
  producerId: int64,
  epoch: int16,
  generation: since(3, withDefault(-1, int32)),
  memberId: since(3, string),
  instanceId: since(3, nullable(string)),
  topics: listOf({
    name: string,
    partitions: listOf({
      partition: int32,
      nextOffset: int64,
      leaderEpoch: since(2, withDefault(-1, int32)),
      metadata: nullable(stringBytes),
    }),
  }),
});

async function addPositions(request: ValueOf<typeof POSITIONS>, call: Call, transaction?: number) {
  const need = rightOf(call, request.group);
  const { error, topics } = await changeEach(call, need, request.topics, (parts) =>
    coordinated(call, request, async () =>
      groupDenial(call, need, request.group)
        ? fail("groupAuthorizationFailed")
        : call.broker.kafkaTransactions.addPositions(
            { ...senderOf(call, request, call.version >= 5), transaction },
            callerOf(call, request, request.topics),
            parts.map((part) => ({ ...part, metadata: part.metadata ?? NO_BYTES })),
          ),
    ),
  );
  if (error !== CODE.invalidTransactionState || call.version < 4) return { topics };
  // From version 4 a client can abort after a write outside a transaction. Kafka names a missing partition first.
  const codeIn = (name: string, partition: number): number =>
    topicWith(call.broker, name, partition)
      ? CODE.transactionAbortable
      : CODE.unknownTopicOrPartition;
  return {
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((one) =>
        one.error === error ? { ...one, error: codeIn(name, one.partition) } : one,
      ),
    })),
  };
}

/** TxnOffsetCommit between nodes. */
const ADD_POSITIONS_AT_LEADER = atLeader({
  name: "TxnOffsetCommit",
  key: 28,
  versions: [0, 5],
  flexibleFrom: FLEXIBLE,
  request: struct({ request: POSITIONS, transaction: int64 }),
  reply: struct({ topics: OUTCOMES }),
  isCoordinated: true,
  verdictsOf: ({ topics }) => topics?.flatMap(({ partitions }) => partitions ?? []),
  handle: ({ request, transaction }, call) => addPositions(request, call, transaction),
});

/** Adds positions of a group to a transaction. */
export const TXN_OFFSET_COMMIT = api({
  name: "TxnOffsetCommit",
  key: 28,
  versions: [0, 5],
  flexibleFrom: 3,
  request: POSITIONS,
  reply: struct({ throttleMs: int32, topics: OUTCOMES }),
  handle(request, call: ConnectionCall) {
    // Newer clients repeat it themselves, and may send it on another connection than the transaction's other requests.
    const transaction = call.version < FLEXIBLE ? openedBy(call, request) : undefined;
    return transaction === undefined
      ? addPositions(request, call)
      : ADD_POSITIONS_AT_LEADER.handle({ request, transaction }, call);
  },
});

async function end(request: Meaning & { readonly isCommit: boolean }, call: Call) {
  const sender = {
    ...senderOf(call, request, call.version >= 5),
    transaction: request.transaction,
  };
  const ended = await coordinated(call, request, () =>
    call.broker.kafkaTransactions.end(sender, request.isCommit, freshProducerId()),
  );
  if (!ended.ok)
    return {
      error: errorOf(ended, call.version >= 2),
      isTooOld: ended.error === "connectionTooOld",
    };
  const { producerId, epoch } = ended.value;
  // A client that is told an epoch starts its sequence numbers again.
  const isSame = producerId === request.producerId && epoch === request.epoch;
  return isSame ? {} : { producerId, epoch };
}

/** EndTxn between nodes. */
const END_AT_LEADER = atLeader({
  name: "EndTxn",
  key: 26,
  versions: [0, 5],
  request: struct({ ...SENDER, isCommit: bool, transaction: int64 }),
  reply: struct({
    error: int16,
    isTooOld: bool,
    producerId: withDefault(-1, int64),
    epoch: withDefault(-1, int16),
  }),
  isCoordinated: true,
  verdictsOf: (reply) => (reply.isTooOld ? [] : [reply]),
  handle: (request, call) => end(request, call),
});

/** Ends a transaction that another connection has opened. If this node took it over and no longer leads, the request follows the leader. */
async function endInherited(request: Named & { readonly isCommit: boolean }, call: ConnectionCall) {
  const reply = await end(request, call);
  const isRefused = reply.error === CODE.notCoordinator || reply.error === CODE.coordinatorLoading;
  if (!isRefused || reply.isTooOld || call.version >= FLEXIBLE) return reply;
  const transaction = call.broker.kafkaTransactions.inheritedBy(senderOf(call, request, false));
  if (transaction === undefined) return reply;
  const passed = await END_AT_LEADER.handle({ ...request, transaction }, call);
  // The request may mean a later transaction, which the client can still end at the leader.
  return passed.isTooOld ? reply : passed;
}

/** Commits or aborts a transaction. */
export const END_TXN = api({
  name: "EndTxn",
  key: 26,
  versions: [0, 5],
  flexibleFrom: 3,
  request: struct({ ...SENDER, isCommit: bool }),
  reply: struct({
    throttleMs: int32,
    error: int16,
    producerId: since(5, withDefault(-1, int64)),
    epoch: since(5, withDefault(-1, int16)),
  }),
  async handle(request, call: ConnectionCall) {
    noteTransactional(call);
    const transaction = openedBy(call, request);
    lastOpened.delete(call.session);
    const reply = await (transaction === undefined
      ? endInherited(request, call)
      : END_AT_LEADER.handle({ ...request, transaction }, call));
    if (reply.isTooOld) {
      call.omitReply();
      call.hangUp();
    }
    return reply;
  },
});
