// The broker as the listeners see it: passes writes to the service that decides them, and answers
// reads from committed and applied state. A promise never rejects for a reason that a client can
// cause.
//
// This file decides nothing and has no state of its own. The constructor creates the services, and
// `#eventsFor` passes the replica's turns and ticks on to them. The methods have three forms:
//
// - Frequent writes (`produce`, `writeKey`, `transact`) return a refusal or undefined at once.
//   Their outcome goes to the `ProduceSink` under the number `waiter`, which saves a promise per
//   request.
// - Most other changes return a promise of their result.
// - Reads return their result directly, and a promise only if they must wait, as for the disk.
//
// A re-sync replaces the replica, and with it the broker. `waiting-broker.ts` stands in meanwhile.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { type Result, succeed } from "../../base/lib/result.ts";
import { atOnce } from "../../base/lib/runtime/later.ts";
import type { BatchRequest } from "../../base/model/batch.ts";
import type { KafkaAddresses } from "../../base/model/cluster.ts";
import type { DeletionMarks } from "../../base/model/deletion-marks.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { KvWrite } from "../../base/model/kv.ts";
import type { EncodedBatch, ProduceRequest } from "../../base/model/produce.ts";
import { logIdOf } from "../../base/model/repair-commands.ts";
import { Shares } from "../../base/model/shares.ts";
import type { Transaction, TransactionOutcome } from "../../base/model/transaction.ts";
import type { MemberView } from "../../base/model/vitals.ts";
import { type BackupOptions, partitionKey, type ReadLimits } from "../log/mod.ts";
import { type Members, type Replica, topicRecordsKey } from "../replica/mod.ts";
import { NO_SETTINGS, type Topic, type TopicRequest } from "../topics/mod.ts";
import { Backups } from "./backups.ts";
import { type ControlLimits, Controls } from "./controls.ts";
import { collect, deleteBefore, deleteTopic } from "./deletions.ts";
import type { GroupChanges } from "./groups/group-changes.ts";
import type { GroupMembers, MemberApi } from "./groups/group-members.ts";
import type { GroupRounds } from "./groups/group-rounds.ts";
import { groupServicesOf } from "./groups/group-services.ts";
import type { KafkaGroupApi } from "./groups/kafka-groups.ts";
import { NewReaders } from "./groups/new-readers.ts";
import { HookReceiver } from "./hooks.ts";
import { BrokerNumbers, type KafkaBrokers, type KafkaNumbers } from "./kafka/broker-numbers.ts";
import { KafkaTransactions } from "./kafka/kafka-transactions.ts";
import { EncodedProducer } from "./kafka/produce-encoded.ts";
import { Relay } from "./kafka/relay.ts";
import { Sequences } from "./kafka/sequences.ts";
import { type TransactionViewApi, TransactionViews } from "./kafka/transaction-views.ts";
import { WantedTopics } from "./kafka/wanted-topics.ts";
import { KeyShares } from "./key-shares.ts";
import type { KeyBudget, KvLimits } from "./kv/key-budget.ts";
import { KeyChanges } from "./kv/key-changes.ts";
import { KeyReads } from "./kv/key-reads.ts";
import { KeyValues } from "./kv/key-values.ts";
import { membershipOf } from "./membership-view.ts";
import { joinPool } from "./memory-owners.ts";
import { Producer } from "./produce.ts";
import { type BatchNote, BatchProducer } from "./produce-batch.ts";
import { type QueueApi, Queues } from "./queues/queues.ts";
import { whyNotReady, whyStale } from "./readiness.ts";
import type { RecordBatch, RecordSet } from "./record-batch.ts";
import { type RecordRead, RecordReads } from "./record-reads.ts";
import { RetentionPass } from "./retention-pass.ts";
import { ROCKET_LIMITS, type RocketLimits } from "./rocket/ring.ts";
import { RocketTopics } from "./rocket/rocket-topics.ts";
import { Firings } from "./schedules/firings.ts";
import { type ScheduleApi, Schedules } from "./schedules/schedules.ts";
import { beginStateHash, hashState } from "./state-hash.ts";
import { findTime } from "./time-search.ts";
import { onlyOutcome, type SettingsRequest, TopicChanges } from "./topic-changes.ts";
import { Transactions } from "./transactions.ts";
import { BROKER_TUNING, type BrokerTuning } from "./tuning.ts";
import { waitFor, waitForKeys, waitForTopic, wakeReaders } from "./waits.ts";

/** A topic as a request sees it. It may be deleted during a wait, so a listener that waits keeps a `PinnedTopic`. */
export type TopicView = Readonly<
  Pick<Topic, "id" | "name" | "partitions" | "mode"> & Partial<Pick<Topic, "isBeingDeleted">>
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
  readonly groupMembers: MemberApi;
  readonly newReaders: NewReaders;
  readonly hooks: HookReceiver;
  readonly kafkaGroups: KafkaGroupApi;
  readonly kafkaTransactions: KafkaTransactions;
  readonly transactionViews: TransactionViewApi;
  readonly shares: Shares;
  readonly keyShares: KeyShares;
  readonly queues: QueueApi;
  readonly stalls: Queues["stalls"];
  readonly schedules: ScheduleApi;
  readonly firings: Firings;
  readonly sequences: Sequences;
  readonly wantedTopics: Pick<WantedTopics, "create" | "told">;
  readonly relay: Pick<Relay, "ask" | "serve">;
  readonly #producer: Producer;
  readonly #encoded: EncodedProducer;
  readonly #numbers: BrokerNumbers;
  readonly #batches: BatchProducer;
  readonly #topicChanges: TopicChanges;
  readonly #groupChanges: GroupChanges;
  readonly #keyValues: KeyValues;
  readonly #keyReads: KeyReads;
  readonly #keyChanges: KeyChanges;
  readonly #transactions: Transactions;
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
    const keyShares = new KeyShares(replica, tuning, shares);
    this.keyShares = keyShares;
    const rocket = new RocketTopics(replica, rocketLimits, tuning, shares);
    this.rocket = rocket;
    this.records = new RecordReads(replica, rocket);
    this.#producer = new Producer(replica, rocket, keyShares);
    this.sequences = new Sequences(replica, tuning, shares);
    this.#numbers = new BrokerNumbers(replica, tuning);
    this.#batches = new BatchProducer(replica, this.#producer, rocket, keyShares);
    this.#keyValues = new KeyValues(replica, limits, tuning, shares, keyShares);
    this.#keyReads = new KeyReads(replica, this.#keyValues, tuning);
    this.#keyChanges = new KeyChanges(replica, tuning);
    const groups = groupServicesOf(replica, limits, shares, tuning, this.partition.bind(this));
    const { commits: groupCommits, members } = groups;
    this.groupRounds = groups.rounds;
    this.groupMembers = members;
    this.newReaders = new NewReaders(replica, tuning);
    this.kafkaGroups = groups.kafka;
    this.#groupChanges = groups.changes;
    this.controls = new Controls(replica, limits);
    this.#topicChanges = new TopicChanges(replica, this.controls, limits, shares);
    this.wantedTopics = new WantedTopics(replica, this.#topicChanges);
    const [controls, records, rules] = [this.controls, this.records, this.#producer.rules];
    const common = { replica, groupCommits, members, rules, shares };
    const queues = new Queues({ ...common, controls, records, topics: this.#topicChanges }, tuning);
    this.queues = queues;
    this.stalls = queues.stalls;
    this.hooks = new HookReceiver(replica, rules, shares, tuning);
    const keyValues = this.#keyValues;
    const schedules = new Schedules(replica, shares, limits.scheduleBytesMax, tuning);
    this.schedules = schedules;
    this.firings = new Firings(replica, schedules, rules, queues.firingRetries, tuning);
    this.#transactions = new Transactions({ ...common, keyValues, queues, schedules, keyShares });
    this.retentionPass = new RetentionPass({ replica, controls, rocket, queues, records }, tuning);
    const [producer, sequences] = [this.#producer, this.sequences];
    const deps = { replica, producer, sequences, groups: groups.kafka, commits: groupCommits };
    this.kafkaTransactions = new KafkaTransactions({ ...deps, shares }, tuning);
    this.transactionViews = new TransactionViews(replica.state, shares, tuning);
    this.#encoded = new EncodedProducer(deps, this.kafkaTransactions.logged, tuning);
    const relay = new Relay(replica);
    this.relay = relay;
    replica.events = this.#eventsFor(members, queues, relay);
    joinPool(shares.pool, this);
  }

  /** Passes the events of the replica on to the services that act on them. */
  #eventsFor(members: GroupMembers, queues: Queues, relay: Relay): Replica["events"] {
    return {
      topicChanged: (topicId) => {
        if (this.replica.state.byId(topicId) === undefined) this.rocket.forget(topicId);
        wakeReaders(this.replica, topicId);
        queues.topicChanged(topicId);
      },
      turn: () => queues.turn(),
      keyChanged: (namespaceId, index) => this.#keyChanges.note(namespaceId, index),
      topicsWanted: (names, partitions) => this.wantedTopics.told(names, partitions),
      relayed: (nodeId, message) => relay.told(nodeId, message),
      advertised: (nodeId, address) => this.#numbers.told(nodeId, address),
      tick: (isResting, later = atOnce) => {
        this.#noteStale();
        if (!isResting) later(() => this.shares.pool.check());
        later(() => this.#keyValues.tick());
        this.retentionPass.step(later);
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
          this.#numbers.tick();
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

  /** Whether a write that `writeGate` refuses should wait for the next leader. */
  get leaderChange(): Pick<
    Replica["leaderChange"],
    "isUnderWay" | "hearsMajority" | "onEnd" | "hears"
  > {
    return this.replica.leaderChange;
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

  topics(): Iterable<TopicView> {
    return this.replica.state.topics();
  }

  /** The readable offset range of a partition, and the stored bytes of its records: keys, values and headers. */
  partition(topicId: number, partition: number) {
    return this.records.range(topicId, partition);
  }

  /** What the deletions in a partition mean for a reader below its start offset; undefined if the log does not say. */
  deletionMarks(topicId: number, partition: number): DeletionMarks | undefined {
    return this.replica.state.deletionMarksOf(topicId, partition);
  }

  /** The number of readable offsets from `from` up to `to` that are not aborted. Holes of compaction and of packs count. */
  recordCount(topicId: number, partition: number, from = 0, to = Infinity): number {
    return this.records.count(topicId, partition, from, to);
  }

  /** The offset after a partition's last record, also of an open transaction. Offsets up to it are valid, but not readable yet. */
  writtenOffset(topicId: number, partition: number): number {
    const topic = this.replica.state.byId(topicId);
    if (topic?.mode === "rocket") return this.rocket.range(topic, partition).nextOffset;
    return topic?.writtenOffset[partition] ?? 0;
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

  /** The retention limits (age and bytes) that are set for a topic, or with `RETENTION_ALL_TOPICS` for all; 0 means not set. */
  retention(topicId: number) {
    return this.replica.state.ruleAt(this.replica.state.byId(topicId), undefined);
  }

  /**
   * Submits a produce request. Returns undefined when the request is accepted: the `ProduceSink` callback gets the outcome
   * later. Otherwise returns a refusal: the callback is not called, and nothing of the request has entered the log.
   */
  produce(waiter: number, request: ProduceRequest): Refusal | undefined {
    return this.#producer.produce(waiter, request);
  }

  /** Submits a batch of records, as `transact` submits a transaction. */
  produceBatch(waiter: number, batch: BatchRequest, note: BatchNote): Refusal | undefined {
    return this.#batches.produce(waiter, batch, note);
  }

  /** Submits encoded records, as `produce` submits a request. The write concern is the node's, but at least a majority. */
  produceEncoded(waiter: number, batch: EncodedBatch): Refusal | undefined {
    return this.#encoded.produce(waiter, batch);
  }

  /** The highest times of the records in stretches of partitions. */
  get timeMarks(): Pick<EncodedProducer["marks"], "stretches" | "learn"> {
    return this.#encoded.marks;
  }

  /** Milliseconds by which the event times in a partition exceed their append times at most. */
  timeLead(topicId: number, partition: number): number {
    return this.#producer.leads.of(topicId, partition);
  }

  /** The records that this node dropped as duplicates although their content differed. */
  get differingDuplicates(): Readonly<Producer["differing"]> {
    return this.#producer.differing;
  }

  /** Whether so much waits to be applied that producers which can be paused should be. */
  get isBacklogged(): boolean {
    return this.replica.writes.unapplied.bytes > this.tuning.backlogBytes;
  }

  /** The feature level that this node has applied. */
  get featureLevel(): number {
    return this.replica.state.featureLevel;
  }

  /** Sets the addresses of this node's Kafka listeners. `kafkaBrokers` lists them once the leader has written them. */
  advertise(address: KafkaAddresses): void {
    this.#numbers.advertise(address);
  }

  /** Takes the condition of the members, which `kafkaBrokers` shows. */
  noteMembers(views: readonly MemberView[]): void {
    this.#numbers.views = views;
  }

  /** The members that have a listener of this name, with its addresses. */
  kafkaBrokers(listener: string): KafkaBrokers {
    return this.#numbers.list(listener);
  }

  /** The numbers of the members that have any listener. They are the same for all clients. */
  kafkaNumbers(): KafkaNumbers {
    return this.#numbers.numbers();
  }

  /** The listeners for Kafka that other members have, and this node lacks. */
  missingListeners(): readonly string[] {
    return this.#numbers.missing();
  }

  /**
   * Submits a key-value put or deletion, as `produce` submits records. In the outcome, `firstOffset` is the key's `cas`
   * version, and `count` is 0 when nothing was deleted.
   */
  writeKey(waiter: number, request: KvWrite): Refusal | undefined {
    return this.#keyValues.write(waiter, request);
  }

  /**
   * Submits a transaction, as `produce` submits records. `note` gets the outcome before the `ProduceSink` callback is
   * called. For a repeated idempotency key, `note` gets the outcome of the first transaction.
   */
  transact(
    waiter: number,
    transaction: Transaction,
    note: (outcome: TransactionOutcome) => void,
  ): Refusal | undefined {
    return this.#transactions.transact(waiter, transaction, note);
  }

  /** Reads a key of the key-value store. `KeyReads` documents this method, `hasExpired`, `listKeys` and `namespaces`. */
  readKey(namespace: string, key: Uint8Array) {
    return this.#keyReads.read(namespace, key);
  }

  hasExpired(namespace: string, key: Uint8Array): boolean {
    return this.#keyReads.hasExpired(namespace, key);
  }

  listKeys(request: Parameters<KeyReads["list"]>[0], take: Parameters<KeyReads["list"]>[1]) {
    return this.#keyReads.list(request, take);
  }

  namespaces() {
    return this.#keyReads.namespaces();
  }

  /** Milliseconds until a key-value entry expires, by the log's clock, and at least 1; 0 when it never expires. */
  timeLeft(deadlineMs: number): number {
    return deadlineMs === 0 ? 0 : Math.max(1, deadlineMs - this.replica.time.now());
  }

  /** The use of the limits of the key-value store. */
  get keyBudget(): KeyBudget {
    return this.#keyValues.budget;
  }

  /** Reads the changes to a key-value namespace, from log index `from` on. See `KeyChanges`. */
  keyChanges(namespace: string, from: number) {
    return this.#keyChanges.read(namespace, from);
  }

  /** Calls `wake` once, asynchronously, when a log entry at index `from` or later may have changed a key-value namespace. */
  onKeyChange(namespace: string, from: number, wake: () => void): () => void {
    return waitForKeys(this.replica, namespace, from, wake);
  }

  /** Creates a topic. `TopicChanges` and `Controls` document all changes of topics and retention rules. */
  createTopic(request: TopicRequest) {
    return this.createTopics([request]).then(onlyOutcome);
  }

  createTopics(...request: Parameters<TopicChanges["create"]>) {
    return this.#topicChanges.create(...request);
  }

  configureTopics(requests: readonly SettingsRequest[], isDryRun = false) {
    return this.#topicChanges.configure(requests, isDryRun);
  }

  topicSettings(topicId: number) {
    return this.replica.state.byId(topicId)?.settings ?? NO_SETTINGS;
  }

  deleteTopic(wanted: Pick<Topic, "id" | "name">) {
    return deleteTopic(this, wanted);
  }

  /** Commits offsets of a consumer group. `GroupChanges` documents commits, resets and deletions. */
  commit(request: Parameters<GroupChanges["commit"]>[0]) {
    return this.#groupChanges.commit(request);
  }

  resetGroup(request: Parameters<GroupChanges["reset"]>[0]) {
    return this.#groupChanges.reset(request);
  }

  /** Deletes the committed offsets of a consumer group, or the work queue if the group is a queue. */
  deleteGroup(request: Parameters<GroupChanges["delete"]>[0]) {
    const { topic, group } = request;
    return this.queues.has(topic, group)
      ? this.queues.delete(topic, group)
      : this.#groupChanges.delete(request).then((deleted) => {
          if (!deleted.ok && deleted.error.code !== "not_found") return deleted;
          // A group that has never committed exists only in memory.
          const topicId = this.replica.state.byName(topic)?.id ?? -1;
          return this.newReaders.forget(topicId, group) ? succeed(undefined) : deleted;
        });
  }

  deleteBefore(request: Parameters<typeof deleteBefore>[1]) {
    return deleteBefore(this, request);
  }

  setRetention(request: Parameters<Controls["setRetention"]>[0]) {
    return this.controls.setRetention(request);
  }

  collect(request: Parameters<typeof collect>[1]) {
    return collect(this, request);
  }

  /** Starts the compaction of the log files in the background. */
  compact(): void {
    this.retentionPass.start();
    this.replica.log.reclaimer.hurry();
    this.replica.log.maintain(this.replica.appliedIndex);
  }

  /**
   * Reads records of a partition. Returns them directly, without a promise, when they are in memory, and a `ColdWait` when they
   * must come from the bucket. No records means that they were deleted. Rejects with `DamagedRecords`.
   */
  read(request: RecordRead): RecordBatch | Promise<RecordBatch> {
    return this.records.read(request);
  }

  /** Reads different partitions in one pass over the log. Each call gets on with one at least, but leaves out those in the bucket. */
  readSet(requests: readonly RecordRead[], limits: ReadLimits): RecordSet | Promise<RecordSet> {
    return this.records.readSet(requests, limits);
  }

  /** The average size of a partition's chunks near an offset. */
  chunkBytes(topicId: number, partition: number, offset: number): number {
    return this.replica.log.reader.chunkBytes(topicId, partition, offset);
  }

  /** Whether the record at an offset is only in the bucket. `RecordReads` documents this method and `localStart`. */
  isCold(topicId: number, partition: number, offset: number): boolean {
    return this.records.isCold(topicId, partition, offset);
  }

  localStart(topicId: number, partition: number): number {
    return this.records.localStart(topicId, partition);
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
   * Calls `wake` once, asynchronously, when the partition has a record at `offset` or the topic was deleted. Returns a function
   * that cancels the call, as do `onTopic` and `onKeyChange`.
   */
  onRecords(topicId: number, partition: number, offset: number, wake: () => void): () => void {
    const topic = this.replica.state.byId(topicId);
    const isThere = topic === undefined || offset < this.partition(topicId, partition).nextOffset;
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

  /** Starts a backup of the state that is applied now. Fails with `overloaded` or `not_ready`. */
  backup(options?: BackupOptions) {
    return this.backups.open(options);
  }

  /** The members of the cluster, as this node knows them. */
  membership() {
    return membershipOf(this.replica);
  }

  /** Adds a node to the cluster. `Members` documents this method, `promoteNode` and `removeNode`. */
  addNode(request: Parameters<Members["add"]>[0]) {
    return this.replica.members.add(request);
  }

  promoteNode(nodeId: string) {
    return this.replica.members.promote(nodeId);
  }

  removeNode(nodeId: string) {
    return this.replica.members.remove(nodeId);
  }

  /** Transfers leadership to an up-to-date voter. Resolves once this node has stepped down. May fail with `not_found`. */
  transferLeadership(nodeId: string) {
    return this.replica.handOver.request(nodeId);
  }
}
