// The dead jobs that one work queue keeps, as the log defines them.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import { charsOf, type DeadJob, decodeDeadJob } from "../../base/model/dead-job.ts";
import { offsetOfJobKey } from "../../base/model/job-key.ts";
import type { KeyedCommand } from "../../base/model/keyed-commands.ts";
import { OffsetBuckets } from "./offset-buckets.ts";

/** Orders dead jobs by time, the last first. */
export const newestFirst = (
  one: Pick<DeadJob, "timeMs" | "partition" | "offset">,
  other: typeof one,
): number =>
  other.timeMs - one.timeMs || other.partition - one.partition || other.offset - one.offset;

/** The dead jobs of one queue, by partition and offset. */
export class DeadJobs {
  readonly sum = new PrintSum();
  size = 0;
  /** Number of characters in all reasons and stack traces. */
  chars = 0;
  readonly #queueId: number;
  readonly #jobs: Map<number, DeadJob>[] = [];
  readonly #buckets: OffsetBuckets[] = [];
  /** In the order of their deaths if `#isSorted`. The log adds them in that order, but saved state does not. */
  #byTime = new Set<DeadJob>();
  #isSorted = true;
  #newestMs = 0;

  constructor(queueId: number) {
    this.#queueId = queueId;
  }

  find(partition: number, offset: number): DeadJob | undefined {
    return this.#jobs[partition]?.get(offset);
  }

  offsetsOf(partition: number): OffsetBuckets {
    this.#buckets[partition] ??= new OffsetBuckets((at) => this.find(partition, at) !== undefined);
    return this.#buckets[partition];
  }

  /** All of them, in no particular order. */
  all(): DeadJob[] {
    return [...this.#byTime];
  }

  sizeOf(partition: number): number {
    return this.#jobs[partition]?.size ?? 0;
  }

  /** The jobs of all partitions, the oldest death first. */
  oldestFirst(): IteratorObject<DeadJob> {
    if (!this.#isSorted)
      this.#byTime = new Set(this.all().sort((one, other) => newestFirst(other, one)));
    this.#isSorted = true;
    return this.#byTime.values();
  }

  /** Applies a command of the table `deadJob`. */
  apply(command: KeyedCommand): void {
    const known = this.find(command.partition, offsetOfJobKey(command));
    if (known !== undefined) this.#count(known, -1);
    if (command.kind === "keyedSet") this.#count(decodeDeadJob(command, command.value), 1);
  }

  #count(job: DeadJob, by: 1 | -1): void {
    const { partition, offset } = job;
    this.#jobs[partition] ??= new Map();
    if (by > 0) {
      this.#jobs[partition].set(offset, job);
      this.#byTime.add(job);
      if (job.timeMs < this.#newestMs) this.#isSorted = false;
      else this.#newestMs = job.timeMs;
      this.sum.add(this.#print(job));
    } else {
      this.#jobs[partition].delete(offset);
      this.#byTime.delete(job);
      this.sum.subtract(this.#print(job));
    }
    this.offsetsOf(partition).count(offset, by);
    this.size += by;
    this.chars += by * charsOf(job);
  }

  #print(job: DeadJob): Fingerprint {
    const fields = [
      job.partition,
      job.offset,
      job.timeMs,
      job.attempts,
      job.reason + (job.stackTrace ?? ""),
    ];
    return this.sum.print().number(this.#queueId).bytes(encodeText(fields.join()));
  }
}
