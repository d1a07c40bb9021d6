// Compares loading state files (snapshots and per-segment deltas) with applying every log entry. However the log is divided into
// segments and the deltas are merged, both must give the same state.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { PrintSum } from "../../../../src/base/lib/codecs/checksum.ts";
import {
  newRemembered,
  putCommand,
  putRemembered,
} from "../../../../src/base/model/command-codec.ts";
import {
  putGroupCommitted,
  putGroupDeleted,
  putGroupPositioned,
} from "../../../../src/base/model/group-commands.ts";
import { KEYED_TABLE } from "../../../../src/base/model/keyed-commands.ts";
import { KvState } from "../../../../src/engine/kv/mod.ts";
import { Applier } from "../../../../src/engine/replica/entries/apply.ts";
import { TopicsState } from "../../../../src/engine/topics/mod.ts";
import { DerivedLog } from "../../../support/log/derived-log.ts";
import type { EntryParts } from "../../../support/log/segment-builder.ts";
import { runs } from "../../../support/seeded.ts";

const KEYS = ["a", "b", "c", "d", "e", "f"];
const GROUPS = ["g", "h"];

/** A random operation, such as creating a topic. `Leader` turns it into a valid log entry. */
interface Step {
  readonly kind:
    | "create"
    | "delete"
    | "rule"
    | "floor"
    | "commit"
    | "leave"
    | "position"
    | "key"
    | "settings"
    | "keyed"
    | "chunk";
  readonly pick: number;
  readonly number: number;
  readonly elapsedMs: number;
  /** Whether this operation is the last one in its log segment. */
  readonly isLast: boolean;
}

const step: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom(
    "create",
    "delete",
    "rule",
    "floor",
    "commit",
    "leave",
    "commit",
    "leave",
    "position",
    "position",
    "key",
    "key",
    "key",
    "settings",
    "keyed",
    "keyed",
    "keyed",
    "chunk",
    "chunk",
  ),
  pick: fc.nat({ max: 1000 }),
  number: fc.nat({ max: 40 }),
  elapsedMs: fc.nat({ max: 30 }),
  isLast: fc.nat({ max: 5 }).map((draw) => draw === 0),
});

/** Turns random operations into valid log entries, as a leader does. */
class Leader {
  readonly #live: number[] = [];
  readonly #next = new Map<number, number>();
  #lastId = 0;
  #nowMs = 1000;
  #keys = 0;

  entry(step: Step): EntryParts {
    this.#nowMs += step.elapsedMs;
    const timestampMs = this.#nowMs;
    const topicId = this.#live[step.pick % Math.max(1, this.#live.length)] ?? 0;
    const partition = step.pick % 2;
    const { number } = step;
    const kind = topicId === 0 && step.kind !== "settings" ? "create" : step.kind;
    switch (kind) {
      case "create": {
        const id = ++this.#lastId;
        this.#live.push(id);
        const name = `topic-${id}`;
        return {
          timestampMs,
          commands: (writer) =>
            putCommand(writer, {
              kind: "topicCreated",
              topicId: id,
              partitions: 2,
              mode: 0,
              createdMs: timestampMs,
              name,
            }),
        };
      }
      case "delete":
        this.#live.splice(this.#live.indexOf(topicId), 1);
        return {
          timestampMs,
          commands: (writer) => putCommand(writer, { kind: "topicDeleted", topicId }),
        };
      case "rule":
        return {
          timestampMs,
          commands: (writer) =>
            putCommand(writer, {
              kind: "retentionSet",
              topicId: number % 3 === 0 ? 0 : topicId,
              partition: number % 3 === 1 ? partition : 0xff_ff,
              ttlMs: number,
              maxBytes: step.pick,
            }),
        };
      case "floor":
        return {
          timestampMs,
          commands: (writer) =>
            putCommand(writer, {
              kind: "floorRaised",
              topicId: number > 35 ? this.#lastId : topicId,
              partition,
              startOffset: number,
              bytesBelow: number * 7,
            }),
        };
      case "commit":
        return {
          timestampMs,
          commands: (writer) =>
            putGroupCommitted(
              writer,
              number > 35 ? this.#lastId : topicId,
              partition,
              number,
              encodeText(GROUPS[step.pick % GROUPS.length] ?? ""),
            ),
        };
      case "position":
        return {
          timestampMs,
          commands: (writer) => {
            const group = encodeText(GROUPS[step.pick % GROUPS.length] ?? "");
            const metadata = new Uint8Array(step.pick % 3).fill(200 + number);
            const note = { leaderEpoch: (number % 2) - 1, metadata };
            putGroupPositioned(writer, topicId, partition, number - 1, group, 1, note);
          },
        };
      case "leave":
        return {
          timestampMs,
          commands: (writer) => {
            const group = encodeText(GROUPS[step.pick % GROUPS.length] ?? "");
            putGroupDeleted(writer, topicId, partition, group);
          },
        };
      case "key":
        this.#keys += 1;
        return {
          timestampMs,
          commands: (writer) =>
            putRemembered(
              writer,
              {
                topicId,
                partition,
                count: 1,
                firstOffset: this.#keys,
                timestampMs,
                fingerprintLow: number,
                fingerprintHigh: 1,
                detail: new Uint8Array(0),
              },
              // Use each idempotency key only once, because duplicates do not matter for state files.
              encodeText(`${KEYS[step.pick % KEYS.length]}${this.#keys}`),
            ),
        };
      case "settings":
        return {
          timestampMs,
          commands: (writer) =>
            putCommand(writer, {
              kind: "settings",
              idempotencyTtlMs: 5 + number * 5,
              idempotencyKeysMax: 1 + (step.pick % 8),
            }),
        };
      case "keyed": {
        const isSetting = step.pick % 3 === 0;
        const place = {
          table: isSetting ? KEYED_TABLE.topicConfigured : KEYED_TABLE.brokerAdvertised,
          topicId: number > 35 ? this.#lastId : number > 25 ? 0 : topicId,
          partition: isSetting ? 0 : partition,
          key: encodeText(isSetting ? "" : "kk".slice(step.pick % 5)),
        };
        const value = encodeText(isSetting ? `{"segment.ms":"${number}"}` : "v".repeat(number));
        return {
          timestampMs,
          commands: (writer) =>
            putCommand(
              writer,
              number % 4 === 3
                ? { kind: "keyedRemoved", ...place }
                : { kind: "keyedSet", ...place, value },
            ),
        };
      }
      case "chunk": {
        const key = topicId * 256 + partition;
        const baseOffset = this.#next.get(key) ?? 0;
        const values = Array.from({ length: 1 + (number % 4) }, () => new Uint8Array(number));
        this.#next.set(key, baseOffset + values.length);
        return { timestampMs, chunks: [{ topicId, partition, baseOffset, values }] };
      }
    }
  }
}

/** Returns the complete state of all topics as plain data, so that two states can be compared. */
function summaryOf(state: TopicsState, topicIdMax: number, keys: number): unknown {
  const found = newRemembered();
  const keyed = new PrintSum();
  state.keyed.addTo(keyed);
  const sum = new PrintSum();
  const walk = state.groups.walk(sum);
  walk.step(Infinity);
  walk.end();
  return {
    keyed: [keyed.text(), state.keyed.memoryBytes],
    topicIdMax: Math.max(state.topicIdMax, topicIdMax),
    settings: [state.idempotencyTtlMs, state.idempotencyKeysMax],
    rule: state.ruleAt(undefined, undefined),
    topics: [...state.topics()].map((topic) => [
      topic.id,
      topic.name,
      topic.partitions,
      topic.createdMs,
      [...topic.startOffset],
      [...topic.nextOffset],
      [...topic.bytesTotal],
      [...topic.bytesBelow],
      topic.rule,
      topic.settingsText,
      [0, 1].map((partition) => state.ruleAt(topic, partition)),
      [...state.groups.of(topic.id)]
        .map(({ group, partition, committedOffset }) => {
          const { leaderEpoch, metadata } = state.groups.notes.get(
            topic.id,
            partition,
            encodeText(group),
          );
          return `${group} ${partition} ${committedOffset} ${leaderEpoch} ${metadata.toHex()}`;
        })
        .sort(),
    ]),
    noteBytes: state.groups.notes.bytes,
    hash: sum.text(),
    keys: Array.from({ length: keys }, (_, i) =>
      KEYS.map((name) =>
        [...state.topics()].map(({ id }) =>
          state.keys.find(id, encodeText(`${name}${i + 1}`), found) ? { ...found } : 0,
        ),
      ),
    ),
    size: state.keys.size,
  };
}

const loaded = (log: DerivedLog, keys: number): unknown => {
  const { state, topicIdMax } = log.loadTopics();
  return summaryOf(state, topicIdMax, keys);
};

test("loading deltas and merged bases returns the same state as applying all entries", () => {
  fc.assert(
    fc.property(
      fc.array(step, { minLength: 1, maxLength: 80, size: "max" }),
      fc.array(fc.integer({ min: 1, max: 3 }), { maxLength: 12 }),
      (steps, merges) => {
        const log = new DerivedLog();
        const leader = new Leader();
        const applied = new TopicsState();
        const applier = new Applier(applied, new KvState(), 0);
        const first: Step = { kind: "settings", pick: 7, number: 40, elapsedMs: 0, isLast: false };
        for (const step of [first, ...steps]) {
          log.segment.write([leader.entry(step)]);
          if (step.isLast) log.endSegment(applier);
        }
        log.endSegment(applier);
        const wanted = summaryOf(applied, 0, steps.length);
        expect(loaded(log, steps.length)).toEqual(wanted);

        for (const count of merges) {
          if (!log.merge(count)) break;
          expect(loaded(log, steps.length)).toEqual(wanted);
        }
      },
    ),
    { numRuns: runs(150) },
  );
});
