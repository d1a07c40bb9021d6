// What all work with a bucket shares: its settings, its ports, the node's log, and what it reports.

import { Histogram } from "../../base/lib/collections/histogram.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Broker } from "../broker/mod.ts";
import type { Replica } from "../replica/mod.ts";
import type { Bucket, Zstd } from "./port.ts";
import type { BucketTuning } from "./tuning.ts";

/** What the operator has set. */
export interface BucketSettings {
  /** The address of the bucket with its prefix. A fence holds only there. */
  readonly place: string;
  /** Committed entries are uploaded at the latest after this time. */
  readonly intervalMs: number;
  /** How far back a restore can go. */
  readonly keepMs: number;
  /** Live bytes on a disk above which records move to packs; 0: never. */
  readonly localBytes: number;
  /** Memory for uploads (two thirds) and for the cache of packs (one third). */
  readonly memoryBytes: number;
  /** The rate at which packs and checkpoints are uploaded. */
  readonly bytesPerSecond: number;
}

/**
 * Why this node uploads and deletes nothing. `unchecked`: it has not looked yet. `foreign`: the bucket is not the one that has
 * the cluster's packs. `diverged`: a copy of the cluster writes there. `inherited`: a restored cluster has taken over.
 */
export type Fence = "unchecked" | "foreign" | "diverged" | "inherited";

/** The kinds of work that can fail. `upload` is that of the log, `erase` the rewriting of packs, `check` that of the backup, `listing` that of all packs, and `notice` a new leader's wait before it deletes. */
export type BucketWork =
  | "upload"
  | "checkpoint"
  | "pack"
  | "delete"
  | "erase"
  | "check"
  | "listing"
  | "notice"
  | "credentials";

/** Why a kind of work fails. */
export interface Failure {
  readonly message: string;
  /** See `BucketError.code`. */
  readonly code: string;
}

/** The figures that metrics and problems show. They outlive a re-sync. */
export class BucketStatus {
  fence: Fence | undefined = "unchecked";
  /** Whether the bucket cannot tell this cluster from a copy of it. Nothing is deleted then. */
  isContested = false;
  /** Folders that version 0.3.0 has taken over for this cluster, and that its source may only have borrowed. Nothing is deleted there. */
  unclearFolders: readonly string[] = [];
  /** Whether the bucket answered this node's last check; undefined before the first. */
  isReachable: boolean | undefined;
  /** Why the last check failed; empty after a success. */
  trouble = "";
  /** The work that keeps failing. */
  readonly failures = new Map<BucketWork, Failure>();
  /** Age of the oldest committed entry that a restore would lack; 0 on a follower. */
  backupLagMs = 0;
  /** Why the backup cannot go on without a new checkpoint. */
  flaw: string | undefined;
  /** How often this node has found that entries or objects of the backup are lost. */
  backupGaps = 0;
  /** For how long a checkpoint has been due. */
  checkpointLateMs = 0;
  /** The earliest time to which a restore can go; 0 while it is not known. */
  restorableFromMs = 0;
  /** Live local bytes above the setting. */
  backlogBytes = 0;
  /** Packs that the state names and the last listing lacked. */
  missingPacks = 0;
  /** Packs that the state names and that cannot be read at once, by storage class. */
  archivedPacks: ReadonlyMap<string, number> = new Map();
  cacheHits = 0;
  /** Memory of the cache of packs, of rounds, and of backups. */
  cacheBytes = 0;
  roundBytes = 0;
  backupBytes = 0;
  /** Milliseconds for which reads waited for the bucket. */
  readonly readMs = new Histogram(Array.from({ length: 15 }, (_, i) => 2 ** i));
}

/** What the process supplies, once. */
export interface BucketHost {
  readonly bucket: Bucket;
  readonly zstd: Zstd;
  readonly settings: BucketSettings;
  readonly tuning: BucketTuning;
  readonly status: BucketStatus;
  readonly logger: Logger;
  /** Undefined: no token has a scope. */
  readonly shares?: Shares;
  /** Resolves after the requests that wait for the main thread. Undefined: at once. */
  readonly breathe?: () => Promise<void>;
  /** A random number from 0 up to 1. */
  readonly random: () => number;
  /** Draws a writer: 64 random bits as 16 hexadecimal digits. */
  readonly writer: () => string;
  /** Ends the process after an error that is not the bucket's. */
  readonly fail: (error: unknown) => void;
}

/** What the work on one open log has. */
export interface BucketDependencies extends BucketHost {
  readonly replica: Replica;
  readonly broker: Broker;
}
