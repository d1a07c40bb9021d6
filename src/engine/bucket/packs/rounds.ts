// Moves the oldest records to packs, on the leader. A round gathers records, uploads one pack for
// each topic, and then records it in the log. Only that entry lets nodes reclaim the records, so a
// round that fails leaves at most unused objects.
//
// 1. `gather` reads the oldest records of some topics into compressed blocks.
// 2. `#upload` stores a topic's next pack, and reads its directory back.
// 3. `#record` writes the pack's number and writer, and the new packed end of each partition. It
//    writes nothing if the term has ended or the topic has changed.
//
// A writer is a random part of a pack's name. A failed upload can still appear later, so a new
// writer is drawn after each failure and in each term. Two objects may then have one number, and
// the log says which of them counts.

import { succeed } from "../../../base/lib/result.ts";
import type { ControlCommand } from "../../../base/model/command-codec.ts";
import { FEATURE } from "../../../base/model/features.ts";
import { packedUpTo, packStored } from "../../../base/model/pack-commands.ts";
import { Deposed } from "../../replica/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import { Backoff } from "../backoff.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { packKey } from "../layout.ts";
import { BucketError } from "../port.ts";
import {
  encodePack,
  headBytes,
  joinPack,
  type NewRun,
  type PackHead,
  parseHead,
} from "./format.ts";
import { gather } from "./gather.ts";
import { isPackable } from "./gathered.ts";
import { Pace } from "./pace.ts";

/** A round that runs out of memory gives each of its topics a second pack, so it plans with this reserve. */
const MEMORY_MARGIN = 1.25;

/** Runs one round at a time, while the local files exceed `localBytes` or the disk is short. */
export class Rounds {
  readonly #deps: BucketDependencies;
  readonly #backoff: Backoff;
  #pace: Pace | undefined;
  #isBusy = false;
  /** Undefined until the next round draws one: no two uploads may have the same name. */
  #writer: string | undefined;
  /** The writer of the round that runs. */
  #busyWriter: string | undefined;
  /** The files at the last round that found nothing to do, and the time at which it is repeated anyway. */
  #idle = { files: "", untilMs: 0 };
  #nextUploadMs = 0;
  /** The memory that a byte of records is expected to take, judged by the last round. */
  #memoryShare = 2;

  constructor(deps: BucketDependencies) {
    this.#deps = deps;
    this.#backoff = new Backoff(deps, "pack");
  }

  tick(): void {
    const { replica, settings, status, tuning } = this.#deps;
    this.#pace?.tick();
    if (this.#isBusy || settings.localBytes === 0) return;
    if (!replica.isLeading) status.backlogBytes = 0;
    if (!replica.isLeading) return;
    if (this.#pace === undefined || this.#pace.term.isOver) {
      this.#pace = new Pace(this.#deps);
      this.#writer = undefined;
    }
    const { segments } = replica.log;
    const newest = segments.all().findLast(({ isDerived }) => isDerived)?.sequence;
    const files = `${segments.generation} ${newest} ${status.fence}`;
    const nowMs = replica.clock.monotonicMs();
    if (!this.#backoff.isOver || (files === this.#idle.files && nowMs < this.#idle.untilMs)) return;
    this.#isBusy = true;
    void this.#round(this.#pace)
      .then((hasPacked) => {
        this.#backoff.succeeded();
        if (!hasPacked) this.#idle = { files, untilMs: nowMs + tuning.roundIdleMs };
      })
      .catch((error) => this.#failed(error))
      .finally(() => {
        this.#isBusy = false;
        this.#busyWriter = undefined;
        status.roundBytes = 0;
      });
  }

  /** Whether this node may still record a pack of a writer. Once false, that stays so. */
  mayRecord(writer: string): boolean {
    return writer === this.#writer || writer === this.#busyWriter;
  }

  close(): void {
    this.#pace?.tick();
  }

  #failed(error: unknown): void {
    const { logger, fail } = this.#deps;
    this.#writer = undefined;
    this.#backoff.failed(error instanceof BucketError ? error : undefined);
    if (error instanceof BucketError) logger.warn("pack_failed", { message: error.message });
    else if (!(error instanceof Deposed) && this.#pace?.term.isOver !== true) fail(error);
  }

  /** Resolves with whether it has packed anything. */
  async #round(pace: Pace): Promise<boolean> {
    const { status, tuning } = this.#deps;
    const { topics, memoryBytes, peakBytes, plainBytes } = await gather(
      this.#deps,
      pace,
      this.#memoryShare,
    );
    if (topics.size === 0) return false;
    this.#memoryShare = (MEMORY_MARGIN * peakBytes) / plainBytes;
    status.roundBytes = 2 * memoryBytes;
    this.#writer ??= this.#deps.writer();
    const writer = this.#writer;
    this.#busyWriter = writer;
    const waiting = [...topics];
    topics.clear();
    while (waiting.length > 0) {
      const outcomes = await Promise.allSettled(
        waiting.splice(0, tuning.packsAtOnce).map(async ([topic, runs]) => {
          // A deleted topic's numbers begin again, and a backup may still need its first pack.
          if (this.#deps.replica.state.byId(topic.id) !== topic) return;
          const head = await this.#upload(topic, runs, writer, pace);
          await this.#record(topic, head, pace);
        }),
      );
      for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
    }
    return true;
  }

  /** Uploads the next pack of a topic, and returns the head that the bucket has. */
  async #upload(
    topic: Topic,
    gathered: ReadonlyMap<number, NewRun>,
    writer: string,
    pace: Pace,
  ): Promise<PackHead> {
    const { replica, bucket, settings, status } = this.#deps;
    const identity = {
      topicId: topic.id,
      number: replica.state.packs.nextNumber(topic.id),
      writer,
    };
    const runs = Array.from(
      topic.packedEnd,
      (firstOffset, partition): NewRun =>
        gathered.get(partition) ?? {
          firstOffset,
          bytesBelow: topic.packedBytes[partition] ?? 0,
          lastMs: topic.packedMs[partition] ?? 0,
          blocks: [],
        },
    );
    const pack = await joinPack(encodePack(identity, runs), (bytes) => pace.spend(bytes));
    const startMs = Math.max(this.#nextUploadMs, replica.clock.monotonicMs());
    this.#nextUploadMs = startMs + (1000 * pack.length) / settings.bytesPerSecond;
    await pace.until(startMs);
    if (status.fence !== undefined) throw new Deposed();
    const key = packKey(replica.self.clusterId, topic.id, identity.number, writer);
    await pace.after(bucket.put(key, pack));
    const stored = await pace.after(bucket.get(key, { start: 0, length: headBytes(runs.length) }));
    const head = parseHead(stored, identity);
    if (head === undefined)
      throw new BucketError("damaged", `Cannot read ${key} back: its directory is damaged`);
    return head;
  }

  /** Writes an uploaded pack into the log, unless its topic has changed. */
  async #record(topic: Topic, head: PackHead, { term }: Pace): Promise<void> {
    const { broker, replica, status, logger } = this.#deps;
    const { state } = replica;
    const { number, writer } = head;
    const { clusterId } = replica.self;
    const recorded = await broker.controls.submit(() => {
      const isNext = state.byId(topic.id) === topic && state.packs.nextNumber(topic.id) === number;
      if (term.isOver || !isNext || !isPackable(topic) || status.fence !== undefined)
        return { answer: succeed(false) };
      const newest = state.packs.storedOf(topic.id).at(-1);
      const first = newest?.writer === writer && newest.last + 1 === number ? newest.first : number;
      const hasBounds = state.featureLevel >= FEATURE.packedRecordsBound;
      const ends = head.rows.flatMap((row, at) => {
        if (row.blocks === 0) return [];
        const recordsBound = hasBounds
          ? state.recordsBoundOf(topic, at, row.nextOffset)
          : undefined;
        return [packedUpTo(topic.id, at, { ...row, recordsBound })];
      });
      const commands: ControlCommand[] = [
        packStored(topic.id, { first, last: number, writer, clusterId }),
        ...ends,
      ];
      return { commands, outcome: () => succeed(true) };
    });
    if (!recorded.ok) throw new Deposed();
    if (recorded.value) logger.debug("pack_stored", { topic: topic.name, number });
    else this.#writer = undefined;
  }
}
