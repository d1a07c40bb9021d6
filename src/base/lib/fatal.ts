// Reasons for which a node stops or a command fails, and the exit status of each. A node that cannot serve must stop: it would
// otherwise pass health checks and accept connections.

/** The exit status for each fatal reason. Both are a public interface: supervisors use the numbers, and programs use the names. */
export const EXIT_CODES = {
  ok: 0,
  unexpected: 1,
  // Exit statuses of CLI commands. A container runtime treats status 1 of a health check as unhealthy.
  node_unavailable: 1,
  bucket_unavailable: 1,
  check_failed: 1,
  sync_failed: 2,
  log_corrupt: 3,
  broken_invariant: 4,
  disk_full: 5,
  // Reserved: versions up to 0.3.0 exit with it.
  state_over_budget: 6,
  insecure_cluster: 7,
  data_locked: 8,
  data_format: 9,
  data_unusable: 10,
  data_foreign: 11,
  backup_damaged: 12,
  event_loop_stalled: 13,
  http_thread_failed: 14,
  endpoint_gone: 15,
  invalid_configuration: 64,
  invalid_arguments: 64,
  address_in_use: 69,
  address_unavailable: 69,
} as const;

/** The name of a fatal error, which determines the exit status. */
export type FatalReason = keyof typeof EXIT_CODES;

/** An error that ends the process. `main` exits with the status that belongs to its reason. */
export class FatalError extends Error {
  override readonly name = "FatalError";
  readonly reason: FatalReason;

  /** @param message States which operation has failed, on what, and what to do about it. */
  constructor(reason: FatalReason, message: string, options?: ErrorOptions) {
    super(message, options);
    this.reason = reason;
  }
}

/** The error for a failed disk operation. Another attempt may succeed. */
export class DiskFailure extends Error {
  override readonly name: string = "DiskFailure";
}

/** The error for stored records that cannot be read, because of damage in their file or a disk error. All other records can be read. */
export class DamagedRecords extends DiskFailure {
  override readonly name = "DamagedRecords";
  /** Whether other nodes have copies of the damaged records, and this node is fetching them. */
  readonly isRepairing: boolean;
  /** The offset after the damaged records at which a reader can continue; undefined when the read was not of a single partition. */
  readonly nextOffset: number | undefined;

  /** @param message Names the damaged file, the position in it, and what is wrong there. */
  constructor(message: string, isRepairing: boolean, nextOffset?: number) {
    super(message);
    this.isRepairing = isRepairing;
    this.nextOffset = nextOffset;
  }
}

/** The error for a read at a gap: no file of the log has the offsets from `offset` up to `nextOffset`. */
export class MissingOffsets extends DamagedRecords {
  readonly offset: number;

  constructor(offset: number, nextOffset: number, isRepairing: boolean) {
    super(
      `Offsets ${offset} to ${nextOffset - 1} are missing from the log`,
      isRepairing,
      nextOffset,
    );
    this.offset = offset;
  }
}

/** Runs a function that decodes stored records, and returns its `DamagedRecords` instead of throwing them. */
export function orDamage<T>(decode: () => T): T | DamagedRecords {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DamagedRecords) return error;
    throw error;
  }
}

/** The error for a read that a re-sync has overtaken: the files that it began with are gone. The caller can read again. */
export class LogReplaced extends DamagedRecords {
  constructor(file: string) {
    super(`Cannot read ${file}: the log was closed for a re-sync`, true);
  }
}
