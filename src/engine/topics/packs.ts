// Which packs each topic has in the bucket, decoded from keyed values. The state holds one series for each writer, and
// nothing for each pack.

import { KEYED_TABLE, NO_KEY } from "../../base/model/keyed-commands.ts";
import { decodeSeries, markOf, type PackSeries } from "../../base/model/pack-commands.ts";
import type { KeyedValues } from "./keyed-values.ts";

interface TopicPacks {
  readonly firstKept: number;
  readonly stored: readonly PackSeries[];
  readonly kept: readonly PackSeries[];
}

/** The packs of all topics. The packs of a topic are numbered from 0. */
export class PackTable {
  readonly #keyed: KeyedValues;
  readonly #decoded = new Map<number, TopicPacks>();

  constructor(keyed: KeyedValues) {
    this.#keyed = keyed;
  }

  /** The ids of the topics that have packs or had some, in ascending order. */
  topicIds(): number[] {
    return this.#keyed.topicIds(KEYED_TABLE.packsDropped).filter((id) => this.nextNumber(id) > 0);
  }

  /** The series of a topic in the order of their numbers, without dropped numbers. */
  seriesOf(topicId: number): readonly PackSeries[] {
    return this.#of(topicId).kept;
  }

  /** The series as their commands name them: the oldest may begin with dropped numbers. */
  storedOf(topicId: number): readonly PackSeries[] {
    return this.#of(topicId).stored;
  }

  /** The packs below this number are dropped. */
  firstKept(topicId: number): number {
    return this.#of(topicId).firstKept;
  }

  /** The number of a topic's next pack; 0 if it never had one. */
  nextNumber(topicId: number): number {
    const { firstKept, stored } = this.#of(topicId);
    return Math.max(firstKept, (stored.at(-1)?.last ?? -1) + 1);
  }

  /** Must be called after a keyed value of the topic has changed, or the topic was deleted. */
  changed(topicId: number): void {
    this.#decoded.delete(topicId);
  }

  #of(topicId: number): TopicPacks {
    const known = this.#decoded.get(topicId);
    if (known !== undefined) return known;
    const table = KEYED_TABLE.packsDropped;
    const dropped = this.#keyed.get({ table, topicId, partition: 0, key: NO_KEY });
    const firstKept = dropped === undefined ? 0 : markOf(dropped);
    const stored = this.#keyed
      .all(KEYED_TABLE.packStored, topicId)
      .map(({ key, value }) => decodeSeries(key, value))
      .sort((left, right) => left.first - right.first);
    const kept = stored
      .filter(({ last }) => last >= firstKept)
      .map((series) => ({ ...series, first: Math.max(series.first, firstKept) }));
    const packs = { firstKept, stored, kept };
    if (stored.length > 0) this.#decoded.set(topicId, packs);
    return packs;
  }
}
