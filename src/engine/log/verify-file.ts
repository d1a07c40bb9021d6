// The jobs that verify one file of the log. For a copy of the file, they also return a checksum of the very bytes that they
// have verified: the copy is read later and through another descriptor, so only an equal checksum shows that it is intact.

import { crc32 } from "../../base/lib/codecs/checksum.ts";
import type { PlainFiles } from "./compression/plain-files.ts";
import type { ReadableFiles } from "./disk.ts";
import { scanArchive } from "./format/archive.ts";
import { fileName } from "./format/files.ts";
import { SEGMENT_DATA_START } from "./format/segment.ts";
import { verifySegment } from "./format/segment-scan.ts";
import type { JobResult, Prefix, VerifyJob } from "./jobs.ts";
import { verifyBase } from "./state/state-file.ts";

/** The checksum of the first bytes of a file, which are added in pieces that may overlap. */
export class PrefixSum implements Prefix {
  bytes = 0;
  checksum = 0;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(position: number, piece: Uint8Array): void {
    const end = Math.min(this.#bytesMax, position + piece.length);
    if (position > this.bytes || end <= this.bytes) return;
    this.checksum = crc32(piece.subarray(this.bytes - position, end - position), this.checksum);
    this.bytes = end;
  }
}

/** Throws `FileError` if the file is damaged. */
export function verifyFile(files: PlainFiles, job: VerifyJob): JobResult {
  const sum = new PrefixSum(job.isCopied === true ? settledBytes(files, job) : 0);
  const summed: ReadableFiles = {
    size: (name) => files.size(name),
    read: (name, position, into) => {
      const count = files.read(name, position, into);
      sum.add(position, into.subarray(0, count));
      return count;
    },
  };
  if (job.kind === "verify_base") verifyBase(summed, job.name, job.clusterId);
  else if (job.kind === "verify_archive") {
    scanArchive(summed, job, () => undefined);
    files.verifyRest(fileName(job.sequence, "archive"), job.validBytes);
  } else {
    verifySegment(summed, job);
    files.verifyRest(fileName(job.sequence, "log"), job.validBytes);
  }
  return job.isCopied === true ? { verified: { bytes: sum.bytes, checksum: sum.checksum } } : {};
}

/** Where the bytes end that a copy needs. In an open segment, those after the entry `lastIndex` may still change. */
function settledBytes(files: ReadableFiles, job: VerifyJob): number {
  if (job.kind === "verify_base") return Number.POSITIVE_INFINITY;
  if (job.kind === "verify_archive" || job.isOpen !== true) return job.validBytes;
  let end = SEGMENT_DATA_START;
  verifySegment(files, job, (_bytes, _view, _at, header, position) => {
    if (header.index <= job.lastIndex) end = position + header.bytes;
  });
  return end;
}
