// Checks the successors of packs: each has the records that a restore needs, and in the end none has a deleted record.

import { packKey, parsePackKey } from "../../../src/engine/bucket/layout.ts";
import { type PackRow, parseHead } from "../../../src/engine/bucket/packs/format.ts";
import type { TopicsState } from "../../../src/engine/topics/mod.ts";
import type { SimBucket } from "../../support/sim/bucket.ts";
import { claim } from "../shadow.ts";

/** The key by which states name the pack of an object. */
export function namedKeyOf(key: string): string {
  const name = parsePackKey(key);
  const [folder = ""] = key.split("/");
  return name === undefined ? key : packKey(folder, name.topicId, name.number, name.writer);
}

/** The judge of the erasure in a simulated cluster's packs. */
export class ErasureJudge {
  readonly #store: SimBucket;
  /** The start offsets of each topic, from each index on at which they changed. */
  readonly #starts = new Map<number, { index: number; offsets: readonly number[] }[]>();

  constructor(store: SimBucket) {
    this.#store = store;
  }

  applied(index: number, state: TopicsState): void {
    for (const { id, startOffset } of state.topics()) {
      const history = this.#starts.get(id) ?? [];
      if (history.at(-1)?.offsets.join() !== startOffset.join())
        this.#starts.set(id, [...history, { index, offsets: [...startOffset] }]);
    }
  }

  /** Checks that other objects can stand in for one that is deleted, in every restore from the index `horizon` on. */
  replaced(key: string, horizon: number): void {
    const others = [...this.#store.objects.keys()].filter(
      (other) => other !== key && namedKeyOf(other) === namedKeyOf(key),
    );
    claim(
      others.length > 0,
      `${key} is deleted, although a restore from the checkpoint at ${horizon} needs it`,
    );
    const starts = this.#startsAt(key, horizon);
    for (const other of others) {
      const rows = this.#rowsOf(other);
      for (const [at, { firstOffset, nextOffset }] of this.#rowsOf(key).entries()) {
        const row = rows[at];
        claim(
          row?.nextOffset === nextOffset &&
            row.firstOffset <= Math.max(firstOffset, starts[at] ?? 0),
          `${other} lacks records of partition ${at} that the checkpoint at ${horizon} needs`,
        );
      }
    }
  }

  /** Whether an object is a pack with records that were deleted at an index. */
  hasDeleted(key: string, index: number): boolean {
    const starts = this.#startsAt(key, index);
    return this.#rowsOf(key).some(
      (row, at) => row.blocks > 0 && row.firstOffset < (starts[at] ?? 0),
    );
  }

  #startsAt(key: string, index: number): readonly number[] {
    const history = this.#starts.get(parsePackKey(key)?.topicId ?? 0);
    return history?.findLast((one) => one.index <= index)?.offsets ?? [];
  }

  #rowsOf(key: string): readonly PackRow[] {
    const [name, bytes] = [parsePackKey(key), this.#store.objects.get(key)];
    return (name && bytes && parseHead(bytes, name)?.rows) ?? [];
  }
}
