// The crash test's concurrent writers, each with one request in flight: single records and batches, with and without idempotency
// keys. Without a reply, a request with a key is retried until it is answered. A request without a key is not retried.

import type { Ledger, Placement, WriteRequest } from "./ledger.ts";
import type { Route } from "./route.ts";

const BATCH_RECORDS_MAX = 20;
const BATCH_SHARE = 0.3;
const KEYED_SHARE = 0.5;
/** Fraction of the crash test's writes that let the node select the partition. */
const UNPLACED_SHARE = 0.2;
/** Milliseconds that a writer waits before it retries a request. */
const PAUSE_MS = 5;

/** Request counts, summed over all writers of a crash test. */
export interface WriterCounts {
  /** Number of write requests that a node has acknowledged. */
  readonly acknowledged: number;
  /** Number of write requests that got no reply. */
  readonly unanswered: number;
  /** Number of requests that were sent again with their idempotency key. */
  readonly retried: number;
  /** Number of retried requests that an earlier attempt had already stored. */
  readonly duplicates: number;
}

/** The parameters of a crash test's writers, such as the topic and its number of partitions. */
export interface WriterTask {
  readonly topic: string;
  readonly partitions: number;
  readonly ledger: Ledger;
  readonly newRoute: () => Route;
  readonly signal: AbortSignal;
  /** Called for each acknowledged write, before the write is recorded. @param sentMs When its request was sent. */
  readonly acknowledged: (url: string, sentMs: number) => void;
}

/** An acknowledged write request, and the partition and offset at which it was stored. */
interface Kept {
  readonly request: WriteRequest;
  readonly placement: Placement;
}

/** All writers of a crash test. */
export class Writers {
  readonly #task: WriterTask;
  readonly #counts = { acknowledged: 0, unanswered: 0, retried: 0, duplicates: 0 };
  readonly #keyed: Kept[] = [];
  #requests = 0;
  #isStopping = false;

  constructor(task: WriterTask) {
    this.#task = task;
  }

  get counts(): WriterCounts {
    return { ...this.#counts };
  }

  /** Writes over `writers` connections until `stop` is called. Resolves when every writer has finished its last request. */
  async run(writers: number): Promise<void> {
    this.#isStopping = false;
    await Promise.all(Array.from({ length: writers }, (_, writer) => this.#write(writer)));
  }

  /** Stops the crash test's writers. Each writer still finishes its current request. */
  stop(): void {
    this.#isStopping = true;
  }

  /**
   * Sends `count` acknowledged requests again with their idempotency keys, and checks that their offsets are unchanged.
   * Returns the number of repeated requests.
   */
  async repeat(count: number): Promise<number> {
    const { topic, ledger, newRoute, signal } = this.#task;
    using route = newRoute();
    const step = Math.max(1, Math.floor(this.#keyed.length / count));
    let repeated = 0;
    for (let i = 0; i < this.#keyed.length && !signal.aborted; ) {
      const { request, placement } = this.#keyed[i] as Kept;
      const { client } = route;
      const outcome = await client?.produce(topic, request);
      if (client === undefined || outcome?.kind !== "done") {
        if (client !== undefined) route.turn(client);
        await Bun.sleep(PAUSE_MS);
        continue;
      }
      const { partition, offset, isDuplicate } = outcome.value;
      if (!isDuplicate || offset !== placement.offset || partition !== placement.partition)
        ledger.fault(
          "doubled",
          `${request.id}: sent again, and stored a second time at ${offset} of ${partition}`,
        );
      repeated += 1;
      i += step;
    }
    return repeated;
  }

  async #write(writer: number): Promise<void> {
    using route = this.#task.newRoute();
    while (!this.#isStopping && !this.#task.signal.aborted) {
      const request = this.#draw(writer);
      const placement = await this.#deliver(route, request);
      if (placement !== undefined && request.idempotencyKey !== undefined)
        this.#keyed.push({ request, placement });
    }
  }

  #draw(writer: number): WriteRequest {
    const { partitions } = this.#task;
    const id = `w${writer}-${this.#requests++}`;
    const chance = (share: number): boolean => Math.random() < share;
    return {
      id,
      writer,
      partition: chance(UNPLACED_SHARE) ? undefined : Math.floor(Math.random() * partitions),
      count: chance(BATCH_SHARE) ? 2 + Math.floor(Math.random() * (BATCH_RECORDS_MAX - 1)) : 1,
      idempotencyKey: chance(KEYED_SHARE) ? `key-${id}` : undefined,
    };
  }

  /** Sends a write until its outcome is known or must remain unknown. Returns undefined if the write was not acknowledged. */
  async #deliver(route: Route, request: WriteRequest): Promise<Placement | undefined> {
    const { topic, ledger, signal } = this.#task;
    let wasUnanswered = false;
    while (!signal.aborted) {
      const { client } = route;
      if (client === undefined) {
        await Bun.sleep(PAUSE_MS);
        continue;
      }
      ledger.sent(request);
      const sentMs = performance.now();
      const outcome = await client.produce(topic, request);
      if (outcome.kind === "done") {
        this.#counts.acknowledged += 1;
        // If the node reports a retried write as a duplicate, an earlier attempt without a reply had already stored it.
        if (wasUnanswered && outcome.value.isDuplicate) this.#counts.duplicates += 1;
        this.#task.acknowledged(client.url, sentMs);
        ledger.acknowledge(request, outcome.value);
        return outcome.value;
      }
      route.turn(client, outcome.kind === "refused" ? outcome.leaderUrl : undefined);
      if (outcome.kind === "unknown") {
        this.#counts.unanswered += 1;
        if (request.idempotencyKey === undefined) return undefined;
        if (!wasUnanswered) this.#counts.retried += 1;
        wasUnanswered = true;
      } else if (this.#isStopping && !wasUnanswered) return undefined;
      await Bun.sleep(PAUSE_MS);
    }
    return undefined;
  }
}
