// Backups of one node, which may be a leader or a follower. A backup holds the state that is applied when the backup starts, and its client reads
// it piece by piece. Only a few backups can run at the same time, since each holds files open.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import {
  BackupCheck,
  type BackupOptions,
  BackupSource,
  bytesOf,
  dataFormat,
  FileError,
  gapsField,
  ownParts,
  referToEarlierBackups,
  tablesOf,
} from "../log/mod.ts";
import type { Replica } from "../replica/mod.ts";
import { StateHash } from "./state-hash.ts";
import type { BrokerTuning } from "./tuning.ts";

/** A backup in progress, which an HTTP client downloads piece by piece. */
export interface BackupStream {
  readonly appliedIndex: number;
  /** Whether the node repairs damage that this backup meets, so that a second backup can succeed. */
  readonly repairsDamage: boolean;
  /**
   * Returns the next bytes of the backup: an empty array while the state hash is computed, and undefined after the end.
   * Allows one call at a time. Rejects when a read from the disk fails.
   */
  next(): Promise<Uint8Array | undefined>;
  /** The first damage found so far that keeps the backup from being restored. */
  damage(): FileError | undefined;
  /** Whether the next backup would meet that damage again. */
  isDamageLasting(): boolean;
  /** Closes the backup stream, whether or not the client has read all of it. */
  close(): void;
}

/** An operator's word that a folder in the bucket is this cluster's. */
export interface BucketClaim {
  /** Undefined: the cluster's own. */
  readonly folder: string | undefined;
  readonly isForced: boolean;
}

/** The folder that was claimed, and the number of objects that were deleted there. */
export interface BucketClaimed {
  readonly folder: string;
  readonly deletedCount: number;
}

const NOTHING_YET = new Uint8Array(0);

const REPAIRING = refuse(
  "not_ready",
  "Cannot start a backup: the node is repairing a damaged file. Try again, or use another node",
);

/** Creates the backup streams of a node, and counts them for metrics. */
export class Backups {
  /** Replaced on a node that has a bucket. */
  claimBucket: (request: BucketClaim) => Promise<Result<BucketClaimed, Refusal>> = () =>
    Promise.resolve(
      fail(refuse("not_found", "There is no folder to claim: RF_BUCKET is not set on the leader")),
    );
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #memory: Uint8Array[] = [];
  running = 0;
  finished = 0;
  failed = 0;
  bytes = 0;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
  }

  /** Starts a backup of the node's state up to the last applied log entry. Refuses with `not_ready` while one of its files is being repaired. */
  open({ held, skipsDamage = false }: BackupOptions = {}): Result<BackupStream, Refusal> {
    const replica = this.#replica;
    const { backupsMax, backupPieceBytes } = this.#tuning;
    if (this.running >= backupsMax)
      return fail(refuse("overloaded", `Cannot start a backup: ${backupsMax} are already running`));
    const memory = this.#memory.pop() ?? replica.disk.allocate(backupPieceBytes);
    const applied = replica.appliedChain;
    const { nodeId, clusterId, incarnation } = replica.self;
    const { epoch } = replica.membership;
    const createdMs = Math.floor(replica.clock.wallMs());
    const { gaps } = replica.peerRepair;
    const moment = {
      createdMs,
      nodeId,
      clusterId,
      incarnation,
      epoch,
      applied,
      stateHash: null,
      earlier: [],
      // A node that is not ready has not searched for gaps.
      ...gapsField(replica.isReady ? gaps.ranges() : gaps.findAll()),
    };
    let check: BackupCheck | undefined;
    try {
      const files = replica.log.filesUpTo(applied.index);
      const tables = skipsDamage ? tablesOf(replica.disk.files, files.offer) : [];
      const format = Math.max(dataFormat(replica.state.featureLevel), files.offer.format ?? 0);
      const head = referToEarlierBackups({ format, ...moment, ...files, tables }, held);
      check = new BackupCheck(replica.log, head);
      if (check.hasKnownDamage && !skipsDamage && replica.peerRepair.canRepair) {
        check.close();
        this.#memory.push(memory);
        return fail(REPAIRING);
      }
      const source = new BackupSource(replica.disk, head, memory);
      const bytes = bytesOf(ownParts(head));
      replica.logger.info("backup_started", { index: applied.index, bytes });
      const hash = new StateHash(replica.state, replica.kv, this.#tuning.hashStepItems);
      return succeed(this.#stream(source, check, hash, memory));
    } catch (error) {
      check?.close();
      this.#memory.push(memory);
      if (!(error instanceof FileError)) throw error;
      replica.logger.warn("backup_failed", { message: error.message });
      return fail(refuse("overloaded", `Cannot open the files of a backup: ${error.message}`));
    }
  }

  #stream(
    source: BackupSource,
    check: BackupCheck,
    hash: StateHash,
    memory: Uint8Array,
  ): BackupStream {
    let isHashed = false;
    this.running += 1;
    let isOver = false;
    const repairsDamage = this.#replica.peerRepair.canRepair;
    const close = (): void => {
      if (isOver) return;
      isOver = true;
      hash.end();
      check.close();
      this.running -= 1;
      const { damage } = check;
      if (source.isFinished && damage === undefined) this.finished += 1;
      else this.failed += 1;
      const { index } = source.head.applied;
      const event = source.isFinished ? "backup_finished" : "backup_ended_early";
      if (damage === undefined) this.#replica.logger.info(event, { index });
      else this.#replica.logger.warn("backup_failed", { index, message: damage.message });
      source.close(() => this.#memory.push(memory));
    };
    return {
      appliedIndex: source.head.applied.index,
      repairsDamage,
      next: () => {
        if (!isHashed && !isOver) {
          const stateHash = hash.step();
          if (stateHash === undefined) return Promise.resolve(NOTHING_YET);
          isHashed = true;
          source.head = { ...source.head, stateHash };
        }
        // The stream continues after damage: so one backup finds all of it, and its client can name the file.
        const verifying = isOver ? undefined : check.verify(source.partName);
        const read = (): Promise<Uint8Array | undefined> => source.next(check.compare);
        return (verifying?.then(read) ?? read()).then(
          (bytes) => {
            this.bytes += bytes?.length ?? 0;
            if (bytes === undefined) close();
            return bytes;
          },
          (error: unknown) => {
            this.#replica.log.readFailed(source.partName, error);
            close();
            throw error;
          },
        );
      },
      damage: () => check.damage,
      isDamageLasting: () => check.isLasting && !repairsDamage,
      close,
    };
  }
}
