// The requests of simulated clients: single and batched produce requests with and without idempotency keys and expected
// offsets, repeated requests, commits, reads, deletions and retention rules. Each request checks its reply against the
// model.

import { encodeText } from "../../src/base/lib/codecs/bytes.ts";
import { DamagedRecords } from "../../src/base/lib/fatal.ts";
import type { Result } from "../../src/base/lib/result.ts";
import type { Refusal } from "../../src/base/model/errors.ts";
import type { RecordBatch, RecordRead, RecordSet } from "../../src/engine/broker/mod.ts";
import type { Prng } from "../support/prng.ts";
import { commitOne } from "../support/sim/commit.ts";
import { pickByWeight } from "./features.ts";
import type { Node } from "./node.ts";
import { refused } from "./outcomes.ts";
import type { NodeFeature } from "./plan.ts";
import { isRecordOf, recordsOf } from "./settle.ts";
import {
  claim,
  contentOf,
  headersOf,
  type PendingControl,
  type Shadow,
  type ShadowRule,
  type ShadowTopic,
  type Write,
} from "./shadow.ts";
import type { World } from "./world.ts";

const TOPIC_NAMES = ["orders", "events", "logs"];
/** Errors for a missing topic or partition. A topic that is being deleted may be created again with fewer partitions. */
const NOT_FOUND: readonly string[] = ["topic_not_found", "partition_not_found"];
const GROUPS = ["g1", "g2", "billing"];
/** Consumer groups that the simulated clients delete as well as use. */
const VISITORS = ["v1", "v2"];

/** How many requests of one kind the simulated clients have sent, and how many were answered. */
interface Calls {
  asked: number;
  answered: number;
}

/** All clients of a single-node simulation. They have their own random number generator. */
export class Clients {
  readonly #world: World;
  readonly #prng: Prng;
  /** Per node: counts of the commits, resets and deletions of the consumer groups that clients also delete. */
  readonly #calls = new WeakMap<Node, { readonly visits: Calls; readonly deletions: Calls }>();
  /** Committed end offset of the requested partition when each write was sent. */
  readonly #endBefore = new Map<number, number>();

  constructor(world: World, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  get #shadow(): Shadow {
    return this.#world.shadow;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  /** Sends one random client request to the simulated node. */
  act(node: Node): void {
    const { plan } = this.#world;
    if (node.inFlight === 0) node.busySinceMs = this.#world.now;
    const alive = [...this.#shadow.topics.values()].filter((topic) => topic.isAlive);
    const topic = alive.length === 0 ? undefined : this.#pick(alive);
    // A disk that refuses appends leaves only reads and retries.
    if (node.replica.log.space.isOut) {
      if (topic !== undefined && this.#prng.chance(0.5)) this.#produce(node, topic);
      else this.#readSet(node);
    } else if (topic === undefined) this.#create(node);
    else if (!this.#prng.chance(plan.controlShare)) this.#produce(node, topic);
    else if (plan.isWasteful && this.#prng.chance(0.5)) this.#deleteBefore(node, topic);
    else this.#control(node, topic);
  }

  #control(node: Node, topic: ShadowTopic): void {
    const requests = {
      reads: () => (this.#prng.chance(0.5) ? this.#read(node, topic) : this.#readSet(node)),
      commits: () => this.#commit(node, topic),
      resets: () => this.#visit(node, topic),
      trims: () => this.#deleteBefore(node, topic),
      topics: () =>
        topic.isBeingDeleted || this.#prng.chance(0.75)
          ? this.#create(node)
          : this.#delete(node, topic),
      retention: () => topic.isBeingDeleted || this.#retain(node, topic),
    };
    type Kind = keyof typeof requests;
    const kinds = Object.keys(requests) as Kind[];
    requests[pickByWeight<Kind>(this.#prng, this.#world.plan.features, kinds)]();
  }

  /** Whether a produce request uses a feature, whose weight competes with that of requests without it. */
  #uses(feature: NodeFeature, weightWithout: number): boolean {
    const weight = this.#world.plan.features[feature];
    return this.#prng.below(weight + weightWithout) < weight;
  }

  #produce(node: Node, topic: ShadowTopic): void {
    const { plan } = this.#world;
    const old = this.#prng.chance(0.3)
      ? this.#pick([...this.#shadow.writes, undefined])
      : undefined;
    const isRepeat = old?.idempotencyKey !== undefined && this.#isSendable(old);
    const isExact = this.#prng.chance(0.85);
    if (isRepeat && isExact) {
      this.#send(node, this.#copy(node, old, {}));
      return;
    }
    const fresh = this.#write(node, topic);
    const isReuse = isRepeat && old.topicId === fresh.topicId;
    const write = isReuse ? this.#copy(node, fresh, { idempotencyKey: old.idempotencyKey }) : fresh;
    this.#send(node, write);
    const isTwice = write.idempotencyKey !== undefined && this.#prng.chance(0.2);
    if (isTwice && node.inFlight < plan.inFlightMax + 1)
      this.#send(node, this.#copy(node, write, {}));
  }

  #isSendable(write: Write): boolean {
    return this.#shadow.topics.get(write.topicId)?.isAlive === true;
  }

  #write(node: Node, topic: ShadowTopic): Write {
    const { plan } = this.#world;
    const id = this.#shadow.writes.length + 1;
    const isBatch = this.#uses("batches", 10);
    const count = isBatch ? 1 + this.#prng.below(this.#pick([3, 20, 200])) : 1;
    const bytesMax = Math.max(8, Math.floor(plan.valueBytesMax / count));
    const asked = this.#prng.chance(0.7) ? this.#prng.below(topic.partitions.length) : -1;
    const present = topic.partitions[asked]?.records.length ?? 0;
    const key = this.#prng.chance(0.3) ? encodeText(`k${this.#prng.below(20)}`) : undefined;
    const isKeyed = this.#uses("idempotency", 4);
    return {
      id,
      contentId: id,
      startNumber: node.startNumber,
      topicId: topic.id,
      asked,
      key,
      headers: this.#uses("headers", 20) ? headersOf(id) : undefined,
      idempotencyKey: isKeyed ? `key-${id}` : undefined,
      expectedOffset:
        asked >= 0 && this.#uses("expectations", 20)
          ? Math.max(0, present + this.#pick([0, 0, 0, 1, -1, 5]))
          : -1,
      values: Array.from({ length: count }, (_, index) =>
        contentOf(id, index, 8 + this.#prng.below(bytesMax)),
      ),
      fingerprint: `${id}`,
      openedMs: node.busySinceMs,
      sentMs: this.#world.now,
      ownersBefore: [],
      fate: "pending",
      partition: -1,
      firstOffset: -1,
      keyedOrdinal: 0,
    };
  }

  /** Creates a retry of a produce request, or a different request with the same idempotency key. */
  #copy(node: Node, write: Write, change: { readonly idempotencyKey?: string | undefined }): Write {
    const request = { ...write, ...change };
    return {
      ...request,
      ownersBefore: this.#shadow.owners(request),
      id: this.#shadow.writes.length + 1,
      startNumber: node.startNumber,
      openedMs: node.busySinceMs,
      sentMs: this.#world.now,
      fate: "pending",
      partition: -1,
      firstOffset: -1,
      keyedOrdinal: 0,
    };
  }

  #send(node: Node, write: Write): void {
    const { shadow, trace } = this.#world;
    claim(write.id === shadow.writes.length + 1, "Writes are numbered as they are sent");
    shadow.writes.push(write);
    const topic = shadow.topics.get(write.topicId);
    this.#endBefore.set(write.id, topic?.partitions[write.asked]?.records.length ?? 0);
    trace.event(
      "produce",
      `write ${write.id} content ${write.contentId} topic ${write.topicId}/${write.asked} count ${write.values.length} key ${write.idempotencyKey ?? "-"} expect ${write.expectedOffset}`,
    );
    const refusal = node.broker.produce(write.id, requestOf(write));
    if (refusal === undefined) node.inFlight += 1;
    else this.refused(node, write.id, refusal);
  }

  /** Checks an error reply to a produce request. */
  refused(node: Node, writeId: number, refusal: Refusal): void {
    const { shadow, trace } = this.#world;
    const write = shadow.writes[writeId - 1];
    claim(write !== undefined, `Waiter ${writeId} is nobody`);
    trace.event("refused", `write ${writeId} ${refusal.code}`);
    refused(shadow, write, refusal, {
      startNumber: node.startNumber,
      now: this.#world.now,
      isReady: node.replica.isReady,
      mayBeFull: this.#world.mayBeFull,
      nextOffsetBefore: this.#endBefore.get(writeId) ?? 0,
    });
  }

  /** Sends a request to the simulated node and checks the reply, unless the node crashes first. */
  #ask<T>(
    node: Node,
    what: string,
    answer: Promise<Result<T, Refusal>>,
    judge: (result: Result<T, Refusal>) => void,
  ): void {
    const { trace } = this.#world;
    trace.event("ask", what);
    node.inFlight += 1;
    this.#world.later(node, answer, (result) => {
      node.inFlight -= 1;
      trace.event(
        "answer",
        `${what}: ${result.ok ? JSON.stringify(result.value) : result.error.code}`,
      );
      if (!result.ok && result.error.code === "not_ready")
        return claim(!node.replica.isReady, `${what} is refused by a node that is ready`);
      // It was waiting behind another request when the disk began to refuse appends.
      if (!result.ok && result.error.code === "disk_full" && node.replica.log.space.isOut) return;
      judge(result);
    });
  }

  #create(node: Node): void {
    const shadow = this.#shadow;
    const name = this.#pick(TOPIC_NAMES);
    const partitions = 1 + this.#prng.below(this.#world.plan.partitionsMax);
    const isLimited = this.#world.plan.features.retention > 0 && this.#prng.chance(0.3);
    const rule: ShadowRule = { ttlMs: 0, maxBytes: isLimited ? 1000 : 0 };
    if (isLimited) shadow.mayRetain = true;
    const control: PendingControl = { kind: "create", name, partitions, rule };
    shadow.controls.add(control);
    // A request without a retention rule must not change the topic's existing rule.
    const maxBytes = isLimited ? rule.maxBytes : undefined;
    const request = { name, partitions, mode: "sealed" as const, ttlMs: undefined, maxBytes };
    this.#ask(node, `create ${name} ${partitions}`, node.broker.createTopic(request), (result) => {
      shadow.controls.delete(control);
      claim(result.ok, `Creating ${name} with ${partitions} partitions is refused`);
      const { topicId, created } = result.value;
      claim(result.value.partitions >= partitions, `Topic ${name} has fewer than ${partitions}`);
      if (created) {
        shadow.created(topicId, name, partitions);
        shadow.setRule(`${topicId}`, rule);
        return;
      }
      claim(shadow.topics.get(topicId)?.name === name, `Topic ${topicId} is not ${name}`);
      shadow.grown(topicId, result.value.partitions);
    });
  }

  #delete(node: Node, topic: ShadowTopic): void {
    topic.isBeingDeleted = true;
    const ask = node.broker.deletions.deleteTopic(topic);
    this.#ask(node, `delete ${topic.name} ${topic.id}`, ask, (result) => {
      if (!result.ok) return claim(!topic.isAlive, `Deleting ${topic.name}: ${result.error.code}`);
      claim(topic.isAlive, `Topic ${topic.name} was deleted twice`);
      topic.isAlive = false;
      const readable = topic.partitions.reduce(
        (sum, { records, floor }) => sum + records.length - floor,
        0,
      );
      claim(
        result.value.deletedRecords <= readable,
        `${result.value.deletedRecords} records went with ${topic.name}, which had ${readable}`,
      );
    });
  }

  #commit(node: Node, topic: ShadowTopic): void {
    const partition = this.#prng.below(topic.partitions.length);
    const group = this.#pick(GROUPS);
    const { length } = topic.partitions[partition]?.records ?? [];
    const offset = this.#prng.below(length + 3);
    const key = `${partition}/${group}`;
    const known = topic.groups.get(key) ?? {
      committed: -1,
      attempted: this.#shadow.attemptsOf(`${topic.name}/${key}`),
    };
    topic.groups.set(key, known);
    // An offset commit beyond the partition's end commits the offset of the record that is the last one at that time.
    const offsetMin = Math.min(offset, length - 1);
    for (let may = Math.max(offsetMin, 0); may <= offset; may++) known.attempted.add(may);
    const request = { topic: topic.name, group, partition, offset };
    const what = `commit ${topic.name}/${partition} ${group} ${offset}`;
    this.#ask(node, what, commitOne(node.broker, request), (result) => {
      const isGone = !topic.isAlive || topic.isBeingDeleted;
      if (result.ok) {
        const { committedOffset = -1, isIgnored } = result.value;
        claim(
          isGone || (committedOffset >= offsetMin && (isIgnored || committedOffset <= offset)),
          `${what} comes to ${committedOffset}, ignored ${isIgnored}; the end was ${length}`,
        );
        known.committed = Math.max(known.committed, committedOffset);
        return;
      }
      claim(
        isGone && NOT_FOUND.includes(result.error.code),
        `${what} is refused with ${result.error.code}; the end was ${length}`,
      );
    });
  }

  #visit(node: Node, topic: ShadowTopic): void {
    const group = this.#pick(VISITORS);
    const partition = this.#prng.below(topic.partitions.length);
    const { visits, deletions } = this.#callsOf(node);
    if (this.#prng.chance(0.5)) {
      visits.asked += 1;
      const request = { topic: topic.name, group, partition, offset: 0 };
      const what = `commit ${topic.name}/${partition} ${group}`;
      this.#ask(node, what, commitOne(node.broker, request), () => {
        visits.answered += 1;
      });
      return;
    }
    if (this.#prng.chance(0.4)) {
      this.#reset(node, topic, partition, group);
      return;
    }
    const { id } = topic;
    const { answered } = visits;
    deletions.asked += 1;
    const ask = node.broker.deleteGroup({ topic: topic.name, group });
    this.#ask(node, `delete ${topic.name} ${group}`, ask, (result) => {
      deletions.answered += 1;
      const { groups } = node.replica.state;
      const isThere = topic.partitions.some((_, at) => groups.get(id, at, encodeText(group)) >= 0);
      // An offset commit or reset that is applied after a consumer group's deletion recreates the group, even if it was sent earlier.
      claim(
        !result.ok || !isThere || visits.asked !== answered,
        `Group ${group} of ${topic.name} is there after its deletion`,
      );
    });
  }

  /** Counts of the offset commits and resets, and of the consumer group deletions, that a node has received and answered. */
  #callsOf(node: Node): { readonly visits: Calls; readonly deletions: Calls } {
    const known = this.#calls.get(node) ?? {
      visits: { asked: 0, answered: 0 },
      deletions: { asked: 0, answered: 0 },
    };
    this.#calls.set(node, known);
    return known;
  }

  #reset(node: Node, topic: ShadowTopic, partition: number, group: string): void {
    const { id, name } = topic;
    const { visits, deletions } = this.#callsOf(node);
    const isAlone = visits.asked === visits.answered;
    visits.asked += 1;
    const own = visits.asked;
    const { answered } = deletions;
    const to = this.#pick(["earliest", "latest", 3] as const);
    const isDryRun = this.#prng.chance(0.2);
    const only = this.#prng.chance(0.5) ? partition : undefined;
    const request = { topic, group, partition: only, to, isDryRun };
    const what = `reset ${name}/${only} ${group} ${to}`;
    this.#ask(node, what, node.broker.groupChanges.reset(request), (result) => {
      visits.answered += 1;
      if (!result.ok) return claim(NOT_FOUND.includes(result.error.code), `${what} is refused`);
      if (isDryRun || !topic.isAlive || topic.isBeingDeleted) return;
      // Skip the check if a concurrent commit or reset may have changed the group's offset again.
      if (!isAlone || visits.asked !== own) return;
      // Skip the check if a concurrent deletion of the group may have been applied after the reset.
      if (deletions.asked !== answered) return;
      for (const { partition: at, committedOffset = -1 } of result.value) {
        const found = node.replica.state.groups.get(id, at, encodeText(group));
        claim(found === committedOffset, `${what} answers ${committedOffset}, and is at ${found}`);
      }
    });
  }

  #deleteBefore(node: Node, topic: ShadowTopic): void {
    const partition = this.#prng.below(topic.partitions.length);
    const known = this.#shadow.partition(topic.id, partition);
    const end = known.records.length;
    const beforeOffset = this.#prng.below(end + 20);
    const asked = { upTo: beforeOffset };
    known.floorsAsked.push(asked);
    const open = this.#shadow.floorsAskedOf(`${topic.name}/${partition}`).add(asked);
    const what = `delete-before ${topic.name}/${partition} ${beforeOffset}`;
    const request = { topic: topic.name, partition, beforeOffset };
    this.#ask(node, what, node.broker.deletions.deleteBefore(request), (result) => {
      open.delete(asked);
      if (!result.ok) {
        claim(NOT_FOUND.includes(result.error.code), `${what}: ${result.error.code}`);
        claim(!topic.isAlive || topic.isBeingDeleted, `${what} does not find its topic`);
        return;
      }
      // The topic was deleted meanwhile, so the request may have affected another topic with the same name, or no records.
      if (!topic.isAlive || topic.isBeingDeleted) return;
      // The request to delete records may also delete those that were being produced when it was sent, but no later ones.
      asked.upTo = Math.min(beforeOffset, known.records.length);
      const floorMin = Math.min(beforeOffset, end);
      const { deletedCount, freedBytes } = result.value;
      const freedBy = (floor: number): number =>
        (known.bytesUpTo[floor] ?? 0) - (known.bytesUpTo[floor - deletedCount] ?? 0);
      const floors = Array.from({ length: asked.upTo - floorMin + 1 }, (_, i) => floorMin + i);
      claim(
        deletedCount === 0 ? freedBytes === 0 : floors.some((one) => freedBytes === freedBy(one)),
        `${what} freed ${freedBytes} bytes in ${deletedCount} records, not ${floors.map(freedBy)}`,
      );
      const live = node.replica.state.byId(topic.id)?.startOffset[partition] ?? floorMin;
      claim(live >= floorMin, `${what} left the floor at ${live}`);
    });
  }

  #retain(node: Node, topic: ShadowTopic): void {
    const shadow = this.#shadow;
    shadow.mayRetain = true;
    if (this.#prng.chance(0.2)) {
      const limits = { maxAgeMs: this.#pick([0, 500]), maxBytes: this.#pick([0, 2000]) };
      this.#ask(node, "collect", node.broker.deletions.collect(limits), () => undefined);
      return;
    }
    const isAll = this.#prng.chance(0.2);
    const partition =
      isAll || this.#prng.chance(0.6) ? undefined : this.#prng.below(topic.partitions.length);
    const change: { ttlMs?: number; maxBytes?: number } = {};
    if (this.#prng.chance(0.6)) change.ttlMs = this.#pick([0, 300, 5000, Number.MAX_SAFE_INTEGER]);
    if (this.#prng.chance(0.6)) change.maxBytes = this.#pick([0, 500, 20_000]);
    const level = isAll
      ? "*"
      : partition === undefined
        ? `${topic.id}`
        : `${topic.id}/${partition}`;
    const control: PendingControl = { kind: "rule", level, change };
    shadow.controls.add(control);
    const request = {
      topic: isAll ? "*" : topic.name,
      partition,
      ttlMs: change.ttlMs,
      maxBytes: change.maxBytes,
    };
    const what = `retention ${level} ${JSON.stringify(change)}`;
    this.#ask(node, what, node.broker.controls.setRetention(request), (result) => {
      shadow.controls.delete(control);
      if (!result.ok) return claim(!topic.isAlive, `${what}: ${result.error.code}`);
      if (topic.isAlive || isAll) shadow.setRule(level, change);
    });
  }

  #drawLimits(): { maxRecords: number; maxBytes: number } {
    return {
      maxRecords: 1 + this.#prng.below(this.#pick([5, 200, 1000])),
      maxBytes: 1 + this.#prng.below(this.#pick([100, 20_000, 400_000])),
    };
  }

  /** Draws a read of a partition; undefined if it has no records. */
  #drawRead({ broker }: Node, topic: ShadowTopic, partition: number): Read | undefined {
    const { startOffset, nextOffset } = broker.records.range(topic.id, partition);
    if (startOffset >= nextOffset) return undefined;
    const offset = startOffset + this.#prng.below(nextOffset - startOffset);
    return { topic, topicId: topic.id, partition, offset, ...this.#drawLimits() };
  }

  #read(node: Node, topic: ShadowTopic): void {
    const read = this.#drawRead(node, topic, this.#prng.below(topic.partitions.length));
    if (read === undefined) return;
    this.#world.trace.event("ask", nameOf(read));
    const found = node.broker.records.read(read);
    if (found instanceof Promise) this.#world.later(node, found, (one) => this.#judge(read, one));
    else this.#judge(read, found);
  }

  /** Reads some or all partitions of all topics in one pass. */
  #readSet(node: Node): void {
    const share = this.#pick([0.3, 1]);
    const reads = [...this.#shadow.topics.values()].flatMap((topic) =>
      topic.partitions.flatMap(
        (_, partition) =>
          (this.#prng.chance(share) && this.#drawRead(node, topic, partition)) || [],
      ),
    );
    if (reads.length === 0) return;
    this.#world.trace.event("ask", `read a set of ${reads.length}`);
    const judge = ({ batches }: RecordSet): void => {
      claim(batches.some(Boolean), "A read of a set gets on with no partition");
      for (const [i, read] of reads.entries()) {
        const batch = batches[i];
        if (batch instanceof DamagedRecords) throw batch;
        if (batch !== undefined) this.#judge(read, batch);
      }
    };
    const set = node.broker.records.readSet(reads, this.#drawLimits());
    if (set instanceof Promise) this.#world.later(node, set, judge);
    else judge(set);
  }

  #judge(read: Read, found: RecordBatch): void {
    const { topic, partition, offset } = read;
    const what = nameOf(read);
    const records = recordsOf(found.slices, offset);
    this.#world.trace.event("answer", `${what}: ${records.length}`);
    const isGone = offset < found.startOffset || !topic.isAlive || topic.isBeingDeleted;
    claim(records.length > 0 || isGone, `${what} found nothing before ${found.nextOffset}`);
    for (const record of records) {
      const stored = this.#shadow.partition(topic.id, partition).records[record.offset];
      claim(
        stored !== undefined && isRecordOf(record, stored.write, stored.index),
        `${what} gave at ${record.offset} not what write ${stored?.write.id} put there`,
      );
    }
  }
}

type Read = RecordRead & { readonly topic: ShadowTopic };

const nameOf = ({ topicId, partition, offset }: Read): string =>
  `read ${topicId}/${partition} from ${offset}`;

/** Converts a simulated client's write to a produce request for the broker. */
function requestOf(write: Write): Parameters<Node["broker"]["produce"]>[1] {
  const { topicId, asked, key, headers, expectedOffset, values } = write;
  const [first = new Uint8Array(0)] = values;
  const request = {
    topicId,
    ack: "configured" as const,
    partition: asked,
    key,
    idempotencyKey:
      write.idempotencyKey === undefined ? undefined : encodeText(write.idempotencyKey),
    expectedOffset,
    headers,
    count: values.length,
  };
  if (values.length === 1) return { ...request, body: first, ranges: undefined };
  const ranges = new Int32Array(2 * values.length + 2);
  let at = 0;
  const body = new Uint8Array(values.reduce((sum, value) => sum + value.length + 1, 0)).fill(10);
  for (const [i, value] of values.entries()) {
    body.set(value, at);
    ranges[2 * i] = at;
    ranges[2 * i + 1] = at + value.length;
    at += value.length + 1;
  }
  return { ...request, body, ranges };
}
