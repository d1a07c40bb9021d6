// Lays chunks out as the entries of an archive in the order of their sources, which for a segment is that of time. Like the layout
// by partition, it sees them twice, and its memory grows with the number of entries.

import { assert } from "../../../base/lib/assert.ts";
import { copy, type Memory, memoryOf } from "../../../base/model/batches/layout.ts";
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
import { ENTRY_HEADER_BYTES, entryBytes } from "./segment.ts";

/** The number of a run's chunks then takes one byte, so it can grow in place. */
const ONE_BYTE = 0x7f;

/** Consecutive chunks of one source. */
interface Entry extends EntrySize {
  /** Of its first chunk. */
  readonly key: number;
  readonly baseOffset: number;
  readonly source: number;
  /** Where the entries of its first and last chunk begin in the source. */
  readonly from: number;
  to: number;
}

/** The layout of one archive in the order of time, or of a part of one. `ArchiveLayout` documents the methods. */
export class TimeLayout {
  readonly #form: ArchiveForm;
  readonly #entries: Entry[] = [];
  #windows: readonly Window<Entry>[] = [];
  /** The run that got the last chunk. */
  readonly #run = { key: -1, nextOffset: 0, lastMs: 0, chunks: 0, countAt: 0 };
  #output = memoryOf(new Uint8Array(0));
  /** The entries of the window that are not begun, the next one last. */
  #waiting: Entry[] = [];
  /** The missing chunks of the present entry, where the next one goes, and where the entry ends. */
  #left = 0;
  #dataAt = 0;
  #rowAt = 0;
  #end = 0;

  constructor(form: ArchiveForm) {
    this.#form = form;
  }

  add(chunk: Chunk, source = 0, position = 0): void {
    let entry = this.#entries.at(-1);
    if (entry?.source !== source || isFullEntry(entry, this.#form)) {
      const { key, baseOffset } = chunk;
      entry = {
        key,
        baseOffset,
        source,
        from: position,
        to: 0,
        chunks: 0,
        dataBytes: 0,
        rowBytes: 0,
      };
      this.#entries.push(entry);
    }
    const lastMs = this.#join(chunk, entry.chunks === 0);
    entry.rowBytes +=
      (this.#run.chunks === 1 ? runHeadBytes(chunk, 1) : 0) + rowBytes(chunk, lastMs);
    entry.chunks += 1;
    entry.dataBytes += chunk.bytes;
    entry.to = position;
  }

  close(windowBytes = Infinity): number[] {
    const bytesOf = (entry: Entry): number => entryBytes(entry.dataBytes, entry.rowBytes);
    this.#windows = windowsOf(this.#entries, bytesOf, windowBytes);
    return this.#windows.map(({ bytes }) => bytes);
  }

  begin(window: number, into: Uint8Array): void {
    this.#output = memoryOf(into);
    this.#waiting = this.#entriesOf(window).toReversed();
    this.#end = 0;
  }

  spanOf(window: number, source: number): { readonly from: number; readonly to: number } {
    const own = this.#entriesOf(window).filter((entry) => entry.source === source);
    return { from: own[0]?.from ?? Infinity, to: own.at(-1)?.to ?? 0 };
  }

  wants({ key, baseOffset, count }: Chunk, source: number): boolean {
    if (this.#left > 0) return true;
    const next = this.#waiting.at(-1);
    return next?.source === source && next.key === key && baseOffset + count > next.baseOffset;
  }

  put(chunk: Chunk, data: Memory, start: number): void {
    const lastMs = this.#join(chunk, this.#left === 0);
    if (this.#left === 0) this.#beginEntry();
    const { bytes, view } = this.#output;
    const run = this.#run;
    if (run.chunks === 1) {
      this.#rowAt = putRunHead(bytes, this.#rowAt, chunk, 1);
      run.countAt = this.#rowAt - 1;
    }
    bytes[run.countAt] = run.chunks;
    this.#rowAt = putRow(bytes, view, this.#rowAt, chunk, lastMs);
    this.#dataAt = copy(data, start, start + chunk.bytes, this.#output, this.#dataAt);
    this.#left -= 1;
  }

  seal(window: number): void {
    assert(
      this.#left + this.#waiting.length === 0,
      "A window must get every chunk that was measured",
    );
    sealEntries(this.#output, this.#entriesOf(window), this.#form);
  }

  #beginEntry(): void {
    const entry = this.#waiting.pop();
    assert(entry !== undefined, "A chunk must have been measured");
    this.#left = entry.chunks;
    this.#dataAt = this.#end + ENTRY_HEADER_BYTES;
    this.#rowAt = this.#dataAt + entry.dataBytes;
    this.#end += entryBytes(entry.dataBytes, entry.rowBytes);
  }

  /** Continues the run with a chunk, or begins one. Returns the time from which the chunk's time counts. */
  #join({ key, baseOffset, count, timestampMs }: Chunk, beginsEntry: boolean): number {
    const run = this.#run;
    const continues =
      !beginsEntry && run.key === key && run.nextOffset === baseOffset && run.chunks < ONE_BYTE;
    const lastMs = continues ? run.lastMs : timestampMs;
    run.chunks = continues ? run.chunks + 1 : 1;
    run.key = key;
    run.nextOffset = baseOffset + count;
    run.lastMs = timestampMs;
    return lastMs;
  }

  #entriesOf(window: number): readonly Entry[] {
    return this.#windows[window]?.entries ?? [];
  }
}
