// Translates errors of the kernel into the `FileError`s of the `Disk` interface. The only file that knows the error numbers of file operations.

import { constants } from "node:os";
import { FileError, type FileErrorKind } from "../../engine/log/mod.ts";

const KINDS: Readonly<Record<string, FileErrorKind>> = {
  ENOENT: "not_found",
  EEXIST: "exists",
  ENOSPC: "no_space",
  EDQUOT: "no_space",
  EROFS: "read_only",
  EACCES: "denied",
  EPERM: "denied",
};

/**
 * Errors with which kernels report that stored data cannot be read back: an unreadable sector (EIO, ENODATA), or a wrong
 * checksum found by the file system (EILSEQ, EBADMSG, EUCLEAN).
 */
const UNREADABLE: ReadonlySet<string> = new Set(["EIO", "ENODATA", "EILSEQ", "EBADMSG", "EUCLEAN"]);

/** Linux's number of `EUCLEAN`, which the runtime's table of errors lacks. */
const EUCLEAN = 117;

const NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries({ ...constants.errno, EUCLEAN }).map(([name, number]) => [number, name]),
);

/** The name of an error number, such as `ENOSPC` for 28. */
export const errnoName = (errno: number): string => NAMES.get(errno) ?? `errno ${errno}`;

/**
 * Creates the `FileError` for a failed file operation.
 * @param code The kernel's name of the error, such as `ENOSPC`.
 * @param act The operation that failed, such as `write 512 bytes at 0 of log-1`.
 */
export function fileError(code: string, act: string, options?: ErrorOptions): FileError {
  return new FileError(KINDS[code] ?? "io", `Cannot ${act}: ${code}`, options);
}

/** Runs a file operation, and throws its error as a `FileError`. */
export function attempt<T>(act: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw asFileError(error, act);
  }
}

/** Converts any thrown value to a `FileError`. Returns it unchanged if it is one. */
export function asFileError(error: unknown, act: string): FileError {
  if (error instanceof FileError) return error;
  const code = (error as { readonly code?: unknown } | undefined)?.code;
  if (typeof code === "string") return fileError(code, act, { cause: error });
  const message = error instanceof Error ? error.message : String(error);
  return new FileError("io", `Cannot ${act}: ${message}`, { cause: error });
}

/**
 * Converts the error of a failed read to a `FileError`. Data that the disk cannot read counts as damaged, like data with a
 * wrong checksum.
 */
export function asReadError(error: unknown, act: string): FileError {
  const { kind, message } = asFileError(error, act);
  const { code, errno } = (error ?? {}) as { readonly code?: unknown; readonly errno?: unknown };
  const isDamage = errno === -EUCLEAN || (typeof code === "string" && UNREADABLE.has(code));
  return new FileError(isDamage ? "damaged" : kind, message, { cause: error });
}
