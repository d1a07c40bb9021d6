// What a pass of compaction by key tells the disk jobs that filter chunks.

/** What a pass does in one partition. */
export interface PartitionSpec {
  /** Records below this offset are in the key map, or were in an earlier window. */
  readonly mappedTo: number;
  /** Aborted records below this offset must go, and those that a tombstone below it has deleted, even if that frees little space. */
  readonly cleanTo: number;
  /** Tombstones below this offset go. */
  readonly purgeTo: number;
  /** The bounds of `AbortedRuns`. These records go, and replace nothing. */
  readonly aborted: Float64Array;
  /** Whether every replaced record must go. */
  readonly isStrict: boolean;
  /** The windows in the temporary file that have records of the partition, each with the offset at which these end. */
  readonly spilled: readonly { readonly window: number; readonly end: number }[];
}

/** The inputs of a filter, as plain data for a disk job. */
export interface FilterSpec {
  readonly map: SharedArrayBuffer;
  /** Set if the keys are in the temporary file. `loaded` is shared like the map, and has the window of each of its pages. */
  readonly spill?: { readonly salt: number; readonly loaded: Int32Array } | undefined;
  /** By partition key. Other partitions are left as they are. */
  readonly partitions: ReadonlyMap<number, PartitionSpec>;
}
