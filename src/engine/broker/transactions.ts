// Decides transactions on the leader. Checks a transaction's preconditions and changes against the
// applied state and the unapplied log entries. Then writes all of its changes into one log entry,
// or none. An entry is synced, committed and applied as a whole.
//
// These are the transactions of the HTTP API. Those of Kafka are in `kafka/`. `transact` is
// synchronous, so nothing changes between its checks and its write:
//
// 1. A known idempotency key gets the outcome of the first request.
// 2. It checks the preconditions, and then each section: schedules, records, offset commits,
//    acknowledgements, keys and closings. Records get their offsets here, and additions become puts.
// 3. It checks the limits of memory, and the size of the entry.
// 4. `#write` adds all changes, and the idempotency key with the outcome. It cannot refuse any
//    more.
//
// A refusal that depends on the state waits for a quorum, because that state may include
// uncommitted entries, or be that of a deposed leader.

import { decodeLatin1, decodeText, encodeText } from "../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { CHUNK_COMMAND_BYTES } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { firstWrite, type ProduceRequest, requestFor } from "../../base/model/produce.ts";
import { MESSAGE_SETTLED_BYTES } from "../../base/model/queue-codec.ts";
import { packTraits } from "../../base/model/record.ts";
import { encodeRow, type ScheduleChange } from "../../base/model/schedule.ts";
import type { Shares } from "../../base/model/shares.ts";
import { TOPIC_END_BYTES } from "../../base/model/topic-end.ts";
import { untracedHeaders } from "../../base/model/trace-headers.ts";
import {
  type Expectation,
  namingRecord,
  type ProducePart,
  recordsOf,
  type Transaction,
  type TransactionCommit,
  type TransactionKey,
  type TransactionOutcome,
} from "../../base/model/transaction.ts";
import { Batcher, type Replica } from "../replica/mod.ts";
import {
  isLabel,
  LABEL_RULE,
  noSuchPartition,
  noSuchTopic,
  offsetMismatch,
  type Topic,
  topicClosed,
} from "../topics/mod.ts";
import type { GivenPages } from "./groups/given-pages.ts";
import { GroupCommits } from "./groups/group-commits.ts";
import type { GroupMembers } from "./groups/group-members.ts";
import {
  Idempotency,
  type KeyGuard,
  markOf,
  rememberedBytes,
  TRANSACTION_SCOPE,
} from "./idempotency.ts";
import { casMismatch, type KeyValues, type KvStep } from "./kv/key-values.ts";
import { nextPartition } from "./produce.ts";
import type { JobInQueue, Queues } from "./queues/queues.ts";
import type { RecordRules } from "./record-rules.ts";
import { type Decided, entryBytesOf, type Schedules } from "./schedules/schedules.ts";
import { addClosing, closingRefusal, inUse } from "./topic-ends.ts";

/** Maximum bytes per operation of a transaction in the outcome that is stored with its idempotency key. */
const OUTCOME_BYTES = 24;

/** The records of a part, with the partition and the first offset assigned to them. */
interface Placed {
  readonly topic: Topic;
  readonly partition: number;
  readonly offset: number;
  readonly requests: readonly ProduceRequest[];
}

/** What the checks of a transaction have found. */
interface Checked {
  readonly placed: readonly Placed[];
  readonly acked: readonly JobInQueue[];
  readonly scheduled: readonly Decided[];
  readonly closed: readonly Topic[];
  /** The log time at which the expiry of keys was judged. */
  readonly nowMs: number;
}

/** The sections of a transaction request. An error names the section that failed. */
type PartName =
  "expect" | "produce" | "commit" | "kv" | "settle" | "schedule" | "unschedule" | "close";

/** The broker components that transactions depend on. */
interface Dependencies {
  readonly replica: Replica;
  readonly keyValues: KeyValues;
  readonly groupCommits: GroupCommits;
  readonly members: GroupMembers;
  readonly givenPages: GivenPages;
  readonly queues: Queues;
  readonly rules: RecordRules;
  readonly schedules: Schedules;
  readonly shares: Shares;
  readonly keyShares: KeyGuard;
}

/** Validates transactions on the leader, and writes each one to a single log entry. */
export class Transactions {
  readonly #deps: Dependencies;
  readonly #keys: Idempotency;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#keys = new Idempotency(deps.replica, deps.keyShares);
  }

  /**
   * Accepts a transaction, or returns the reason for refusing it.
   * @param note Called with the outcome, before the `ProduceSink` callback is called.
   */
  transact(
    waiter: number,
    transaction: Transaction,
    note: (outcome: TransactionOutcome) => void,
  ): Refusal | undefined {
    const { replica, keyValues, schedules } = this.#deps;
    const gate = replica.gate.retryRefusal;
    if (gate !== undefined) return gate;
    const { idempotencyKey, produce, kv, expect } = transaction;
    if (idempotencyKey !== undefined) {
      this.#keys.guard.beforeKeys(1);
      this.#print(transaction, false);
      // A stored key of an early release has a fingerprint with the headers of a trace.
      const printOther = (): void => this.#print(transaction, true);
      const onDuplicate = (detail: Uint8Array): void => note(decodeOutcome(detail));
      if (this.#keys.isKnown(waiter, TRANSACTION_SCOPE, idempotencyKey, onDuplicate, printOther))
        return undefined;
    }
    const isGrowing = produce.length > 0 || kv.some(({ value }) => value !== undefined);
    const full = isGrowing ? replica.gate.diskRefusal : replica.gate.refusal;
    if (full !== undefined) return full;

    // The clock is read once, so that no key expires between a condition and the change that relies on it.
    const nowMs = replica.writes.entryMs;
    for (const [i, expectation] of expect.entries()) {
      const refusal = this.#unmet(expectation, nowMs);
      if (refusal !== undefined) return this.#refuse(waiter, refusal, "expect", i);
    }
    const scheduled: Decided[] = [];
    for (const change of transaction.schedules ?? []) {
      const decided = this.#schedule(change, nowMs);
      const part = change.op === "cancel" ? "unschedule" : "schedule";
      if (!decided.ok) return this.#refuse(waiter, decided.error, part, change.part);
      scheduled.push(decided.value);
    }
    const placed = this.#place([...produce, ...scheduled.flatMap(({ record }) => record ?? [])]);
    if (!placed.ok) return this.#refuse(waiter, placed.error.refusal, "produce", placed.error.at);
    for (const [i, commit] of transaction.commit.entries()) {
      const refusal = this.#commitRefusal(commit);
      if (refusal !== undefined) return this.#refuse(waiter, refusal, "commit", commit.part ?? i);
    }
    // A message that is named twice is acknowledged once.
    const acked = new Map<string, JobInQueue>();
    for (const [i, ack] of transaction.settle.entries()) {
      const held = this.#deps.queues.leasedJob(ack);
      if (!held.ok) return this.#refuse(waiter, held.error, "settle", i);
      const { queue, job } = held.value;
      acked.set(`${queue.id} ${job.partition} ${job.offset}`, held.value);
    }
    const steps = this.#steps(kv, nowMs);
    if (!steps.ok) return this.#refuse(waiter, steps.error.refusal, "kv", steps.error.at);
    const closed = this.#closed(transaction);
    if (!closed.ok) return this.#refuse(waiter, closed.error.refusal, "close", closed.error.at);
    const decided = { ...transaction, kv: steps.value };
    // The limits apply to the result, which the last step of each key decides.
    const rows = scheduled.flatMap(({ write }) => write ?? []);
    const over =
      keyValues.overBudget([...lastSteps(decided.kv).values()]) ?? schedules.overBudget(rows);
    if (over !== undefined) return over;
    const rowBytes = rows.reduce((sum, row) => sum + entryBytesOf(row), 0);
    const bytes = this.#bytesOf(decided, placed.value) + rowBytes;
    const tooLarge = replica.gate.sizeRefusal(bytes);
    if (tooLarge !== undefined) return tooLarge;
    for (const [i, step] of decided.kv.entries()) {
      const refusal = keyValues.sizeRefusal(keyValues.bytesOf(step));
      if (refusal !== undefined) return this.#refuse(waiter, refusal, "kv", i);
    }
    const checked = {
      placed: placed.value,
      acked: [...acked.values()],
      scheduled,
      closed: closed.value,
      nowMs,
    };
    for (const { topic, partition, requests } of placed.value)
      for (const request of requests) this.#deps.rules.prepare(topic, partition, request.traits);
    replica.writes.together(bytes, () => this.#write(waiter, decided, checked, note));
    return undefined;
  }

  #schedule(change: ScheduleChange, nowMs: number): Result<Decided, Refusal> {
    const partition = change.op === "set" ? change.schedule.partition : -1;
    const topic = this.#durableTopic(change.topic, partition);
    if (!topic.ok) return topic;
    if (change.op === "set" && topic.value.refusesRecords) return fail(topicClosed(change.topic));
    return this.#deps.schedules.decide(topic.value, change, nowMs);
  }

  /** The topics that a transaction closes. */
  #closed({
    close = [],
    schedules = [],
  }: Transaction): Result<readonly Topic[], { readonly refusal: Refusal; readonly at: number }> {
    const topics: Topic[] = [];
    for (const [at, name] of close.entries()) {
      const topic = this.#topic(name, 0);
      if (!topic.ok) return fail({ refusal: topic.error, at });
      const refusal = schedules.some((one) => one.op === "set" && one.topic === name)
        ? inUse(topic.value, "gets a schedule in the same transaction")
        : closingRefusal(this.#deps.replica, topic.value);
      if (refusal !== undefined) return fail({ refusal, at });
      topics.push(topic.value);
    }
    return succeed(topics);
  }

  /** Turns each addition to a counter into the put of its sum. */
  #steps(
    kv: readonly TransactionKey[],
    nowMs: number,
  ): Result<readonly KvStep[], { readonly refusal: Refusal; readonly at: number }> {
    const { keyValues } = this.#deps;
    const steps: KvStep[] = [...kv];
    const sums = new Map<string, number | undefined>();
    for (const [at, one] of kv.entries()) {
      if (one.by === undefined) continue;
      const name = nameOf(one);
      const lookup = keyValues.lookUp(one.namespace, one.key, nowMs);
      const step = keyValues.addition(one, one.by, lookup, sums.get(name));
      if (!step.ok) return fail({ refusal: step.error, at });
      steps[at] = step.value;
      sums.set(name, step.value.added?.sum);
    }
    return succeed(steps);
  }

  /** Adds all changes of a transaction to the log entry being built, after all checks have passed. */
  #write(
    waiter: number,
    transaction: Omit<Transaction, "kv"> & { readonly kv: readonly KvStep[] },
    { placed, acked, scheduled, closed, nowMs }: Checked,
    note: (outcome: TransactionOutcome) => void,
  ): void {
    const { replica, keyValues, groupCommits, givenPages, queues, rules, schedules } = this.#deps;
    const { idempotencyKey, kv, ack } = transaction;
    for (const { topic, partition, requests } of placed)
      for (const request of requests) rules.append(topic, partition, request);
    for (const { topic, group, partition, offset } of transaction.commit) {
      const { id } = replica.state.byName(topic) ?? { id: 0 };
      const name = encodeText(group);
      groupCommits.addStarts(id, name);
      groupCommits.add(id, partition, name, offset);
      givenPages.committed(id, group, partition);
    }
    for (const topic of closed) addClosing(replica, topic);
    for (const message of acked) queues.acknowledge(message);
    for (const { write } of scheduled) if (write !== undefined) schedules.add(write);
    const cas = kv.map((step) => {
      const { current, isExpired } = keyValues.lookUp(step.namespace, step.key, nowMs);
      const isPut = step.value !== undefined;
      // If a transaction deletes an expired key, no separate expiry is logged: the deletion is enough.
      if (!isPut && current === 0 && !isExpired) return 0;
      const made = keyValues.add(step, isPut && isExpired);
      return isPut || current > 0 ? made : 0;
    });
    const outcome = {
      raftIndex: replica.writes.openIndex,
      produced: placed.map(({ partition, offset }) => ({ partition, offset })),
      cas,
      sums: kv.flatMap(({ added }) => added?.sum ?? []),
      ...(scheduled.length > 0 && { scheduled: scheduled.flatMap((one) => one.outcome ?? []) }),
    };
    if (idempotencyKey !== undefined) {
      const detail = encodeOutcome(outcome);
      const { produce, commit, settle } = transaction;
      const first = produce[0] ?? commit[0] ?? settle[0] ?? transaction.schedules?.[0];
      const name = first?.topic ?? kv[0]?.namespace ?? closed[0]?.name;
      const firstOffset = name === undefined ? 0 : markOf(this.#deps.shares.ownerOfName(name));
      const done = { partition: 0, count: 0, firstOffset, detail };
      this.#keys.remember(TRANSACTION_SCOPE, idempotencyKey, done);
    }
    note(outcome);
    replica.concerns.add(ack, waiter, 0, 0, 0, firstWrite(idempotencyKey));
  }

  /** Checks one precondition of a transaction. Returns a refusal if it fails, otherwise undefined. */
  #unmet(expectation: Expectation, nowMs: number): Refusal | undefined {
    const { keyValues, groupCommits } = this.#deps;
    if (expectation.kind === "key") {
      const { namespace, key, cas } = expectation;
      const { current, isExpired } = keyValues.lookUp(namespace, key, nowMs);
      if (cas === current) return undefined;
      // The compare-and-set refusal reports an expired key as missing. Log the expiry, so that no node returns the key's value afterwards.
      if (isExpired) keyValues.expire(namespace, key);
      return casMismatch(cas, current);
    }
    const { partition, group, committedOffset } = expectation;
    const topic = this.#topic(expectation.topic, partition);
    if (!topic.ok) return topic.error;
    const current = groupCommits.committed(topic.value.id, partition, encodeText(group));
    if (current === committedOffset) return undefined;
    const shown = (offset: number): number | null => (offset < 0 ? null : offset);
    return refuse(
      "offset_mismatch",
      `Group ${group} has committed offset ${shown(current)}, not ${shown(committedOffset)}`,
      { expected: shown(committedOffset), current: shown(current) },
    );
  }

  /** Returns a topic that a transaction names, or a refusal when the topic or the partition cannot be used. */
  #topic(name: string, partition: number): Result<Topic, Refusal> {
    const topic = this.#deps.replica.state.byName(name);
    if (topic === undefined || topic.isBeingDeleted) return fail(noSuchTopic(name));
    return partition < topic.partitions ? succeed(topic) : fail(noSuchPartition(topic, partition));
  }

  /** Like `#topic`, for a topic that gets records. */
  #durableTopic(name: string, partition: number): Result<Topic, Refusal> {
    const found = this.#topic(name, partition);
    if (!found.ok || found.value.mode === "sealed") return found;
    const message = `Topic ${name} is kept in memory only: a transaction or a schedule cannot write to it`;
    return fail(refuse("invalid_parameter", message));
  }

  /** Assigns a partition and an offset to each record of a transaction. */
  #place(
    parts: readonly ProducePart[],
  ): Result<readonly Placed[], { readonly refusal: Refusal; readonly at: number }> {
    const placed: Placed[] = [];
    /** The next offset by topic and partition, after the earlier records of this transaction. */
    const next = new Map<string, number>();
    for (const [at, part] of parts.entries()) {
      const found = this.#durableTopic(part.topic, part.partition);
      if (!found.ok) return fail({ refusal: found.error, at });
      const topic = found.value;
      const isRun = "records" in part;
      const partition =
        isRun || part.partition >= 0 ? part.partition : nextPartition(topic, part.key);
      const name = `${topic.id} ${partition}`;
      const offset = next.get(name) ?? topic.reservedOffset[partition] ?? 0;
      const expected = (isRun ? part.expectedOffset : undefined) ?? offset;
      if (expected !== offset) return fail({ refusal: offsetMismatch(expected, offset), at });
      const requests: ProduceRequest[] = [];
      for (const record of recordsOf(part)) {
        const request = requestFor(topic.id, partition, record);
        const refusal = this.#deps.rules.refusal(topic, request);
        if (refusal !== undefined)
          return fail({ refusal: namingRecord(refusal, part, requests.length), at });
        requests.push(request);
      }
      next.set(name, offset + requests.length);
      placed.push({ topic, partition, offset, requests });
    }
    return succeed(placed);
  }

  /**
   * Returns a refusal if a transaction cannot commit this offset for a consumer group; otherwise undefined. An offset
   * below the committed offset is refused: two consumers would otherwise process the same records.
   */
  #commitRefusal({
    topic: name,
    group,
    partition,
    offset,
    ...committer
  }: TransactionCommit): Refusal | undefined {
    const { groupCommits, members, givenPages } = this.#deps;
    const found = this.#topic(name, partition);
    if (!found.ok) return found.error;
    const topic = found.value;
    if (!isLabel(group)) return refuse("invalid_parameter", `A group's name ${LABEL_RULE}`);
    const foreign = members.commitRefusal(topic.id, group, [partition], committer);
    if (foreign !== undefined) return foreign;
    const skipping = givenPages.refusal(topic, group, { partition, offset }, committer);
    if (skipping !== undefined) return skipping;
    const end = topic.reservedOffset[partition] ?? 0;
    if (offset >= end)
      return refuse(
        "invalid_parameter",
        `Cannot commit offset ${offset}: the partition ends before ${end}`,
      );
    const groupName = encodeText(group);
    const current = groupCommits.floor(topic.id, partition, groupName);
    const tooMany = groupCommits.refusal(topic.id, groupName, [partition]);
    if (tooMany !== undefined) return tooMany;
    if (offset > current) return undefined;
    return refuse(
      "offset_mismatch",
      `Group ${group} has committed offset ${current}: a transaction cannot commit ${offset}`,
      { current },
    );
  }

  #bytesOf(transaction: Transaction, placed: readonly Placed[]): number {
    const { keyValues, groupCommits, replica } = this.#deps;
    let records = placed.length * CHUNK_COMMAND_BYTES;
    for (const { requests } of placed)
      for (const request of requests) records += Batcher.dataBytes(request);
    let commits = 0;
    const groups = new Set<string>();
    for (const { topic, group } of transaction.commit) {
      const name = encodeText(group);
      commits += GroupCommits.bytesOf(name);
      if (groups.has(`${topic} ${group}`)) continue;
      groups.add(`${topic} ${group}`);
      commits += groupCommits.startsBytesOf(replica.state.byName(topic)?.id ?? 0, name);
    }
    const keys = transaction.kv.reduce((sum, step) => sum + keyValues.bytesOf(step), 0);
    const outcome = (placed.length + transaction.kv.length + 2) * 2 * OUTCOME_BYTES;
    const acks = transaction.settle.length * MESSAGE_SETTLED_BYTES;
    const closings = (transaction.close?.length ?? 0) * TOPIC_END_BYTES;
    const changes = records + commits + keys + acks + closings;
    return changes + outcome + rememberedBytes(transaction.idempotencyKey);
  }

  /**
   * Refuses a transaction because of the current state, and names the operation that failed. The refusal waits for a
   * quorum, except that an unknown topic is refused
   * at once: the caller checks again whether the topic exists.
   */
  #refuse(waiter: number, refusal: Refusal, part: PartName, at: number): Refusal | undefined {
    const named = { ...refusal, fields: { failed: { [part]: at }, ...refusal.fields } };
    if (refusal.code === "topic_not_found") return named;
    this.#keys.refuseLater(waiter, named);
    return undefined;
  }

  #print(
    { expect, produce, commit, kv, settle, schedules = [], close = [] }: Transaction,
    withTrace: boolean,
  ): void {
    const print = this.#keys.fingerprint.reset();
    const text = (value: string): void => {
      print.bytes(encodeText(value));
    };
    print.number(expect.length).number(produce.length).number(commit.length).number(kv.length);
    for (const one of expect) {
      text(one.kind);
      if (one.kind === "key") {
        text(one.namespace);
        print.bytes(one.key).number(one.cas);
      } else {
        text(`${one.topic} ${one.group} ${one.partition} ${one.committedOffset}`);
      }
    }
    for (const record of produce) {
      if ("records" in record) {
        text(`run ${record.topic} ${record.partition} ${record.expectedOffset}`);
        print.bytes(record.encoded);
        continue;
      }
      const { topic, partition, key, value, traits } = record;
      const headers = withTrace ? record.headers : untracedHeaders(record);
      text(`${topic} ${partition}`);
      print.bytes(key).bytes(value);
      if (headers !== undefined) print.bytes(headers);
      if (traits !== undefined) text(`${packTraits(traits)}`);
    }
    for (const { topic, group, partition, offset } of commit)
      text(`${topic} ${group} ${partition} ${offset}`);
    for (const { topic, group, lease } of settle) text(`${topic} ${group} ${lease}`);
    for (const { namespace, key, value, ttlMs, by } of kv) {
      text(`${namespace} ${ttlMs}`);
      if (by !== undefined) text(`add ${by}`);
      print.bytes(key).bytes(value);
    }
    for (const name of close) text(`close ${name}`);
    for (const one of schedules) {
      text(`${one.op} ${one.topic} ${one.name}`);
      if (one.op === "set")
        print.bytes(encodeRow({ ...one.schedule, dueMs: 0, lastMs: 0, late: 0 }));
    }
  }
}

/** Identifies a key by its bytes and its decoded namespace. */
const nameOf = ({ namespace, key }: KvStep): string => `${namespace}\0${decodeLatin1(key)}`;

/** Reduces the steps of a transaction to one for each key: the last. */
const lastSteps = (steps: readonly KvStep[]): ReadonlyMap<string, KvStep> =>
  new Map(steps.map((step) => [nameOf(step), step]));

/**
 * Encodes a transaction's outcome for storage with its idempotency key. Omits names: a retry supplies them again.
 */
function encodeOutcome({ raftIndex, produced, cas, sums = [] }: TransactionOutcome): Uint8Array {
  const places = produced.flatMap(({ partition, offset }) => [partition, offset]);
  return encodeText(JSON.stringify([raftIndex, places, cas, ...sums]));
}

function decodeOutcome(detail: Uint8Array): TransactionOutcome {
  const [raftIndex, places, cas, ...sums]: [number, number[], number[], ...number[]] = JSON.parse(
    decodeText(detail),
  );
  const produced = Array.from({ length: places.length / 2 }, (_, i) => ({
    partition: places[2 * i] ?? 0,
    offset: places[2 * i + 1] ?? 0,
  }));
  return { raftIndex, produced, cas, sums };
}
