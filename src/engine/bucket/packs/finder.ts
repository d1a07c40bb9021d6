// Finds the block of a pack that has an offset, a time or a number of stored bytes. The state knows only the numbers of a
// topic's packs, so the search bisects their directories. A lost pack fails only the searches whose answer may lie in it.

import { ColdFailure } from "../../../base/model/cold-reads.ts";
import type { StoredSlice } from "../../log/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { markerKey, packFolder, packKey, packKeysFrom, parsePackKey } from "../layout.ts";
import { BucketError, type ByteRange, isMissing, listAll } from "../port.ts";
import { PackCache } from "./cache.ts";
import {
  HEAD_BYTES_MAX,
  isBlock,
  type PackBlock,
  type PackedRange,
  type PackHead,
  type PackRow,
  parseBlock,
  parseHead,
  parseTable,
  rowOf,
  tableBytes,
} from "./format.ts";
import { isDamaged, PackGets } from "./gets.ts";
import { oldestVersion, readPack } from "./versions.ts";

/** The blocks of one partition in one pack. */
export interface Run {
  readonly topicId: number;
  readonly partition: number;
  readonly number: number;
  readonly key: string;
  readonly blocks: readonly PackBlock[];
}

/** The directory of the object that has a pack's records. */
interface StoredHead extends PackHead {
  readonly key: string;
  /** The first bytes of the object, if it is so small that they have some of its runs. */
  readonly first: Uint8Array | undefined;
}

/** A successor has replaced the object that was being read. */
class Replaced extends Error {}

/** A block, and the run that it belongs to. */
export interface FoundBlock {
  readonly run: Run;
  readonly block: PackBlock;
}

/** Asks for the first block of a partition that ends after `offset`, and for which `isReached` holds. */
export interface BlockSearch {
  readonly topicId: number;
  readonly partition: number;
  /** At least the partition's start offset. */
  readonly offset: number;
  /** Looks at `lastMs` or `bytesEnd`. Once it holds, it must hold for all later ranges. */
  readonly isReached?: (range: PackedRange) => boolean;
  /** Whether the record at `offset` itself is wanted. The search then fails if it is erased. */
  readonly isExact?: boolean;
  /** The number of the pack that is tried first. */
  readonly guess?: number | undefined;
}

/** Memory of a parsed row, block or record batch. */
export const OBJECT_BYTES = 128;

/** The name of a block in the cache. */
export const blockName = ({ run, block }: FoundBlock): string => `${run.key} ${block.position}`;

/** Repeats a search and its reads until no successor replaces their pack meanwhile. */
export async function followingSuccessors<T>(read: (isFirst: boolean) => Promise<T>): Promise<T> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await read(isFirst);
    } catch (error) {
      if (!(error instanceof Replaced)) throw error;
    }
  }
}

/** So many small packs are fetched ahead of a reader. */
const SMALL_PACKS_AHEAD = 8;

const isLost = (error: unknown): error is BucketError => isMissing(error) || isDamaged(error);

/**
 * Reads the directories, tables and blocks of packs through one cache. Its methods reject with `BucketError`; `find` and
 * `records` also with a `ColdFailure`, which names a lost pack and the next readable offset. Both must run within
 * `followingSuccessors`.
 */
export class PackFinder {
  readonly cache: PackCache;
  readonly gets: PackGets;
  readonly #deps: BucketDependencies;

  constructor(deps: BucketDependencies) {
    this.#deps = deps;
    this.cache = new PackCache(deps.settings.memoryBytes / 3, deps.status);
    this.gets = new PackGets(deps);
  }

  /** The directory of a pack. A pack that the state does not name is `missing`. */
  head(topicId: number, number: number): Promise<StoredHead> {
    const pack = this.#packOf(topicId, number);
    if (pack === undefined)
      return Promise.reject(new BucketError("missing", `Pack ${number} was dropped`));
    const range = { start: 0, length: HEAD_BYTES_MAX };
    const read = (key: string): Promise<StoredHead> =>
      this.gets.verified(key, range, (bytes) => {
        const head = parseHead(bytes, pack);
        const isSmall = head?.rows.every((row) => row.blocks <= 1 && row.position < bytes.length);
        return head && { ...head, key, first: isSmall ? bytes : undefined };
      });
    return this.cache.load(
      pack.key,
      () => readPack(this.#deps.bucket, pack.key, read),
      ({ rows, first }) => rows.length * OBJECT_BYTES + (first?.length ?? 0),
    );
  }

  /** Returns undefined if no packed block is such. */
  async find(search: BlockSearch): Promise<FoundBlock | undefined> {
    const { topicId, partition, offset, isReached = () => true, guess } = search;
    const holds = (range: PackedRange): boolean => range.nextOffset > offset && isReached(range);
    const series = this.#deps.replica.state.packs.seriesOf(topicId);
    const end = (series.at(-1)?.last ?? -1) + 1;
    let [low, high] = [series[0]?.first ?? end, end];
    /** No record that is wanted lies below this offset. */
    let passed = offset;
    const guesses = guess === undefined ? [] : [guess, guess - 1];
    while (low < high) {
      const tried = guesses.find((one) => one >= low && one < high) ?? Math.floor((low + high) / 2);
      const head = await this.#readable(topicId, tried, high);
      if (head === undefined || holds(rowOf(head, partition))) high = tried;
      else [low, passed] = [head.number + 1, Math.max(passed, rowOf(head, partition).nextOffset)];
    }
    if (low >= end) return undefined;
    const head = await this.#readable(topicId, low, end);
    const row = head && rowOf(head, partition);
    // The bisection took this pack for lost, and has passed over it.
    if (row !== undefined && !holds(row)) return this.find(search);
    const resumes = row?.firstOffset ?? this.#packedEnd(search);
    // The packs before `head` are lost. That matters only if they have records of the partition.
    if (head?.number !== low && resumes > passed) {
      const error = await this.head(topicId, low).catch((failure: unknown) => failure);
      if (!(error instanceof Error)) return this.find(search);
      throw await this.#failure(error, { topicId, partition, number: low }, resumes);
    }
    if (head === undefined || row === undefined) return undefined;
    // Only a borrower, or the restore of an old backup file, can want records that a successor lacks.
    if (search.isExact && row.firstOffset > offset && parsePackKey(head.key)?.generation)
      throw lostFailure("records_missing", `${head.key} of the bucket lacks erased records`, {
        key: head.key,
        partition,
        nextOffset: row.firstOffset,
      });
    if (row.blocks === 0) return this.find({ ...search, offset: row.nextOffset });
    const run = await this.#run(head, partition, row);
    const block = run.blocks.find(holds);
    return block && { run, block };
  }

  /**
   * The verified record batches of a block. They stay valid as long as they are held.
   * @param begun The compressed block, if it is part of a larger GET.
   */
  records(found: FoundBlock, begun?: Promise<Uint8Array>): Promise<readonly StoredSlice[]> {
    const { run, block } = found;
    const parse = async (bytes: Uint8Array): Promise<readonly StoredSlice[] | undefined> => {
      if (!isBlock(bytes, block)) return undefined;
      const plain = await this.#deps.zstd.decompress(bytes, block.plainBytes);
      return parseBlock(plain, run.topicId, run.partition, block);
    };
    const range = { start: block.position, length: block.length };
    const make = () =>
      this.gets
        .verified(run.key, range, parse, begun ?? this.#held(run, range))
        .catch(async (error: unknown) => {
          const resumes = (isMissing(error) ? (run.blocks.at(-1) ?? block) : block).nextOffset;
          throw await this.#failure(error, run, resumes);
        });
    const bytesOf = ({ length }: readonly StoredSlice[]) =>
      block.plainBytes + length * OBJECT_BYTES;
    return this.cache.load(blockName(found), make, bytesOf);
  }

  /** Fetches a range of a run. */
  get(run: Run, range: ByteRange): Promise<Uint8Array> {
    return this.#held(run, range) ?? this.gets.get(run.key, range);
  }

  /** Fetches the packs after a small one, which are likely to be small too. Each then takes one GET. */
  fetchAfter(run: Run): void {
    if (this.#cachedHead(run)?.first === undefined) return;
    for (let ahead = 1; ahead <= SMALL_PACKS_AHEAD && !this.gets.isBusy; ahead++)
      this.head(run.topicId, run.number + ahead).catch(() => undefined);
  }

  /** A range that has come with the directory. */
  #held(place: Omit<Run, "blocks">, { start, length }: ByteRange): Promise<Uint8Array> | undefined {
    const first = this.#cachedHead(place)?.first;
    if (first === undefined || start + length > first.length) return undefined;
    return Promise.resolve(first.slice(start, start + length));
  }

  #cachedHead({ topicId, number, key }: Omit<Run, "blocks">): StoredHead | undefined {
    const head = this.cache.get<StoredHead>(this.#packOf(topicId, number)?.key ?? "");
    return head?.key === key ? head : undefined;
  }

  async #run({ topicId, number, key }: StoredHead, partition: number, row: PackRow): Promise<Run> {
    const place = { topicId, partition, number, key };
    const range = { start: row.position, length: tableBytes(row.blocks) };
    const make = async (): Promise<Run> => {
      const blocks = await this.gets.verified(
        key,
        range,
        (bytes) => parseTable(bytes, row),
        this.#held(place, range),
      );
      return { ...place, blocks };
    };
    try {
      const name = `${place.key} table ${partition}`;
      return await this.cache.load(name, make, () => row.blocks * OBJECT_BYTES);
    } catch (error) {
      throw await this.#failure(error, place, row.nextOffset);
    }
  }

  /** The directory of the first pack in `[from, to)` that is not lost. */
  async #readable(topicId: number, from: number, to: number): Promise<StoredHead | undefined> {
    for (let number = from; number < to; ) {
      try {
        return await this.head(topicId, number);
      } catch (error) {
        if (!isLost(error)) throw error;
        number = isMissing(error) ? await this.#nextStored(topicId, number + 1) : number + 1;
      }
    }
    return undefined;
  }

  /** The first pack from a number on that the bucket has. An expiry rule may have deleted thousands in a row. */
  async #nextStored(topicId: number, from: number): Promise<number> {
    const { bucket, replica } = this.#deps;
    const series = replica.state.packs.seriesOf(topicId).filter(({ last }) => last >= from);
    for (const clusterId of new Set(series.map((one) => one.clusterId))) {
      const after = packKeysFrom(clusterId, topicId, from);
      for await (const { key } of listAll(bucket, packFolder(clusterId, topicId), after)) {
        const number = parsePackKey(key)?.number ?? -1;
        const named = this.#packOf(topicId, number)?.key;
        if (named !== undefined && key.startsWith(named)) return number;
      }
    }
    return Infinity;
  }

  /** Turns the error of a lost pack into its failure. Other errors stay as they are. */
  async #failure(
    error: unknown,
    { topicId, partition, number, key: read }: Omit<Run, "blocks" | "key"> & { key?: string },
    nextOffset: number,
  ): Promise<unknown> {
    const pack = this.#packOf(topicId, number);
    if (!isLost(error) || pack === undefined) return error;
    const { key, clusterId } = pack;
    if (isMissing(error) && read !== undefined) {
      const stored = await oldestVersion(this.#deps.bucket, key);
      if (stored !== undefined && stored !== read) {
        this.cache.delete(key);
        return new Replaced();
      }
    }
    // A reader skips what is called missing, so a wrong setting must not look like that.
    if (isMissing(error)) {
      const marker = markerKey(clusterId);
      const { objects } = await this.#deps.bucket.list(marker, { limit: 1 });
      if (objects[0]?.key !== marker)
        return new BucketError("denied", `It has no ${marker}, so it is not this cluster's bucket`);
    }
    const [code, what] = isMissing(error)
      ? (["records_missing", "is missing"] as const)
      : (["records_damaged", "is damaged"] as const);
    return lostFailure(code, `${key} of the bucket ${what}`, { key, partition, nextOffset });
  }

  #packedEnd({ topicId, partition }: BlockSearch): number {
    return this.#deps.replica.state.byId(topicId)?.packedEnd[partition] ?? 0;
  }

  #packOf(topicId: number, number: number) {
    const series = this.#deps.replica.state.packs
      .seriesOf(topicId)
      .find(({ first, last }) => first <= number && number <= last);
    if (series === undefined) return undefined;
    const { clusterId, writer } = series;
    return { topicId, number, writer, clusterId, key: packKey(clusterId, topicId, number, writer) };
  }
}

function lostFailure(
  code: "records_missing" | "records_damaged",
  what: string,
  lost: { readonly key: string; readonly partition: number; readonly nextOffset: number },
): ColdFailure {
  const message = `Object ${what}: continue reading partition ${lost.partition} at offset ${lost.nextOffset}`;
  return new ColdFailure(code, message, lost);
}
