// One seed of two queues that share a dead-letter topic. Jobs die, and are retried and discarded, while the queues and their
// topic are deleted and created again. A model says which jobs are due and which are dead. Values repeat in each new topic, so
// only a header tells the jobs apart.

import { deepStrictEqual, ok } from "node:assert";
import { hash32 } from "../../../src/base/lib/codecs/checksum.ts";
import { FEATURE } from "../../../src/base/model/features.ts";
import { LetterCounts } from "../../../src/engine/broker/queues/letter-counts.ts";
import { Revival } from "../../../src/engine/broker/queues/revival.ts";
import { Prng } from "../../support/prng.ts";
import { replace } from "../listeners/replace.ts";
import { Site } from "../positions/site.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";

const STEPS = 100;
const TOPIC = "t";
const LETTERS = "t.dead";
const GROUPS = ["a", "b"];

export const LETTER_PLANTED = {
  /** A new queue that runs a job by itself keeps the job's old letter. */
  no_rereading: {
    violation: /lists other jobs/,
    hint: 3,
    plant: () => replace<object>(FEATURE, { rereadingQueues: Infinity }),
  },
  /** A queue counts only the letters that it has written. */
  own_letters: {
    violation: /counts/,
    hint: 1,
    plant: () => replace(LetterCounts.prototype, { step: () => false, tick: () => undefined }),
  },
  /** A letter takes any record at its place for its own. */
  bare_offsets: {
    violation: /is not due|lists other jobs|never runs/,
    hint: 3,
    plant: () => replace(Revival.prototype, { isStored: () => Promise.resolve(true) }),
  },
};

interface Stored {
  readonly id: string;
  /** The queue for which a redrive has appended it. */
  readonly only?: string;
}

interface Letter {
  readonly offset: number;
  readonly group: string;
  readonly record: Stored;
  readonly jobOffset: number;
}

class World {
  readonly lines: string[] = [];
  readonly counts = { writes: 0, starts: 1 };
  readonly #prng: Prng;
  readonly #site: Site;
  #records: Stored[] | undefined;
  /** The jobs that each queue has to run. */
  readonly #due = new Map<string, Set<Stored>>();
  #letters: Letter[] = [];
  #lettersEnd = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed).fork("letters");
    this.#site = new Site(this.#prng);
  }

  #pick<T>(...choices: T[]): T {
    return choices[this.#prng.below(choices.length)];
  }

  run(): void {
    const site = this.#site;
    const restores = site.loop.install(this.#prng.fork("runtime"), site.clock.wallMs);
    const acts = {
      write: [4, () => this.#write()],
      create: [4, (group) => this.#create(group)],
      work: [8, (group) => this.#work(group, this.#pick(1, 2, 10), 0.6)],
      take: [4, (group) => this.#take(group)],
      deleteQueue: [2, (group) => this.#deleteQueue(group)],
      deleteTopic: [1, () => this.#deleteTopic()],
      trim: [1, () => this.#trim()],
      restart: [1, () => this.#restart()],
    };
    const names = Object.entries(acts).flatMap(([name, [weight]]) => Array(weight).fill(name));
    try {
      site.start();
      for (let step = 0; step < STEPS; step++) {
        const name = this.#pick(...names);
        const group = this.#pick(...GROUPS);
        this.lines.push(`${name} ${group}`);
        acts[name][1](group);
        site.pass(1500);
        for (const one of this.#due.keys()) this.#judge(one);
      }
      for (const group of GROUPS) this.#drain(group);
    } finally {
      site.listeners?.kill();
      for (const restore of restores) restore();
    }
  }

  #ofQueue(method: string, group: string, rest: string, more: object = {}) {
    const params = { topic: TOPIC, group };
    const path = `/broker/groups/:topic/:group${rest}`;
    const reply = this.#site.call({ method, path, params, ...more });
    ok(reply.ok, `${path} is refused: ${reply.message}`);
    return reply;
  }

  #topic(): Stored[] {
    if (this.#records === undefined)
      this.#site.change("/broker/topics", { name: TOPIC, partitions: 1 });
    this.#records ??= [];
    return this.#records;
  }

  #write(): void {
    const records = this.#topic();
    for (let left = this.#pick(1, 3); left > 0; left--) {
      const record = { id: `${++this.counts.writes}` };
      const produce = [{ topic: TOPIC, value: "job", headers: { id: record.id } }];
      this.#site.change("/broker/txn", { produce });
      records.push(record);
      for (const due of this.#due.values()) due.add(record);
    }
  }

  #create(group: string, from = this.#pick("earliest", "latest")): void {
    const records = this.#topic();
    if (this.#due.has(group)) return;
    this.#ofQueue("PUT", group, "", { body: { mode: "queue", from } });
    const read = from === "latest" ? [] : records.filter(({ only = group }) => only === group);
    this.#due.set(group, new Set(read));
  }

  #deleteQueue(group: string): void {
    if (this.#due.delete(group)) this.#ofQueue("DELETE", group, "");
  }

  #deleteTopic(): void {
    this.#site.call({ method: "DELETE", path: "/broker/topics/:topic", params: { topic: TOPIC } });
    this.#records = undefined;
    this.#due.clear();
  }

  #restart(): void {
    this.counts.starts += 1;
    this.#site.restart();
  }

  /** Deletes the oldest letter. */
  #trim(): void {
    const oldest = this.#letters.shift();
    if (oldest === undefined) return;
    const body = { topic: LETTERS, partition: 0, before_offset: oldest.offset + 1 };
    this.#site.change("/broker/delete-before", body);
  }

  /** Returns the number of jobs that it has settled. */
  #work(group: string, limit: number, deadShare: number): number {
    const due = this.#due.get(group);
    if (due === undefined) return 0;
    const { messages } = this.#site.change("/broker/lease", { topic: TOPIC, group, limit });
    // A job that is due is not dead. Only a new queue can have both, until its first lease.
    this.#letters = this.#letters.filter((one) => one.group !== group || !due.has(one.record));
    for (const { offset, headers, lease } of messages) {
      const record = this.#records[offset];
      ok(
        record?.id === headers.id && due.delete(record),
        `Job ${headers.id} is not due in ${group}`,
      );
      const dies = this.#prng.chance(deadShare);
      const end = dies ? { reject: [{ lease }] } : { ack: [lease] };
      this.#site.change("/broker/settle", { topic: TOPIC, group, ...end });
      if (dies)
        this.#letters.push({ offset: this.#lettersEnd++, group, record, jobOffset: offset });
    }
    return messages.length;
  }

  /** Retries or discards letters, in one of the ways to choose them. */
  #take(group: string): void {
    if (this.#letters.length === 0) return;
    const isDiscard = this.#prng.chance(0.3);
    const own = this.#letters.filter((one) => one.group === group);
    const one = this.#pick(...this.#letters);
    const ofTopic = (only: object) =>
      this.#site.change(isDiscard ? "/broker/discard-dead" : "/broker/redrive", {
        from: LETTERS,
        ...only,
      });
    const ofQueue = (only: object) =>
      isDiscard
        ? this.#ofQueue("POST", group, "/discard", {
            body: { state: "dead", all: !("offset" in only), ...only },
          })
        : this.#ofQueue("POST", group, "/redrive", { body: only });
    const ways = [
      () => [this.#letters, ofTopic({})],
      () => [own, ofTopic({ topic: TOPIC, group })],
      () => [[one], ofTopic({ partition: 0, offset: one.offset })],
      () => [own, ofQueue({})],
      () => [
        own.filter(({ jobOffset }) => jobOffset === one.jobOffset).slice(-1),
        ofQueue({ partition: 0, offset: one.jobOffset }),
      ],
    ];
    const [chosen, reply] = this.#pick(...ways.slice(0, this.#due.has(group) ? 5 : 3))();
    const taken = chosen.filter((letter) => isDiscard || this.#due.has(letter.group));
    const told = reply.discarded ?? reply.redriven;
    ok(told === taken.length, `A request takes ${told} letters, and not ${taken.length}`);
    this.#letters = this.#letters.filter((letter) => !taken.includes(letter));
    if (!isDiscard) for (const letter of taken) this.#revive(letter);
  }

  #revive({ group, record, jobOffset }: Letter): void {
    const isStored = this.#records[jobOffset] === record;
    const job = isStored ? record : { id: record.id, only: group };
    if (!isStored) this.#records.push(job);
    this.#due.get(group).add(job);
  }

  #judge(group: string): void {
    const own = this.#letters.filter((one) => one.group === group).map(({ offset }) => offset);
    const { jobs } = this.#ofQueue("GET", group, "/jobs", {
      query: { state: "dead", limit: 1000 },
    });
    const listed = jobs.map(({ letter }) => letter.offset);
    deepStrictEqual(listed, own, `${group} lists other jobs than its dead ones: ${listed}; ${own}`);
    const { dead } = this.#ofQueue("GET", group, "");
    ok(dead === own.length, `${group} counts ${dead} dead jobs, and lists ${own.length}`);
  }

  /** Every letter that is left can still be retried. */
  #drain(group: string): void {
    this.#create(group, "latest");
    const own = this.#letters.filter((one) => one.group === group);
    const { redriven } = this.#ofQueue("POST", group, "/redrive");
    ok(redriven === own.length, `${group} gets ${redriven} of ${own.length} letters back`);
    this.#letters = this.#letters.filter((one) => one.group !== group);
    for (const letter of own) this.#revive(letter);
    while (this.#work(group, 100, 0) > 0);
    ok(this.#due.get(group).size === 0, `A job of ${group} never runs`);
    this.#judge(group);
  }
}

/** Runs one seed. Never throws. */
export function runLetterSeed(seed: number, { bug }: SeedOptions<string, string> = {}): SeedResult {
  using stack = new DisposableStack();
  if (bug !== undefined) stack.defer(LETTER_PLANTED[bug].plant());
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
