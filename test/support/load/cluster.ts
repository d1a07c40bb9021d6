// Test clients that put a cluster under load: single records and batches, with and without idempotency keys, group commits, local and
// linearizable reads, through any node. They follow redirects, repeat writes that certainly were not stored, and repeat
// writes with an unknown outcome if these have an idempotency key. `LogOracle` checks the acknowledged writes, and the history
// of all operations must be linearizable.

import { type AppendOperation, checkHistory, type Operation } from "../judge/history.ts";
import { LogOracle, recordValues } from "../judge/log-oracle.ts";
import type { Prng } from "../prng.ts";
import type { Cluster, ClusterNode } from "../process/cluster.ts";
import { isRefused, type ReplyFields } from "../process/cluster-client.ts";
import { headersOf, readFrom } from "../process/node-client.ts";
import { ClusterKeys } from "./cluster-keys.ts";
import { ClusterRocket } from "./cluster-rocket.ts";

const BATCH_RECORDS_MAX = 20;
const VALUE_BYTES_MAX = 400;
/** Client-side timeout of one attempt of a request. The timeout sent in the request is shorter, so a running node answers first. */
const ATTEMPT_MS_MAX = 4000;
const WRITE_MS_MAX = 3000;
const PAUSE_MS_MAX = 20;
const THINK_MS_MAX = 6;
const GROUP = "workers";
const FLOW = "flow";
const REACH_MS_MAX = 60_000;
/** A test client's read starts up to this many records before the last known record of the partition. */
const READ_BACK = 20;

/** Extracts a test record's name from the start of its value: the id of its request and its position in that request. */
const nameOf = (value: string): string => value.split("/", 2).join("/");

export interface ClusterLoadOptions {
  readonly topic: string;
  readonly partitions: number;
  readonly clients: number;
  readonly random: Prng;
  /** Retention limit of an additional topic that receives records all the time; undefined: no such topic. */
  readonly flowBytes?: number;
}

/** A test client's produce request, kept for retries. */
interface Write {
  readonly id: string;
  readonly path: string;
  readonly body: string;
  readonly records: number;
  readonly hasKey: boolean;
  /** Partition to write to. If undefined, the node chooses one. */
  readonly partition: number | undefined;
  readonly calledMs: number;
}

/** A node's reply to one HTTP request; undefined if the outcome is unknown. */
type Answer = { readonly status: number; readonly fields: ReplyFields } | undefined;

/** Test clients that write and read one topic of a cluster, for any number of rounds of faults. */
export class ClusterLoad implements AsyncDisposable {
  readonly oracle: LogOracle;
  /** Number of error replies by HTTP status and error code. */
  readonly refusals = new Map<string, number>();
  /** Number of request attempts that got no reply. */
  unanswered = 0;
  duplicates = 0;
  reads = 0;
  /** Send time and reply time of each stored write, without duplicates. */
  #accepted: { readonly calledMs: number; readonly returnedMs: number }[] = [];
  readonly #options: ClusterLoadOptions;
  readonly #cluster: Cluster;
  /** Writes with an idempotency key whose outcome was still unknown at the end of a test round. */
  #open: Write[] = [];
  #isStopping = true;
  #clients: Promise<void>[] = [];
  #requests = 0;
  /** End offset of each partition according to the replies. */
  readonly #ends: number[];
  readonly #history: Operation[] = [];
  readonly keys: ClusterKeys;
  readonly rocket = new ClusterRocket();
  /** Per partition: the offset up to which the records of all nodes have been compared. */
  readonly #compared: number[];
  #target: string | undefined;

  constructor(cluster: Cluster, options: ClusterLoadOptions) {
    this.#cluster = cluster;
    this.#options = options;
    const { topic, partitions } = options;
    this.oracle = new LogOracle(topic, partitions);
    this.#ends = Array.from({ length: partitions }, () => 0);
    this.#compared = Array.from({ length: partitions }, () => 0);
    this.keys = new ClusterKeys({
      random: options.random,
      isStopping: () => this.#isStopping,
      send: (method, path, body) => this.#send(method, path, body),
      read: async (path) => {
        const node = this.#any();
        return node && (await this.#attempt(node.url, "GET", path, undefined));
      },
    });
  }

  /** Creates the test clients' topics: the main topic, the topic with retention and the in-memory topic. */
  async createTopic(): Promise<void> {
    const { topic, partitions, flowBytes } = this.#options;
    await this.#demand("/broker/topics", { name: topic, partitions });
    if (flowBytes === undefined) return;
    await this.#demand("/broker/topics", { name: FLOW, partitions: 1 });
    await this.#demand("/broker/retention", { topic: FLOW, max_bytes: flowBytes });
    await this.#demand("/broker/topics", this.rocket.shape);
  }

  /** Sends an idempotent request to the leader, and repeats it if the leader changes. */
  async #demand(path: string, body: unknown): Promise<void> {
    const reply = await this.#cluster.until(`a leader answers ${path}`, async () => {
      const leader = await this.#cluster.leader();
      const answer = await leader.ask(path, { method: "POST", body: JSON.stringify(body) });
      return [307, 503, 504].includes(answer.status) ? undefined : answer;
    });
    if (reply.status !== 200) throw new Error(`${path} is refused: ${await reply.text()}`);
  }

  /** Starts the test clients that put the cluster under load. */
  start(): void {
    this.#isStopping = false;
    this.#accepted = [];
    this.#clients = Array.from({ length: this.#options.clients }, () => this.#client());
    if (this.#options.flowBytes === undefined) return;
    const send = this.#send.bind(this);
    this.#clients.push(
      this.#flow(),
      this.rocket.run(send, () => this.#isStopping),
    );
  }

  /** Number of writes since the start of the load that were sent after `sinceMs` and stored. */
  accepted(sinceMs = 0): number {
    return this.#accepted.filter(({ calledMs }) => calledMs >= sinceMs).length;
  }

  /** Waits until the cluster has stored `writes` more writes of the test clients. */
  async more(writes: number): Promise<void> {
    const now = performance.now();
    await this.#cluster.until(
      `${writes} writes are stored`,
      () => this.accepted(now) >= writes,
      REACH_MS_MAX,
    );
  }

  /** Milliseconds from `sinceMs` to the first acknowledgement of a write that was sent after `sinceMs`. */
  firstAfter(sinceMs: number): number {
    const after = this.#accepted.filter(({ calledMs }) => calledMs >= sinceMs);
    return Math.min(...after.map(({ returnedMs }) => returnedMs)) - sinceMs;
  }

  /** Ends a test round: clients start no new requests, and repeat writes with an idempotency key until the outcome is known. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
    const open = this.#open;
    this.#open = [];
    for (const write of open) await this.#write(write, true);
  }

  /**
   * Reads all nodes and compares the records with the acknowledged ones, with earlier reads, and between nodes. No client
   * may write meanwhile.
   * @param isWhole Reads all records from every node; otherwise only new ones.
   */
  async check(isWhole: boolean): Promise<readonly string[]> {
    const faults: string[] = this.rocket.faults.splice(0);
    await this.#cluster.same();
    const [first, ...others] = this.#cluster.running;
    for (const node of [first, ...(isWhole ? others : [])]) {
      if (node === undefined) throw new Error("Nobody runs");
      await this.oracle.check(node.url, isWhole);
      faults.push(...this.oracle.faults.splice(0).map((fault) => `${node.id}: ${fault}`));
    }
    for (const [partition, from] of this.#compared.entries()) {
      const calledAt = performance.now();
      const values = await this.#valuesFrom(first as ClusterNode, partition, from);
      for (const other of others)
        if (!Bun.deepEquals(values, await this.#valuesFrom(other, partition, from)))
          faults.push(`${other.id}: partition ${partition} is another one from ${from} on`);
      const nextOffset = from + values.length;
      this.#compared[partition] = nextOffset;
      const records = values.map(nameOf);
      const partitionName = String(partition);
      const read = { kind: "read", isLinearizable: true, from, nextOffset, records } as const;
      const returnedAt = performance.now();
      this.#history.push({ ...read, partition: partitionName, calledAt, returnedAt });
    }
    const keys = await this.keys.history(this.#cluster.running);
    return [...faults, ...checkHistory([...this.#history, ...keys])];
  }

  async #valuesFrom(node: ClusterNode, partition: number, offset: number): Promise<string[]> {
    const values: string[] = [];
    for await (const page of readFrom(node.url, this.#options.topic, partition, offset))
      values.push(...page.map(({ value }) => value));
    return values;
  }

  /** Stops the test clients, even if the outcome of some writes is unknown. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await Promise.allSettled(this.#clients);
  }

  // -- The loop of one client and its operations

  async #client(): Promise<void> {
    const { random } = this.#options;
    while (!this.#isStopping) {
      if (random.chance(0.25)) await this.keys.act();
      else if (random.chance(0.15)) await this.#commit();
      else if (random.chance(0.3)) await this.#read();
      else await this.#write(this.#draw(), false);
      await Bun.sleep(random.below(THINK_MS_MAX));
    }
  }

  /** Writes one megabyte per second to a topic with retention, so that the nodes reclaim space all the time. */
  async #flow(): Promise<void> {
    const body = recordValues("flow", 20, 5000).join("\n");
    while (!this.#isStopping) {
      await this.#send("POST", `/broker/topics/${FLOW}/produce-ndjson?partition=0`, body);
      await Bun.sleep(100);
    }
  }

  #draw(): Write {
    const { random, topic, partitions } = this.#options;
    const id = `r${this.#requests++}`;
    const records = random.chance(0.3) ? 1 + random.below(BATCH_RECORDS_MAX) : 1;
    const isBatch = records > 1 || random.chance(0.1);
    const hasKey = random.chance(0.7);
    // A write without an idempotency key gets a fixed partition: its outcome can stay unknown, and the check must find it later.
    const partition = hasKey && random.chance(0.2) ? undefined : random.below(partitions);
    const query = new URLSearchParams({ timeout_ms: String(WRITE_MS_MAX) });
    if (partition !== undefined) query.set("partition", String(partition));
    if (hasKey) query.set("idempotency_key", id);
    return {
      id,
      path: `/broker/topics/${topic}/${isBatch ? "produce-ndjson" : "produce"}?${query}`,
      body: recordValues(id, records, 40 + random.below(VALUE_BYTES_MAX)).join("\n"),
      records,
      hasKey,
      partition,
      calledMs: performance.now(),
    };
  }

  /** Retries a write until its outcome is known or cannot become known. */
  async #write(write: Write, isLast: boolean): Promise<void> {
    const { id, hasKey, path, body } = write;
    for (;;) {
      if (this.#isStopping && !isLast) {
        if (hasKey) this.#open.push(write);
        else this.#ended(write, { outcome: "refused", returnedAt: performance.now() });
        return;
      }
      const sentMs = performance.now();
      const answer = await this.#send("POST", path, body);
      if (answer?.status === 200) {
        this.#stored(write, answer.fields, sentMs);
        return;
      }
      const isUnknown = answer === undefined || answer.status === 504;
      if (isUnknown && !hasKey) {
        this.#ended(write, { outcome: "unknown", returnedAt: undefined });
        return;
      }
      if (!isUnknown && !isElsewhere(answer.status))
        throw new Error(`${id}: ${answer.status} ${JSON.stringify(answer.fields)}`);
      await Bun.sleep(this.#options.random.below(PAUSE_MS_MAX));
    }
  }

  #ended(
    write: Write,
    end: Pick<AppendOperation, "outcome" | "returnedAt" | "offset">,
    partition = write.partition,
  ): void {
    const { id, records: count, hasKey, calledMs: calledAt } = write;
    const key = hasKey ? id : undefined;
    const name = String(partition);
    this.#history.push({ kind: "append", id, partition: name, count, key, calledAt, ...end });
  }

  #stored(write: Write, fields: ReplyFields, sentMs: number): void {
    const { id, records } = write;
    const returnedMs = performance.now();
    const { partition = -1, batch_id = 0 } = fields;
    const offset = fields.offset ?? fields.first_offset ?? -1;
    const count = fields.count ?? 1;
    const isDuplicate = fields.duplicate === true;
    const reply = { status: 200, offset, count, partition, batchId: batch_id, isDuplicate };
    this.oracle.acknowledge(id, records, { ...reply, error: "" });
    this.#ended(write, { outcome: "stored", returnedAt: returnedMs, offset }, partition);
    this.#ends[partition] = Math.max(this.#ends[partition] ?? 0, offset + count);
    if (isDuplicate) this.duplicates += 1;
    else this.#accepted.push({ calledMs: sentMs, returnedMs });
  }

  async #commit(): Promise<void> {
    const { random, topic, partitions } = this.#options;
    const partition = random.below(partitions);
    const end = this.#ends[partition] ?? 0;
    if (end === 0) return;
    // Some offset commits are below the group's committed offset on purpose. They must have no effect.
    const offset = random.chance(0.2) ? random.below(end) : end - 1;
    this.oracle.commitAsked(partition, offset);
    const body = JSON.stringify({ topic, group: GROUP, partition, offset });
    const calledAt = performance.now();
    const answer = await this.#send("POST", "/broker/commit", body);
    const isStored = answer?.status === 200;
    if (isStored) this.oracle.commitAcknowledged(partition, offset);
    else if (answer !== undefined && answer.status !== 504 && !isElsewhere(answer.status))
      throw new Error(`commit ${offset}: ${answer.status} ${JSON.stringify(answer.fields)}`);
    this.#history.push({
      kind: "raise",
      register: `commit of ${partition}`,
      value: offset,
      calledAt,
      returnedAt: isStored ? performance.now() : undefined,
      outcome: isStored ? "stored" : "unknown",
    });
  }

  async #read(): Promise<void> {
    const { random, topic, partitions } = this.#options;
    const partition = random.below(partitions);
    const end = this.#ends[partition] ?? 0;
    const isLinearizable = random.chance(0.5);
    const node = this.#any();
    if (node === undefined || end === 0) return;
    const from = Math.max(0, end - 1 - random.below(READ_BACK));
    const consistency = isLinearizable ? "linearizable" : "local";
    const query = `offset=${from}&limit=1000&consistency=${consistency}&timeout_ms=${WRITE_MS_MAX}`;
    const path = `/broker/consume/${topic}/${GROUP}/${partition}?${query}`;
    const calledAt = performance.now();
    const answer = await this.#attempt(node.url, "GET", path, undefined);
    const returnedAt = performance.now();
    if (answer?.status !== 200 || answer.fields.truncated === true) return;
    this.reads += 1;
    const { messages = [], next_offset: nextOffset = -1, committed_offset } = answer.fields;
    const seen = { isLinearizable, calledAt, returnedAt };
    const register = `commit of ${partition}`;
    this.#history.push({ ...seen, kind: "registerRead", register, value: committed_offset ?? -1 });
    // A lagging node may not have the requested records yet. Its empty reply then does not show the partition's end offset.
    if (messages.length === 0 && !isLinearizable) return;
    this.#history.push({
      ...seen,
      kind: "read",
      partition: String(partition),
      from,
      nextOffset,
      records: messages.map(({ value }) => nameOf(value)),
      source: node.id,
    });
  }

  // -- Choosing a node and sending HTTP requests to it

  #any(): ClusterNode | undefined {
    // Include paused nodes: a client cannot know which nodes are paused.
    const alive = this.#cluster.nodes.filter((node) => node.isAlive);
    return alive[this.#options.random.below(Math.max(1, alive.length))];
  }

  /** Sends a write to one node and follows a redirect. */
  async #send(method: string, path: string, body: string): Promise<Answer> {
    const known = this.#options.random.chance(0.8) ? this.#target : undefined;
    const url = known ?? this.#any()?.url;
    if (url === undefined) return { status: 503, fields: { error: "nobody is there" } };
    const answer = await this.#attempt(url, method, path, body);
    if (answer?.status === 200) this.#target = url;
    if (answer?.status !== 307) {
      if (answer?.status !== 200 && this.#target === url) this.#target = undefined;
      return answer;
    }
    const { leader_url, redirect } = answer.fields;
    if (leader_url === undefined || redirect?.location !== leader_url + path)
      throw new Error(`A redirect of ${path} leads to ${JSON.stringify(answer.fields)}`);
    const led = await this.#attempt(leader_url, method, path, body);
    if (led?.status === 200) this.#target = leader_url;
    return led;
  }

  async #attempt(
    url: string,
    method: string,
    path: string,
    body: string | undefined,
  ): Promise<Answer> {
    try {
      const reply = await fetch(url + path, {
        method,
        headers: headersOf(url),
        redirect: "manual",
        // Disable keep-alive: when a reused connection closes, `fetch` retries the request by itself. The second attempt may be
        // refused although the first one was stored.
        keepalive: false,
        signal: AbortSignal.timeout(ATTEMPT_MS_MAX),
        ...(body !== undefined && { body }),
      });
      const fields = (await reply.json()) as ReplyFields;
      if (reply.status !== 200) this.#refused(`${reply.status} ${fields.error}`);
      return { status: reply.status, fields };
    } catch (error) {
      this.unanswered += 1;
      return isRefused(error) ? { status: 503, fields: { error: "refused" } } : undefined;
    }
  }

  #refused(name: string): void {
    this.refusals.set(name, (this.refusals.get(name) ?? 0) + 1);
  }
}

/** Whether this HTTP status proves that no node has appended the request to its log, so that it can be sent to another node. */
const isElsewhere = (status: number): boolean => status === 307 || status === 503;
