// Reads the key-value store from the applied state. A key whose TTL has passed may remain there until the log records its expiry.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { KeyEntry } from "../../kv/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { KeyValues } from "./key-values.ts";

/** Serves reads of the key-value store on this node. */
export class KeyReads {
  readonly #replica: Replica;
  readonly #keyValues: KeyValues;
  readonly #listedPerStepMax: number;

  constructor(replica: Replica, keyValues: KeyValues, { listedPerStepMax }: BrokerTuning) {
    this.#replica = replica;
    this.#keyValues = keyValues;
    this.#listedPerStepMax = listedPerStepMax;
  }

  /**
   * Returns a key-value entry, valid until the caller's next `await`. Returns a promise when this node is the leader and
   * the key has expired, but the expiry is not logged yet. Call again when the promise resolves: by then the log shows either that
   * the key has expired, or that it got another value before.
   */
  read(
    namespace: string,
    key: Uint8Array,
  ): KeyEntry | undefined | Promise<Result<undefined, Refusal>> {
    const { kv } = this.#replica;
    const known = kv.namespace(namespace);
    const entry = known && kv.get(known, key);
    if (known === undefined || entry === undefined || !this.#isOver(entry)) return entry;
    this.#keyValues.endExpired(known, key);
    return this.#settled();
  }

  /** Whether a missing key of the key-value store is missing because it expired. Known only as long as the key's tombstone is kept. */
  hasExpired(namespace: string, key: Uint8Array): boolean {
    const { kv } = this.#replica;
    const known = kv.namespace(namespace);
    return known !== undefined && kv.hasExpired(known, key);
  }

  /**
   * Passes key-value entries to `take` in byte order of their keys, from `first` on or after it, until `take` returns
   * false. One call examines a limited number of keys, tombstones included; at that limit it returns the key after which
   * to continue. If the leader skips expired keys, it returns a promise that resolves when their expiry is logged: then
   * repeat the call.
   */
  list(
    request: { readonly namespace: string; readonly first: Uint8Array; readonly isAfter: boolean },
    take: (entry: KeyEntry) => boolean,
  ): undefined | Uint8Array | Promise<Result<undefined, Refusal>> {
    const { kv } = this.#replica;
    const known = kv.namespace(request.namespace);
    if (known === undefined) return undefined;
    const over: Uint8Array[] = [];
    let examined = 0;
    let next: Uint8Array | undefined;
    for (const item of kv.items(known, request.first, request.isAfter)) {
      examined += 1;
      if (item.isLive) {
        if (this.#isOver(item)) over.push(item.key.slice());
        else if (!take(item)) break;
      }
      if (examined === this.#listedPerStepMax) {
        next = item.key.slice();
        break;
      }
    }
    if (over.length === 0) return next;
    for (const key of over) this.#keyValues.endExpired(known, key);
    return this.#settled();
  }

  /** The namespaces that have keys, with their number. A key counts until its expiry is logged. */
  namespaces(): { readonly name: string; readonly keys: number }[] {
    const found = [];
    for (const { name, live } of this.#replica.kv.namespaces())
      if (live > 0) found.push({ name, keys: live });
    return found;
  }

  #isOver({ deadlineMs }: KeyEntry): boolean {
    const { isLeading } = this.#replica;
    return isLeading && deadlineMs > 0 && deadlineMs <= this.#replica.writes.entryMs;
  }

  #settled(): Promise<Result<undefined, Refusal>> {
    const { refusal: closed } = this.#replica.gate;
    // The expiry cannot be logged, so the caller would ask again for as long as the disk is full.
    if (closed?.code === "disk_full") return Promise.resolve(fail(closed));
    return new Promise((resolve) => {
      this.#replica.confirm(
        () => resolve(succeed(undefined)),
        (refusal) => resolve(fail(refusal)),
      );
    });
  }
}
