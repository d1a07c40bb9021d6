// Lays chunks out as the entries of an archive. It sees them twice, in the order of their source: `add` measures them, and `put`
// copies each to its place. Its memory grows with the number of entries and partitions, not with that of chunks.

import { assert } from "../../../base/lib/assert.ts";
import { copy, type Memory, memoryOf } from "../../../base/model/batches/layout.ts";
import { keptBytes, putKept } from "./archive.ts";
import {
  type ArchiveForm,
  type Chunk,
  type EntrySize,
  isFullEntry,
  putRow,
  putRunHead,
  rowBytes,
  runHeadBytes,
  sealEntries,
  type Window,
  windowsOf,
} from "./chunks.ts";
import { ENTRY_HEADER_BYTES, entryBytes, newEntryHeader } from "./segment.ts";
import { TimeLayout } from "./time-layout.ts";

/** Consecutive chunks of one partition from one source. */
interface Run extends EntrySize {
  readonly key: number;
  readonly baseOffset: number;
  readonly timestampMs: number;
  readonly source: number;
  /** Where the entries of its first and last chunk begin in the source. */
  readonly from: number;
  to: number;
  nextOffset: number;
  lastMs: number;
  /** While it is filled: its missing chunks, where the next one goes, and the partition's next run. */
  left: number;
  dataAt: number;
  rowAt: number;
  following: Run | undefined;
}

interface Entry extends EntrySize {
  readonly runs: Run[];
}

/** The layout of one archive by partition, or of a part of one. */
export class ArchiveLayout {
  readonly #form: ArchiveForm;
  readonly #runs: Run[] = [];
  /** The run of each partition that gets its next chunk. */
  readonly #open = new Map<number, Run>();
  #windows: readonly Window<Entry>[] = [];
  readonly #header = newEntryHeader();
  #output = memoryOf(new Uint8Array(0));

  constructor(form: ArchiveForm) {
    this.#form = form;
  }

  /** Measures a chunk. Those of a partition must come in order. @param position Where its entry begins in the source. */
  add(chunk: Chunk, source = 0, position = 0): void {
    let run = this.#open.get(chunk.key);
    const isNext = run?.source === source && run.nextOffset === chunk.baseOffset;
    if (run === undefined || !isNext || isFullEntry(run, this.#form)) {
      run = newRun(chunk, source, position);
      this.#runs.push(run);
      this.#open.set(chunk.key, run);
    }
    run.chunks += 1;
    run.dataBytes += chunk.bytes;
    run.rowBytes += this.#form.isSorted
      ? rowBytes(chunk, run.lastMs)
      : keptBytes(chunk.bytes, chunk.batchBytes > 0) - chunk.bytes;
    run.lastMs = chunk.timestampMs;
    run.nextOffset = chunk.baseOffset + chunk.count;
    run.to = position;
  }

  /** Ends the measuring, and divides the entries into windows of about `windowBytes`. Returns their sizes. */
  close(windowBytes = Infinity): number[] {
    const entries: Entry[] = [];
    for (const run of this.#runs.sort((left, right) => left.key - right.key)) {
      let entry = entries.at(-1);
      if (entry === undefined || isFullEntry(entry, this.#form)) {
        entry = { runs: [], chunks: 0, dataBytes: 0, rowBytes: 0 };
        entries.push(entry);
      }
      if (this.#form.isSorted) run.rowBytes += runHeadBytes(run, run.chunks);
      entry.runs.push(run);
      entry.chunks += run.chunks;
      entry.dataBytes += run.dataBytes;
      entry.rowBytes += run.rowBytes;
    }
    this.#windows = windowsOf(entries, (entry) => this.#bytesOf(entry), windowBytes);
    return this.#windows.map(({ bytes }) => bytes);
  }

  /** Begins to build a window in `into`. */
  begin(window: number, into: Uint8Array): void {
    const { isSorted } = this.#form;
    this.#output = memoryOf(into);
    this.#open.clear();
    let [at, last]: [number, Run | undefined] = [0, undefined];
    for (const entry of this.#entriesOf(window)) {
      let dataAt = isSorted ? at + ENTRY_HEADER_BYTES : at;
      let rowAt = dataAt + entry.dataBytes;
      for (const run of entry.runs) {
        [run.left, run.lastMs, run.dataAt] = [run.chunks, run.timestampMs, dataAt];
        if (isSorted) run.rowAt = putRunHead(into, rowAt, run, run.chunks);
        dataAt += run.dataBytes + (isSorted ? 0 : run.rowBytes);
        rowAt += run.rowBytes;
        if (last?.key === run.key) last.following = run;
        else this.#open.set(run.key, run);
        last = run;
      }
      at += this.#bytesOf(entry);
    }
  }

  /** The positions in a source of the first and the last entry that have chunks of a window. */
  spanOf(window: number, source: number): { readonly from: number; readonly to: number } {
    let [from, to] = [Infinity, 0];
    for (const { runs } of this.#entriesOf(window))
      for (const run of runs)
        if (run.source === source) [from, to] = [Math.min(from, run.from), Math.max(to, run.to)];
    return { from, to };
  }

  /** Whether the window waits for a live chunk of a source. */
  wants({ key, baseOffset, count }: Chunk, source: number): boolean {
    const run = this.#open.get(key);
    return run?.source === source && baseOffset + count > run.baseOffset;
  }

  /** Copies a wanted chunk, whose data begins at `start`. */
  put(chunk: Chunk, data: Memory, start: number): void {
    const run = this.#open.get(chunk.key);
    assert(run !== undefined, "A chunk must have been measured");
    const { bytes, view } = this.#output;
    if (this.#form.isSorted) {
      run.dataAt = copy(data, start, start + chunk.bytes, this.#output, run.dataAt);
      run.rowAt = putRow(bytes, view, run.rowAt, chunk, run.lastMs);
      run.lastMs = chunk.timestampMs;
    } else {
      copy(data, start, start + chunk.bytes, this.#output, run.dataAt + ENTRY_HEADER_BYTES);
      run.dataAt += putKept(bytes, view, run.dataAt, this.#header, chunk);
    }
    if (--run.left > 0) return;
    if (run.following === undefined) this.#open.delete(run.key);
    else this.#open.set(run.key, run.following);
  }

  /** Completes a window that has all its chunks. */
  seal(window: number): void {
    assert(this.#open.size === 0, "A window must get every chunk that was measured");
    if (this.#form.isSorted) sealEntries(this.#output, this.#entriesOf(window), this.#form);
  }

  #entriesOf(window: number): readonly Entry[] {
    return this.#windows[window]?.entries ?? [];
  }

  #bytesOf({ dataBytes, rowBytes: rows }: EntrySize): number {
    return this.#form.isSorted ? entryBytes(dataBytes, rows) : dataBytes + rows;
  }
}

const newRun = ({ key, baseOffset, timestampMs }: Chunk, source: number, from: number): Run => ({
  key,
  baseOffset,
  timestampMs,
  source,
  from,
  to: from,
  nextOffset: baseOffset,
  lastMs: timestampMs,
  chunks: 0,
  dataBytes: 0,
  rowBytes: 0,
  left: 0,
  dataAt: 0,
  rowAt: 0,
  following: undefined,
});

/** An empty layout in the order that a form asks for. */
export const layoutFor = (form: ArchiveForm): ArchiveLayout | TimeLayout =>
  form.isInTime ? new TimeLayout(form) : new ArchiveLayout(form);

/** The size of chunks as entries. */
export function laidOutBytes(form: ArchiveForm, chunks: Iterable<Chunk>): number {
  const layout = layoutFor(form);
  for (const chunk of chunks) layout.add(chunk);
  return layout.close()[0] ?? 0;
}

/** Encodes chunks that are all in memory. @param dataOf Returns the data of each in turn, and its checksum. */
export function layOut<Given extends Chunk>(
  form: ArchiveForm,
  chunks: readonly Given[],
  dataOf: (chunk: Given) => { readonly data: Uint8Array; readonly checksum: number },
): Uint8Array {
  const layout = layoutFor(form);
  for (const chunk of chunks) layout.add(chunk);
  const bytes = new Uint8Array(layout.close()[0] ?? 0);
  layout.begin(0, bytes);
  for (const chunk of chunks) {
    const { data, checksum } = dataOf(chunk);
    layout.put({ ...chunk, checksum }, memoryOf(data), 0);
  }
  layout.seal(0);
  return bytes;
}
