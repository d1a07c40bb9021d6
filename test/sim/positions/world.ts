// One seed of readers that come and go, while their node is restarted and restored, and their topic grows, loses records to
// retention, is closed, is deleted or expires, and is created again.

import { hash32 } from "../../../src/base/lib/codecs/checksum.ts";
import { FEATURE } from "../../../src/base/model/features.ts";
import { Broker } from "../../../src/engine/broker/mod.ts";
import { Prng } from "../../support/prng.ts";
import { replace } from "../listeners/replace.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";
import { Consumer, NAME, Tail, type Truth, Watch } from "./readers.ts";
import { Site } from "./site.ts";

const STEPS = 120;
const NO_LIMIT = Number.MAX_SAFE_INTEGER;

/** `plant` plants a bug, and returns the function that removes it. */
export const POSITION_PLANTED = {
  /** Ids name neither their log nor their topic. */
  bare_ids: {
    violation: /goes on in another|lacks (records|changes)|skips/,
    hint: 4,
    plant: () => replace<object>(FEATURE, { positionOrigins: Infinity }),
  },
  /** A restore keeps the id of its log. */
  same_log: {
    violation: /goes on in another log/,
    hint: 3,
    plant: () => {
      const real = Object.getOwnPropertyDescriptor(Broker.prototype, "logId");
      Object.defineProperty(Broker.prototype, "logId", { get: () => "0".repeat(32) });
      return () => void Object.defineProperty(Broker.prototype, "logId", real);
    },
  },
};

class World {
  readonly lines: string[] = [];
  readonly counts = { writes: 0, starts: 1 };
  readonly #prng: Prng;
  readonly #site: Site;
  readonly #sources: (Tail | Watch)[];
  readonly #consumer: Consumer;
  readonly #backups = [];
  #truth: Truth = { log: 0, topic: undefined, changes: [], group: undefined };
  #serial = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed).fork("positions");
    this.#site = new Site(this.#prng);
    const both = [this.#site, () => this.#truth] as const;
    this.#sources = [true, false].flatMap((is) => [
      Object.assign(new Tail(...both), { isWhole: is }),
      Object.assign(new Watch(...both), { hasCopy: is }),
    ]);
    this.#consumer = new Consumer(...both);
  }

  #pick<T>(...choices: T[]): T {
    return choices[this.#prng.below(choices.length)];
  }

  run(): void {
    const site = this.#site;
    const restores = site.loop.install(this.#prng.fork("runtime"), site.clock.wallMs);
    const acts = {
      write: [8, () => this.#write()],
      change: [4, () => this.#change()],
      connect: [6, () => this.#pick(...this.#sources).connect()],
      cut: [4, () => this.#pick(...this.#sources).cut()],
      read: [3, () => this.#consumer.read(this.#pick(1, 3, 100))],
      commit: [3, () => this.#consumer.commit()],
      grow: [1, () => this.#grow()],
      expire: [1, () => this.#expire()],
      close: [1, () => this.#close()],
      end: [1, () => this.#end()],
      delete: [1, () => this.#delete()],
      backup: [1, () => this.#backups.push([site.backup(), structuredClone(this.#truth)])],
      restore: [1, () => this.#restore()],
      restart: [1, () => this.#stop(() => site.restart())],
    };
    const names = Object.entries(acts).flatMap(([name, [weight]]) => Array(weight).fill(name));
    try {
      site.start();
      for (let step = 0; step < STEPS; step++) {
        const name = this.#pick(...names);
        this.lines.push(name);
        acts[name][1]();
        site.pass(100);
      }
      // A refusal and the end of a deleted topic take a connection each.
      for (let attempt = 0; attempt < 3; attempt++) {
        for (const source of this.#sources) source.connect();
        site.pass(100);
      }
      for (const source of this.#sources) source.judgeEnd();
    } finally {
      site.listeners?.kill();
      for (const restore of restores) restore();
    }
  }

  /** Creates the topic, or adds partitions to it. */
  #grow(): void {
    this.#truth.topic ??= { life: ++this.#serial, partitions: [] };
    const { partitions } = this.#truth.topic;
    for (let added = this.#pick(1, 1, 2, 35); added > 0 && partitions.length < 80; added--)
      partitions.push({ values: [], start: 0 });
    this.#site.change("/broker/topics", { name: NAME, partitions: partitions.length });
  }

  #write(): void {
    if (this.#truth.topic === undefined) this.#grow();
    const { partitions, isClosed } = this.#truth.topic;
    if (isClosed) return;
    const produce = Array.from({ length: this.#pick(1, 2, 6) }, () => {
      const partition = this.#pick(0, partitions.length - 1, this.#prng.below(partitions.length));
      const value = `v${++this.#serial}`;
      partitions[partition].values.push(value);
      return { topic: NAME, partition, value };
    });
    this.#site.change("/broker/txn", { produce });
    this.counts.writes += 1;
  }

  #change(): void {
    const { changes } = this.#truth;
    const key = this.#pick("a", "b", "c");
    const isThere = changes.findLast((one) => one.key === key)?.value !== undefined;
    const value = isThere && this.#prng.chance(0.4) ? undefined : `v${++this.#serial}`;
    changes.push({ key, value });
    const kv = [{ op: value ? "put" : "delete", key: `${NAME}/${key}`, value }];
    this.#site.change("/broker/txn", { kv });
  }

  /** Lets retention delete all records. */
  #expire(): void {
    const { topic } = this.#truth;
    if (topic === undefined) return;
    const site = this.#site;
    site.change("/broker/retention", { topic: NAME, ttl_ms: 1 });
    const { broker } = site.node;
    const isEmpty = ({ values }: { values: string[] }, at: number): boolean =>
      broker.records.range(broker.topic(NAME).id, at).startOffset === values.length;
    site.until(() => topic.partitions.every(isEmpty));
    for (const partition of topic.partitions) partition.start = partition.values.length;
    site.change("/broker/retention", { topic: NAME, ttl_ms: NO_LIMIT });
  }

  #close(): void {
    const { topic } = this.#truth;
    if (topic === undefined || this.#prng.chance(0.5)) return;
    topic.isClosed = true;
    this.#site.change("/broker/txn", { close: [NAME] });
  }

  /** Lets the whole topic expire. */
  #end(): void {
    if (this.#truth.topic === undefined || this.#prng.chance(0.5)) return;
    const site = this.#site;
    const body = { settings: { "expire.after.ms": 1 } };
    const path = "/broker/topics/:topic/settings";
    site.call({ method: "POST", path, params: { topic: NAME }, body });
    Object.assign(this.#truth, { topic: undefined, group: undefined });
    site.until(() => site.node.broker.topic(NAME) === undefined);
  }

  #delete(): void {
    Object.assign(this.#truth, { topic: undefined, group: undefined });
    this.#site.call({ method: "DELETE", path: "/broker/topics/:topic", params: { topic: NAME } });
  }

  #restore(): void {
    if (this.#backups.length === 0) return;
    const [backup, truth] = this.#pick(...this.#backups);
    this.#stop(() => this.#site.restore(backup));
    this.#truth = { ...structuredClone(truth), log: ++this.#serial };
  }

  #stop(start: () => void): void {
    for (const source of this.#sources) source.cut();
    this.counts.starts += 1;
    start();
  }
}

/** Runs one seed. Never throws. */
export function runPositionSeed(
  seed: number,
  { bug }: SeedOptions<string, string> = {},
): SeedResult {
  using stack = new DisposableStack();
  if (bug !== undefined) stack.defer(POSITION_PLANTED[bug].plant());
  const world = new World(seed);
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
  }
  const { lines, counts } = world;
  const hash = hash32(Buffer.from(lines.join()));
  return { seed, failure, hash, steps: lines.length, ...counts, lines, features: [] };
}
