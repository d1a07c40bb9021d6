// Estimates the disk space of an archive before it is written. From that follow two decisions of the
// rewriter: whether to compress the archive, and at which size to give up the order by partition.

import { estimate, type Steps, sizeAt } from "../compression/steps.ts";
import type { Files } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import type { ArchiveForm } from "../format/chunks.ts";
import { fileName } from "../format/files.ts";
import { ENTRY_HEADER_BYTES, SEGMENT_DATA_START } from "../format/segment.ts";
import type { BlockLayout } from "../jobs.ts";
import { diskBytesOf, type LiveSegment } from "../live-segment.ts";
import type { LogTuning } from "../tuning.ts";
import type { Contents } from "./contents.ts";

/** Why live records move. A purge must erase data: it also cuts the deleted records out of a chunk. */
export type Purpose = "reclaim" | "sort" | "purge";

/** The records that remain of adjacent files. */
export interface Choice {
  readonly olds: readonly LiveSegment[];
  readonly form: ArchiveForm;
  readonly contents: Contents;
}

interface Dependencies {
  readonly files: Files;
  readonly tuning: LogTuning;
}

/** What the settings allow. */
interface AllowedForms {
  readonly compresses: boolean;
}

/** The size estimates of one log's rewriter. */
export class ArchiveSizes {
  readonly #deps: Dependencies;
  readonly #forms: AllowedForms;

  constructor(deps: Dependencies, forms: AllowedForms) {
    this.#deps = deps;
    this.#forms = forms;
  }

  /** What an archive by partition may take with its index. Undefined: without compression, the order does not matter. */
  limitOf(choice: Choice): DiskBytes | undefined {
    const { olds } = choice;
    if (!this.#forms.compresses && !olds.some(({ isCompressed }) => isCompressed)) return undefined;
    const [present, inTime] = [DiskBytes.sum(olds.map(diskBytesOf)), this.#sizeInTime(choice)];
    return (inTime.isBelow(present) ? inTime : present)
      .plus(this.indexesOf(olds))
      .times(this.#deps.tuning.sortGrowthMax);
  }

  /** The expected size of an archive in the order of time, compressed if that pays. */
  #sizeInTime({ olds, contents }: Omit<Choice, "form">): DiskBytes {
    const { bytes, timeBytes = bytes } = contents;
    const plain = new DiskBytes(SEGMENT_DATA_START + ENTRY_HEADER_BYTES + bytes);
    const sampled = sizeAt(this.layoutOf(plain.count), timeBytes / plain.count);
    // Samples can miss what compresses, but the same records in the same order need no more than they take now.
    const present = DiskBytes.sum(olds.map(diskBytesOf));
    const size = present.isBelow(sampled) && !contents.opensBatch ? present : sampled;
    return plain.times(this.#deps.tuning.compressShareMax).isBelow(size) ? plain : size;
  }

  /** The expected size of an archive that should be compressed; undefined if it should be plain. */
  *compressedSize(
    { olds, form, contents }: Choice,
    layout: BlockLayout,
  ): Steps<DiskBytes | undefined> {
    const { compressShareMax } = this.#deps.tuning;
    const plain = new DiskBytes(layout.plainBytes);
    if (form.isInTime) {
      const size = this.#sizeInTime({ olds, contents });
      return size.isBelow(plain) ? size : undefined;
    }
    const wasCompressed = olds.every(({ isCompressed }) => isCompressed);
    if (wasCompressed && !contents.opensBatch) {
      const blocks = olds.map((old) =>
        diskBytesOf(old).minus(sizeAt(this.layoutOf(old.position), 0)),
      );
      const expanded = new DiskBytes(olds.reduce((sum, { position }) => sum + position, 0));
      const size = sizeAt(layout, Math.max(0, DiskBytes.sum(blocks).shareOf(expanded)));
      // It stays compressed, unless so little remains that the tables would make it larger.
      return size.isBelow(plain.times(Math.max(1, compressShareMax))) ? size : undefined;
    }
    if (!this.#forms.compresses && !wasCompressed) return undefined;
    const size = yield* estimate(layout, contents.samples());
    return plain.times(compressShareMax).isBelow(size) ? undefined : size;
  }

  /** The disk space of the indexes of these files. */
  indexesOf(olds: readonly Pick<LiveSegment, "sequence">[]): DiskBytes {
    const sizes = olds.map(({ sequence }) => this.#deps.files.size(fileName(sequence, "index")));
    return DiskBytes.sum(sizes.map((size = 0) => new DiskBytes(size)));
  }

  /** The blocks of a compressed file of this plain size. */
  layoutOf(plainBytes: number): BlockLayout {
    return { plainBytes, blockBytes: this.#deps.tuning.compressBlockBytes };
  }
}
