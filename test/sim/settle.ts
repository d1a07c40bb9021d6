// Checks what a simulated node must contain after a restart: all acknowledged writes, and a prefix of the unanswered writes,
// each of them complete. Updates the simulation's model only if everything is correct.

import { encodeText, sameBytes } from "../../src/base/lib/codecs/bytes.ts";
import { RecordCursor, type RecordSlice } from "../../src/base/model/record.ts";
import type { Node } from "./node.ts";
import { claim, type Shadow, type ShadowRule, type ShadowTopic, type Write } from "./shadow.ts";

interface ReadRecord {
  readonly offset: number;
  readonly value: Uint8Array;
  readonly key: Uint8Array | undefined;
  readonly headers: Uint8Array | undefined;
}

/** Reads all records in an offset range of a partition, running the simulation until the reply arrives. */
export type ReadRange = (
  topicId: number,
  partition: number,
  offset: number,
) => readonly ReadRecord[];

/** Decodes the records that a read returned, from `offset` on, and checks that their offsets have no gaps. */
export function recordsOf(slices: readonly RecordSlice[], offset: number): ReadRecord[] {
  const records: ReadRecord[] = [];
  const cursor = new RecordCursor();
  const part = (slice: RecordSlice, start: number, end: number): Uint8Array | undefined =>
    start < 0 ? undefined : slice.bytes.slice(start, end);
  let expected = offset;
  for (const slice of slices) {
    claim(
      slice.baseOffset <= expected && slice.baseOffset + slice.count > expected,
      `A slice from ${slice.baseOffset} of ${slice.count} does not go on at ${expected}`,
    );
    cursor.reset(slice.bytes, slice.start, slice.end);
    for (let at = slice.baseOffset; at < slice.baseOffset + slice.count; at++) {
      claim(cursor.next(), `The record at ${at} is broken`);
      if (at < expected) continue;
      records.push({
        offset: at,
        value: slice.bytes.slice(cursor.valueStart, cursor.valueEnd),
        key: part(slice, cursor.keyStart, cursor.keyEnd),
        headers: part(slice, cursor.headersStart, cursor.headersEnd),
      });
    }
    claim(!cursor.next(), `The slice from ${slice.baseOffset} has more in it`);
    expected = slice.baseOffset + slice.count;
  }
  return records;
}

const isSame = (left: Uint8Array | undefined, right: Uint8Array | undefined): boolean =>
  left === undefined || right === undefined
    ? left === right
    : sameBytes(left, 0, left.length, right);

/** Whether a record that was read equals record number `index` of a produce request. */
export function isRecordOf(record: ReadRecord, write: Write, index: number): boolean {
  return (
    isSame(record.value, write.values[index]) &&
    isSame(record.key, write.key) &&
    isSame(record.headers, write.headers)
  );
}

/** Compares a recovered node with the simulation's model, and adds the unanswered writes that survived to the model. */
export function settle(node: Node, shadow: Shadow, read: ReadRange): void {
  const { state } = node.replica;
  claim(
    node.replica.appliedIndex > shadow.acknowledgedIndex,
    `The log ends at ${node.replica.appliedIndex}, but ${shadow.acknowledgedIndex} was acknowledged`,
  );
  settleTopics(node, shadow);
  const kept: { readonly write: Write; readonly partition: number; readonly offset: number }[] = [];
  for (const topic of shadow.topics.values()) {
    if (topic.isAlive)
      for (let i = 0; i < topic.partitions.length; i++)
        kept.push(...settlePartition(node, shadow, topic, i, read));
  }
  settlePrefix(
    shadow,
    kept.map(({ write }) => write),
  );
  // Sort the surviving writes, because the model numbers idempotency keys in the order of their log entries.
  kept.sort((left, right) => left.write.id - right.write.id);
  const before = new Set(kept.map(({ write }) => write.id));
  for (const { write, partition, offset } of kept) shadow.store(write, partition, offset);
  for (const write of shadow.writes) {
    if (write.fate !== "unknown" || before.has(write.id)) continue;
    write.fate = "absent";
    // For a deleted topic, it is unknown whether the node still stores the last idempotency keys.
    const isGone = !shadow.topics.get(write.topicId)?.isAlive;
    if (isGone && write.idempotencyKey !== undefined) shadow.keyedCount += 1;
  }
  settleRules(node, shadow);
  settleKeys(node, shadow);
  shadow.acknowledgedIndex = node.replica.appliedIndex;
  claim(state.hasSettings, "A node that is ready has settings");
}

function settleTopics(node: Node, shadow: Shadow): void {
  const found = [...node.replica.state.topics()];
  for (const topic of shadow.topics.values()) {
    if (!topic.isAlive) {
      claim(!found.some(({ id }) => id === topic.id), `The deleted topic ${topic.name} is back`);
      continue;
    }
    const isThere = found.some(({ id }) => id === topic.id);
    claim(isThere || topic.isBeingDeleted, `Topic ${topic.name} (${topic.id}) is gone`);
    if (!isThere) topic.isAlive = false;
    topic.isBeingDeleted = false;
  }
  for (const { id, name, partitions, rule } of found) {
    const known = shadow.topics.get(id);
    // Requests that got no reply before the crash may have created the topic or added partitions.
    const asked = [...shadow.controls].filter(
      (control) => control.kind === "create" && control.name === name,
    );
    const isAsked = asked.some(
      (control) => control.kind === "create" && control.partitions === partitions,
    );
    if (known === undefined) {
      claim(isAsked, `Nobody asked for topic ${name} with ${partitions} partitions`);
      shadow.created(id, name, partitions);
      shadow.setRule(`${id}`, rule);
      continue;
    }
    claim(
      known.name === name &&
        (known.partitions.length === partitions ||
          (isAsked && known.partitions.length < partitions)),
      `Topic ${id} is now ${name} with ${partitions} partitions`,
    );
    shadow.grown(id, partitions);
  }
}

function settlePartition(
  node: Node,
  shadow: Shadow,
  topic: ShadowTopic,
  partition: number,
  read: ReadRange,
): { write: Write; partition: number; offset: number }[] {
  const where = `${topic.name} (${topic.id}) partition ${partition}`;
  const live = node.replica.state.byId(topic.id);
  const known = shadow.partition(topic.id, partition);
  const floor = live?.startOffset[partition] ?? -1;
  const next = live?.nextOffset[partition] ?? -1;
  claim(
    floor >= known.floor && floor <= next,
    `The floor of ${where} is ${floor} of ${known.floor}`,
  );
  claim(next >= known.records.length, `${where} ends at ${next} of ${known.records.length}`);
  claim(
    floor <= known.records.length,
    `The floor of ${where} is ${floor}, past what was acknowledged: ${known.records.length}`,
  );
  const records = floor < next ? read(topic.id, partition, floor) : [];
  claim(records.length === next - floor, `${where} gave ${records.length} of ${next - floor}`);
  const kept: { write: Write; partition: number; offset: number }[] = [];
  for (let i = 0; i < records.length; ) {
    const record = records[i] as ReadRecord;
    const stored = known.records[record.offset];
    if (stored !== undefined) {
      claim(
        isRecordOf(record, stored.write, stored.index),
        `${where} has other bytes at ${record.offset} than write ${stored.write.id} put there`,
      );
      i += 1;
      continue;
    }
    const id = record.value.length < 8 ? 0 : new DataView(record.value.buffer).getUint32(0, true);
    const write = shadow.writes.find(
      (candidate) =>
        candidate.contentId === id &&
        candidate.fate === "unknown" &&
        // Offsets follow the order of the requests, so a record cannot come from an earlier request than the record before
        // it. Such a request may have the same content, because retries repeat it.
        candidate.id > (kept.at(-1)?.write.id ?? 0) &&
        candidate.topicId === topic.id &&
        (candidate.asked < 0 || candidate.asked === partition) &&
        (candidate.expectedOffset < 0 || candidate.expectedOffset === record.offset) &&
        !kept.some((other) => other.write === candidate),
    );
    claim(
      write !== undefined,
      `${where} has at ${record.offset} what nobody waits for: content ${id}, which is ${shadow.writes[id - 1]?.fate}`,
    );
    // The earlier writes to this partition that survived the crash and have the same idempotency key.
    const owners = kept
      .map((other) => other.write)
      .filter(
        ({ idempotencyKey }) =>
          idempotencyKey !== undefined && idempotencyKey === write.idempotencyKey,
      )
      .concat(shadow.owners(write));
    claim(
      owners.every((owner) => shadow.mayHaveExpired(owner, -1, write.sentMs)),
      `${where} has a second record at ${record.offset} for key ${write.idempotencyKey} of write ${owners[0]?.id}`,
    );
    for (let index = 0; index < write.values.length; index++) {
      const part = records[i + index];
      claim(
        part !== undefined && isRecordOf(part, write, index),
        `${where} has write ${id} in part, from ${record.offset}: record ${index} of ${write.values.length} differs`,
      );
    }
    kept.push({ write, partition, offset: record.offset });
    i += write.values.length;
  }
  settleGroups(node, topic, partition);
  return kept;
}

function settleGroups(node: Node, topic: ShadowTopic, partition: number): void {
  for (const [key, group] of topic.groups) {
    const [at = "", name = ""] = key.split("/");
    if (Number(at) !== partition) continue;
    const committed = node.replica.state.groups.get(topic.id, partition, encodeText(name));
    claim(
      committed === group.committed ||
        (committed > group.committed && group.attempted.has(committed)),
      `Group ${name} of ${topic.name}/${partition} stands at ${committed}, acknowledged was ${group.committed}`,
    );
    group.committed = committed;
  }
}

/** Checks that the unanswered writes that survived a crash form a prefix: all up to some point in the log, and none after it. */
function settlePrefix(shadow: Shadow, kept: readonly Write[]): void {
  const last = Math.max(0, ...kept.map(({ id }) => id));
  for (const write of shadow.writes) {
    const isPlain = write.idempotencyKey === undefined && write.expectedOffset < 0;
    if (write.fate !== "unknown" || write.id >= last || !isPlain) continue;
    const isGone = !shadow.topics.get(write.topicId)?.isAlive;
    claim(
      isGone || kept.includes(write),
      `Write ${last} is in the log and write ${write.id} before it is not`,
    );
  }
}

function settleRules(node: Node, shadow: Shadow): void {
  const candidates = [new Map(shadow.rules)];
  for (const control of shadow.controls) {
    if (control.kind !== "rule") continue;
    const next = new Map(candidates.at(-1));
    const before = next.get(control.level) ?? { ttlMs: 0, maxBytes: 0 };
    candidates.push(next.set(control.level, { ...before, ...control.change }));
  }
  shadow.controls.clear();
  const fits = candidates.find((rules) => {
    const present = new Map(shadow.rules);
    replace(shadow.rules, rules);
    const isRight = hasRules(node, shadow);
    if (!isRight) replace(shadow.rules, present);
    return isRight;
  });
  claim(fits !== undefined, "The retention rules are none that were ever set");
}

function replace<K, V>(into: Map<K, V>, from: ReadonlyMap<K, V>): void {
  into.clear();
  for (const [key, value] of from) into.set(key, value);
}

/** Whether all retention rules of the node equal those of the simulation's model. */
export function hasRules(node: Node, shadow: Shadow): boolean {
  const { state } = node.replica;
  const isRule = (rule: ShadowRule, wanted: ShadowRule | undefined): boolean =>
    rule.ttlMs === (wanted?.ttlMs ?? 0) && rule.maxBytes === (wanted?.maxBytes ?? 0);
  if (!isRule(state.ruleAt(undefined, undefined), shadow.rules.get("*"))) return false;
  for (const topic of state.topics()) {
    if (!isRule(state.ruleAt(topic, undefined), shadow.rules.get(`${topic.id}`))) return false;
    for (let partition = 0; partition < topic.partitions; partition++) {
      const set = shadow.rules.get(`${topic.id}/${partition}`);
      if (!isRule(state.ruleAt(topic, partition), set)) return false;
      if (!isRule(state.ruleOf(topic, partition), shadow.ruleOf(topic.id, partition))) return false;
    }
  }
  return true;
}

/** Checks that the node still knows every idempotency key that cannot have expired, and no key of a lost write. */
function settleKeys(node: Node, shadow: Shadow): void {
  const found = {
    topicId: 0,
    partition: 0,
    count: 0,
    firstOffset: 0,
    timestampMs: 0,
    fingerprintLow: 0,
    fingerprintHigh: 0,
    detail: new Uint8Array(0),
  };
  for (const write of shadow.writes) {
    // Deleting a topic deletes its records, but not its idempotency keys.
    if (write.idempotencyKey === undefined || !shadow.topics.get(write.topicId)?.isAlive) continue;
    const key = encodeText(write.idempotencyKey);
    const { keys } = node.replica.state;
    if (write.asked >= 0 && shadow.owners(write).length === 0) {
      const isFound = keys.find(write.topicId, key, found, write.asked);
      claim(!isFound, `Key ${write.idempotencyKey} stands for a write that is not there`);
    }
    for (const owner of shadow.owners(write)) {
      if (!keys.find(write.topicId, key, found, owner.partition)) {
        const isOver =
          shadow.mayHaveExpired(owner, node.startNumber, Number.MAX_SAFE_INTEGER) ||
          shadow.keyedCount - owner.keyedOrdinal >= node.settings.idempotencyKeysMax / 3;
        claim(isOver, `Key ${write.idempotencyKey} of write ${owner.id} is forgotten`);
        continue;
      }
      // An idempotency key that may have expired can exist twice, until adding the next key evicts the older copy.
      claim(
        found.firstOffset === owner.firstOffset ||
          shadow.mayHaveExpired(owner, node.startNumber, Number.MAX_SAFE_INTEGER),
        `Key ${write.idempotencyKey} stands for ${found.partition}/${found.firstOffset}, not for ${owner.partition}/${owner.firstOffset}`,
      );
    }
  }
}
