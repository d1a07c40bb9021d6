// Works out how much room the rest of a snapshot needs on this node's disk.

import { DiskBytes, type IncomingFiles } from "../../log/mod.ts";
import type { TransferOptions } from "./file-transfer.ts";

/** The room for the files that have yet to come. */
interface Needs {
  /** What the transfer may use. */
  readonly free: DiskBytes;
  /** For all of them, in the form in which they arrive. */
  readonly asSent: DiskBytes;
  /** With less, there is no point in going on. */
  readonly atLeast: DiskBytes;
  /** For all of them, if they shrink like the files that this node has. */
  readonly expected: DiskBytes;
}

/** Measures the disk. @param compresses Whether each file is compressed when it is complete. */
export function needsOf(
  incoming: IncomingFiles,
  { disk: { files }, log }: TransferOptions,
  compresses: boolean,
): Needs {
  const margin = log.space.margin(incoming.files.length + log.segments.all().length);
  const free = new DiskBytes(files.freeBytes()).minus(log.space.owed).minus(margin);
  const missing: DiskBytes[] = [];
  let { bytes: plainBytes, disk: stored } = log.segments.sums;
  for (const [file, { bytes }] of incoming.files.entries()) {
    const [, tableBytes = 0] = incoming.offer.stored?.[file] ?? [];
    if (!incoming.isVerified(file)) missing.push(new DiskBytes(bytes + tableBytes));
    else if (compresses) {
      plainBytes += bytes;
      stored = stored.plus(new DiskBytes(files.compressedBytes(incoming.nameOf(file)) ?? bytes));
    }
  }
  const asSent = DiskBytes.sum(missing);
  if (!compresses) return { free, asSent, atLeast: asSent, expected: asSent };
  const share = plainBytes === 0 ? 1 : Math.min(1, stored.count / plainBytes);
  // For a moment a file has both forms.
  const [next = DiskBytes.NONE] = missing;
  return {
    free,
    asSent,
    atLeast: next.plus(next.times(share)),
    expected: next.plus(asSent.times(share)),
  };
}
