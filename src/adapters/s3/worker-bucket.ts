// The Bucket port of a node: passes each call to the bucket's thread, and counts it.

import type { BucketAccess } from "../../base/config/mod.ts";
import {
  type Bucket,
  BucketError,
  type ByteRange,
  type Listing,
  type ListOptions,
} from "../../engine/bucket/mod.ts";
import type { OnRenewal } from "./credentials.ts";
import {
  type FromWorker,
  type Order,
  type Renewal,
  type ToWorker,
  transferOf,
} from "./messages.ts";

/** A bucket whose requests another thread makes. That thread is started again if it ends. */
export class WorkerBucket implements Bucket {
  /** Requests by their operation and outcome, such as `put ok`. */
  readonly requests = new Map<string, number>();
  readonly bytes = { up: 0, down: 0 };
  readonly #access: BucketAccess;
  readonly #onRenewal: OnRenewal | undefined;
  readonly #waiting = new Map<number, (outcome: FromWorker) => void>();
  #worker: Worker | undefined;
  #lastId = 0;

  constructor(access: BucketAccess, onRenewal?: OnRenewal) {
    this.#access = access;
    this.#onRenewal = onRenewal;
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const { length } = bytes;
    await this.#order({ operation: "put", key, bytes }, transferOf(bytes));
    this.bytes.up += length;
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    const bytes = (await this.#order({ operation: "get", key, range })) as Uint8Array;
    this.bytes.down += bytes.length;
    return bytes;
  }

  list(key: string, options?: ListOptions): Promise<Listing> {
    return this.#order({ operation: "list", key, options }) as Promise<Listing>;
  }

  async delete(key: string): Promise<void> {
    await this.#order({ operation: "delete", key });
  }

  /** Ends the thread, and fails the requests on their way. */
  close(): void {
    this.#worker?.terminate();
  }

  async #order(order: Order, transfer: ArrayBuffer[] = []): Promise<FromWorker["value"]> {
    const id = ++this.#lastId;
    this.#worker ??= this.#start();
    this.#worker.postMessage({ id, order } satisfies ToWorker, transfer);
    const { value, failure } = await new Promise<FromWorker>((resolve) =>
      this.#waiting.set(id, resolve),
    );
    this.#waiting.delete(id);
    const name = `${order.operation} ${failure?.kind ?? "ok"}`;
    this.requests.set(name, (this.requests.get(name) ?? 0) + 1);
    if (failure !== undefined) throw new BucketError(failure.kind, failure.message, failure.code);
    return value;
  }

  #start(): Worker {
    const worker = new Worker(new URL("./bucket-worker.ts", import.meta.url).href);
    worker.onmessage = ({ data }: MessageEvent<FromWorker | Renewal>) =>
      "id" in data ? this.#waiting.get(data.id)?.(data) : this.#onRenewal?.(data.renewal);
    worker.onerror = (event) => {
      event.preventDefault();
      worker.terminate();
    };
    worker.addEventListener("close", () => {
      this.#worker = undefined;
      const failure = new BucketError("unavailable", "The bucket's thread has ended");
      for (const [id, answer] of this.#waiting) answer({ id, failure });
    });
    worker.postMessage({ access: this.#access } satisfies ToWorker);
    return worker;
  }
}
