// The sizes of a simulated cluster's partitions. They count the bytes of records, in whichever form the log has them.

import type { ChunkData } from "../../../src/base/model/batches/whole.ts";
import type { CommandCursor } from "../../../src/base/model/command-codec.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import { claim } from "../shadow.ts";
import type { Ledger } from "./ledger.ts";
import { isAborted } from "./readable.ts";

interface Sizes {
  readonly topicId: number;
  readonly partition: number;
  /** The bytes below each offset. */
  readonly bytesUpTo: number[];
  /** The offsets that lie in a whole batch, behind its first record. */
  readonly inner: Set<number>;
  /** The offset after each chunk. */
  readonly chunkEnds: number[];
  /** The start offset at the last check, and by how many bytes its count was off. */
  floor: number;
  error: number;
}

/** Judges the sizes in the state that the committed entries make. */
export class SizeLedger {
  /** Numbers of whole batches, and of start offsets in the middle of one. */
  readonly counts = { whole: 0, cut: 0 };
  readonly #ledger: Ledger;
  readonly #partitions = new Map<string, Sizes>();
  readonly #changed = new Set<Sizes>();

  /** Whether a file of some node is damaged. */
  hasDamage = (): boolean => false;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /** Takes a committed chunk with its records. */
  chunk(command: CommandCursor, { bytes, start, end }: ChunkData): void {
    const { bytesUpTo, inner, chunkEnds } = this.#change(command.topicId, command.partition);
    const isWhole = command.chunkBatchBytes > 0;
    const before = bytesUpTo.at(-1) ?? 0;
    for (const cursor = new RecordCursor().reset(bytes, start, end); cursor.next(); ) {
      if (isWhole && cursor.position < end) inner.add(bytesUpTo.length);
      bytesUpTo.push(before + cursor.position - start);
    }
    chunkEnds.push(bytesUpTo.length - 1);
    this.counts.whole += Number(isWhole);
  }

  floorRaised(topicId: number, partition: number): void {
    const { inner } = this.#change(topicId, partition);
    const floor = this.#ledger.state.byId(topicId)?.startOffset[partition] ?? 0;
    this.counts.cut += Number(inner.has(floor));
  }

  /** Checks the partitions that an entry has changed. */
  entryEnds(index: number): void {
    for (const sizes of this.#changed) {
      const { topicId, partition, bytesUpTo } = sizes;
      const topic = this.#ledger.state.byId(topicId);
      if (topic === undefined) continue;
      const where = `After entry ${index}, ${topicId}/${partition} counts`;
      const total = topic.bytesTotal[partition];
      claim(total === bytesUpTo.at(-1), `${where} ${total} bytes, not ${bytesUpTo.at(-1)}`);
      const known = this.#ledger.topics.get(topicId)?.partitions[partition];
      if (known === undefined) continue;
      const { floor, records } = known;
      // Packs have holes for aborted records, so the bytes below an offset among them are not exact.
      if ((topic.packedEnd[partition] ?? 0) > 0 && records.some(isAborted)) continue;
      const below = topic.bytesBelow[partition] ?? 0;
      const error = below - (bytesUpTo[floor] ?? 0);
      claim(
        error === 0 || Math.abs(error - sizes.error) <= this.#estimatedBytes(sizes),
        `${where} ${below} bytes below ${floor}, not ${bytesUpTo[floor]}`,
      );
      [sizes.floor, sizes.error] = [floor, error];
    }
    this.#changed.clear();
  }

  /** If the old start offset lies inside a chunk that is damaged, the leader can only estimate the rest of that chunk. */
  #estimatedBytes({ floor, chunkEnds, bytesUpTo }: Sizes): number {
    const end = chunkEnds.find((one) => one >= floor) ?? floor;
    if (floor === 0 || end === floor || !this.hasDamage()) return 0;
    const start = chunkEnds.findLast((one) => one < floor) ?? 0;
    return (bytesUpTo[end] ?? 0) - (bytesUpTo[start] ?? 0);
  }

  #change(topicId: number, partition: number): Sizes {
    const sizes = this.#partitions.getOrInsertComputed(`${topicId}/${partition}`, () => ({
      topicId,
      partition,
      bytesUpTo: [0],
      inner: new Set(),
      chunkEnds: [],
      floor: 0,
      error: 0,
    }));
    this.#changed.add(sizes);
    return sizes;
  }
}
