// Reads of several partitions in one pass, as a fetch, a consume and a statement make them. Each is judged like a read alone.

import { DamagedRecords } from "../../../src/base/lib/fatal.ts";
import type { RecordSet } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { ClusterNode } from "./node.ts";
import { checkedRead } from "./readable.ts";
import type { ClusterWorld } from "./world.ts";

/** Draws and judges the reads of sets. */
export class SetReads {
  /** `shared` counts the reads that returned records of several partitions. */
  readonly counts = { shared: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  #pick(...choices: readonly number[]): number {
    return choices[this.#prng.below(choices.length)] as number;
  }

  /** Reads drawn partitions of all topics at a node that is ready. */
  read(node: ClusterNode): void {
    const [world, prng, { broker }] = [this.#world, this.#prng, node];
    if (broker === undefined) return;
    const [share, spread] = [this.#pick(0.3, 1), this.#pick(0, 1)];
    const drawLimits = () => ({
      maxRecords: this.#pick(1, 5, 1000, 1000),
      maxBytes: this.#pick(1, 2000, 1 << 18, 1 << 18),
    });
    const own = { ...drawLimits(), ...world.batches.drawKeeping() };
    const reads = [...world.ledger.topics.values()].flatMap((topic) =>
      topic.partitions.flatMap((known, partition) => {
        const { startOffset, nextOffset } = broker.records.range(topic.id, partition);
        if (startOffset >= nextOffset || !prng.chance(share)) return [];
        const offset = startOffset + spread * prng.below(nextOffset - startOffset);
        return { ...own, topicId: topic.id, partition, offset, name: topic.name, known };
      }),
    );
    if (reads.length === 0) return;
    reads.push(...reads.splice(0, prng.below(reads.length)));
    const judge = ({ batches }: RecordSet): void => {
      let served = 0;
      for (const [i, read] of reads.entries()) {
        const { topicId, partition, offset, name, known } = read;
        const batch = batches[i];
        if (batch === undefined) continue;
        const where = `${topicId}/${partition} of a set at ${node.id}`;
        if (batch instanceof DamagedRecords) {
          claim(node.hasRot, `${where} is damaged: ${batch.message}`);
          continue;
        }
        const slices = world.batches.open(read, batch.slices, where);
        const isGone = offset < batch.startOffset || broker.topic(name)?.id !== topicId;
        if (checkedRead(known, slices, offset, where).length > 0) served += 1;
        else claim(isGone, `${where} ends at ${offset} of ${batch.nextOffset}`);
      }
      if (served > 1) this.counts.shared += 1;
    };
    const set = broker.records.readSet(reads, drawLimits());
    if (set instanceof Promise) world.later(node, set, judge);
    else judge(set);
  }
}
