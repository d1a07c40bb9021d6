// One run of the HTTP fuzzer against a running node. Workers send requests that depend on the seed, next to normal and
// slow clients. At the end, the run checks the stored records, the memory and the open descriptors.

import { Prng } from "../prng.ts";
import { descriptors, measureUse, type ResourceUse, settle } from "../process/resources.ts";
import { SHAPES } from "./framing.ts";
import { Canary } from "./normal-clients.ts";
import { FuzzOracle } from "./reply-check.ts";
import { type FuzzRequest, Requests, routesOf } from "./requests.ts";
import { SlowClients } from "./slow-clients.ts";
import { demand, storedRecords } from "./stored-records.ts";
import { FUZZ_TOPICS, spoilBytes } from "./values.ts";
import { Wire } from "./wire.ts";

/** Bearer tokens of the fuzzed node: `fuzz` may access only the fuzzer's topics, `whole` and `canary` may access everything. */
export const FUZZ_SETTINGS: Readonly<Record<string, string>> = {
  RF_BEARER_TOKENS: "fuzz@admin=fuzz.*,whole@admin,canary",
  RF_HTTP_ADDR: "127.0.0.1:0",
  RF_IDEMPOTENCY_KEYS_MAX: "10000",
  // As long as the canary waits for `/ready`. The work of the main thread has a limit of its own.
  RF_WRITE_TIMEOUT_MS: "30000",
};

/** Options of one run of the HTTP fuzzer. */
export interface FuzzOptions {
  readonly url: string;
  readonly pid: number;
  readonly seed: number;
  readonly requests: number;
  readonly workers: number;
  readonly slowClients: number;
  readonly isAlive: () => boolean;
  readonly progress?: (text: string) => void;
}

/** Result of one run of the HTTP fuzzer: the faults found, request counts, and the node's resource use. */
export interface FuzzOutcome extends ResourceUse {
  readonly faults: readonly string[];
  readonly requests: number;
  readonly replies: number;
  readonly statuses: ReadonlyMap<string, number>;
  /** Reaction of the server to each malformed request: status codes, and `closed`, `open` or `waits`. */
  readonly shapes: ReadonlyMap<string, string>;
  readonly canaryRecords: number;
  readonly slowClients: number;
  readonly readyMsMax: number;
  readonly onceRecords: number;
  readonly elapsedMs: number;
  /** The request with the longest response time. */
  readonly slowest: { readonly ms: number; readonly request: string };
}

/** How long the HTTP fuzzer waits for a reply: long enough for a busy machine. */
const ANSWER_MS_MAX = 30_000;
/** How long the HTTP fuzzer waits for a reply to damaged bytes, which may not form a complete request. */
const SPOILED_MS_MAX = 25;
const PROGRESS_REQUESTS = 50_000;
const ONCE = "fuzz.once";
const SMUGGLED = "fuzz.smuggled";
/** Number of warm-up requests, after which the fuzzer has called every route. Only later memory growth of the node counts. */
const WARM_REQUESTS = 3000;

export async function runHttpFuzz(options: FuzzOptions): Promise<FuzzOutcome> {
  const run = new Run(options);
  return await run.run();
}

class Run {
  readonly #options: FuzzOptions;
  readonly #oracle = new FuzzOracle();
  readonly #port: number;
  readonly #random: Prng;
  readonly #shapes = new Map<string, string>();
  /** The records that the fuzzer sent to the topic `fuzz.once`: the unique value of each, and the offset in its reply. */
  readonly #once = new Map<string, number | undefined>();
  #requests = 0;
  #slowest = { ms: 0, request: "" };

  constructor(options: FuzzOptions) {
    this.#options = options;
    this.#port = Number(new URL(options.url).port);
    this.#random = new Prng(options.seed);
  }

  async run(): Promise<FuzzOutcome> {
    const { url, pid, seed, requests, workers } = this.#options;
    const started = performance.now();
    const routes = routesOf(await (await fetch(`${url}/openapi.json`)).json());
    await this.#prepare();
    const drawers = Array.from({ length: workers }, (_, i) => {
      const random = this.#random.fork(`worker ${i}`);
      return { random, drawer: new Requests(random, routes, seed * 1000 + i) };
    });
    const work = (until: number): Promise<unknown> =>
      Promise.all(drawers.map(({ random, drawer }) => this.#work(random, drawer, until)));
    await work(Math.min(WARM_REQUESTS, requests / 2));
    await settle(() => descriptors(pid) < 100);
    const useSince = measureUse(pid);
    const canary = await Canary.start(this.#options, this.#oracle);
    const slow = new SlowClients(this.#port, this.#random.fork("slow"), this.#options.slowClients);
    for (let done = this.#requests; done < requests; done = this.#requests) {
      await work(Math.min(requests, done + PROGRESS_REQUESTS));
      this.#options.progress?.(
        `${this.#requests} requests, ${this.#oracle.faults.length} faults ${this.#oracle.faults.at(-1) ?? ""}`,
      );
      if (!this.#options.isAlive()) {
        this.#oracle.fault("the node has ended");
        break;
      }
    }
    await slow.stop();
    await canary.stop();
    const onceRecords = await this.#checkStored();
    const use = await useSince();
    return {
      faults: this.#oracle.faults,
      requests: this.#requests,
      replies: this.#oracle.replies,
      statuses: this.#oracle.statuses,
      shapes: this.#shapes,
      canaryRecords: canary.written,
      slowClients: slow.started,
      readyMsMax: canary.readyMsMax,
      onceRecords,
      ...use,
      elapsedMs: performance.now() - started,
      slowest: this.#slowest,
    };
  }

  async #prepare(): Promise<void> {
    const post = (path: string, body: string): Promise<string> =>
      demand(this.#options.url, "fuzz", "POST", path, body);
    for (const name of [...FUZZ_TOPICS, ONCE, SMUGGLED, "fuzz.big", "fuzz.slow"])
      await post("/broker/topics", JSON.stringify({ name, partitions: 4 }));
    for (let i = 0; i < 8; i++)
      await post(
        "/broker/topics/fuzz.big/produce?partition=0&timeout_ms=60000",
        "b".repeat(900_000),
      );
    // Retention removes the records of the fuzzer, so that they do not count as memory growth.
    for (const topic of FUZZ_TOPICS)
      await post("/broker/retention", JSON.stringify({ topic, max_bytes: 100_000 }));
  }

  async #work(random: Prng, drawer: Requests, until: number): Promise<void> {
    let wire: Wire | undefined;
    while (this.#requests < until && this.#options.isAlive()) {
      const draw = random.below(100);
      if (draw < 70) {
        if (wire === undefined || wire.isClosed) wire = await Wire.open(this.#port);
        wire = await this.#plain(wire, random.chance(0.05) ? drawer.echo() : drawer.any());
      } else if (draw < 80) await this.#spoiled(random, drawer);
      else if (draw < 86) await this.#shape(random, drawer);
      else if (draw < 93) await this.#pipeline(random, drawer);
      else if (draw < 96) await this.#pieces(random, drawer);
      else await this.#abort(random, drawer);
    }
    wire?.close();
  }

  /** Sends a request alone on its connection, so a reply must come. @returns the connection if it can be reused. */
  async #plain(wire: Wire, request: FuzzRequest): Promise<Wire | undefined> {
    this.#requests += 1;
    const before = wire.replies.length;
    wire.send(request.bytes, [request.method]);
    const asked = performance.now();
    const isAnswered = await wire.settled(before + 1, ANSWER_MS_MAX);
    const reply = wire.replies[before];
    const tookMs = performance.now() - asked;
    if (tookMs > this.#slowest.ms) this.#slowest = { ms: tookMs, request: shownRequest(request) };
    if (!isAnswered) this.#oracle.fault(`no answer: ${shownRequest(request)}`);
    else if (reply === undefined)
      this.#oracle.fault(`closed without an answer: ${shownRequest(request)}`);
    if (reply !== undefined) this.#oracle.judge(reply, request, "plain");
    // A reply without a body or with `connection: close` ends the connection, even if it is not closed yet.
    const isLast = reply === undefined || reply.headers.get("connection") === "close";
    if (!isLast && !reply.isOpen && !wire.isClosed && wire.garbage === "") {
      wire.replies.length = 0;
      return wire;
    }
    wire.close();
    return undefined;
  }

  async #spoiled(random: Prng, drawer: Requests): Promise<void> {
    this.#requests += 1;
    const wire = await Wire.open(this.#port);
    wire.send(spoilBytes(random, drawer.any().bytes));
    await wire.settled(1, SPOILED_MS_MAX);
    for (const reply of wire.replies) this.#oracle.judge(reply, undefined, "spoiled");
    wire.close();
  }

  async #shape(random: Prng, drawer: Requests): Promise<void> {
    this.#requests += 1;
    const shape = SHAPES[random.below(SHAPES.length)];
    if (shape === undefined) return;
    const marker = drawer.marker();
    const inner = Buffer.from(drawer.produce(SMUGGLED).bytes).toString("latin1");
    const wire = await Wire.open(this.#port);
    wire.send(Buffer.from(shape.bytes(inner, `/nothing/${marker}`), "latin1"));
    const isSettled = await wire.settled(2, shape.wanted === "closed" ? 300 : SPOILED_MS_MAX);
    for (const reply of wire.replies) this.#oracle.judge(reply, undefined, shape.name);
    const statuses = wire.replies.map(({ status }) => status).join(" ");
    this.#shapes.set(
      shape.name,
      `${statuses} ${wire.isClosed ? "closed" : isSettled ? "open" : "waits"}`.trim(),
    );
    // One request may get two replies: the server refuses it before its body arrives, and then refuses the body as an
    // invalid request. After that, the server must not read any further.
    const last = wire.replies.at(-1);
    if (wire.replies.length > 1 && (last?.body !== "" || !(await wire.settled(3, ANSWER_MS_MAX))))
      this.#oracle.fault(`${shape.name}: two answers, ${statuses}`);
    wire.close();
  }

  /** Pipelines several requests on one connection. The node must answer in order or close the connection. */
  async #pipeline(random: Prng, drawer: Requests): Promise<void> {
    const count = 2 + random.below(4);
    this.#requests += count;
    const requests = Array.from({ length: count }, () =>
      random.chance(0.5) ? drawer.echo() : this.#produceOnce(drawer),
    );
    const wire = await Wire.open(this.#port);
    wire.send(
      new Uint8Array(Buffer.concat(requests.map(({ bytes }) => bytes))),
      requests.map(({ method }) => method),
    );
    const isSettled = await wire.settled(count, ANSWER_MS_MAX);
    if (!isSettled)
      this.#oracle.fault(`pipeline: ${wire.replies.length} of ${count}, then nothing`);
    for (const [i, reply] of wire.replies.entries()) {
      const request = requests[i];
      this.#oracle.judge(reply, request, "pipeline");
      if (request !== undefined) this.#acknowledge(request, reply);
    }
    wire.close();
  }

  async #pieces(random: Prng, drawer: Requests): Promise<void> {
    this.#requests += 1;
    const request = random.chance(0.5) ? this.#produceOnce(drawer) : drawer.any();
    const wire = await Wire.open(this.#port);
    let at = 0;
    while (at < request.bytes.length) {
      const size = 1 + random.below(Math.max(1, request.bytes.length >> 1));
      wire.send(request.bytes.subarray(at, at + size), at === 0 ? [request.method] : []);
      at += size;
      await Bun.sleep(0);
    }
    if (!(await wire.settled(1, ANSWER_MS_MAX))) this.#oracle.fault("pieces: no answer");
    const [reply] = wire.replies;
    if (reply !== undefined) {
      this.#oracle.judge(reply, request, "pieces");
      this.#acknowledge(request, reply);
    }
    wire.close();
  }

  /** Aborts a request: closes the connection in the middle of the request, or before the reply. */
  async #abort(random: Prng, drawer: Requests): Promise<void> {
    this.#requests += 1;
    const request = random.chance(0.5) ? this.#produceOnce(drawer) : drawer.any();
    const wire = await Wire.open(this.#port);
    const isWhole = random.chance(0.5);
    wire.send(
      isWhole ? request.bytes : request.bytes.subarray(0, random.below(request.bytes.length)),
    );
    if (random.chance(0.5)) await Bun.sleep(random.below(3));
    const way = random.below(3);
    if (way === 0) wire.reset();
    else if (way === 1) wire.close();
    else {
      wire.halfClose();
      await wire.settled(1, SPOILED_MS_MAX);
      for (const reply of wire.replies) this.#oracle.judge(reply, undefined, "half closed");
      wire.close();
    }
  }

  #produceOnce(drawer: Requests): FuzzRequest {
    const request = drawer.produce(ONCE);
    this.#once.set(request.marker, undefined);
    return request;
  }

  #acknowledge(
    request: FuzzRequest,
    { status, body }: { readonly status: number; readonly body: string },
  ): void {
    if (status !== 200 || !this.#once.has(request.marker)) return;
    this.#once.set(request.marker, (JSON.parse(body) as { readonly offset: number }).offset);
  }

  /** Checks that each append is stored at most once, at the acknowledged offset, and that no request was smuggled. */
  async #checkStored(): Promise<number> {
    const { url } = this.#options;
    const fault = (text: string): void => this.#oracle.fault(text);
    for await (const { value } of storedRecords(url, "fuzz", SMUGGLED, fault))
      fault(`smuggled: ${value}`);
    const seen = new Map<string, number>();
    for await (const { offset, value } of storedRecords(url, "fuzz", ONCE, fault)) {
      if (seen.has(value)) fault(`once: ${value} ran twice`);
      if (!this.#once.has(value)) fault(`once: ${value} was never sent`);
      seen.set(value, offset);
    }
    for (const [marker, offset] of this.#once)
      if (offset !== undefined && seen.get(marker) !== offset)
        fault(`once: ${marker} was answered ${offset} and is at ${seen.get(marker)}`);
    return seen.size;
  }
}

const shownRequest = ({ bytes }: FuzzRequest): string =>
  Buffer.from(bytes).toString("latin1", 0, 800);
