// Jobs on files that would block the serving thread. Input and output are plain data, because a job runs on another thread.
// `run-job.ts` runs them.

import type { FilterSpec } from "./compaction/filter-spec.ts";
import type { ArchiveForm } from "./format/chunks.ts";
import type { IndexSummary } from "./format/offset-index.ts";
import type { ChainEnd } from "./format/segment.ts";

/** A background job that writes the offset index and the file of state changes (delta) of one sealed segment. */
export interface DeriveJob {
  readonly kind: "derive_segment";
  readonly sequence: number;
  readonly salt: number;
  readonly clusterId: string;
  readonly validBytes: number;
  /** The last log entry of the previous segment, which the segment's first entry must follow. */
  readonly chain: ChainEnd;
  /** The expected last log index of the segment. If its entries end elsewhere, the segment is damaged. */
  readonly lastIndex: number;
  /** The spacing of the index's points; by default that of production. */
  readonly pointSpacingBytes?: number;
  /** The memory for the changes of keys; by default that of production. */
  readonly deltaKeyBytes?: number;
  /** Whether the log can take no further segment before this job has ended. */
  readonly isUrgent?: boolean;
}

/** A job that verifies the derived files of a segment or archive, and writes those anew that cannot be used. */
export interface RederiveJob extends Omit<DeriveJob, "kind">, Pick<DeriveArchiveJob, "entryBytes"> {
  readonly kind: "rederive";
  readonly sourceKind: "log" | "archive";
  /** The checksum of the index file that the node has in use; undefined if it has none. */
  readonly checksum: number | undefined;
  readonly hasDelta: boolean;
  /** See `isPlaceholder`. Such a source cannot give its derived files. */
  readonly isPlaceholder: boolean;
}

/** The result of a `rederive` job. */
export interface Rederived {
  readonly unusable: readonly ("index" | "delta")[];
  /** The intact index that is on the disk now. */
  readonly index: IndexSummary | undefined;
  /** Set if the unusable files stay, because their source is damaged too. */
  readonly sourceDamage?: string;
}

/** A background job that merges a state snapshot (base) and the state deltas after it into a new snapshot. */
export interface MergeJob {
  readonly kind: "merge_base";
  readonly sequence: number;
  readonly clusterId: string;
  readonly baseSequence: number | undefined;
  /** Sequence numbers of the segments whose files of state changes are merged into the new snapshot, oldest first. */
  readonly deltaSequences: readonly number[];
  /** The last index of each of these segments. */
  readonly deltaEnds?: readonly number[];
  /** How far the log's files are clean, by partition key. The snapshot leaves out the released ranges that they do not need. */
  readonly clean?: Readonly<Record<number, number>> | undefined;
}

/** A file whose live records compaction moves to a new archive: a sealed segment or another archive. Plain data, to be sent to another thread. */
export interface ArchiveSource {
  readonly kind: "log" | "archive";
  readonly sequence: number;
  readonly salt: number;
  readonly clusterId: string;
  readonly validBytes: number;
  /** The last log entry before the segment that is being compacted. */
  readonly chain: ChainEnd;
  readonly lastIndex: number;
}

/** A step of the making of an archive in memory (`reclaim/draft.ts`). `readBytes` is about what it reads. */
export type DraftJob =
  /** Frees the last draft. Without a form, it begins none. With `blockBytes`, it estimates `timeBytes`. */
  | {
      readonly kind: "begin_draft";
      readonly form: ArchiveForm | undefined;
      readonly blockBytes?: number;
    }
  | (Pick<ChunkSelection, "source" | "floors"> & {
      readonly kind: "measure_source";
      /** Whether a batch in which a start offset lies loses its deleted records. Otherwise it is kept whole. */
      readonly isExact: boolean;
      readonly readBytes: number;
    })
  | { readonly kind: "close_draft"; readonly windowBytes: number }
  | {
      readonly kind: "fill_window";
      readonly window: number;
      /** The sources count from 0, in the order in which they were measured. */
      readonly number: number;
      readonly readBytes: number;
    };

/** The result of a `close_draft` job: the size of each window, and what is done to the records. */
export interface Drafted {
  readonly windows: readonly number[];
  /** About what the entries take when compressed in the order of time. */
  readonly timeBytes: number | undefined;
  readonly isDropping: boolean;
  readonly opensBatch: boolean;
}

/** The live chunks of some partitions in a segment or archive. */
export interface ChunkSelection {
  readonly source: ArchiveSource;
  /** Pairs of partition key and start offset, for the partitions whose records compaction keeps. Records of all other partitions are dead. */
  readonly floors: Float64Array;
  /** Where these partitions are in the file. If absent, the job reads all of it. */
  readonly stretches?: readonly Stretch[] | undefined;
}

/** The part of a file from an index point of a partition to the offset of its next point. */
export interface Stretch {
  readonly key: number;
  readonly position: number;
  readonly toOffset: number;
}

/** The next plain bytes of a new file: a range of another file, or a fragment of the plan of compaction by key. */
export type Content = { readonly bytes: number } & (
  | { readonly name: string; readonly position: number }
  | { readonly piece: number }
);

/** Writes `rest` and `content` at `position` of a file that is not in use yet, and syncs them. The first job creates the file. */
interface Write {
  readonly name: string;
  readonly position: number;
  readonly rest: Uint8Array;
  readonly content: Content;
}

/** A background job that verifies a whole archive file and writes its offset index. */
export interface DeriveArchiveJob {
  readonly kind: "derive_archive";
  readonly sequence: number;
  readonly clusterId: string;
  readonly validBytes: number;
  /** See `ArchiveForm`; by default that of production. */
  readonly entryBytes?: number;
}

/** A job that begins the plan of a file. */
export interface PlanKeysJob extends ChunkSelection {
  readonly kind: "plan_keys";
  /** The bytes of records in a fragment. */
  readonly pieceBytes: number;
  /** By partition key: chunks that are younger or end later are left out. */
  readonly limits?: ReadonlyMap<number, { readonly youngMs: number; readonly endOffset: number }>;
}

/** A job that divides a complete plan into fragments that each take about as long as writing `pieceBytes`. */
export interface LayOutJob {
  readonly kind: "lay_out_plan";
  readonly form: ArchiveForm;
  readonly pieceBytes: number;
  readonly sampleBytes: number;
  /** What a read of the source decompresses, however small its chunk is. */
  readonly blockBytes: number;
}

/** A step of compaction by key in one file (`compaction/plan.ts`). */
export type PlanJob =
  | PlanKeysJob
  | {
      readonly kind: "map_keys" | "filter_chunks";
      readonly source: ArchiveSource;
      readonly piece: number;
      readonly spec: FilterSpec;
    }
  | (ChunkSelection & { readonly kind: "plan_others"; readonly spec: FilterSpec })
  | LayOutJob
  | { readonly kind: "drop_plan" };

/** A fragment that a `plan_keys` job has made: the keys of its partitions, and about what a job reads for it. */
export interface KeyFragment {
  readonly keys: readonly number[];
  readonly readBytes: number;
}

/** The result of a `lay_out_plan` job. */
export interface LaidOut {
  readonly pieces: readonly Content[];
  /** Parts by which to judge how well the archive compresses, and how well it would in the order of time. */
  readonly samples: readonly Content[];
  readonly timeSamples: readonly Content[];
  readonly opensBatch: boolean;
}

/** What filtering leaves of the compacted partitions in a file. */
export interface Remains {
  readonly chunks: number;
  readonly dataBytes: number;
  /** By how much the whole batches among them are smaller than their records. */
  readonly savedBytes: number;
}

/** A job that writes pages of the key map to the temporary file (`spill_keys`), or merges them there (`merge_keys`). */
export interface SpillJob {
  readonly kind: "spill_keys" | "merge_keys";
  readonly map: SharedArrayBuffer;
  readonly salt: number;
  /** Number of windows in the file, with the one that is being written. */
  readonly windows: number;
  /** The pages `[from, to)`. */
  readonly from: number;
  readonly to: number;
}

/** What a `map_keys` job has seen of one partition. */
export interface MappedPartition {
  mappedTo: number;
  /** The range of offsets that has all tombstones which the pass does not purge. Empty if there are none. */
  tombstonesFrom: number;
  tombstonesTo: number;
}

/** The result of a `map_keys` job. */
export interface MappedKeys {
  readonly partitions: ReadonlyMap<number, MappedPartition>;
  /** Whether the job has stopped early, because the key map is full. */
  readonly isFull: boolean;
}

/** The result of a `filter_chunks` job. */
export interface FilteredChunks {
  /** Of this fragment and all earlier ones. */
  readonly remains: Remains;
  readonly removed: number;
  readonly isForced: boolean;
}

/** How a plain file is divided for compression. Block 0 is its header page alone, because a start reads that of every segment. */
export interface BlockLayout {
  readonly plainBytes: number;
  readonly blockBytes: number;
}

/** What a compressed file's table says of one block's frame. */
export interface BlockRow {
  readonly bytes: number;
  readonly checksum: number;
}

/** A step of the writing of a compressed file. */
export type CompressJob = BlockLayout &
  /** Writes the complete blocks, of which `from` is the first, and reads them back. */
  (
    | (Write & { readonly kind: "compress_blocks"; readonly from: number })
    /** Writes the tables, the last one at `position`. The file then takes the place of the plain file `replaces`. */
    | {
        readonly kind: "finish_blocks";
        readonly name: string;
        readonly rows: readonly BlockRow[];
        readonly position: number;
        readonly replaces?: string;
      }
  );

/** A background file job. Plain data, which is sent to another thread by structured clone. */
export type DiskJob =
  /**
   * Preallocates a segment file: zeros with its header, synced, under its final name. `part` limits the job to some of the zeros, so
   * that other jobs can run between the parts. The last part writes the header. A part that finds no room removes the file.
   */
  | {
      readonly kind: "prepare_segment";
      readonly name: string;
      readonly bytes: number;
      readonly header: Uint8Array;
      readonly part?: { readonly position: number; readonly bytes: number };
      /** Has the file system provide the remaining zeros, all at once. Where it cannot, the job does its `part`. */
      readonly isUnwritten?: boolean;
    }
  /** Replaces a small file as a whole: writes and syncs a temporary file, renames it, and syncs the directory. */
  | { readonly kind: "replace_file"; readonly name: string; readonly bytes: Uint8Array }
  /** Overwrites one fixed-size slot of a file in place, such as a slot of the Raft state file, and syncs the file. */
  | {
      readonly kind: "write_slot";
      readonly name: string;
      readonly position: number;
      readonly bytes: Uint8Array;
    }
  /** Writes a part of a new file that is not in use yet. Does not sync the file. */
  | {
      readonly kind: "write_piece";
      readonly name: string;
      readonly position: number;
      readonly bytes: Uint8Array;
      /** Whether the job creates the file before writing, because this is the file's first write. */
      readonly isNew: boolean;
    }
  | { readonly kind: "sync_file"; readonly name: string }
  | VerifyJob
  /** Removes files that the manifest no longer lists. */
  | { readonly kind: "remove_files"; readonly names: readonly string[] }
  /** Deletes a folder in `quarantine/`. */
  | { readonly kind: "drop_quarantined"; readonly folder: string }
  /** Returns the free disk space. First it reserves `ballastBytes` in a file that can be deleted when the disk is full. */
  | { readonly kind: "free_bytes"; readonly ballastBytes?: number }
  /** Cuts the unused end off a sealed segment. */
  | { readonly kind: "trim_file"; readonly name: string; readonly bytes: number }
  | { readonly kind: "keep_sources"; readonly sources: ReadonlyMap<string, BlockLayout> }
  | {
      readonly kind: "sample_blocks";
      readonly blockBytes: number;
      readonly samples: readonly Content[];
    }
  | CompressJob
  | DeriveJob
  | RederiveJob
  | MergeJob
  | DraftJob
  | PlanJob
  | SpillJob
  | (Write & { readonly kind: "write_archive" })
  | DeriveArchiveJob;

/**
 * A job that reads a whole file, and fails if it is damaged. With `isCopied`, it returns `verified`. With `isOpen`, only the
 * entries up to `lastIndex` must be valid.
 */
export type VerifyJob = { readonly isCopied?: boolean } & (
  | (Omit<DeriveJob, "kind"> & { readonly kind: "verify_segment"; readonly isOpen?: boolean })
  | (Omit<DeriveArchiveJob, "kind"> & { readonly kind: "verify_archive" })
  | { readonly kind: "verify_base"; readonly name: string; readonly clusterId: string }
);

/** The first `bytes` of a file in its plain form, and their checksum. */
export interface Prefix {
  readonly bytes: number;
  readonly checksum: number;
}

/** The values that a background file job can return. */
export interface JobResult {
  readonly freeBytes?: number;
  /** Result of the `free_bytes` job: what is reserved for work that frees space. */
  readonly ballastBytes?: number;
  /** The segment is prepared, without written zeros. */
  readonly isUnwritten?: boolean;
  /** Result of the `free_bytes` job: `meta.json` is missing, so the data directory was removed, replaced or unmounted. */
  readonly isGone?: boolean;
  /** Result of the `merge_base` job: size and last log index of the new state snapshot. */
  readonly base?: { readonly bytes: number; readonly lastIndex: number };
  readonly verified?: Prefix;
  /** Results of the jobs `plan_keys` and `lay_out_plan`. */
  readonly planned?: readonly KeyFragment[];
  readonly laidOut?: LaidOut;
  readonly drafted?: Drafted | undefined;
  /** Result of the jobs `derive_segment` and `derive_archive`. */
  readonly index?: IndexSummary;
  readonly rederived?: Rederived;
  /** Result of the `derive_segment` job: whether the segment changes keys. */
  readonly hasKeys?: boolean;
  /** Results of the jobs `map_keys` and `filter_chunks`. */
  readonly mapped?: MappedKeys;
  readonly filtered?: FilteredChunks;
  /** Results of the jobs `sample_blocks` and `compress_blocks`. */
  readonly share?: number;
  readonly rows?: readonly BlockRow[];
  /** The beginning of the block that the next job completes. */
  readonly rest?: Uint8Array;
}
