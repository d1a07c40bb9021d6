// Fetches blocks before a reader asks for them, so that a replay overlaps its GETs, the decompression and its replies. The
// further a reader has come block by block, the further ahead it is served. A single read fetches only its own block.

import type { BucketDependencies } from "../dependencies.ts";
import { blockName, type FoundBlock, type PackFinder, type Run } from "./finder.ts";
import type { PackBlock } from "./format.ts";

/** A reader, as far as its reads show it. */
interface Stream {
  /** Plain bytes of the blocks that it has passed in a row. */
  readonly passedBytes: number;
  /** The block that it reads. */
  readonly name: string;
  readonly atMs: number;
}

/** What is read ahead for one reader is fetched in about this many GETs, and from at most this many packs. */
const RANGES = 4;
/** What is read ahead for all readers may fill one of this many shares of the cache. */
const CACHE_SHARES = 3;

/** Reads ahead for all readers of a node. */
export class ReadAhead {
  readonly #deps: BucketDependencies;
  readonly #finder: PackFinder;
  /** By the partition and the offset at which their next block begins, oldest first. */
  readonly #streams = new Map<string, Stream>();
  /** How many of them have passed a block. */
  #replays = 0;

  constructor(deps: BucketDependencies, finder: PackFinder) {
    this.#deps = deps;
    this.#finder = finder;
  }

  /** Notes that a block is read. */
  touch(found: FoundBlock): void {
    const { run, block } = found;
    const { replica, tuning } = this.#deps;
    const { cache } = this.#finder;
    const placeOf = (offset: number): string => `${run.topicId} ${run.partition} ${offset}`;
    if (this.#streams.has(placeOf(block.nextOffset))) return;
    const before = this.#end(placeOf(block.firstOffset));
    const passedBytes = before === undefined ? 0 : before.passedBytes + block.plainBytes;
    const stream = { passedBytes, name: blockName(found), atMs: replica.clock.monotonicMs() };
    if (this.#streams.size < tuning.coldWaitsMax) {
      this.#streams.set(placeOf(block.nextOffset), stream);
      if (before !== undefined) this.#replays += 1;
    }
    if (before === undefined) return;
    cache.spend(before.name);
    this.#finder.fetchAfter(run);
    const share = cache.bytesMax / (CACHE_SHARES * Math.max(1, this.#replays));
    // The reader gets the error when it comes to the block.
    this.#fetch(found, Math.min(2 * passedBytes, tuning.coldAheadBytesMax, share)).catch(ignore);
  }

  /** Forgets the readers that have stopped. */
  tick(): void {
    const { replica, tuning } = this.#deps;
    for (const [place, { atMs }] of this.#streams) {
      if (replica.clock.monotonicMs() < atMs + 2 * tuning.coldWaitMs) return;
      this.#end(place);
    }
  }

  #end(place: string): Stream | undefined {
    const stream = this.#streams.get(place);
    this.#streams.delete(place);
    if (stream !== undefined && stream.passedBytes > 0) this.#replays -= 1;
    return stream;
  }

  /** Fetches the blocks that follow a block, up to a number of plain bytes. */
  async #fetch(from: FoundBlock, windowBytes: number): Promise<void> {
    const { topicId, partition } = from.run;
    let offset = from.block.nextOffset;
    let run: Run | undefined = from.run;
    let left = windowBytes;
    for (let packs = 1; run !== undefined; packs++) {
      let range: PackBlock[] = [];
      for (const block of run.blocks) {
        if (block.nextOffset <= offset) continue;
        left -= block.plainBytes;
        // A range that is not full waits for the reader to come nearer, or every block would be a GET.
        if (left < 0 || this.#finder.gets.isBusy) return;
        const isKnown = this.#finder.cache.has(blockName({ run, block }));
        if (!isKnown) range.push(block);
        const isFull = range.length * block.plainBytes >= windowBytes / RANGES;
        if (!isKnown && !isFull && block !== run.blocks.at(-1)) continue;
        this.#fetchRange(run, range);
        range = [];
      }
      offset = run.blocks.at(-1)?.nextOffset ?? offset;
      const packedEnd = this.#deps.replica.state.byId(topicId)?.packedEnd[partition] ?? 0;
      if (packs > RANGES || offset >= packedEnd) return;
      run = (await this.#finder.find({ topicId, partition, offset, guess: run.number + 1 }))?.run;
    }
  }

  #fetchRange(run: Run, blocks: readonly PackBlock[]): void {
    const [first, last] = [blocks[0], blocks.at(-1)];
    if (first === undefined || last === undefined) return;
    const start = first.position;
    const all = this.#finder.get(run, {
      start,
      length: last.position + last.length - start,
    });
    for (const block of blocks) {
      const at = block.position - start;
      const own = all.then((bytes) => bytes.subarray(at, at + block.length));
      this.#finder.records({ run, block }, own).catch(ignore);
    }
  }
}

const ignore = (): void => undefined;
