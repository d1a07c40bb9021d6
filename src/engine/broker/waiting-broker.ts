// Answers requests on a node that does not belong to a cluster yet, or is still reading its log. Each request is refused in the
// same way, and none is left without an answer.

import { fail } from "../../base/lib/result.ts";
import { refuse } from "../../base/model/errors.ts";
import type { ScheduleRow } from "../../base/model/schedule.ts";
import { NO_SETTINGS } from "../topics/mod.ts";
import type { Broker } from "./broker.ts";
import type { FoundGroup, GroupUser } from "./groups/group-finder.ts";
import type { KafkaTransactionApi } from "./kafka/kafka-transactions.ts";
import { BROKER_TUNING } from "./tuning.ts";

const REFUSAL = refuse("not_ready", "The node waits for its peers");

const refusal = () => REFUSAL;
const refused = () => Promise.resolve(fail(REFUSAL));
const nothing = () => undefined;
const none = () => [];
const notCalled = () => nothing;
const NOT_COORDINATOR = "notCoordinator" as const;
const uncoordinated = () => Promise.resolve(fail(NOT_COORDINATOR));

/** The stand-in broker that refuses requests until the node has opened its log. */
export const WAITING_BROKER = {
  logId: "",
  appliedBatchId: 0,
  status: () => ({
    ready: false,
    hasLeader: false,
    term: 0,
    reason: "waiting_for_peers",
    lastSyncedBatchId: 0,
    readOnly: false,
  }),
  writeGate: refusal,
  leaderGate: refusal,
  staleGate: refusal,
  leaderChange: { isUnderWay: false, hearsMajority: false, onEnd: nothing, hears: () => false },
  topic: nothing,
  topicById: nothing,
  topics: none,
  topicsChanged: 0,
  partition: () => ({ startOffset: 0, nextOffset: 0, bytes: 0 }),
  deletionMarks: nothing,
  writtenOffset: () => 0,
  recordCount: () => 0,
  groups: none,
  groupOffsets: none,
  committedOffset: nothing,
  retention: () => ({ ttlMs: 0, maxBytes: 0 }),
  produce: refusal,
  produceBatch: refusal,
  produceEncoded: refusal,
  timeLead: () => 0,
  timeMarks: { stretches: () => [], learn: nothing },
  isBacklogged: false,
  featureLevel: 0,
  tuning: BROKER_TUNING,
  advertise: nothing,
  noteMembers: nothing,
  wantedTopics: { create: nothing, told: nothing },
  relay: { ask: nothing, serve: nothing },
  kafkaBrokers: () => ({ brokers: [], leaderId: -1 }),
  kafkaNumbers: () => ({ brokers: [], leaderId: -1 }),
  missingListeners: () => [],
  writeKey: refusal,
  transact: refusal,
  readKey: refused,
  hasExpired: () => false,
  listKeys: nothing,
  namespaces: none,
  timeLeft: () => 0,
  keyChanges: (_: string, from: number) => ({ changes: [], nextIndex: from, firstIndex: 0 }),
  onKeyChange: notCalled,
  createTopic: refused,
  createTopics: refused,
  configureTopics: refused,
  topicSettings: () => NO_SETTINGS,
  deleteTopic: refused,
  commit: refused,
  resetGroup: refused,
  deleteGroup: refused,
  groupMembers: {
    join: () => fail(REFUSAL),
    assignment: nothing,
    confirm: refused,
    answered: nothing,
    onChange: notCalled,
    keep: refusal,
    leave: refused,
    count: () => ({ members: 0 }),
    list: none,
    groups: none,
    size: 0,
  },
  hooks: { receive: refused },
  newReaders: { note: nothing, has: () => false, all: none },
  kafkaGroups: {
    find: (name: string, user: GroupUser): FoundGroup => ({
      ...user,
      id: name,
      name,
      isCovered: true,
    }),
    join: uncoordinated,
    beat: uncoordinated,
    readError: () => NOT_COORDINATOR,
    sync: uncoordinated,
    heartbeat: () => NOT_COORDINATOR,
    leave: () => NOT_COORDINATOR,
    stored: uncoordinated,
    group: nothing,
    names: none,
    commit: uncoordinated,
    positions: none,
    delete: uncoordinated,
    deletePositions: uncoordinated,
    counts: () => ({ groups: 0, members: 0, consumers: 0, bytes: 0, rebalances: 0 }),
  },
  kafkaTransactions: {
    keyOf: (name: string): string => name,
    init: uncoordinated,
    open: uncoordinated,
    inheritedBy: nothing,
    admit: refusal,
    noteRefused: nothing,
    onConnectionsTooOld: nothing,
    addPositions: uncoordinated,
    abort: uncoordinated,
    retire: uncoordinated,
    end: uncoordinated,
    unstable: () => () => false,
  },
  transactionViews: {
    get: nothing,
    maySee: () => false,
    open: none,
    recent: none,
    producers: none,
    holding: nothing,
  },
  queues: {
    admin: { pause: refused, discard: refused, revive: refused },
    set: refused,
    plan: () => fail(REFUSAL),
    delete: refused,
    has: () => false,
    show: () => fail(REFUSAL),
    count: () => false,
    memoryBytes: 0,
    backlogs: none,
    statuses: none,
    names: none,
    jobs: refused,
    job: refused,
    keptJobs: () => [].values(),
    deadLimitNear: () => undefined,
    letters: () => fail(REFUSAL),
    lens: () => fail(REFUSAL),
    totals: () => [],
    unsettled: () => fail(REFUSAL),
    lease: () => ({ leased: refused(), leave: nothing }),
    settle: refused,
    resend: refused,
  },
  schedules: {
    get: nothing,
    list: none,
    count: () => 0,
    view: (_: number, name: string, row: ScheduleRow) => ({
      ...row,
      name,
      nextMs: [],
      refusal: REFUSAL,
    }),
  },
  deleteBefore: refused,
  setRetention: refused,
  collect: refused,
  compact: nothing,
  read: () => ({ slices: [], startOffset: 0, nextOffset: 0 }),
  readSet: () => ({ batches: none(), passedBytes: 0 }),
  chunkBytes: () => 0,
  isCold: () => false,
  localStart: () => 0,
  findTime: () => ({ isDone: true, offsets: none(), step: nothing }),
  now: () => 0,
  clockAheadMs: () => 0,
  onRecords: notCalled,
  onAnyRecord: notCalled,
  onTopic: notCalled,
  readBarrier: refused,
  beginStateHash: () => ({
    appliedIndex: 0,
    logChecksum: 0,
    hash: { step: () => "0".repeat(16), end: nothing },
  }),
  backup: () => fail(REFUSAL),
  backups: { claimBucket: refused },
  membership: () => ({
    leaderId: undefined,
    term: 0,
    lastIndex: 0,
    epoch: 0,
    isChanging: false,
    featureLevel: 0,
    nodes: [],
  }),
  addNode: refused,
  promoteNode: refused,
  removeNode: refused,
  transferLeadership: refused,
};

/** The broker methods that the HTTP API may call: only those that the stand-in broker used during startup (`WAITING_BROKER`) implements, too. */
export type BrokerApi = Pick<
  Broker,
  Exclude<keyof typeof WAITING_BROKER, "kafkaTransactions" | "hooks" | "backups" | "newReaders">
> & {
  readonly backups: Pick<Broker["backups"], "claimBucket">;
  readonly hooks: Pick<Broker["hooks"], "receive">;
  readonly newReaders: Pick<Broker["newReaders"], "note" | "has" | "all">;
  readonly kafkaTransactions: KafkaTransactionApi;
};
