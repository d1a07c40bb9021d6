// Many concurrent writers to one node, until the node is killed or the test stops them. `LogOracle` checks the acknowledged
// writes. Writes with an idempotency key and without a reply are repeated later.

import { type LogOracle, recordValues } from "../judge/log-oracle.ts";
import type { Prng } from "../prng.ts";
import { waitUntil } from "../process/node.ts";
import {
  commit,
  produce,
  produceBatch,
  type WriteReply,
  type WriteTarget,
} from "../process/node-client.ts";

const BATCH_RECORDS_MAX = 40;
/** Length of the writers' idempotency keys. Long keys make the node's state files grow, so that the node merges them soon. */
const KEY_CHARS = 200;
const SMALL_BYTES_MAX = 500;
const REACH_MS_MAX = 60_000;

/** A test writer's produce request, kept for retries. */
interface Request {
  readonly id: string;
  readonly target: WriteTarget;
  readonly values: readonly string[];
  readonly isBatch: boolean;
}

export interface LoadOptions {
  readonly topic: string;
  readonly partitions: number;
  readonly writers: number;
  /** Size in bytes of the few large records that the test writers produce. */
  readonly largeBytes: number;
  readonly random: Prng;
  readonly oracle: LogOracle;
}

/** Concurrent test writers that produce to one topic of a single node, round after round. */
export class Load {
  /** Number of writes that got no reply in the current test round. */
  unanswered = 0;
  /** Number of broken connections by error code. */
  readonly breaks = new Map<string, number>();
  /** Number of retried writes, and how many of them the node had already stored. */
  retried = 0;
  duplicates = 0;
  /** Number of error replies by HTTP status and error code. */
  readonly refusals = new Map<string, number>();
  readonly #options: LoadOptions;
  #pending: Request[] = [];
  #requests = 0;
  #answers = 0;
  #isStopping = false;
  /** End offset of each partition according to the replies; used to choose offsets to commit. */
  readonly #ends: number[];

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#ends = Array.from({ length: options.partitions }, () => 0);
  }

  /** Number of replies that the writers have received in the current test round. */
  get answers(): number {
    return this.#answers;
  }

  /** Repeats requests with an idempotency key that got no reply. */
  async retry(url: string): Promise<void> {
    const pending = this.#pending;
    this.#pending = [];
    for (const request of pending) {
      this.retried += 1;
      const reply = await this.#send(url, request);
      if (reply?.isDuplicate === true) this.duplicates += 1;
    }
  }

  /**
   * Writes until the connection breaks or `stop` is called.
   * @returns after `answers` replies, with a promise for the end of all writers.
   */
  async run(url: string, answers: number): Promise<{ readonly ended: Promise<void> }> {
    this.#isStopping = false;
    this.#answers = 0;
    this.unanswered = 0;
    let writing = this.#options.writers;
    const writers = Array.from({ length: writing }, () =>
      this.#write(url).finally(() => {
        writing -= 1;
      }),
    );
    const ended = Promise.all(writers).then(() => undefined);
    const isReached = (): boolean => this.#answers >= answers || writing === 0;
    await waitUntil(`${answers} requests are answered`, isReached, REACH_MS_MAX);
    return { ended };
  }

  /** Makes the writers stop after their current requests. */
  stop(): void {
    this.#isStopping = true;
  }

  async #write(url: string): Promise<void> {
    const { random } = this.#options;
    while (!this.#isStopping) {
      const isAnswered = random.chance(0.1)
        ? await this.#commit(url)
        : (await this.#send(url, this.#draw())) !== undefined;
      if (!isAnswered) return;
      this.#answers += 1;
    }
  }

  #draw(): Request {
    const { random, topic, partitions, largeBytes } = this.#options;
    const id = `r${this.#requests++}`;
    const isBatch = random.chance(0.3);
    const count = isBatch ? 1 + random.below(BATCH_RECORDS_MAX) : 1;
    const bytes = !isBatch && random.chance(0.1) ? largeBytes : 40 + random.below(SMALL_BYTES_MAX);
    const partition = random.chance(0.3) ? undefined : random.below(partitions);
    const idempotencyKey = random.chance(0.4) ? id.padStart(KEY_CHARS, "k") : undefined;
    const target = { topic, partition, idempotencyKey };
    return { id, target, values: recordValues(id, count, bytes), isBatch };
  }

  /** Sends one write. Returns undefined if its outcome is unknown. */
  async #send(url: string, request: Request): Promise<WriteReply | undefined> {
    const { id, target, values, isBatch } = request;
    const { oracle } = this.#options;
    try {
      const reply = isBatch
        ? await produceBatch(url, target, values)
        : await produce(url, target, values[0] as string);
      if (reply.status === 200) {
        oracle.acknowledge(id, values.length, reply);
        this.#ends[reply.partition] = reply.offset + reply.count;
        return reply;
      }
      const name = `${reply.status} ${reply.error}`;
      this.refusals.set(name, (this.refusals.get(name) ?? 0) + 1);
      if (reply.status !== 504) return reply;
    } catch (error) {
      this.unanswered += 1;
      const code = String((error as { readonly code?: unknown }).code);
      this.breaks.set(code, (this.breaks.get(code) ?? 0) + 1);
    }
    if (target.idempotencyKey !== undefined) this.#pending.push(request);
    return undefined;
  }

  async #commit(url: string): Promise<boolean> {
    const { random, oracle, topic, partitions } = this.#options;
    const partition = random.below(partitions);
    const end = this.#ends[partition] ?? 0;
    if (end === 0) return true;
    // Some offset commits are below the group's committed offset on purpose. They must have no effect.
    const offset = random.chance(0.2) ? random.below(end) : end - 1;
    oracle.commitAsked(partition, offset);
    try {
      const status = await commit(url, topic, "workers", partition, offset);
      if (status === 200) oracle.commitAcknowledged(partition, offset);
      return true;
    } catch {
      return false;
    }
  }
}
