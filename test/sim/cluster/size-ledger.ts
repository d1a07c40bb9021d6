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
}

/** Judges the sizes in the state that the committed entries make. */
export class SizeLedger {
  /** Numbers of whole batches, and of start offsets in the middle of one. */
  readonly counts = { whole: 0, cut: 0 };
  readonly #ledger: Ledger;
  readonly #partitions = new Map<string, Sizes>();
  readonly #changed = new Set<Sizes>();

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /** Takes a committed chunk with its records. */
  chunk(command: CommandCursor, { bytes, start, end }: ChunkData): void {
    const { bytesUpTo, inner } = this.#change(command.topicId, command.partition);
    const isWhole = command.chunkBatchBytes > 0;
    const before = bytesUpTo.at(-1) ?? 0;
    for (const cursor = new RecordCursor().reset(bytes, start, end); cursor.next(); ) {
      if (isWhole && cursor.position < end) inner.add(bytesUpTo.length);
      bytesUpTo.push(before + cursor.position - start);
    }
    this.counts.whole += Number(isWhole);
  }

  floorRaised(topicId: number, partition: number): void {
    const { inner } = this.#change(topicId, partition);
    const floor = this.#ledger.state.byId(topicId)?.startOffset[partition] ?? 0;
    this.counts.cut += Number(inner.has(floor));
  }

  /** Checks the partitions that an entry has changed. */
  entryEnds(index: number): void {
    for (const { topicId, partition, bytesUpTo } of this.#changed) {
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
      const below = topic.bytesBelow[partition];
      claim(
        below === bytesUpTo[floor],
        `${where} ${below} bytes below ${floor}, not ${bytesUpTo[floor]}`,
      );
    }
    this.#changed.clear();
  }

  #change(topicId: number, partition: number): Sizes {
    const sizes = this.#partitions.getOrInsertComputed(`${topicId}/${partition}`, () => ({
      topicId,
      partition,
      bytesUpTo: [0],
      inner: new Set(),
    }));
    this.#changed.add(sizes);
    return sizes;
  }
}
