// Writes a sealed segment's index and file of state changes. The manifest does not list them yet, so the job can be interrupted at any point.

import { CommandCursor } from "../../../base/model/command-codec.ts";
import type { Files } from "../disk.ts";
import { fileName } from "../format/files.ts";
import { GrowingIndex } from "../format/offset-index.ts";
import { type ChainEnd, ENTRY_HEADER_BYTES } from "../format/segment.ts";
import { verifySegment } from "../format/segment-scan.ts";

import type { DeriveJob, JobResult } from "../jobs.ts";
import { LOG_TUNING } from "../tuning.ts";
import { DeltaBuilder } from "./delta.ts";
import type { KeyMemory } from "./ranged-items.ts";

/** Runs the job that writes a sealed segment's offset index and its file of state changes. Throws `FileError` if the segment is damaged. */
export function deriveSegment(files: Files, job: DeriveJob): JobResult {
  const index = new GrowingIndex(job.pointSpacingBytes);
  const delta = new DeltaBuilder(keyMemoryOf(files, job));
  const end = verifySegment(files, job, (bytes, view, at, header, position) => {
    index.addEntry(bytes, view, at, header, position);
    const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
    delta.addCommands(bytes, view, start, start + header.commandBytes);
  });
  writeTables(files, job, index, delta, end);
  return { hasKeys: delta.hasKeys };
}

const keyMemoryOf = (files: Files, job: DeriveJob): KeyMemory => ({
  bytesMax: job.deltaKeyBytes ?? LOG_TUNING.deltaKeyBytes,
  readAgain: (visit) => {
    const cursor = new CommandCursor();
    verifySegment(files, job, (bytes, view, at, header) => {
      const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
      for (cursor.reset(bytes, view, start, start + header.commandBytes); cursor.next(); )
        visit(cursor);
    });
  },
});

/** Writes the index and the file of state changes of a segment that ends at `end`. Replaces files that an interrupted job has left. */
export function writeTables(
  files: Files,
  { sequence, clusterId }: { readonly sequence: number; readonly clusterId: string },
  index: GrowingIndex,
  delta: DeltaBuilder,
  end: ChainEnd,
): void {
  const indexName = fileName(sequence, "index");
  const deltaName = fileName(sequence, "delta");
  files.remove(indexName);
  files.remove(deltaName);
  files.create(indexName);
  files.write(indexName, 0, index.encode(sequence, clusterId));
  files.sync(indexName);
  for (const range of index.ranges()) {
    delta.addProgress(range.key, range.nextOffset, range.bytes);
  }
  delta.write(files, deltaName, sequence, clusterId, end);
  files.syncDirectory();
}
