// Tails and watches that join, stall, leave and lose their rights during the faults, while a topic and a key are written and
// records are deleted. Each gets every record once and in order, or an end that says where it was.

import { deepStrictEqual, ok } from "node:assert";
import { holdersOf } from "../../../src/base/config/mod.ts";
import { eventIdIn } from "../../../src/server/http/event-ids.ts";
import type { Prng } from "../../support/prng.ts";
import type { EventLoop } from "./event-loop.ts";
import { type HttpRequest, targetOf } from "./http-requests.ts";
import type { Listeners } from "./node.ts";

/** No drawn request names this topic, or the namespace of the same name. */
export const LIVE_TOPIC = "team.live";
/** The token that the nodes drop for a moment, which ends its streams. */
export const LIVE_TOKEN = "token-of-the-live-readers";
const READERS_MAX = 24;

interface Reach {
  readonly loop: EventLoop;
  /** Sends a request to the leader. */
  readonly call: (request: HttpRequest) => Promise<unknown>;
  readonly anyNode: () => Listeners;
}

/** What all readers are judged by. Each value begins with the number of its write. */
class Ledger {
  writes = 0;
  /** The value at each `partition:offset`, as the first reader or the writer has seen it. */
  readonly values = new Map<string, string>();
  /** The end of each partition as far as writes were acknowledged, and the offset before which an operator has deleted. */
  readonly ends: number[];
  readonly deleted: number[];
  /** The batch ids of the key's changes. */
  readonly changes = new Set<number>();

  constructor(partitions: number) {
    this.ends = Array(partitions).fill(0);
    this.deleted = Array(partitions).fill(0);
  }

  note(partition: number, offset: number, value: string): void {
    const known = this.values.getOrInsert(`${partition}:${offset}`, value);
    ok(known === value, `A live reader gets another value at ${partition}:${offset}`);
  }
}

interface Shape {
  readonly form: "events" | "lines" | "watch";
  readonly partition: number | undefined;
  readonly query: { encoding?: string; strict?: number };
}

/** One connection. */
class Reader {
  isOver = false;
  /** The number of the first write that it may not get. */
  barredFrom = Infinity;
  readonly shape: Shape;
  readonly node: Listeners;
  readonly token: string;
  /** The next offset of each partition; of a watch, the batch id at which it began and those that it has got. */
  readonly position: number[];
  readonly #ledger: Ledger;
  #stall: PromiseWithResolvers<void> | undefined;
  #body: ReadableStreamDefaultReader<Uint8Array> | undefined;
  #hasEnd = false;
  readonly #values = new Set<string>();

  constructor(ledger: Ledger, node: Listeners, token: string, shape: Shape, position: number[]) {
    this.#ledger = ledger;
    this.node = node;
    this.token = token;
    this.shape = shape;
    this.position = [...position];
  }

  get isOpen(): boolean {
    return !this.isOver && this.node.isAlive;
  }

  get hasBegun(): boolean {
    return this.#body !== undefined;
  }

  /** Whether it has all that was acknowledged. */
  get isAtEnd(): boolean {
    const { form, partition } = this.shape;
    if (form === "watch") return Math.max(...this.position) >= Math.max(...this.#ledger.changes);
    const isRead = (end: number, at: number) =>
      (partition ?? at) !== at || this.position[at] >= end;
    return this.#ledger.ends.every(isRead);
  }

  stall(): void {
    this.#stall ??= Promise.withResolvers();
  }

  goOn(): void {
    this.#stall?.resolve();
    this.#stall = undefined;
  }

  leave(): void {
    this.isOver = true;
    if (this.node.isAlive) this.#body?.cancel().catch(() => undefined);
  }

  async read(): Promise<void> {
    const request = this.#request();
    const route = this.node.routes.find((one) => one.method === "GET" && one.path === request.path);
    const accept = this.shape.form === "lines" ? "application/x-ndjson" : "text/event-stream";
    const headers = { accept, authorization: `Bearer ${this.token}`, ...request.headers };
    const sent = new Request(`http://${this.node.id}${targetOf(request)}`, { headers });
    const reply = await route.serve(sent, request.params);
    ok(reply.status !== 500, "A live reader gets 500");
    this.#body = reply.body.getReader();
    if (this.isOver || !reply.ok) return this.leave();
    for (;;) {
      const next = await this.#body.read().catch(() => "cut" as const);
      if (!this.isOpen || next === "cut") break;
      if (next.done) {
        ok(
          this.#hasEnd || this.shape.form === "lines",
          "A live reader's events end without a reason",
        );
        break;
      }
      // A socket that is full has its copy before it asks for more, but not sooner.
      await this.#stall?.promise;
      if (this.isOpen) this.#take(Buffer.from(next.value).toString());
    }
    this.isOver = true;
  }

  #request(): HttpRequest {
    const { form, partition, query } = this.shape;
    const request = { method: "GET", params: { topic: LIVE_TOPIC, partition: `${partition}` } };
    if (form === "watch") {
      const headers = { "last-event-id": `${Math.max(...this.position)}` };
      const params = { namespace: LIVE_TOPIC };
      return {
        ...request,
        path: "/kv/:namespace",
        params,
        query: { watch: 1, encoding: "text" },
        headers,
      };
    }
    if (partition === undefined) {
      const offsets = this.#id();
      const path = "/broker/tail/:topic";
      return { ...request, path, params: { topic: LIVE_TOPIC }, query: { ...query, offsets } };
    }
    const offset = this.position[partition];
    return { ...request, path: "/broker/tail/:topic/:partition", query: { ...query, offset } };
  }

  #id(): string {
    const { partition } = this.shape;
    if (partition !== undefined) return `${this.position[partition] - 1}`;
    return this.position.map((offset, at) => `${at}:${offset}`).join();
  }

  #take(text: string): void {
    if (this.shape.form === "lines") {
      for (const line of text.split("\n").filter(Boolean)) this.#record(JSON.parse(line));
      return;
    }
    for (const block of text.split("\n\n").filter(Boolean)) {
      const [id, event, data] = ["id", "event", "data"].map(
        (name) => new RegExp(`^${name}: (.*)`, "m").exec(block)?.[1],
      );
      ok(!this.#hasEnd, "A live reader gets something after its end");
      this.#hasEnd = event === "end";
      if (event === "put") this.#change(JSON.parse(data));
      else if (data !== undefined && !this.#hasEnd) this.#record(JSON.parse(data));
      if (id !== undefined && this.shape.form === "events") this.#judgeId(id);
    }
  }

  #judgeId(id: string): void {
    const { partition } = this.shape;
    const { position } = eventIdIn(id);
    const pairs =
      partition === undefined ? position.split(",") : [`${partition}:${Number(position) + 1}`];
    for (const [at, offset] of pairs.map((pair) => pair.split(":").map(Number)))
      this.#moveTo(at, offset);
  }

  /** Only what an operator has deleted may be passed, and not by a strict reader. */
  #moveTo(partition: number, offset: number): void {
    const next = this.position[partition];
    const mayPass =
      this.shape.query.strict === undefined && offset <= this.#ledger.deleted[partition];
    ok(
      offset === next || (offset > next && mayPass),
      `A live reader moves from ${partition}:${next} to ${offset}`,
    );
    this.position[partition] = offset;
  }

  #record({ partition, offset, value, value_b64: base64 }): void {
    ok(
      (value === undefined) === (this.shape.query.encoding === "b64"),
      "A live reader gets another form",
    );
    ok((this.shape.partition ?? partition) === partition, "A live reader gets another partition");
    this.#moveTo(partition, offset);
    this.position[partition] += 1;
    this.#ledger.note(partition, offset, value ?? atob(base64));
    this.#judgeRight(value ?? atob(base64));
  }

  #change({ batch_id: batch, value }): void {
    const last = Math.max(...this.position);
    // An entry can have several changes.
    ok(
      batch > last || (batch === last && !this.#values.has(value)),
      `A live reader moves back to batch ${batch}`,
    );
    if (batch > last) this.position.push(batch);
    this.#values.add(value);
    this.#ledger.changes.add(batch);
    this.#judgeRight(value);
  }

  #judgeRight(value: string): void {
    ok(
      Number.parseInt(value, 10) < this.barredFrom,
      `A live reader gets write ${Number.parseInt(value, 10)} without its right (${this.token.slice(0, 6)}, from ${this.barredFrom} on)`,
    );
  }

  /** Call it at the end, when all changes are known. */
  judgeChanges(): void {
    const [first, ...got] = this.position;
    const due = [...this.#ledger.changes].filter((one) => one > first && one <= got.at(-1));
    const sorted = due.sort((one, other) => one - other);
    deepStrictEqual(got, sorted, "A live reader moves past a change");
  }
}

/** Starts the readers and their writer. Returns a function that ends the drawing, and judges whether all open readers catch up. */
export async function startLiveReaders(prng: Prng, { loop, call, anyNode }: Reach) {
  const pick = <T>(...choices: T[]): T => choices[prng.below(choices.length)];
  const post = (path: string, body: unknown, params = {}) =>
    call({ method: "POST", path, body, params });
  const partitions = pick(1, 1, 3, 40);
  const ledger = new Ledger(partitions);
  const readers: Reader[] = [];
  const open = () => readers.filter(({ isOpen }) => isOpen);
  const drawShape = (): Shape => ({
    form: pick("events", "events", "lines", "watch"),
    partition: pick(undefined, 0),
    query: pick({}, {}, { strict: 1 }, { encoding: "b64" }),
  });
  // With few shapes, many readers share a feed.
  const shapes = Array.from({ length: pick(1, 2, 4) }, drawShape);

  const expiries = new Map<Reader, number>();
  /** Tokens expire by the wall clock, which does not keep step with the timers. */
  const numberWrite = (): number => {
    for (const [reader, expiresMs] of expiries)
      if (Date.now() >= expiresMs) reader.barredFrom = Math.min(reader.barredFrom, ledger.writes);
    return ledger.writes++;
  };
  const write = async (places: number[]): Promise<void> => {
    const value = `${numberWrite()} "`.padEnd(pick(10, 10, 10, 300, 9000), "-");
    const produce = places.map((partition) => ({ topic: LIVE_TOPIC, partition, value }));
    const reply = await post("/broker/txn", { produce });
    for (const { partition, offset } of reply?.produced ?? []) {
      ledger.note(partition, offset, value);
      ledger.ends[partition] = Math.max(ledger.ends[partition], offset + 1);
    }
  };
  const put = async (): Promise<void> => {
    const body = { kv: [{ op: "put", key: `${LIVE_TOPIC}/k`, value: `${numberWrite()}` }] };
    const reply = await post("/broker/txn", body);
    if (reply?.ok) ledger.changes.add(reply.batch_id);
  };
  const join = (shape: Shape, position: number[]): void => {
    const node = anyNode();
    const expiresMs = Date.now() + pick(30, 300, 3000);
    const { authority } = node.serving;
    const grant = { access: "read", topics: "*", expiresMs } as const;
    const signed = () => authority.sign(authority.ofCredential("Bearer dev"), grant).value;
    const token = pick(
      () => "dev",
      () => "dev",
      () => LIVE_TOKEN,
      signed,
    )();
    const reader = new Reader(ledger, node, token, shape, position);
    if (token.startsWith("ayder-")) expiries.set(reader, expiresMs);
    readers.push(reader);
    reader.read().catch(loop.fail);
  };
  const anyOf = (some: Reader[]): Reader | undefined => some[prng.below(Math.max(1, some.length))];
  const actions = {
    write: () =>
      write(Array.from({ length: pick(1, 1, 4) }, () => pick(0, prng.below(partitions)))),
    put,
    join: () => {
      const shape = pick(...shapes);
      const back = pick(0, 0, 0, 2, 20);
      const offsets = ledger.ends.map((end) => Math.max(1, end - back));
      join(shape, shape.form === "watch" ? [Math.max(...ledger.changes)] : offsets);
    },
    resume: () => {
      const gone = anyOf(readers.filter(({ isOpen }) => !isOpen));
      if (gone?.shape.form === "watch") join(gone.shape, [Math.max(...gone.position)]);
      else if (gone) join(gone.shape, gone.position);
    },
    stall: () => {
      const reader = anyOf(open());
      reader?.stall();
      loop.after(pick(1, 20, 200, 2000), () => reader?.goOn());
    },
    leave: () => anyOf(open())?.leave(),
    revoke: () => {
      const node = anyNode();
      const holders = holdersOf(node.serving.config);
      node.serving.useTokens(holders.filter(({ secret }) => secret !== LIVE_TOKEN));
      node.serving.useTokens(holders);
      for (const reader of open())
        if (reader.node === node && reader.token === LIVE_TOKEN && reader.hasBegun)
          reader.barredFrom = Math.min(reader.barredFrom, ledger.writes);
    },
    deleteBefore: () => {
      const before = Math.max(0, ledger.ends[0] - pick(0, 1, 5));
      ledger.deleted[0] = Math.max(ledger.deleted[0], before);
      return post("/broker/delete-before", {
        topic: LIVE_TOPIC,
        partition: 0,
        before_offset: before,
      });
    },
    retain: () => {
      const max_bytes = pick(2000, 50_000, Number.MAX_SAFE_INTEGER);
      return post("/broker/retention", { topic: LIVE_TOPIC, max_bytes });
    },
  };
  const weights = { write: 10, put: 3, join: 6, resume: 2, stall: 4, leave: 1, revoke: 1 };
  const names = Object.entries({ ...weights, deleteBefore: pick(0, 1), retain: pick(0, 1) });
  const drawn = names.flatMap(([name, weight]) => Array<string>(weight).fill(name));

  await post("/broker/topics", { name: LIVE_TOPIC, partitions });
  // Offset 0 would mean the first record that is left.
  while (ledger.ends.includes(0)) await write([...ledger.ends.keys()]);
  while (ledger.changes.size === 0) await put();
  // A node that lacks the topic would read it from its first record.
  await Bun.sleep(100);
  let left = 400;
  const step = (): void => {
    if (left-- <= 0) return;
    const name = pick(...drawn);
    if (open().length < READERS_MAX || !["join", "resume"].includes(name))
      Promise.resolve(actions[name]()).catch(loop.fail);
    loop.after(pick(0, 1, 3, 20), step);
  };
  step();

  return async (): Promise<void> => {
    left = 0;
    for (const reader of readers) reader.goOn();
    await Promise.all([write([...ledger.ends.keys()]), put()]);
    const isServed = ({ isAtEnd, barredFrom }: Reader) => isAtEnd && barredFrom === Infinity;
    // Less than the time after which a keep-alive would hide a lost wake-up.
    for (let waitedMs = 0; !open().every(isServed); waitedMs += 50) {
      const { shape, node, position } = open().find((reader) => !isServed(reader));
      const where = `${JSON.stringify(shape)} at ${position} of ${ledger.ends} on ${node.id}`;
      ok(waitedMs < 3500, `A live reader gets neither its records nor an end: ${where}`);
      await Bun.sleep(50);
    }
    for (const reader of readers) {
      if (reader.shape.form === "watch") reader.judgeChanges();
      reader.leave();
    }
  };
}
