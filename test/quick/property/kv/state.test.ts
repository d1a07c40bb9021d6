// Compares the key-value store with a simple model after random puts, deletions and background work. The store is either built
// by applying log entries or loaded from state files.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { decodeText, encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { PrintSum } from "../../../../src/base/lib/codecs/checksum.ts";
import { putCommand } from "../../../../src/base/model/command-codec.ts";
import { putKvDeleted, putKvPut } from "../../../../src/base/model/kv-codec.ts";
import { isKvCommand, KvHash, KvState } from "../../../../src/engine/kv/mod.ts";
import { StateFileReader } from "../../../../src/engine/log/state/state-file.ts";
import { Applier } from "../../../../src/engine/replica/entries/apply.ts";
import { TopicsState } from "../../../../src/engine/topics/mod.ts";
import { DerivedLog } from "../../../support/log/derived-log.ts";
import type { EntryParts } from "../../../support/log/segment-builder.ts";
import { runs } from "../../../support/seeded.ts";

/** A log file size that is large enough for all operations of one test run. */
const FILE_BYTES = 1 << 20;

interface Step {
  readonly kind: "put" | "delete" | "floor" | "sweep";
  readonly namespace: number;
  readonly key: string;
  readonly size: number;
  readonly ttlMs: number;
  readonly isLast: boolean;
}

const step: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom("put", "put", "put", "put", "delete", "delete", "floor", "sweep"),
  namespace: fc.integer({ min: 1, max: 2 }),
  key: fc.string({ minLength: 1, maxLength: 3, unit: fc.constantFrom("a", "b", "/", "é") }),
  size: fc.constantFrom(0, 1, 10, 40, 60, 200, 5000, 5000, 70_000),
  ttlMs: fc.constantFrom(0, 0, 5, 50),
  isLast: fc.nat({ max: 9 }).map((draw) => draw === 0),
});

/** The expected state of a key in the key-value store. */
interface TwinKey {
  cas: number;
  value: Uint8Array | undefined;
  deadlineMs: number;
  hasExpired: boolean;
}

/** A simple model of the key-value store, which also creates the log entries that a leader would write. */
class Twin {
  readonly keys = [new Map<string, TwinKey>(), new Map<string, TwinKey>()];
  readonly floors = [0, 0];
  readonly #made = new Set<number>();
  #nowMs = 1000;
  #number = 0;
  /** Bytes that are still available for values in the test's log files. */
  #room = FILE_BYTES / 2;

  /** The log entry for a random operation; undefined if the operation has no effect. */
  entry({ kind, namespace, key, size, ttlMs }: Step): EntryParts | undefined {
    const keys = this.keys[namespace - 1]!;
    const floor = this.floors[namespace - 1]!;
    const known = keys.get(key);
    this.#nowMs += 3;
    const timestampMs = this.#nowMs;
    const isNew = !this.#made.has(namespace);
    if (kind === "put") {
      this.#made.add(namespace);
      const before = known?.value === undefined ? Math.max(known?.cas ?? 0, floor) : known.cas;
      const cas = before + 1;
      const deadlineMs = ttlMs === 0 ? 0 : timestampMs + ttlMs;
      const bytes = size > this.#room ? 1 : size;
      this.#room -= bytes;
      const value = new Uint8Array(bytes).fill(++this.#number);
      keys.set(key, { cas, value, deadlineMs, hasExpired: false });
      const change = { namespaceId: namespace, key: encodeText(key), cas };
      return {
        timestampMs,
        commands: (writer) => {
          if (isNew) {
            // Unlike a real leader's, this model's key-value namespaces may be created in any order of their ids.
            const name = `ns-${namespace}`;
            putCommand(writer, { kind: "namespaceCreated", namespaceId: namespace, name });
          }
          putKvPut(writer, change, deadlineMs, value);
        },
      };
    }
    if (kind === "delete" && known?.value !== undefined) {
      known.cas += 1;
      known.value = undefined;
      known.deadlineMs = 0;
      known.hasExpired = ttlMs > 0;
      const change = { namespaceId: namespace, key: encodeText(key), cas: known.cas };
      return { timestampMs, commands: (writer) => putKvDeleted(writer, change, ttlMs > 0) };
    }
    if (kind === "floor" && !isNew) {
      const deleted = [...keys.values()].filter(({ value }) => value === undefined);
      const raised = Math.max(floor, ...deleted.map(({ cas }) => cas));
      this.floors[namespace - 1] = raised;
      return {
        timestampMs,
        commands: (writer) =>
          putCommand(writer, { kind: "namespaceFloor", namespaceId: namespace, floor: raised }),
      };
    }
    return undefined;
  }
}

const hashOf = (state: KvState): string => {
  const sum = new PrintSum();
  const hash = new KvHash(state, sum);
  hash.step(Number.MAX_SAFE_INTEGER);
  hash.end();
  return sum.text();
};

function expectTwin(state: KvState, twin: Twin): void {
  for (const [at, keys] of twin.keys.entries()) {
    const namespace = state.byId(at + 1);
    if (namespace === undefined) {
      expect([...keys.values()].filter(({ value }) => value !== undefined)).toEqual([]);
      continue;
    }
    const live = [...keys].filter(([, { value }]) => value !== undefined);
    const wanted = live
      .map(([key, { cas, value, deadlineMs }]) => ({ key, cas, deadlineMs, value: value!.toHex() }))
      .sort((one, other) => Buffer.compare(encodeText(one.key), encodeText(other.key)));
    const found = [...state.items(namespace)]
      .filter(({ isLive }) => isLive)
      .map(({ key, cas, deadlineMs, value }) => ({
        key: decodeText(key),
        cas,
        deadlineMs,
        value: value?.toHex(),
      }));
    expect(found).toEqual(wanted);
    const floor = twin.floors[at]!;
    expect(namespace.floor).toBe(floor);
    expect(namespace.live).toBe(live.length);
    for (const [key, { cas, value, hasExpired }] of keys) {
      const isReported = hasExpired && cas > floor;
      expect(state.hasExpired(namespace, encodeText(key))).toBe(isReported);
      const view = state.view(namespace, encodeText(key));
      expect(view.isLive).toBe(value !== undefined);
      expect(view.cas).toBe(value === undefined ? Math.max(cas, floor) : cas);
      expect(state.get(namespace, encodeText(key))?.value.toHex()).toBe(value?.toHex());
    }
  }
}

/** Loads the key-value store from state files, as after a restart. */
function loaded({ files, names }: DerivedLog): KvState {
  const state = new KvState();
  for (const name of names) {
    const reader = new StateFileReader(files, name, (message) => new Error(message));
    while (reader.next()) if (isKvCommand(reader.item.kind)) state.fold(reader.item);
  }
  return state;
}

test("keys have the latest state, whether loaded from entries, deltas or merged bases", () => {
  fc.assert(
    fc.property(
      fc.array(step, { minLength: 1, maxLength: 120, size: "max" }),
      fc.array(fc.integer({ min: 1, max: 3 }), { maxLength: 8 }),
      (steps, merges) => {
        const log = new DerivedLog(FILE_BYTES);
        const twin = new Twin();
        const state = new KvState();
        const applier = new Applier(new TopicsState(), state, 0);
        for (const step of steps) {
          if (step.kind === "sweep") state.sweep(2 + step.size);
          const entry = twin.entry(step);
          if (entry !== undefined) log.segment.write([entry]);
          if (step.isLast) log.endSegment(applier);
        }
        log.endSegment(applier);
        expectTwin(state, twin);
        const wanted = hashOf(state);
        const swept = loaded(log);
        for (let i = 0; i < 200; i++) swept.sweep(64);
        expectTwin(swept, twin);
        expect(hashOf(swept)).toBe(wanted);

        for (const count of merges) {
          if (!log.merge(count)) break;
          expectTwin(loaded(log), twin);
          expect(hashOf(loaded(log))).toBe(wanted);
        }
      },
    ),
    { numRuns: runs(100) },
  );
});

test("expired keys are returned once each, earliest first", () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 150, size: "max" }), (steps) => {
      const twin = new Twin();
      const state = new KvState();
      const applier = new Applier(new TopicsState(), state, 0);
      const log = new DerivedLog(FILE_BYTES);
      for (const step of steps) {
        const entry = twin.entry(step);
        if (entry !== undefined) log.segment.write([entry]);
      }
      log.endSegment(applier);

      for (const nowMs of [1100, 1400, 1e9]) {
        const met: string[] = [];
        state.forExpired(nowMs, 1000, (namespace, key) =>
          met.push(`${namespace.id} ${decodeText(key)}`),
        );
        const due = twin.keys.flatMap((keys, at) =>
          [...keys]
            .filter(([, { deadlineMs }]) => deadlineMs > 0 && deadlineMs <= nowMs)
            .map(([key, { deadlineMs }]) => ({ name: `${at + 1} ${key}`, deadlineMs })),
        );
        expect([...met].sort()).toEqual(due.map(({ name }) => name).sort());
        const times = met.map((name) => due.find((one) => one.name === name)?.deadlineMs ?? 0);
        expect(times).toEqual([...times].sort((one, other) => one - other));
      }
    }),
    { numRuns: runs(100) },
  );
});
