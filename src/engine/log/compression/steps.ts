// Writes a compressed file, as a sequence of small jobs. Its content is another file, or the records of a new archive.

import { DiskBytes } from "../disk-bytes.ts";
import { tableBytes } from "../format/compressed.ts";
import type { BlockLayout, BlockRow, Content, DiskJob, JobResult } from "../jobs.ts";
import type { SpaceGrant } from "../maintenance/space.ts";
import type { LogTuning } from "../tuning.ts";

/** Jobs to run one after the other. Each `yield` gets the result of its job. */
export type Steps<T = void> = Generator<DiskJob, T, JobResult | undefined>;

/** The file that is being compressed. A start removes it. */
export const COMPRESS_FILE = "compress.tmp";

/** The places by which a file is judged, as fractions of its length. */
export const SAMPLED = Array.from({ length: 8 }, (_, i) => (i + 0.5) / 8);

/** The size of a compressed file whose blocks shrink to `share`. */
export const sizeAt = (layout: BlockLayout, share: number): DiskBytes =>
  new DiskBytes(2 * tableBytes(layout) + Math.ceil(share * layout.plainBytes));

/** Estimates the size of a compressed file from parts of its content. */
export function* estimate(layout: BlockLayout, samples: readonly Content[]): Steps<DiskBytes> {
  const result = yield { kind: "sample_blocks", blockBytes: layout.blockBytes, samples };
  return sizeAt(layout, result?.share ?? 1);
}

/**
 * Writes the blocks of the file `name`. Returns its size, and the job that completes it.
 * @param head The bytes before those of `contents`.
 * @param contents Jobs among them are run in their turn.
 */
export function* writeBlocks(
  target: BlockLayout & { readonly name: string },
  head: Uint8Array,
  contents: Iterable<Content | DiskJob>,
  grant: SpaceGrant | undefined,
): Steps<{ readonly size: DiskBytes; readonly finish: DiskJob & { kind: "finish_blocks" } }> {
  const rows: BlockRow[] = [];
  let [position, rest] = [tableBytes(target), head];
  const size = (): DiskBytes => new DiskBytes(position + tableBytes(target));
  for (const content of contents) {
    if ("kind" in content) {
      yield content;
      continue;
    }
    const from = rows.length;
    const result = yield { kind: "compress_blocks", ...target, from, position, rest, content };
    rest = result?.rest ?? rest;
    for (const row of result?.rows ?? []) {
      rows.push(row);
      position += row.bytes;
    }
    grant?.use(size());
    // The estimate may have been too low.
    grant?.take(size());
  }
  return { size: size(), finish: { kind: "finish_blocks", ...target, rows, position } };
}

interface Circumstances {
  readonly grant?: SpaceGrant;
  /** The name of the unfinished file, which ends in `.tmp`. The caller removes it after a failure. */
  readonly temporary?: string;
  /** Runs just before the plain file is replaced. */
  readonly check?: Steps;
}

/** Replaces a plain file by its compressed form, if that pays. Returns the size of that; undefined if the file stays plain. */
export function* compressFile(
  name: string,
  plainBytes: number,
  tuning: LogTuning,
  { grant, temporary = COMPRESS_FILE, check }: Circumstances = {},
): Steps<DiskBytes | undefined> {
  const { compressBlockBytes: blockBytes, compressPieceBytes: pieceBytes } = tuning;
  const target = { name: temporary, plainBytes, blockBytes };
  const part = (position: number, bytes: number): Content => ({
    name,
    position,
    bytes: Math.min(bytes, plainBytes - position),
  });
  const sizeMax = new DiskBytes(plainBytes).times(tuning.compressShareMax);
  const samples = SAMPLED.map((at) => part(Math.floor(at * plainBytes), blockBytes));
  const expected = yield* estimate(target, samples);
  if (sizeMax.isBelow(expected)) return undefined;
  grant?.take(expected);
  const length = Math.ceil(plainBytes / pieceBytes);
  const pieces = Array.from({ length }, (_, i) => part(i * pieceBytes, pieceBytes));
  const { size, finish } = yield* writeBlocks(target, new Uint8Array(0), pieces, grant);
  if (sizeMax.isBelow(size)) {
    yield { kind: "remove_files", names: [temporary] };
    return undefined;
  }
  if (check !== undefined) yield* check;
  yield { ...finish, replaces: name };
  return size;
}
