// A follower's log under random appends, truncations and power failures. Its entries, read by index and after recovery,
// must equal a simple list.

import { drainMicrotasks } from "bun:jsc";
import { expect, test } from "bun:test";
import { viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { MANIFEST_FILE } from "../../../../src/engine/log/format/metadata.ts";
import {
  CHAIN_START,
  type ChainEnd,
  ENTRY_HEADER_BYTES,
  newEntryHeader,
  readEntryHeader,
} from "../../../../src/engine/log/format/segment.ts";
import { joinCluster, openIdentity } from "../../../../src/engine/log/recovery/identity.ts";
import { recover } from "../../../../src/engine/log/recovery/recovery.ts";
import { SegmentLog } from "../../../../src/engine/log/segment-log.ts";
import type { LogTuning } from "../../../../src/engine/log/tuning.ts";
import type { SealedEntry } from "../../../../src/engine/replica/entries/apply.ts";
import { Batcher } from "../../../../src/engine/replica/entries/batcher.ts";
import { CLUSTER_ID, encodeEntry } from "../../../support/log/segment-builder.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { SimCrash, SimDisk } from "../../../support/sim/disk.ts";

const LIMITS = { segmentBytes: 1 << 16, reserveBytes: 0, slabBytes: 1 << 13, tailBytes: 1 << 14 };
const randomId = (): string => CLUSTER_ID;

/** A log entry in the test's model of a follower's log. */
interface Item {
  readonly bytes: Uint8Array;
  readonly chain: ChainEnd;
}

/** A follower's real log, and a plain list of its entries as the model. */
class World {
  readonly prng: Prng;
  disk: SimDisk;
  log: SegmentLog;
  batcher: Batcher;
  items: Item[] = [];
  /** The model's entries before each truncation that is not durable yet. A restart may recover any of these versions. */
  before: Item[][] = [];
  commitIndex = 0;
  syncedIndex = 0;
  unapplied: SealedEntry[] = [];
  term = 1;
  /** Size of the segment created at startup. For odd seeds, it is so small that the first write may not fit. */
  readonly #startSegmentBytes: number;
  readonly #tuning: Partial<LogTuning>;
  #salt = 1;
  /** Index of the next log entry to read for the simulated follower. */
  #followedIndex = 1;

  constructor(seed: number, tuning: Partial<LogTuning> = {}) {
    this.#tuning = tuning;
    this.prng = new Prng(seed);
    this.#startSegmentBytes = seed % 2 === 0 ? LIMITS.segmentBytes : 5000;
    this.disk = new SimDisk({ prng: this.prng.fork("disk"), writesOnce: true });
    const identity = openIdentity(this.disk.files, { nodeId: "b", randomId, startsAlone: false });
    const nobody = identity.hardState.membership;
    joinCluster(this.disk.files, identity, CLUSTER_ID, { ...nobody, epoch: 1, voters: ["a", "b"] });
    ({ log: this.log, batcher: this.batcher } = this.#open());
  }

  #open(): { log: SegmentLog; batcher: Batcher } {
    const { files } = this.disk;
    const identity = openIdentity(files, { nodeId: "b", randomId, startsAlone: false });
    const replayed: number[] = [];
    const recovered = recover(files, {
      identity: { ...identity, hardState: { ...identity.hardState, term: 1e6 } },
      startSegmentBytes: this.#startSegmentBytes,
      segmentBytes: LIMITS.segmentBytes,
      randomId,
      randomSalt: () => ++this.#salt,
      fold: () => undefined,
      startOver: () => undefined,
      replay: (_bytes, _view, _at, header) => replayed.push(header.index),
      report: () => undefined,
    });
    const found = this.#match(recovered.active.chain);
    expect(recovered.active.chain.index).toBeGreaterThanOrEqual(this.syncedIndex);
    expect(recovered.appliedChain.index).toBeLessThanOrEqual(this.commitIndex);
    const applied = recovered.appliedChain.index;
    expect(recovered.unapplied.map((bytes) => bytes.toHex())).toEqual(
      found.slice(applied).map(({ bytes }) => bytes.toHex()),
    );
    this.items = found;
    this.before = [];
    this.syncedIndex = found.length;
    this.unapplied = recovered.unapplied.map((bytes, i) => ({
      index: applied + 1 + i,
      bytes,
      view: viewOf(bytes),
      at: 0,
      slab: undefined,
    }));
    this.commitIndex = applied;
    const log = new SegmentLog({
      disk: this.disk,
      recovered,
      limits: { ...LIMITS, ...this.#tuning },
      randomSalt: () => ++this.#salt,
    });
    const batcher = new Batcher({
      now: () => 1,
      tail: log.tail,
      chain: recovered.active.chain,
      writeBytesMax: log.writeBytesMax,
      consensus: { propose: () => expect.unreachable("A follower seals nothing") },
      sealed: { add: (entry) => this.unapplied.push(entry) },
    });
    return { log, batcher };
  }

  /** Finds the model's entry list that matches the recovered log: the current one, or one from before an unsynced truncation. */
  #match(end: ChainEnd): Item[] {
    const found = [this.items, ...this.before].find(
      (items) => (items[end.index - 1]?.chain ?? CHAIN_START).checksum === end.checksum,
    );
    expect(found).toBeDefined();
    return (found ?? []).slice(0, end.index);
  }

  append(): void {
    if (this.prng.chance(0.2)) this.term += 1;
    for (let i = this.prng.below(6); i >= 0; i--) {
      const chain = this.items.at(-1)?.chain ?? CHAIN_START;
      const values = [new Uint8Array(this.prng.below(this.prng.chance(0.05) ? 6000 : 300)).fill(i)];
      const chunks = [{ topicId: 1, partition: 0, baseOffset: chain.index, values }];
      const item = encodeEntry({ term: Math.max(this.term, chain.term), chunks }, chain);
      const header = newEntryHeader();
      readEntryHeader(viewOf(item.bytes), 0, header);
      this.batcher.addEntry(item.bytes, 0, header);
      this.items.push(item);
    }
  }

  cut(): void {
    const to = this.commitIndex + this.prng.below(this.items.length - this.commitIndex + 1);
    if (to >= this.items.length) return;
    const end = this.items[to - 1]?.chain ?? CHAIN_START;
    const at = this.unapplied.findIndex((entry) => entry.index === to + 1);
    const first = this.unapplied[at];
    expect(first?.index).toBe(to + 1);
    if (first === undefined) return;
    this.before.push(this.items);
    this.items = this.items.slice(0, to);
    this.term += 1;
    this.syncedIndex = Math.min(this.syncedIndex, to);
    this.batcher.cut(end, first);
    this.log.cut(end);
    for (const entry of this.unapplied.splice(at))
      if (entry.slab !== undefined) entry.slab.pins -= 1;
  }

  commit(): void {
    const until = this.commitIndex + this.prng.below(this.syncedIndex - this.commitIndex + 1);
    this.commitIndex = until;
    while ((this.unapplied[0]?.index ?? Number.POSITIVE_INFINITY) <= until) {
      const entry = this.unapplied.shift();
      if (entry?.slab !== undefined) entry.slab.pins -= 1;
    }
  }

  turn(): void {
    for (const completion of this.disk.poll()) {
      const event = this.log.completed(completion);
      if (event?.kind === "synced") this.syncedIndex = event.index;
    }
    if (!this.log.isCutting) this.before = [];
    if (!this.log.isIdle || this.batcher.isEmpty) return;
    const write = this.batcher.take();
    if (write !== undefined && this.log.append(write, this.commitIndex)) this.batcher.queue.shift();
    else this.log.maintain(this.commitIndex);
  }

  read(): void {
    const last = this.log.placedEnd.index;
    if (last === 0 || this.log.isCutting) return;
    const first = 1 + this.prng.below(last);
    const until = first + this.prng.below(last - first + 1);
    this.#checkRead(first, until, 1 + this.prng.below(20_000));
  }

  /** Reads and checks one log entry as a leader does for a follower: in index order, and from index 1 again after the last entry. */
  follow(): void {
    const last = this.log.placedEnd.index;
    if (last === 0 || this.log.isCutting) return;
    const index = this.#followedIndex > last ? 1 : this.#followedIndex;
    this.#followedIndex = index + 1;
    this.#checkRead(index, index, 1, "c");
  }

  #checkRead(first: number, until: number, bytesMax: number, follower?: string): void {
    const span = this.log.entries.read(first, until, bytesMax, follower);
    const check = (found: Awaited<typeof span>): void => {
      const bytes = found.slices.map((slice) => slice.bytes.slice(slice.start, slice.end).toHex());
      const wanted = this.items.slice(first - 1, found.lastIndex).map((item) => item.bytes.toHex());
      expect(found.lastIndex).toBeGreaterThanOrEqual(first);
      expect(found.lastIndex).toBeLessThanOrEqual(until);
      expect(bytes.join("")).toBe(wanted.join(""));
      this.log.entries.release(found);
    };
    if (!(span instanceof Promise)) {
      check(span);
      return;
    }
    let isDone = false;
    const errors: unknown[] = [];
    span
      .then(
        (found) => {
          check(found);
          isDone = true;
        },
        (error: unknown) => errors.push(error),
      )
      .catch((error: unknown) => errors.push(error));
    // The simulated disk completes reads in microtasks, so run microtasks until the read of the log entries is done.
    for (let i = 0; i < 1000 && !isDone && errors.length === 0; i++) drainMicrotasks();
    if (errors.length > 0) throw errors[0];
    expect(isDone).toBe(true);
  }

  /** Reads committed records from the log. The record of log entry 1 has offset 0, and so on. */
  consume(): void {
    if (this.commitIndex === 0) return;
    const offset = this.prng.below(this.commitIndex);
    const found = this.log.reader.read({
      topicId: 1,
      partition: 0,
      offset,
      endOffset: this.commitIndex,
      maxRecords: 1 + this.prng.below(20),
      maxBytes: 10_000,
    });
    if (found instanceof Promise) {
      // A simulated power failure may prevent the read from completing.
      found.catch(() => undefined);
      return;
    }
    expect(found.length).toBeGreaterThan(0);
    for (const { bytes, start, end, baseOffset } of found) {
      const item = this.items[baseOffset]?.bytes;
      expect(bytes.slice(start, end).toHex()).toBe(
        item?.slice(ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES + end - start).toHex() ?? "",
      );
    }
  }

  /** Runs the simulated disk until the pending log writes are complete. */
  settle(): void {
    for (let i = 0; i < 200; i++) {
      this.disk.step();
      this.turn();
    }
  }

  fail(): void {
    this.disk.crash();
    this.disk = this.disk.reopened();
    ({ log: this.log, batcher: this.batcher } = this.#open());
  }
}

test("the log equals the expected list after any appends, truncations, reads and power failures", () => {
  for (const seed of seeds(runs(150))) {
    const world = new World(seed);
    try {
      for (let step = 0; step < 300; step++) {
        const draw = world.prng.below(100);
        try {
          if (draw < 25) world.append();
          else if (draw < 29) world.cut();
          else if (draw < 40) world.commit();
          else if (draw < 60) world.disk.step();
          else if (draw < 90) world.turn();
          else if (draw < 94) world.read();
          else if (draw < 98) world.consume();
          else if (draw < 99) world.disk.crashAfterPrimitives(world.prng.below(5));
          else world.fail();
          if (step % 3 === 0) world.follow();
        } catch (error) {
          if (!(error instanceof SimCrash)) throw error;
          world.fail();
        }
      }
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof FatalError ? error.message : error}`, {
        cause: error,
      });
    }
  }
});

test("a follower's next entry takes one disk read, however many other reads come in between", () => {
  const world = new World(2, { entryPieceBytes: 8192, entryPlacesMax: 2 });
  while (world.items.length < 300) {
    world.append();
    world.settle();
    // The tail buffer keeps uncommitted entries in memory.
    world.commit();
  }
  const diskReads = world.items.map(() => {
    for (let i = 0; i < 3; i++) world.read();
    const before = world.disk.reads;
    world.follow();
    return world.disk.reads - before;
  });

  expect(Math.max(...diskReads)).toBe(1);
});

test("a manifest from before a truncation, which would bring the dropped entries back, is recognised", () => {
  for (const seed of seeds(20)) {
    const world = new World(seed);
    world.append();
    world.settle();
    const before = world.disk.files.copy(1 << 30);
    while (world.before.length === 0) world.cut();
    world.settle();
    expect(world.log.isCutting).toBe(false);
    world.disk.files.putBack(MANIFEST_FILE, before);

    expect(() => world.fail(), `seed ${seed}`).toThrow("it is an old copy");
  }
});
