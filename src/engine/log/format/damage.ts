// Errors for a data directory that is damaged or cannot be used.

import { FatalError } from "../../../base/lib/fatal.ts";
import { type FileError, isUnreadable } from "../disk.ts";

const ADVICE =
  ". Nothing was changed. To see the damage, run ayder inspect; for what to do, see ayder docs recovery";

/** The message of a refused start, without the advice to run `ayder inspect`. */
export const withoutAdvice = ({ message }: Error): string => message.replace(ADVICE, "");

/** Creates the fatal error for a log whose synced data is corrupt. */
export const corrupt = (message: string): FatalError =>
  new FatalError("log_corrupt", message + ADVICE);

/** Runs a step of the node's startup. Data that the disk cannot read is reported as corruption, like data with a wrong checksum. */
export function withDamage<T>(act: () => T): T {
  try {
    return act();
  } catch (error) {
    if (isUnreadable(error)) throw corrupt(error.message);
    throw error;
  }
}

/**
 * The error that ends a running node after a write to its data directory has failed.
 * @param act What could not be done, such as `Cannot write the manifest`.
 */
export function writeFailed(act: string, error: FileError): FatalError {
  const message = `${act}: ${error.message}`;
  // The node never accesses a file that it has removed, so another program must have removed the missing file.
  if (error.kind === "not_found")
    return new FatalError(
      "data_unusable",
      `${message}. The data directory was removed, replaced or unmounted under the running node`,
      { cause: error },
    );
  const reason = error.kind === "no_space" ? "disk_full" : "sync_failed";
  return new FatalError(reason, message, { cause: error });
}

/** Creates the fatal error for a data directory that the node cannot use as it is. */
export const unusable = (message: string): FatalError => new FatalError("data_unusable", message);
