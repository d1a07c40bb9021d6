// Finds the record that makes a page fail, and holds back only its partition. A handler fails for a whole page, so the records
// of each partition of that page are tried again on their own, in halves, until one record fails alone.

import type { WireMessage } from "./messages.ts";

/** Messages that a handler gets at once, and the offsets that commit them. */
export interface Part {
  readonly messages: readonly WireMessage[];
  readonly commit: Readonly<Record<string, number>>;
}

/** What is known about the failures of one partition. */
interface Suspicion {
  /** A record up to this offset has failed. */
  readonly lastOffset: number;
  /** How often the record at `lastOffset` has failed alone. */
  readonly attempts: number;
  /** The partition is held back until this time of `performance.now()`. */
  readonly untilMs: number;
}

const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 5000;

/** The pause after so many failures in a row. */
export const backoffMs = (failures: number): number =>
  Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** Math.max(0, failures - 1));

/** The partitions of a consumer in which something has failed. */
export class Suspects {
  readonly #byPartition = new Map<number, Suspicion>();

  /** The partitions that are held back, each with the time that is left. */
  heldBack(): Map<number, number> {
    const nowMs = performance.now();
    const held = [...this.#byPartition].filter(([, { untilMs }]) => untilMs > nowMs);
    return new Map(held.map(([partition, { untilMs }]) => [partition, untilMs - nowMs]));
  }

  /** Splits a page into one part for all sound partitions, and one for each other, with the first half of its suspects. */
  split(page: Part): Part[] {
    const parts: Part[] = [];
    const apart = new Set<number>();
    for (const [partition, { lastOffset }] of this.#byPartition) {
      const suspects = page.messages.filter(
        (one) => one.partition === partition && one.offset <= lastOffset,
      );
      const messages = suspects.slice(0, Math.ceil(suspects.length / 2));
      const last = messages.at(-1);
      if (last === undefined) continue;
      parts.push({ messages, commit: { [partition]: last.offset } });
      apart.add(partition);
    }
    return [without(page, apart), ...parts];
  }

  /** Notes that a part has failed. Returns how often its only record has failed alone; 0 if it has several. */
  failed({ messages }: Part): number {
    let attempts = 0;
    for (const { partition, offset } of messages) {
      const before = this.#byPartition.get(partition);
      if (messages.length === 1)
        attempts = (before?.lastOffset === offset ? before.attempts : 0) + 1;
      const untilMs = performance.now() + backoffMs(attempts);
      this.#byPartition.set(partition, { lastOffset: offset, attempts, untilMs });
    }
    return attempts;
  }

  /** Notes that a part is committed. */
  passed({ commit }: Part): void {
    for (const [partition, { lastOffset }] of this.#byPartition)
      if ((commit[partition] ?? -1) >= lastOffset) this.forget(partition);
  }

  forget(partition: number): void {
    this.#byPartition.delete(partition);
  }
}

/** A part without the records and offsets of some partitions. */
export function without(part: Part, partitions: ReadonlySet<number>): Part {
  if (partitions.size === 0) return part;
  const kept = Object.entries(part.commit).filter(([at]) => !partitions.has(Number(at)));
  const messages = part.messages.filter(({ partition }) => !partitions.has(partition));
  return { messages, commit: Object.fromEntries(kept) };
}
