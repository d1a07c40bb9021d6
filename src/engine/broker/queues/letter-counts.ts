// Counts the waiting letters of each queue, on the leader. This is not replicated state.
//
// A queue's own counters cannot tell that number. Retention deletes letters without saying whose
// they were, and a queue that is created again owns letters that it has never written. So the
// leader reads the dead-letter topic, once for all of its queues, and keeps a *tally*. While letters
// are only added, it reads just the new ones. After a redrive or a deletion it starts over.
//
// Between two counts, the counters bridge the time. For example, a tally has found 3 letters when
// the queue had written 10. Now it has written 12, so it has 5.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import type { QueueSettings } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { JobSearch, WaitingLetters } from "./job-search.ts";
import { firstLetterOf } from "./letter-owners.ts";
import type { Redrive } from "./redrive.ts";

/** A queue's part of a tally. */
interface Share {
  found: number;
  /** Its `writtenOf` when the count began. */
  readonly written: number;
  /** Under other settings, the queue may have written to another topic. */
  readonly settings: QueueSettings;
}

/** The waiting letters of one topic below `ends`. */
interface Tally {
  /** The steps that redrives had done, and the sum of the first offsets. If either changes, letters may have stopped waiting. */
  readonly steps: number;
  readonly passed: number;
  readonly ends: readonly number[];
  readonly shares: WeakMap<Queue, Share>;
  /** Number of damaged letters, whose queues are unknown. */
  unreadable: number;
}

/** A tally in the making. */
interface Count {
  readonly tally: Tally;
  readonly queues: readonly Queue[];
  /** Where the reading of each partition begins. */
  readonly starts: readonly number[];
  /** The time that its reads have taken. */
  readMs: number;
  next: PartitionOffset;
  reading: Promise<void> | undefined;
}

interface Dependencies {
  readonly replica: Replica;
  readonly search: JobSearch;
  readonly redrive: Pick<Redrive, "stepsOf">;
}

const sum = (offsets: ArrayLike<number>): number =>
  Array.from(offsets).reduce((all, one) => all + one, 0);

/** The letters that a queue has written and not got back, by its replicated counters. */
const writtenOf = (queue: Queue): number =>
  Math.max(0, queue.total("deadCount") - queue.total("redrivenCount") - queue.dead.size);

function shareOf({ shares }: Tally, queue: Queue): Share | undefined {
  const share = shares.get(queue);
  return share?.settings === queue.settings ? share : undefined;
}

/** A count that goes on from `base` serves only the queues that `base` has known. */
function sharesOf(queues: readonly Queue[], base: Tally | undefined): Tally["shares"] {
  const shares = new WeakMap<Queue, Share>();
  for (const queue of queues) {
    const found = base === undefined ? 0 : shareOf(base, queue)?.found;
    if (found !== undefined)
      shares.set(queue, { found, written: writtenOf(queue), settings: queue.settings });
  }
  return shares;
}

/** Counts in the background with one read per tick, or at once for a request. */
export class LetterCounts {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  #tallies = new WeakMap<Topic, Tally>();
  readonly #againMs = new WeakMap<Topic, number>();
  /** The counts in progress, oldest first. */
  readonly #counts = new Map<Topic, Count>();

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
    deps.replica.leadership.onEnd(() => {
      this.#tallies = new WeakMap();
      this.#counts.clear();
    });
  }

  /** The number of a queue's letters as far as it is known. Asks for a count if it may be wrong. */
  of(queue: Queue): number {
    const { clock, isLeading } = this.#deps.replica;
    const topic = this.#topicOf(queue);
    if (topic === undefined) return 0;
    const isRested = clock.monotonicMs() >= (this.#againMs.get(topic) ?? -Infinity);
    if (isLeading && isRested) this.#countFor(queue, topic);
    const most = sum(topic.reservedOffset) - sum(this.#firstsOf(topic));
    return Math.max(0, Math.min(most, this.#estimate(queue, topic)));
  }

  /** Does a step of the count that makes `of` exact. False if none is needed. */
  step(queue: Queue): Promise<void> | false {
    const topic = this.#deps.replica.isLeading ? this.#topicOf(queue) : undefined;
    const count = topic && this.#countFor(queue, topic);
    return topic !== undefined && count !== undefined && this.#readMore(topic, count);
  }

  tick(): void {
    const [oldest] = this.#counts;
    if (oldest !== undefined) void this.#readMore(...oldest);
  }

  #topicOf({ settings }: Queue): Topic | undefined {
    const topic = this.#deps.replica.state.byName(settings.deadLetter);
    return topic?.mode === "sealed" ? topic : undefined;
  }

  #firstsOf(topic: Topic): number[] {
    const { state } = this.#deps.replica;
    return Array.from(topic.nextOffset, (_, partition) => firstLetterOf(state, topic, partition));
  }

  #estimate(queue: Queue, topic: Topic): number {
    const written = writtenOf(queue);
    const tally = this.#tallies.get(topic);
    const share = tally?.shares.get(queue);
    if (tally === undefined || share === undefined) return written;
    // As many damaged letters are its own as its counters miss.
    const damaged = Math.min(tally.unreadable, Math.max(0, share.written - share.found));
    return share.found + damaged + written - share.written;
  }

  /** The count in progress, or a new one. Undefined if there is nothing to count. */
  #countFor(queue: Queue, topic: Topic): Count | undefined {
    const running = this.#counts.get(topic);
    if (running !== undefined) return running;
    const ends = Array.from(topic.nextOffset);
    const passed = sum(this.#firstsOf(topic));
    // Letters behind an open transaction count as written, and cannot be read yet.
    if (sum(ends) <= passed || sum(topic.reservedOffset) > sum(ends)) return undefined;
    const steps = this.#deps.redrive.stepsOf(topic);
    const last = this.#tallies.get(topic);
    const holds = last?.steps === steps && last.passed === passed && shareOf(last, queue);
    const base = holds ? last : undefined;
    if (base !== undefined && sum(base.ends) === sum(ends)) return undefined;
    const queues = [...this.#deps.replica.state.queues.all()].filter(
      ({ settings }) => settings.deadLetter === topic.name,
    );
    const shares = sharesOf(queues, base);
    const count: Count = {
      tally: { steps, passed, ends, shares, unreadable: base?.unreadable ?? 0 },
      queues,
      starts: base?.ends ?? [],
      readMs: 0,
      next: { partition: 0, offset: base?.ends[0] ?? 0 },
      reading: undefined,
    };
    this.#counts.set(topic, count);
    return count;
  }

  #readMore(topic: Topic, count: Count): Promise<void> {
    const { search, replica } = this.#deps;
    const beganMs = replica.clock.monotonicMs();
    count.reading ??= search
      .waiting(topic, count.next)
      .finally(() => {
        count.readMs += replica.clock.monotonicMs() - beganMs;
      })
      .then(
        (letters) => this.#take(topic, count, letters),
        (error: unknown) => {
          if (!(error instanceof DamagedRecords)) throw error;
          this.#end(topic, count, undefined);
        },
      );
    return count.reading;
  }

  #take(topic: Topic, count: Count, { letters, next, unreadable }: WaitingLetters): void {
    const { tally, starts } = count;
    count.reading = undefined;
    const isCounted = ({ partition, offset }: PartitionOffset): boolean =>
      offset >= (starts[partition] ?? 0) && offset < (tally.ends[partition] ?? 0);
    tally.unreadable += unreadable;
    // A queue that has turned to another topic owns none of these letters for now.
    for (const queue of count.queues)
      if (queue.settings.deadLetter !== topic.name) tally.shares.delete(queue);
    for (const { queue, letter } of letters) {
      const share = tally.shares.get(queue);
      if (share !== undefined && isCounted(letter)) share.found += 1;
    }
    if (next === undefined) {
      this.#end(topic, count, tally);
      return;
    }
    const partition = next.partition + Number(next.offset >= (tally.ends[next.partition] ?? 0));
    const offset = partition === next.partition ? next.offset : 0;
    count.next = { partition, offset: Math.max(offset, starts[partition] ?? 0) };
  }

  #end(topic: Topic, count: Count, tally: Tally | undefined): void {
    if (this.#counts.get(topic) !== count) return;
    this.#counts.delete(topic);
    const nowMs = this.#deps.replica.clock.monotonicMs();
    this.#againMs.set(topic, nowMs + this.#tuning.lettersRestFactor * count.readMs);
    // A letter that was taken during the count would be missed by it, and by the counters too.
    if (tally?.steps === this.#deps.redrive.stepsOf(topic)) this.#tallies.set(topic, tally);
  }
}
