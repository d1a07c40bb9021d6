// Simulated clients of a compacted topic, with tombstones, and the checks of what the nodes keep of it.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { succeed } from "../../../src/base/lib/result.ts";
import { emptyEncodedBatch, emptyRequest } from "../../../src/base/model/produce.ts";
import { RecordCursor, traitsOf } from "../../../src/base/model/record.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client } from "./clients.ts";
import { drawCodec, recordOf } from "./codecs.ts";
import { COMPACTED, type KeyedRecord, keyedRecordAt } from "./compacted-ledger.ts";
import type { ClusterNode } from "./node.ts";
import { withHistory } from "./packs.ts";
import type { ClusterPlan } from "./plan.ts";
import { isAborted, stableEndOf } from "./readable.ts";
import type { ClusterWorld } from "./world.ts";

const PARTITIONS = 2;
const POLICIES = ["compact", "compact,delete", "compact,delete", "delete"];

/** Changes a plan so that passes are frequent, and often need several windows. */
export function withCompaction(drawn: ClusterPlan, prng: Prng): ClusterPlan {
  const plan = withHistory(drawn, prng);
  const pick = (values: readonly number[]): number => values[prng.below(values.length)] as number;
  return {
    ...plan,
    tuning: {
      ...plan.tuning,
      replica: {
        ...plan.tuning.replica,
        marksIntervalMs: pick([10, 100]),
        rangesPerCycleMin: 1,
        rangesReleasedMax: 2,
      },
    },
    limits: {
      ...plan.limits,
      keyMapBytes: pick([400, 1000, 20_000]),
      keyPieceBytes: pick([100, 2000, 50_000]),
      keyCheckMs: pick([10, 100]),
      keyPrepareMs: pick([500, 5000]),
    },
  };
}

/** Writes and reads the compacted topic. */
export class CompactedCalls {
  /** Number of offsets that reads have found empty. */
  holes = 0;
  /** Number of acknowledged changes of the policy. */
  policies = 0;
  /** Whether a replay has found that tombstones may be removed. */
  hasPurged = false;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #keys: number;
  #writes = 0;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#keys = 3 + prng.below(30);
  }

  /** Starts a request that creates the topic or writes to it. Sometimes also checks a node, or asks it for a pass. */
  begin(client: Client): void {
    const { clients, ledger, nodes } = this.#world;
    const prng = this.#prng;
    const topicId = ledger.compacted.id;
    if (topicId === undefined) {
      const settings = {
        "cleanup.policy": "compact",
        "segment.ms": `${1 + prng.below(500)}`,
        "delete.retention.ms": `${prng.below(200)}`,
        "min.compaction.lag.ms": prng.chance(0.2) ? "300" : "0",
      };
      clients.ask(client, {
        what: `create ${COMPACTED}`,
        isRepeatable: true,
        ask: (node) =>
          node.broker?.createTopic({
            name: COMPACTED,
            partitions: PARTITIONS,
            settings: new Map(Object.entries(settings)),
          }),
      });
      return;
    }
    if (this.#world.plan.changesPolicy && prng.chance(0.06)) {
      this.#changePolicy(client);
      return;
    }
    const node = nodes[prng.below(nodes.length)] as ClusterNode;
    if (node.replica?.isReady === true && !node.isPaused)
      this.#world.guard(node, () => {
        if (prng.chance(0.02)) node.broker?.compact();
        if (prng.chance(0.3))
          this.#world.later(node, this.#replay(node, prng.below(PARTITIONS)), () => undefined);
      });
    this.#write(client, topicId);
  }

  #changePolicy(client: Client): void {
    const pick = (values: readonly string[]) => values[this.#prng.below(values.length)];
    const changes = new Map([
      ["cleanup.policy", pick(POLICIES)],
      ["retention.ms", pick(["-1", "-1", "1500"])],
      ["retention.bytes", pick(["-1", "500", "3000"])],
    ]);
    this.#world.clients.ask(client, {
      what: `configure ${COMPACTED} ${[...changes.values()].join(" ")}`,
      isRepeatable: true,
      ask: ({ broker }) =>
        broker?.topicChanges.configure([{ name: COMPACTED, changesOf: () => succeed(changes) }]),
      judge: ([outcome]) => {
        if (outcome?.ok === true) this.policies += 1;
      },
    });
  }

  #write(client: Client, topicId: number): void {
    const { batches, clients, ledger } = this.#world;
    const prng = this.#prng;
    const partition = prng.below(PARTITIONS);
    // The keys in use move on, so that old ones keep their last record.
    const key = `k${prng.below(this.#keys) + (++this.#writes >> 3)}`;
    const value = prng.chance(0.3) ? null : `${this.#writes}`.padEnd(prng.below(300), ".");
    const count = value === null || value.length < 2 || prng.chance(0.7) ? 1 : 2;
    const what = `update ${this.#writes} of ${key} in ${topicId}/${partition}`;
    const plain = {
      ...emptyRequest(),
      topicId,
      partition,
      ack: "majority" as const,
      key: encodeText(key),
      traits: traitsOf(value === null, false, -1),
      body: encodeText(value ?? ""),
      ranges: count === 1 ? undefined : Int32Array.of(0, 1, 0, value?.length ?? 0),
      count,
    };
    const codec = drawCodec(this.#world);
    const encoded = (text: string | null): Uint8Array =>
      recordOf(plain.key, undefined, text === null ? null : encodeText(text), codec);
    const body = Buffer.concat([value?.slice(0, 1) ?? null, value].slice(-count).map(encoded));
    const request =
      codec === 0
        ? plain
        : { ...plain, body, ranges: undefined, traits: undefined, isEncoded: true };
    // A batch whose keys no later record replaces stays whole through compaction.
    const isUnique = batches.prng.chance(0.2);
    const sent = Array.from({ length: batches.drawCount() }, (_, place) => ({
      key: `k${isUnique ? 10_000 + this.#writes * 20 + place : batches.prng.below(this.#keys) + (this.#writes >> 3)}`,
      value: batches.prng.chance(0.2) ? null : `${this.#writes}/${place}`,
    }));
    const batch =
      sent.length > 0
        ? { ...emptyEncodedBatch(), topicId, partition, ...batches.encode(sent, codec) }
        : undefined;
    clients.start(client, {
      what,
      isRepeatable: false,
      end: () => undefined,
      send: (node, attempt, call) =>
        clients.keys.hand(
          { what, client, call, attempt, node },
          (waiter) =>
            node.broker?.topic(COMPACTED) === undefined
              ? { code: "topic_not_found" }
              : batch === undefined
                ? node.broker.produce(waiter, request)
                : node.broker.encoded.produce(waiter, batch),
          ({ firstOffset }) => {
            claim(
              batch === undefined
                ? ledger.compacted.has(partition, firstOffset + count - 1, [{ key, value }], codec)
                : ledger.compacted.has(partition, firstOffset, sent, codec),
              `${what} is not at ${firstOffset}`,
            );
          },
          () => undefined,
        ),
    });
  }

  /** Reads a partition on a node and checks it. Returns its records by offset, or undefined if the node has stopped. */
  async #replay(
    node: ClusterNode,
    partition: number,
  ): Promise<Map<number, KeyedRecord> | undefined> {
    const { batches, ledger, members, plan } = this.#world;
    const { compacted } = ledger;
    const { broker } = node;
    const topicId = broker?.topic(COMPACTED)?.id;
    if (broker === undefined || topicId === undefined) return undefined;
    const where = `${topicId}/${partition} at ${node.id}`;
    // A node that was no member, or had other files, when the members were asked is not clean yet. It keeps its tombstones.
    const wasAsked = members.has(node) && !plan.faults.copy && !plan.faults.members;
    const purgedTo = wasAsked ? compacted.purgeTo(partition) : 0;
    this.hasPurged ||= compacted.purgeTo(partition) > 0;
    const end = broker.records.range(topicId, partition).nextOffset;
    const version = node.replica?.log.keys.version;
    const found = new Map<number, KeyedRecord>();
    const cursor = new RecordCursor();
    let floor = broker.records.range(topicId, partition).startOffset;
    for (let offset = floor; offset < end; ) {
      const request = {
        topicId,
        partition,
        offset,
        maxRecords: 1000,
        maxBytes: 1 << 18,
        ...batches.drawKeeping(),
      };
      const from = offset;
      const take = ({
        slices,
        startOffset,
      }: Awaited<ReturnType<typeof broker.records.read>>): void => {
        floor = Math.max(floor, startOffset);
        if (offset < floor) {
          offset = floor;
          return;
        }
        for (const slice of batches.open(request, slices, where)) {
          claim(slice.baseOffset <= offset, `${where} has a gap at ${offset}`);
          for (cursor.open(slice).skipTo(offset); cursor.next(); )
            found.set(cursor.offset, keyedRecordAt(cursor));
          offset = slice.baseOffset + slice.count;
          claim(cursor.offset + 1 === offset, `${where} is broken at ${offset}`);
        }
      };
      const reading = broker.records.read(request);
      if (reading instanceof Promise) await reading.then(take);
      else take(reading);
      if (node.broker !== broker) return undefined;
      // A node that is behind may have repaired a file from a peer that has deleted these records.
      if (offset === from && from < compacted.floor(partition)) return undefined;
      claim(offset > from, `${where} ends at ${from} of ${end}`);
    }
    const records = compacted.recordsOf(partition);
    claim(floor <= compacted.floor(partition), `${where} begins at ${floor}`);
    const stable = records.slice(0, stableEndOf(records));
    claim(end <= stable.length, `${where} ends at ${end}, behind an open transaction`);
    const last = new Map(
      stable.flatMap((record, at) => (isAborted(record) ? [] : [[record.key, at]])),
    );
    const lastShown = stable.findLastIndex((record) => !isAborted(record));
    for (const [offset, { key, value, codec }] of records.slice(0, end).entries()) {
      if (offset < floor) continue;
      const read = found.get(offset);
      if (isAborted(records[offset])) {
        claim(read === undefined, `${where} shows ${offset}, which is aborted`);
        continue;
      }
      const lastOffset = last.get(key) ?? -1;
      if (read === undefined) {
        const isPurged =
          value === null && offset < Math.min(compacted.purgeTo(partition), lastShown);
        claim(lastOffset > offset || isPurged, `${where} has lost ${key} at ${offset}`);
        this.holes += 1;
        continue;
      }
      claim(
        read.key === key && read.value === value && read.codec === codec,
        `${where} has another record at ${offset}`,
      );
      if (offset === lastOffset || records[lastOffset]?.value !== null) continue;
      claim(
        lastOffset >= purgedTo,
        `${where} still has ${key} at ${offset}, and its tombstone may be gone`,
      );
      const isGone = lastOffset < end && !found.has(lastOffset);
      claim(
        !isGone || node.replica?.log.keys.version !== version,
        `${where} has ${key} at ${offset} without its tombstone`,
      );
    }
    return found;
  }

  /**
   * Whether every member has nothing but the last values, and a partition's last record. Checks that a replay gives exactly
   * those values in any case. Asks the nodes that have more for a pass.
   */
  isDone(): boolean {
    const { ledger, members } = this.#world;
    if (ledger.compacted.id === undefined) return true;
    let isDone = true;
    for (const node of this.#world.nodes.filter((one) => members.has(one)))
      for (let partition = 0; partition < PARTITIONS; partition++) {
        const records = ledger.compacted.recordsOf(partition);
        const { length } = records;
        const floor = ledger.compacted.floor(partition);
        const { replica } = node;
        const version = replica?.log.keys.version;
        const isCurrent = replica?.isReady === true && replica.appliedIndex === ledger.lastIndex;
        const found = isCurrent ? this.#world.wait(node, this.#replay(node, partition)) : undefined;
        if (
          found === undefined ||
          records.length !== length ||
          ledger.compacted.floor(partition) !== floor ||
          replica?.log.keys.version !== version
        ) {
          isDone = false;
          continue;
        }
        const shown = records.slice(floor).filter((record) => !isAborted(record));
        const values = valuesOf(shown);
        claim(
          Bun.deepEquals(valuesOf(found.values()), values),
          `A replay of partition ${partition} at ${node.id} gives other values than were written`,
        );
        const endsWithTombstone = shown.at(-1)?.value === null;
        if (!ledger.compacted.isCompacted || found.size === values.size + Number(endsWithTombstone))
          continue;
        isDone = false;
        this.#world.guard(node, () => node.broker?.compact());
      }
    return isDone;
  }
}

/** The value of each key after these records. */
function valuesOf(records: Iterable<KeyedRecord>): Map<string, string> {
  const values = new Map<string, string>();
  for (const { key, value } of records)
    if (value === null) values.delete(key);
    else values.set(key, value);
  return values;
}
