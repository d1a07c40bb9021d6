// Answers the broker's reads and searches by time from packs, on any node. Each of them ends within `coldWaitMs`; its requests
// go on, so that a second attempt finds their results, as far as the cache holds them.

import { plainBytesOf } from "../../../base/model/batches/whole.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import type { RecordSlice } from "../../../base/model/record.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import { type SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { ColdRead, ColdRecords } from "../../broker/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { BucketError } from "../port.ts";
import {
  blockName,
  type FoundBlock,
  followingSuccessors,
  OBJECT_BYTES,
  type PackFinder,
  type Run,
} from "./finder.ts";
import type { PackedRange } from "./format.ts";
import { tooManyReads } from "./gets.ts";
import { ReadAhead } from "./read-ahead.ts";

interface Wait {
  /** The owner of the topic. */
  readonly scope: Scope;
  readonly sinceMs: number;
  readonly reject: (error: unknown) => void;
}

/** So many runs of a partition are remembered, one for each reader that is far from the others. */
const RECENT_RUNS = 8;

const unavailable = (reason: string): ColdFailure =>
  new ColdFailure("bucket_unavailable", `The bucket with these records cannot be read. ${reason}`);

/** The reader of a node's packs. It installs itself in the broker. */
export class PackReader implements ColdRecords {
  readonly #deps: BucketDependencies;
  readonly #finder: PackFinder;
  readonly #ahead: ReadAhead;
  /** Oldest first. */
  readonly #waits = new Set<Wait>();
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  #isClosed = false;

  constructor(deps: BucketDependencies, finder: PackFinder) {
    this.#deps = deps;
    this.#finder = finder;
    this.#ahead = new ReadAhead(deps, finder);
    this.#shares = deps.shares ?? new Shares();
    this.#limit = this.#shares.limit({
      name: "cold_reads",
      max: deps.tuning.coldWaitsMax,
      total: () => this.#waits.size,
      parts: () => Array.from(this.#waits, ({ scope }) => [scope, 1]),
    });
    deps.broker.records.cold = this;
  }

  read(request: ColdRead): readonly RecordSlice[] | Promise<readonly RecordSlice[]> {
    const found = this.#known(request);
    const slices = found && this.#finder.cache.get<readonly RecordSlice[]>(blockName(found));
    if (found === undefined || slices === undefined)
      return this.#bound(request.topicId, (isFirst) => this.#load(request, isFirst));
    this.#deps.status.cacheHits += 1;
    this.#ahead.touch(found);
    return wantedOf(slices, request);
  }

  offsetSince(topicId: number, partition: number, offset: number, timeMs: number) {
    return this.#bound(topicId, async () => {
      const isReached = ({ lastMs }: PackedRange): boolean => lastMs >= timeMs;
      const found = await this.#finder.find({ topicId, partition, offset, isReached });
      if (found === undefined) return undefined;
      this.#remember(found.run);
      const slices = await this.#finder.records(found);
      const first = slices.find(({ timestampMs }) => timestampMs >= timeMs);
      return Math.max(offset, first?.baseOffset ?? offset);
    });
  }

  tick(): void {
    const { replica, tuning } = this.#deps;
    this.#ahead.tick();
    for (const wait of this.#waits) {
      if (replica.clock.monotonicMs() < wait.sinceMs + tuning.coldWaitMs) return;
      this.#end(wait);
      wait.reject(unavailable(`It has not answered within ${tuning.coldWaitMs} ms`));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { reject } of this.#waits) reject(unavailable(CLOSED));
    this.#waits.clear();
  }

  async #load(request: ColdRead, isFirst: boolean): Promise<readonly RecordSlice[]> {
    const { topicId, partition, offset } = request;
    const before = this.#recent(request).find(({ blocks }) => blocks.at(-1)?.nextOffset === offset);
    const guess = before && before.number + 1;
    const found =
      (isFirst ? this.#known(request) : undefined) ??
      (await this.#finder.find({ topicId, partition, offset, guess, isExact: true }));
    // The broker ignores this if the records were deleted meanwhile.
    if (found === undefined || found.block.firstOffset > offset)
      throw unavailable(`No pack has offset ${offset} of partition ${partition}`);
    this.#remember(found.run);
    const records = this.#finder.records(found);
    this.#ahead.touch(found);
    return wantedOf(await records, request);
  }

  /** The block with an offset, if it is in a run that was read lately. */
  #known(request: ColdRead): FoundBlock | undefined {
    const { offset } = request;
    for (const run of this.#recent(request)) {
      const block = run.blocks.find(({ nextOffset }) => nextOffset > offset);
      if (block !== undefined && block.firstOffset <= offset) return { run, block };
    }
    return undefined;
  }

  #recent(place: Pick<Run, "topicId" | "partition">): readonly Run[] {
    return this.#finder.cache.get(recentName(place)) ?? [];
  }

  #remember(run: Run): void {
    const others = this.#recent(run).filter(({ number }) => number !== run.number);
    const runs = [run, ...others].slice(0, RECENT_RUNS);
    const count = runs.reduce((sum, { blocks }) => sum + blocks.length, 0);
    this.#finder.cache.set(recentName(run), runs, count * OBJECT_BYTES);
  }

  /** Limits the number and the time of waits, and turns the bucket's errors into a reader's. */
  #bound<T>(topicId: number, work: (isFirst: boolean) => Promise<T>): Promise<T> {
    const { replica, tuning } = this.#deps;
    if (this.#isClosed) return Promise.reject(unavailable(CLOSED));
    const scope = this.#shares.ownerOfName(replica.state.byId(topicId)?.name ?? "");
    if (!this.#limit.fits(scope))
      return Promise.reject(tooManyReads(tuning.coldWaitsMax, this.#limit.refused(scope)));
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const wait = { scope, sinceMs: replica.clock.monotonicMs(), reject };
    this.#waits.add(wait);
    void followingSuccessors(work)
      .finally(() => this.#end(wait))
      .then(resolve, (error: unknown) =>
        reject(error instanceof BucketError ? unavailable(error.message) : error),
      );
    return promise;
  }

  #end(wait: Wait): void {
    const { replica, status } = this.#deps;
    if (this.#waits.delete(wait)) status.readMs.record(replica.clock.monotonicMs() - wait.sinceMs);
  }
}

const CLOSED = "The node is stopping, or replacing its log";

const recentName = ({ topicId, partition }: Pick<Run, "topicId" | "partition">): string =>
  `runs ${topicId} ${partition}`;

/** The record batches of a block that a read asks for: at least the one with its offset. */
function wantedOf(
  slices: readonly RecordSlice[],
  { offset, maxRecords, maxBytes, keepsBatch }: ColdRead,
): readonly RecordSlice[] {
  const wanted: RecordSlice[] = [];
  let bytes = 0;
  for (const slice of slices) {
    const end = slice.baseOffset + slice.count;
    if (end <= offset) continue;
    wanted.push(slice);
    bytes += keepsBatch === undefined ? plainBytesOf(slice) : slice.end - slice.start;
    if (bytes >= maxBytes || end - offset >= maxRecords) break;
  }
  return wanted;
}
