// The broker as the listeners see it: the services that decide writes, and reads of committed and
// applied state. A promise never rejects for a reason that a client can cause.
//
// The constructor creates the services, and `#events` passes the
// replica's turns and ticks on to them. Their operations have three forms:
//
// - Frequent writes (of records, keys and transactions) return a refusal or undefined at once.
//   Their outcome goes to the `ProduceSink` under the number `waiter`, which saves a promise per
//   request.
// - Most other changes return a promise of their result.
// - Reads return their result directly, and a promise only if they must wait, as for the disk.
//
// `produce`, `writeKey` and `createTopic` only pass their request on. They are here because an HTTP
// thread has them too (`WriteBroker`).
//
// A re-sync replaces the replica, and with it the broker. The node has none meanwhile.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { type Result, succeed } from "../../base/lib/result.ts";
import { atOnce } from "../../base/lib/runtime/later.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { groupStartIn } from "../../base/model/group-starts.ts";
import type { KvWrite } from "../../base/model/kv.ts";
import type { ProduceRequest } from "../../base/model/produce.ts";
import { logIdOf } from "../../base/model/repair-commands.ts";
import { Shares } from "../../base/model/shares.ts";
import { partitionKey } from "../log/mod.ts";
import { type Replica, topicRecordsKey } from "../replica/mod.ts";
import { NO_SETTINGS, quietSinceOf, type Topic, type TopicRequest } from "../topics/mod.ts";
import { Backups } from "./backups.ts";
import { type ControlLimits, Controls } from "./controls.ts";
import { Deletions } from "./deletions.ts";
import type { GivenPages } from "./groups/given-pages.ts";
import type { GroupChanges } from "./groups/group-changes.ts";
import type { GroupMembers } from "./groups/group-members.ts";
import type { GroupRounds } from "./groups/group-rounds.ts";
import { groupServicesOf } from "./groups/group-services.ts";
import type { KafkaGroups } from "./groups/kafka-groups.ts";
import { NewReaders } from "./groups/new-readers.ts";
import { HookReceiver } from "./hooks.ts";
import { BrokerNumbers } from "./kafka/broker-numbers.ts";
import { KafkaTransactions } from "./kafka/kafka-transactions.ts";
import { EncodedProducer } from "./kafka/produce-encoded.ts";
import { Relay } from "./kafka/relay.ts";
import { Sequences } from "./kafka/sequences.ts";
import { TransactionViews } from "./kafka/transaction-views.ts";
import { WantedTopics } from "./kafka/wanted-topics.ts";
import { KeyShares } from "./key-shares.ts";
import type { KvLimits } from "./kv/key-budget.ts";
import { KeyChanges } from "./kv/key-changes.ts";
import { KeyReads } from "./kv/key-reads.ts";
import { KeyValues } from "./kv/key-values.ts";
import { membershipOf } from "./membership-view.ts";
import { joinPool } from "./memory-owners.ts";
import { Producer } from "./produce.ts";
import { BatchProducer } from "./produce-batch.ts";
import { Queues } from "./queues/queues.ts";
import { servesStale, whyNotReady, whyStale } from "./readiness.ts";
import { RecordReads } from "./record-reads.ts";
import { RetentionPass } from "./retention-pass.ts";
import { ROCKET_LIMITS, type RocketLimits } from "./rocket/ring.ts";
import { RocketTopics } from "./rocket/rocket-topics.ts";
import { Firings } from "./schedules/firings.ts";
import { Schedules } from "./schedules/schedules.ts";
import { beginStateHash, hashState } from "./state-hash.ts";
import { findTime } from "./time-search.ts";
import { onlyOutcome, TopicChanges } from "./topic-changes.ts";
import { closeTopic } from "./topic-ends.ts";
import { TopicExpiry } from "./topic-expiry.ts";
import { Transactions } from "./transactions.ts";
import { BROKER_TUNING, type BrokerTuning } from "./tuning.ts";
import { waitFor, waitForKeys, waitForTopic, wakeReaders } from "./waits.ts";

/** A topic as a request sees it. It may be deleted during a wait, so a listener that waits keeps a `PinnedTopic`. */
export type TopicView = Readonly<
  Pick<Topic, "id" | "name" | "partitions" | "mode"> &
    Partial<Pick<Topic, "isBeingDeleted" | "end">>
>;

/** The broker of one node: the entry point through which the HTTP API reads and writes topics, groups and keys. */
export class Broker {
  readonly replica: Replica;
  readonly tuning: BrokerTuning;
  readonly retentionPass: RetentionPass;
  readonly controls: Controls;
  readonly rocket: RocketTopics;
  readonly records: RecordReads;
  readonly backups: Backups;
  readonly groupRounds: GroupRounds;
  readonly groupMembers: GroupMembers;
  readonly newReaders: NewReaders;
  readonly givenPages: GivenPages;
  readonly hooks: HookReceiver;
  readonly kafkaGroups: KafkaGroups;
  readonly kafkaTransactions: KafkaTransactions;
  readonly transactionViews: TransactionViews;
  readonly shares: Shares;
  readonly keyShares: KeyShares;
  readonly queues: Queues;
  readonly schedules: Schedules;
  readonly firings: Firings;
  readonly sequences: Sequences;
  readonly wantedTopics: WantedTopics;
  readonly relay: Relay;
  readonly producer: Producer;
  readonly encoded: EncodedProducer;
  readonly kafkaBrokers: BrokerNumbers;
  readonly batches: BatchProducer;
  readonly topicChanges: TopicChanges;
  readonly topicExpiry: TopicExpiry;
  readonly groupChanges: GroupChanges;
  readonly keyValues: KeyValues;
  readonly keyReads: KeyReads;
  readonly keyChanges: KeyChanges;
  readonly transactions: Transactions;
  readonly deletions: Deletions;
  #wasStale = false;

  constructor(
    replica: Replica,
    limits: ControlLimits & KvLimits,
    rocketLimits: RocketLimits = ROCKET_LIMITS,
    overrides?: Partial<BrokerTuning>,
  ) {
    const tuning = { ...BROKER_TUNING, ...overrides };
    const { shares = new Shares() } = limits;
    this.replica = replica;
    this.tuning = tuning;
    this.backups = new Backups(replica, tuning);
    this.shares = shares;
    this.keyShares = new KeyShares(replica, tuning, shares);
    this.rocket = new RocketTopics(replica, rocketLimits, tuning, shares);
    this.records = new RecordReads(replica, this.rocket);
    const { keyShares, rocket, records } = this;
    this.producer = new Producer(replica, rocket, keyShares);
    this.sequences = new Sequences(replica, tuning, shares);
    this.kafkaBrokers = new BrokerNumbers(replica, tuning);
    this.batches = new BatchProducer(replica, this.producer, rocket, keyShares);
    this.keyValues = new KeyValues(replica, limits, tuning, shares, keyShares);
    this.keyReads = new KeyReads(replica, this.keyValues, tuning);
    this.keyChanges = new KeyChanges(replica, tuning);
    const groups = groupServicesOf(replica, limits, shares, tuning, records);
    const { commits: groupCommits, members, given: givenPages } = groups;
    this.givenPages = givenPages;
    this.groupRounds = groups.rounds;
    this.groupMembers = members;
    this.newReaders = new NewReaders(replica, tuning);
    this.kafkaGroups = groups.kafka;
    this.groupChanges = groups.changes;
    this.controls = new Controls(replica, limits);
    this.topicChanges = new TopicChanges(replica, this.controls, limits, shares);
    this.topicExpiry = new TopicExpiry(replica, this.controls, tuning);
    this.wantedTopics = new WantedTopics(replica, this.topicChanges);
    const { controls, keyValues, producer, sequences } = this;
    const { rules } = producer;
    const common = { replica, groupCommits, members, rules, shares };
    const queues = new Queues({ ...common, controls, records, topics: this.topicChanges }, tuning);
    this.queues = queues;
    this.hooks = new HookReceiver(replica, rules, shares, tuning);
    const schedules = new Schedules(replica, shares, limits.scheduleBytesMax, tuning);
    this.schedules = schedules;
    this.firings = new Firings(replica, schedules, rules, queues.firingRetries, tuning);
    const tables = { keyValues, queues, schedules, keyShares, givenPages };
    this.transactions = new Transactions({ ...common, ...tables });
    const retentionPass = new RetentionPass({ replica, controls, rocket, queues, records }, tuning);
    this.retentionPass = retentionPass;
    this.deletions = new Deletions({ replica, controls, rocket, retentionPass });
    const deps = { replica, producer, sequences, groups: groups.kafka, commits: groupCommits };
    this.kafkaTransactions = new KafkaTransactions({ ...deps, shares }, tuning);
    this.transactionViews = new TransactionViews(replica.state, shares, tuning);
    this.encoded = new EncodedProducer(deps, this.kafkaTransactions.logged, tuning);
    this.relay = new Relay(replica);
    replica.events = this.#events();
    joinPool(shares.pool, this);
  }

  get members(): Replica["members"] {
    return this.replica.members;
  }

  get handOver(): Replica["handOver"] {
    return this.replica.handOver;
  }

  get leaderChange(): Replica["leaderChange"] {
    return this.replica.leaderChange;
  }

  /** Passes the events of the replica on to the services that act on them. */
  #events(): Replica["events"] {
    const { groupMembers: members, queues, relay } = this;
    return {
      topicChanged: (topicId) => {
        if (this.replica.state.byId(topicId) === undefined) {
          this.rocket.forget(topicId);
          this.givenPages.forget(topicId);
        }
        wakeReaders(this.replica, topicId);
        queues.topicChanged(topicId);
      },
      turn: () => queues.turn(),
      keyChanged: (namespaceId, index) => this.keyChanges.note(namespaceId, index),
      topicsWanted: (names, partitions) => this.wantedTopics.told(names, partitions),
      relayed: (nodeId, message) => relay.told(nodeId, message),
      advertised: (nodeId, address) => this.kafkaBrokers.told(nodeId, address),
      tick: (isResting, later = atOnce) => {
        this.#noteStale();
        if (!isResting) later(() => this.shares.pool.check());
        later(() => this.keyValues.tick());
        this.retentionPass.step(later);
        later(() => this.topicExpiry.tick());
        later(() => {
          this.groupRounds.tick();
          members.tick();
          if (!isResting) this.keyShares.tick();
        });
        later(() => {
          queues.tick();
          this.firings.tick();
        });
        later(() => {
          this.sequences.tick();
          this.hooks.tick();
          this.kafkaTransactions.tick();
          this.kafkaBrokers.tick();
          relay.tick();
        });
      },
    };
  }

  /** The state of the node, for `/ready` and `/admin/sealed/status`. */
  status() {
    const { replica } = this;
    return {
      /** Whether the node serves reads. Without a leader it still serves them from its local state. */
      ready: replica.isReady,
      /** Whether it serves at least the reads that accept stale data. */
      servesLocal: replica.isReady || servesStale(replica),
      hasLeader: replica.raft.leaderId !== undefined,
      term: replica.raft.term,
      /** Why `/ready` fails, as a machine-readable code; otherwise empty. */
      reason: whyNotReady(replica),
      lastSyncedBatchId: replica.raft.commitIndex,
      readOnly: replica.log.isFull,
    };
  }

  /**
   * The refusal of a client that would wait here, or take this node's data for all there is, while the node has lost the cluster or
   * cannot follow it; undefined otherwise. Waiting readers are woken when that begins.
   */
  staleGate(): Refusal | undefined {
    const reason = whyStale(this.replica);
    if (reason === "") return undefined;
    return refuse(
      "not_ready",
      `Node is not ready: ${reason}. Its data may be stale: use another node`,
    );
  }

  #noteStale(): void {
    const isStale = whyStale(this.replica) !== "";
    if (isStale && !this.#wasStale) this.replica.readers.wakeAll();
    this.#wasStale = isStale;
  }

  /** The id of the node's log. A restore changes it, and so does a repair that goes back: later offsets of the old log mean nothing there. */
  get logId(): string {
    return logIdOf(this.replica);
  }

  /** The batch id of the last entry in the log of this node, which may not be committed yet. */
  get lastBatchId(): number {
    return this.replica.raft.lastIndex;
  }

  /** The batch id (log index) of the last entry that this node has applied. Reads include the changes of that entry. */
  get appliedBatchId(): number {
    return this.replica.appliedIndex;
  }

  /**
   * Returns undefined when this node accepts writes, otherwise the refusal `redirect_to_leader` (with the field
   * `leader_url`), `not_leader`, `no_quorum` or `not_ready`. Every write request calls this before it looks up anything.
   * A write that cannot be a retry (`new`) can also get `disk_full`.
   */
  writeGate(kind?: "new"): Refusal | undefined {
    const { gate } = this.replica;
    return kind === "new" ? gate.refusal : gate.retryRefusal;
  }

  /**
   * Returns undefined when this node is the leader, even while it accepts no writes; otherwise the same refusals as
   * `writeGate`. Every read of a rocket (in-memory) topic calls this, because only the leader has the topic's records.
   */
  leaderGate(): Refusal | undefined {
    return this.replica.isLeading ? undefined : this.replica.gate.refusal;
  }

  topic(name: string): TopicView | undefined {
    return this.replica.state.byName(name);
  }

  topicById(topicId: number): TopicView | undefined {
    return this.replica.state.byId(topicId);
  }

  /** Number of topics deleted or configured since the node started. When it changes, cached topics may be stale. */
  get topicsChanged(): number {
    return this.replica.state.topicsChanged;
  }

  /** That number after the last change in each slot of topics (`topic-slots.ts`). */
  get topicsChangedAt(): Readonly<Float64Array> {
    return this.replica.state.changedAt;
  }

  topics(): Iterable<TopicView> {
    return this.replica.state.topics();
  }

  /** The ids of the topics that have groups or queues, in ascending order. */
  readTopicIds(): number[] {
    const { groups, queues } = this.replica.state;
    const ids = [...groups.topicIds(), ...Array.from(queues.all(), ({ topicId }) => topicId)];
    return [...new Set(ids)].sort((one, other) => one - other);
  }

  /** A topic's committed offsets, sorted by consumer group name and partition. Starts at the first group, or after the group `after`. */
  groups(topicId: number, after?: Uint8Array) {
    return this.replica.state.groups.of(topicId, after);
  }

  /** A consumer group's committed offset in each partition. -1: nothing committed. Undefined: the group does not exist there. */
  groupOffsets(topicId: number, group: string): readonly (number | undefined)[] {
    const { groups } = this.replica.state;
    const name = encodeText(group);
    return Array.from(this.replica.state.byId(topicId)?.startOffset ?? [], (_, partition) =>
      groups.has(topicId, partition, name)
        ? this.replica.state.committedIn(topicId, partition, name)
        : undefined,
    );
  }

  /** The committed offset of a consumer group that is about to read the partition; undefined when the group has committed none. */
  committedOffset(topicId: number, partition: number, group: string): number | undefined {
    const name = encodeText(group);
    const found = this.replica.state.committedIn(topicId, partition, name);
    if (found < 0) return undefined;
    this.groupRounds.used(topicId, partition, name);
    return found;
  }

  /** The position of a group in a partition where it has no commit. Undefined: it begins at the oldest record, as a new group does. */
  groupStart(topicId: number, partition: number, group: string): number | undefined {
    const starts = this.replica.state.groupStarts.get(topicId, encodeText(group));
    return starts && groupStartIn(starts, partition);
  }

  /** The next offset of a group that is about to read the partition; undefined if it begins at the oldest record. */
  groupPosition(topicId: number, partition: number, group: string): number | undefined {
    const committed = this.committedOffset(topicId, partition, group);
    return committed === undefined ? this.groupStart(topicId, partition, group) : committed + 1;
  }

  /** The retention limits (age and bytes) that are set for a topic, or with `RETENTION_ALL_TOPICS` for all; 0 means not set. */
  retention(topicId: number) {
    return this.replica.state.ruleAt(this.replica.state.byId(topicId), undefined);
  }

  /**
   * Submits a produce request. Returns undefined when the request is accepted: the `ProduceSink` callback gets the outcome
   * later. Otherwise returns a refusal: the callback is not called, and nothing of the request has entered the log.
   */
  produce(waiter: number, request: ProduceRequest): Refusal | undefined {
    return this.producer.produce(waiter, request);
  }

  /** Whether so much waits to be applied that producers which can be paused should be. */
  get isBacklogged(): boolean {
    return this.replica.writes.unapplied.bytes > this.tuning.backlogBytes;
  }

  /** The feature level that this node has applied. */
  get featureLevel(): number {
    return this.replica.state.featureLevel;
  }

  /**
   * Submits a key-value put or deletion, as `produce` submits records. In the outcome, `firstOffset` is the key's `cas`
   * version, and `count` is 0 when nothing was deleted.
   */
  writeKey(waiter: number, request: KvWrite): Refusal | undefined {
    return this.keyValues.write(waiter, request);
  }

  /** Milliseconds until a key-value entry expires, by the log's clock, and at least 1; 0 when it never expires. */
  timeLeft(deadlineMs: number): number {
    return deadlineMs === 0 ? 0 : Math.max(1, deadlineMs - this.replica.time.now());
  }

  /** Calls `wake` once, asynchronously, when a log entry at index `from` or later may have changed a key-value namespace. */
  onKeyChange(namespace: string, from: number, wake: () => void): () => void {
    return waitForKeys(this.replica, namespace, from, wake);
  }

  /** Creates a topic. */
  createTopic(request: TopicRequest) {
    return this.topicChanges.create([request]).then(onlyOutcome);
  }

  /** Closes a topic without a record. */
  closeTopic(name: string, expectedOffset?: number): Promise<Result<undefined, Refusal>> {
    return closeTopic(this.replica, name, expectedOffset);
  }

  /** The log time before which a topic does not expire; undefined if it has no expiry. */
  expiresMs(topicId: number): number | undefined {
    const topic = this.replica.state.byId(topicId);
    if (!topic?.settings.expireAfterMs) return undefined;
    return (quietSinceOf(topic) ?? this.now()) + topic.settings.expireAfterMs;
  }

  topicSettings(topicId: number) {
    return this.replica.state.byId(topicId)?.settings ?? NO_SETTINGS;
  }

  /** Deletes the committed offsets of a consumer group, or the work queue if the group is a queue. */
  deleteGroup(request: Parameters<GroupChanges["delete"]>[0]) {
    const { topic, group } = request;
    return this.queues.has(topic, group)
      ? this.queues.delete(topic, group)
      : this.groupChanges.delete(request).then((deleted) => {
          if (!deleted.ok && deleted.error.code !== "not_found") return deleted;
          // A group that has never committed exists only in memory.
          const topicId = this.replica.state.byName(topic)?.id ?? -1;
          return this.newReaders.forget(topicId, group) ? succeed(undefined) : deleted;
        });
  }

  /** Starts the compaction of the log files in the background. */
  compact(): void {
    this.retentionPass.start();
    this.replica.log.reclaimer.hurry();
    this.replica.log.maintain(this.replica.appliedIndex);
  }

  /** Searches partitions for the first record that was appended at or after a time. */
  findTime(topicId: number, partitions: readonly number[], timeMs: number) {
    return findTime(this, topicId, partitions, timeMs);
  }

  /** By how much the log's clock is ahead of this node's, if it leads and that is much; otherwise 0. */
  clockAheadMs(): number {
    return this.replica.time.aheadMs;
  }

  /** The current time of the log's clock, which assigns the timestamps of records. */
  now(): number {
    return this.replica.time.now();
  }

  /**
   * Calls `wake` once, asynchronously, when the partition has a record at `offset` or the topic is closed or deleted. Returns a function
   * that cancels the call, as do `onTopic` and `onKeyChange`.
   */
  onRecords(topicId: number, partition: number, offset: number, wake: () => void): () => void {
    const topic = this.replica.state.byId(topicId);
    const isThere =
      topic === undefined || offset < this.records.range(topicId, partition).nextOffset;
    return waitFor(this.replica, partitionKey(topicId, partition), offset, isThere, wake);
  }

  /** Calls `wake` once, asynchronously, when a partition that is not 0 in `only` gets a new record, or the topic was deleted. */
  onAnyRecord(topicId: number, wake: () => void, only?: Uint8Array): () => void {
    return this.replica.readers.add(topicRecordsKey(topicId), 0, wake, only);
  }

  /** Calls `wake` once, asynchronously, when a topic with the given name may have been created. */
  onTopic(name: string, wake: () => void): () => void {
    return waitForTopic(this.replica, name, wake);
  }

  /**
   * Checks that a read now would be linearizable, which requires a quorum in a cluster. Resolves within `timeoutMs`. Fails with
   * `no_quorum` or `not_ready`. With `index`, only waits until that committed entry is applied.
   */
  readBarrier(timeoutMs: number, index?: number): Promise<Result<undefined, Refusal>> {
    return new Promise((resolve) => this.replica.reads.barrier(timeoutMs, resolve, index));
  }

  /** Computes the hash of the applied state in one step. That blocks the event loop, so do not use it on a node that serves requests. */
  stateHash(): { readonly appliedIndex: number; readonly hash: string } {
    const { appliedIndex, kv, state } = this.replica;
    return { appliedIndex, hash: hashState(state, kv) };
  }

  beginStateHash() {
    return beginStateHash(this.replica, this.tuning.hashStepItems);
  }

  /** The members of the cluster, as this node knows them. */
  membership() {
    return membershipOf(this.replica);
  }
}
