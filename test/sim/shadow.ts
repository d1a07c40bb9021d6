// A model of a simulated node's expected state in plain maps and arrays: all acknowledged requests in order. The simulation compares the
// node with the model. After a crash, the simulation adds to the model the writes that survived without a reply.

import { encodeHeaders, recordSize } from "../../src/base/model/record.ts";

/** The error that a simulation throws when a node has violated a guarantee. */
export class Violation extends Error {
  override readonly name = "Violation";
}

/** Fails the simulation with `message` if `condition` is false. */
export function claim(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Violation(message);
}

/** A simulated client's produce request and its outcome. */
export interface Write {
  readonly id: number;
  /** The id that determines this write's record values: its own id, or that of the write that it retries. */
  readonly contentId: number;
  /** How often the node had started when the write was sent. */
  readonly startNumber: number;
  readonly topicId: number;
  /** Requested partition, or -1 to let the node choose. */
  readonly asked: number;
  readonly key: Uint8Array | undefined;
  readonly headers: Uint8Array | undefined;
  readonly idempotencyKey: string | undefined;
  readonly expectedOffset: number;
  readonly values: readonly Uint8Array[];
  readonly fingerprint: string;
  /** The earliest possible timestamp of the write's log entry. */
  readonly openedMs: number;
  /** Time at which the produce request was sent, which is the latest possible timestamp of its log entry. */
  readonly sentMs: number;
  /** Writes that held the same idempotency key when this write was sent. The key may expire before the reply arrives. */
  readonly ownersBefore: readonly Write[];
  fate: "pending" | "unknown" | "stored" | "absent" | "answered";
  partition: number;
  firstOffset: number;
  /** Sequence number of this write among all stored writes that have an idempotency key. */
  keyedOrdinal: number;
}

/** A record that the simulation's model expects in the node's log. */
export interface StoredRecord {
  readonly write: Write;
  readonly index: number;
}

/** Expected state of a partition. */
export interface ShadowPartition {
  readonly records: StoredRecord[];
  /** For each offset: the total size in bytes of the partition's records before that offset. */
  readonly bytesUpTo: number[];
  floor: number;
  /** Offsets up to which clients asked to delete records. */
  readonly floorsAsked: { upTo: number }[];
}

/** Expected state of a topic. */
export interface ShadowTopic {
  readonly id: number;
  readonly name: string;
  /** The topic's partitions. Their number never decreases. */
  readonly partitions: ShadowPartition[];
  /** The committed offsets of the topic's consumer groups, keyed by `partition/group`. */
  readonly groups: Map<string, { committed: number; readonly attempted: Set<number> }>;
  isAlive: boolean;
  /** Whether a client has asked to delete the topic, and the outcome is unknown. */
  isBeingDeleted: boolean;
}

/** Retention limits of the node, of a topic or of a partition. */
export interface ShadowRule {
  readonly ttlMs: number;
  readonly maxBytes: number;
}

/** A request to change topics or retention rules whose outcome is unknown. */
export type PendingControl =
  | {
      readonly kind: "create";
      readonly name: string;
      readonly partitions: number;
      readonly rule: ShadowRule;
    }
  | { readonly kind: "rule"; readonly level: string; readonly change: Partial<ShadowRule> };

const NO_RULE: ShadowRule = { ttlMs: 0, maxBytes: 0 };

/** The model of the state that the simulated node is expected to have. */
export class Shadow {
  readonly topics = new Map<number, ShadowTopic>();
  readonly writes: Write[] = [];
  /** The stored writes of each idempotency key, keyed by `topic key`: at most one per partition, oldest first. */
  readonly keys = new Map<string, readonly Write[]>();
  /** The expected retention rules, keyed by `*` (the whole node), `topic` or `topic/partition`. */
  readonly rules = new Map<string, ShadowRule>();
  readonly controls = new Set<PendingControl>();
  /** Requested offset commits, keyed by `topic name/partition/group`. The name stays the same if a topic is deleted and created again. */
  readonly #attempts = new Map<string, Set<number>>();
  /** Unanswered requests to delete records, by `topic name/partition`: a recreated topic keeps its name, but not its id. */
  readonly #floorsAsked = new Map<string, Set<{ upTo: number }>>();
  keyedCount = 0;
  /** The highest log index that the node has acknowledged to a client. */
  acknowledgedIndex = 0;
  /** The smallest TTL and the smallest maximum number of idempotency keys with which the simulated node is ever started. */
  ttlMsMin = Number.MAX_SAFE_INTEGER;
  keysMaxMin = Number.MAX_SAFE_INTEGER;
  /** Whether retention may have deleted records of this simulated topic. */
  mayRetain = false;
  /** Whether the simulated wall clock may have jumped at a restart of the node. */
  clockJumps = false;

  /** Finds a topic that has not been deleted, by name. */
  byName(name: string): ShadowTopic | undefined {
    return [...this.topics.values()].find((topic) => topic.isAlive && topic.name === name);
  }

  attemptsOf(key: string): Set<number> {
    const found = this.#attempts.get(key) ?? new Set<number>();
    this.#attempts.set(key, found);
    return found;
  }

  floorsAskedOf(key: string): Set<{ upTo: number }> {
    const found = this.#floorsAsked.get(key) ?? new Set<{ upTo: number }>();
    this.#floorsAsked.set(key, found);
    return found;
  }

  /** Adds a newly created topic to the model. */
  created(id: number, name: string, partitions: number): ShadowTopic {
    claim(!this.topics.has(id), `Topic id ${id} was given twice`);
    claim(
      [...this.topics.keys()].every((known) => known < id),
      `Topic id ${id} goes back`,
    );
    claim(this.byName(name) === undefined, `Topic ${name} was created while it existed`);
    const topic: ShadowTopic = {
      id,
      name,
      partitions: [],
      groups: new Map(),
      isAlive: true,
      isBeingDeleted: false,
    };
    this.topics.set(id, topic);
    this.grown(id, partitions);
    return topic;
  }

  /** Grows a topic in the model to `partitions` partitions. */
  grown(id: number, partitions: number): void {
    const topic = this.topics.get(id);
    claim(topic !== undefined, `Topic ${id} was never made`);
    for (let i = topic.partitions.length; i < partitions; i++)
      topic.partitions.push({
        records: [],
        bytesUpTo: [0],
        floor: 0,
        floorsAsked: [...this.floorsAskedOf(`${topic.name}/${i}`)],
      });
  }

  partition(topicId: number, partition: number): ShadowPartition {
    const found = this.topics.get(topicId)?.partitions[partition];
    claim(found !== undefined, `Partition ${partition} of topic ${topicId} was never made`);
    return found;
  }

  /** Earlier writes with the same idempotency key that `write` may duplicate: in the requested partition, or in any partition. */
  owners(write: Write): readonly Write[] {
    if (write.idempotencyKey === undefined) return [];
    const owners = this.keys.get(`${write.topicId} ${write.idempotencyKey}`) ?? [];
    return owners.filter(({ partition }) => write.asked < 0 || write.asked === partition);
  }

  /** Whether the node may have expired or evicted the idempotency key of the write `owner`. */
  mayHaveExpired(owner: Write, startNumber: number, now: number): boolean {
    // The node rewrites the idempotency keys of rarely written topics to keep them, which can evict other keys early.
    if (this.keyedCount - owner.keyedOrdinal >= this.keysMaxMin / 3) return true;
    if (this.ttlMsMin > 1e12) return false;
    return (
      (this.clockJumps && owner.startNumber !== startNumber) ||
      2 * (now - owner.openedMs) + 100 >= this.ttlMsMin
    );
  }

  /** Appends the records of a write to their partition in the model. */
  store(write: Write, partition: number, firstOffset: number): void {
    const { records, bytesUpTo } = this.partition(write.topicId, partition);
    claim(
      records.length === firstOffset,
      `Write ${write.id} got offset ${firstOffset} of topic ${write.topicId}/${partition}, whose next is ${records.length}`,
    );
    write.fate = "stored";
    write.partition = partition;
    write.firstOffset = firstOffset;
    for (const [index, value] of write.values.entries()) {
      records.push({ write, index });
      const size = recordSize(write.key?.length ?? -1, write.headers?.length ?? -1, value.length);
      bytesUpTo.push((bytesUpTo.at(-1) ?? 0) + size);
    }
    if (write.idempotencyKey === undefined) return;
    this.keyedCount += 1;
    write.keyedOrdinal = this.keyedCount;
    const name = `${write.topicId} ${write.idempotencyKey}`;
    const others = (this.keys.get(name) ?? []).filter((other) => other.partition !== partition);
    this.keys.set(name, [...others, write]);
  }

  /** A partition's effective retention rule. Each field comes from the most specific level that sets it: partition, topic or node. */
  ruleOf(topicId: number, partition: number): ShadowRule {
    const levels = [`${topicId}/${partition}`, `${topicId}`, "*"].map(
      (level) => this.rules.get(level) ?? NO_RULE,
    );
    return {
      ttlMs: levels.find((rule) => rule.ttlMs > 0)?.ttlMs ?? 0,
      maxBytes: levels.find((rule) => rule.maxBytes > 0)?.maxBytes ?? 0,
    };
  }

  setRule(level: string, change: Partial<ShadowRule>): void {
    this.rules.set(level, { ...(this.rules.get(level) ?? NO_RULE), ...change });
  }
}

/**
 * Creates a record value that contains the id of its write. All other bytes are derived from that id.
 * @param noise The share of them that does not compress.
 */
export function contentOf(writeId: number, index: number, bytes: number, noise = 0): Uint8Array {
  const value = new Uint8Array(Math.max(8, bytes));
  const noiseEnd = Math.ceil(noise * value.length);
  let state = Math.imul(writeId, 0x9e_37_79_b1) + index;
  for (let i = 8; i < value.length; i++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) | 0;
    value[i] = i < noiseEnd ? state >>> 24 : writeId * 31 + index * 7 + i * 13;
  }
  new DataView(value.buffer).setUint32(0, writeId, true);
  new DataView(value.buffer).setUint32(4, index, true);
  return value;
}

/** The encoded record headers of a simulated write, which contain the write's id. */
export const headersOf = (writeId: number): Uint8Array =>
  encodeHeaders([["ce-id", String(writeId)]]);
