// Redrive: reads the letters of a dead-letter topic, and has `Revival` give each job back to its
// queue.
//
// No letter may be sent back twice, although a redrive can fail halfway, and a filter can leave
// letters out. So the progress is in the same log entry as the job, in one of two forms:
//
// - While no letter was left out, it is the committed offset of the group `redrive`.
// - After a letter that was left out (`hasGap`), it is a mark: a tracked job in a hidden queue of
//   the dead-letter topic. The mark is freed when the group's offset passes it.
//
// For example, a redrive of only letter 2 of the letters 0 to 3 marks 2. A later redrive of all
// letters sends 0 and 1, passes 2, and sends 3.
//
// A letter without a queue is left out too, so that it is there if the queue is created again. Only
// a discard takes it.
//
// Redrives of one topic take turns step by step, and each step waits until the earlier progress is
// applied. A run ends with the letters that a partition had when the run reached it, so a job that
// dies again cannot keep it going.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import {
  newJob,
  type QueueSettings,
  REDRIVE_GROUP,
  REDRIVEN_QUEUE,
} from "../../../base/model/queue.ts";
import { HELD, MESSAGE_HELD_BYTES } from "../../../base/model/queue-codec.ts";
import type { Replica, Term } from "../../replica/mod.ts";
import {
  compactedTopic,
  noSuchPartition,
  noSuchTopic,
  type Queue,
  type Topic,
} from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import { GroupCommits } from "../groups/group-commits.ts";
import type { RecordRules } from "../record-rules.ts";
import { TOO_MANY } from "../settled.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Companion } from "./dead-letters.ts";
import { type LetterFilter, matches } from "./letter-filter.ts";
import { type Origin, originOf } from "./letter-headers.ts";
import { firstLetterOf, isMarked, ownerOf } from "./letter-owners.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { copiesOf, type ReadRecords, type RecordRange, type TimedRecord } from "./record-range.ts";
import { Revival, type Revived } from "./revival.ts";
import type { Wakeups } from "./wakeups.ts";

const GROUP = encodeText(REDRIVE_GROUP);
/** Bytes that the progress past one letter takes in a log entry. */
const PROGRESS_RESERVED_BYTES = GroupCommits.bytesOf(GROUP) + MESSAGE_HELD_BYTES;
const MARKS: QueueSettings = {
  leaseMs: 0,
  attemptsMax: 0,
  backoffMs: [],
  isOrderedByKey: false,
  deadLetter: "",
};

/** A request to give dead letters back to their queues (a redrive). */
export interface RedriveRequest {
  /** Name of the dead-letter topic. */
  readonly topic: string;
  readonly max: number;
  readonly only?: LetterFilter;
  /**
   * `retry`, the default, brings the jobs back, and `discard` does not. `takeUnread` takes only the letters whose records
   * their queue has yet to read (`rereading.ts`).
   */
  readonly action?: "retry" | "discard" | "takeUnread";
  /** Whether the client that requests the redrive may write to a topic. */
  readonly mayWrite: (queue: { readonly topic: string; readonly group: string }) => boolean;
}

/** What a redrive has done. */
export interface Redriven {
  redriven: number;
  /** How many of the redriven jobs were appended to their topic again, because their records were gone. */
  copied: number;
  /** Number of records that are damaged, are no letters, have no queue, are beyond the client's rights, or whose jobs the queue has anyway. */
  skipped: number;
  /** Whether the redrive stopped at its limit before the last letter. */
  more: boolean;
}

/** A redrive in progress. */
interface Run {
  readonly request: RedriveRequest;
  readonly from: Topic;
  readonly term: Term;
  readonly result: Redriven;
  /** Number of letters that it may still send back or skip for good. */
  left: number;
  /** The next letter, and the end of the letters that its partition had when the redrive reached it. */
  partition: number;
  offset: number;
  endOffset: number;
  /** Whether a letter before the next one waits for another redrive. */
  hasGap: boolean;
}

/**
 * What a run does with a record. `ignore` and `leave` keep it for a later run, and the latter counts it as skipped. `pass`
 * skips it for good.
 */
type Verdict = "ignore" | "leave" | "pass" | "take";

type Outcome = Promise<Result<Redriven, Refusal>>;

/** What redrives depend on. */
interface RedriveDependencies {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly groupCommits: GroupCommits;
  readonly changes: QueueChanges;
  readonly read: ReadRecords;
  readonly rules: RecordRules;
  readonly wakeups: Pick<Wakeups, "wake">;
}

/** Runs redrives. Those of one dead-letter topic take turns, step by step. */
export class Redrive {
  readonly #deps: RedriveDependencies;
  readonly #tuning: BrokerTuning;
  readonly #revival: Revival;
  /** Resolves when the last step that waits for a dead-letter topic has ended. */
  readonly #lastSteps = new WeakMap<Topic, Promise<unknown>>();
  readonly #steps = new WeakMap<Topic, number>();
  /** Number of redrives that are running, or have changes that are not applied yet. */
  #running = 0;
  /** How many of them bring jobs back. */
  reviving = 0;

  constructor(deps: RedriveDependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
    this.#revival = new Revival(deps.replica, deps.changes, deps.read, deps.rules);
  }

  /** Gives dead letters back to their queues. If it fails, the earlier letters stay sent. */
  run(request: RedriveRequest): Outcome {
    const { replica } = this.#deps;
    const from = replica.state.byName(request.topic);
    const { only = {} } = request;
    const refusal =
      replica.gate.refusal ??
      (from === undefined ? noSuchTopic(request.topic) : undefined) ??
      (from && (only.partition ?? 0) >= from.partitions
        ? noSuchPartition(from, only.partition ?? 0)
        : undefined) ??
      (from?.settings.mayHaveHoles ? compactedTopic(from.name, "have dead letters") : undefined) ??
      (this.#running >= this.#tuning.queueRunsMax ? TOO_MANY : undefined);
    if (refusal !== undefined || from === undefined)
      return Promise.resolve(fail(refusal ?? noSuchTopic(request.topic)));
    this.#running += 1;
    this.reviving += Number(isReviving(request));
    const result = { redriven: 0, copied: 0, skipped: 0, more: false };
    const place = { partition: -1, offset: 0, endOffset: 0, hasGap: false };
    const term = replica.leadership.term();
    const run: Run = { request, from, term, result, left: request.max, ...place };
    return term.outcomeOf(this.#run(run)).finally(() => {
      this.#running -= 1;
      this.reviving -= Number(isReviving(request));
      // A count that began before the last progress was applied has missed it.
      if (run.left < request.max) this.#countStep(from);
      // The marks of the letters that it has passed can go.
      const marks = this.#marksOf(run);
      if (marks !== undefined) this.#deps.wakeups.wake(marks);
    });
  }

  /** A number that grows whenever a redrive may have taken letters of a topic. */
  stepsOf(letters: Topic): number {
    return this.#steps.get(letters) ?? 0;
  }

  #countStep(letters: Topic): void {
    this.#steps.set(letters, this.stepsOf(letters) + 1);
  }

  async #run(run: Run): Outcome {
    const { term, from, result } = run;
    let refusal: Refusal | undefined;
    while (from.mode === "sealed" && run.partition < from.partitions && !result.more && !refusal) {
      const step = Promise.resolve(this.#lastSteps.get(from)).then(() => this.#step(run));
      this.#lastSteps.set(
        from,
        step.catch(() => undefined),
      );
      refusal = await term.after(step);
    }
    await term.settled();
    return refusal === undefined ? succeed(result) : fail(refusal);
  }

  /** Handles some letters, once the progress of all earlier steps is applied. */
  async #step(run: Run): Promise<Refusal | undefined> {
    const { term } = run;
    await term.settled();
    return this.#findLetters(run) ? this.#sendSome(run) : undefined;
  }

  /** Moves on to the next partition that has letters. Returns false after the last. */
  #findLetters(run: Run): boolean {
    const { from } = run;
    const { only = {} } = run.request;
    const { state } = this.#deps.replica;
    if (run.offset < run.endOffset)
      run.offset = Math.max(run.offset, firstLetterOf(state, from, run.partition));
    while (run.offset >= run.endOffset) {
      const partition = ++run.partition;
      if (partition >= from.partitions) return false;
      if ((only.partition ?? partition) !== partition) continue;
      const first = firstLetterOf(state, from, partition);
      run.offset = Math.max(first, only.offset ?? 0);
      run.endOffset = Math.min(
        from.nextOffset[partition] ?? 0,
        (only.lastOffset ?? only.offset ?? Infinity) + 1,
      );
      run.hasGap = run.offset > first;
    }
    return true;
  }

  /** The next letters. None if they are damaged or deleted. */
  async #read(run: Run): Promise<RecordRange<TimedRecord>> {
    const { from, partition, offset } = run;
    const maxRecords = Math.min(this.#tuning.queueStepJobsMax, run.endOffset - offset);
    const maxBytes = this.#tuning.queueReadAheadBytes;
    const batch = this.#deps.read({ topicId: from.id, partition, offset, maxRecords, maxBytes });
    try {
      return copiesOf(batch instanceof Promise ? await batch : batch, offset, maxRecords);
    } catch (error) {
      if (!(error instanceof DamagedRecords) || error.isRepairing) throw error;
      // A lost pack may hold millions of letters, so the caller must learn its name.
      if (error instanceof ColdFailure) throw error;
      // Damaged letters are left, in case that the disk can be repaired.
      run.offset = Math.max(offset + 1, error.nextOffset ?? 0);
      run.result.skipped += run.offset - offset;
      run.hasGap = true;
      return { from: run.offset, to: run.offset, offsets: [], records: [] };
    }
  }

  /** Handles the letters of one read. Resolves with the refusal that ends the redrive, if there is one. */
  async #sendSome(run: Run): Promise<Refusal | undefined> {
    const { term } = run;
    const { offsets, records, to } = await term.after(this.#read(run));
    for (const [i, letter] of records.entries()) {
      if (this.#refusal(run) !== undefined) break;
      run.offset = offsets[i] ?? 0;
      if (isMarked(this.#deps.replica.state, run.from, run)) {
        this.#passMarked(run);
        continue;
      }
      const origin = originOf(letter.headers);
      const verdict = await term.after(this.#judge(run, letter, origin));
      if (this.#refusal(run) !== undefined) break;
      if (verdict === "ignore" || verdict === "leave") {
        this.#leave(run, verdict);
        continue;
      }
      run.result.more = run.left === 0;
      if (run.result.more) return undefined;
      const marks = this.#marksOf(run);
      if (run.hasGap && marks === undefined) {
        const made = await term.after(this.#createMarks(run));
        return made.ok ? undefined : made.error;
      }
      if (marks !== undefined && run.hasGap && !this.#revival.hasRoom(marks))
        return tooManyMarks(run.from);
      if (verdict === "pass" || origin === undefined) this.#count(run, "skipped");
      else if (run.request.action === "discard") this.#discard(run, origin);
      else {
        const refusal = await term.after(this.#revive(run, letter, origin));
        if (refusal !== undefined) return refusal;
      }
    }
    run.offset = to;
    return this.#refusal(run);
  }

  async #judge(run: Run, letter: TimedRecord, origin: Origin | undefined): Promise<Verdict> {
    const { term, request } = run;
    const { only, action = "retry", mayWrite } = request;
    if (!matches(only, run, letter, origin)) return "ignore";
    if (origin === undefined) return "pass";
    if (!mayWrite(origin)) return "leave";
    if (action === "discard") return "take";
    const queue = this.#ownerOf(run, origin);
    if (queue === undefined) return "leave";
    if (action === "retry") return "take";
    if (origin.offset < queue.nextOf(origin.partition)) return "ignore";
    return (await term.after(this.#revival.isStored(letter, origin, queue))) ? "pass" : "ignore";
  }

  #ownerOf({ from }: Run, origin: Origin): Queue | undefined {
    return ownerOf(this.#deps.replica.state, from, origin);
  }

  #leave(run: Run, verdict: "ignore" | "leave"): void {
    if (verdict === "leave") run.result.skipped += 1;
    run.hasGap = true;
    run.offset += 1;
  }

  #discard(run: Run, origin: Origin): void {
    const queue = this.#ownerOf(run, origin);
    const progress = this.#progressOf(run);
    if (queue === undefined) this.#deps.replica.writes.together(progress.bytes, progress.write);
    else {
      this.#revival.discard(queue, origin, progress);
      this.#deps.changes.totals.of(queue).discarded += 1;
    }
    this.#count(run, "discarded");
  }

  /** Resolves with the refusal that ends the redrive, if there is one. */
  async #revive(run: Run, letter: TimedRecord, origin: Origin): Promise<Refusal | undefined> {
    const { term } = run;
    const queue = this.#ownerOf(run, origin);
    const isStored = queue && (await term.after(this.#revival.isStored(letter, origin, queue)));
    const refusal = this.#refusal(run);
    if (refusal !== undefined) return refusal;
    if (queue === undefined || this.#ownerOf(run, origin) !== queue) {
      this.#leave(run, "leave");
      return undefined;
    }
    const believed = { letter, origin, queue, isStored: isStored === true };
    const revived = this.#revival.revive(believed, this.#progressOf(run));
    if (revived.ok) this.#count(run, revived.value);
    return revived.ok ? undefined : revived.error;
  }

  #progressOf(run: Run): Companion {
    return { bytes: PROGRESS_RESERVED_BYTES, write: () => this.#addProgress(run) };
  }

  #refusal({ from, term, request }: Run): Refusal | undefined {
    const { gate, state } = this.#deps.replica;
    if (term.isOver) return gate.refusalOfOthers;
    const isGone = state.byId(from.id) === undefined || from.isBeingDeleted;
    // The progress alone is as small as an acknowledgement.
    const noSpace = isReviving(request) ? gate.diskRefusal : undefined;
    return gate.refusal ?? noSpace ?? (isGone ? noSuchTopic(from.name) : undefined);
  }

  /** Counts what became of the run's next letter. Unless it is skipped, its progress is in the log already. */
  #count(run: Run, revived: Revived | "discarded"): void {
    if (revived === "skipped")
      this.#deps.replica.writes.together(PROGRESS_RESERVED_BYTES, () => this.#addProgress(run));
    run.result[revived === "skipped" ? "skipped" : "redriven"] += 1;
    if (revived === "copied") run.result.copied += 1;
    run.left -= 1;
    run.offset += 1;
  }

  /** Records in the log entry being built that no later redrive takes the run's next letter again. */
  #addProgress(run: Run): void {
    const { changes, groupCommits } = this.#deps;
    const { from, partition, offset } = run;
    const marks = run.hasGap ? this.#marksOf(run) : undefined;
    this.#countStep(from);
    if (marks === undefined) groupCommits.add(from.id, partition, GROUP, offset);
    else changes.track(marks, newJob(partition, offset, 0, 0), HELD.first);
  }

  /** Passes a letter that an earlier redrive has marked. Unless there is a gap, the group moves past it, which frees the mark. */
  #passMarked(run: Run): void {
    if (!run.hasGap)
      this.#deps.replica.writes.together(PROGRESS_RESERVED_BYTES, () => this.#addProgress(run));
    run.offset += 1;
  }

  #marksOf({ from }: Run): Queue | undefined {
    return this.#deps.replica.state.queues.byName(from.id, REDRIVEN_QUEUE);
  }

  #createMarks(run: Run): Promise<Result<undefined, Refusal>> {
    const { state } = this.#deps.replica;
    return this.#deps.controls.submit(() => {
      const refusal = this.#refusal(run);
      if (refusal !== undefined) return { answer: fail(refusal) };
      const queue = { queueId: state.topicIdMax + 1, topicId: run.from.id, group: REDRIVEN_QUEUE };
      return {
        commands: [{ kind: "queueSet", ...queue, settings: MARKS }],
        outcome: () => succeed(undefined),
      };
    });
  }
}

const isReviving = ({ action = "retry" }: RedriveRequest): boolean => action === "retry";

const tooManyMarks = ({ name }: Topic): Refusal =>
  refuse(
    "limit_exceeded",
    `The work queues cannot note more letters of ${name} that are taken out of turn. Redrive or discard its oldest letters first, also those without a queue`,
  );
