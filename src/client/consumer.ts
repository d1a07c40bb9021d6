// A member of a consumer group: reads pages of the partitions that it holds, and commits each page in one transaction with what
// its handler did. A record that fails holds back only its own partition.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { Cluster } from "./cluster.ts";
import { AyderError, isTransient, stopped, timedOut } from "./errors.ts";
import type { Position } from "./groups.ts";
import { Member } from "./member.ts";
import { Message } from "./messages.ts";
import { checkMs, checkStop, optionCheck, type StopOptions } from "./options.ts";
import { backoffMs, type Part, Suspects, without } from "./suspects.ts";
import type { Span, Tracing } from "./tracing.ts";
import { Transaction } from "./transaction.ts";
import { after, afterUnless, onAbort, orAbort, pause } from "./waiting.ts";

/**
 * Processes one page. If it throws, nothing is stored and the records come again, in smaller pages.
 * @param signal Aborted when another member may get the page, or the time is over. Nothing of `txn` is stored then.
 */
export type PageHandler = (
  messages: readonly Message[],
  txn: Transaction,
  signal: AbortSignal,
) => unknown;

/** A record that has failed in a page of its own. */
export interface BadRecord {
  readonly message: Message;
  /** How often it has failed alone in this consumer, now included. */
  readonly attempt: number;
  /** `held`: its partition waits, and it comes again. Otherwise the group has gone past it. */
  readonly outcome: "held" | "skipped" | "dead";
}

/** How a consumer reads. */
export interface ConsumeOptions {
  /** The most messages of one page. Default: 400, or 100 with `timeoutMs`. */
  readonly limit?: number | undefined;
  /** After so long without a sign of life, other members get its partitions. Use the same in all members. Default: 10,000. */
  readonly sessionMs?: number | undefined;
  /** Where a new group begins. Default: `earliest`. */
  readonly from?: "earliest" | "latest" | Date | undefined;
  /** A handler that takes longer is aborted, and has failed. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** A record that has failed alone so often is given up. Default: never, or 5 with `deadLetter`. */
  readonly maxAttempts?: number | undefined;
  /** The topic for records that are given up. Without one they are skipped. */
  readonly deadLetter?: string | undefined;
  /** Whether it goes on after records that retention has deleted before it read them. Default: it stops with `offset_out_of_range`. */
  readonly skipDeleted?: boolean | undefined;
  /** Gets what the handler throws and what the cluster refuses. The consumer goes on, unless this throws. Default: `console.error`. */
  readonly onError?: ((error: unknown, bad?: BadRecord) => void) | undefined;
}

const checkConsume = optionCheck<ConsumeOptions>("consume", {
  limit: 1,
  sessionMs: 1,
  from: 1,
  timeoutMs: 1,
  maxAttempts: 1,
  deadLetter: 1,
  skipDeleted: 1,
  onError: 1,
});

/** A call of `seek` that waits for its turn. */
interface Seek {
  readonly partition: number;
  readonly to: Position;
  readonly settle: (outcome: Promise<void>) => void;
}

const WAIT_MS = 20_000;
/** The length of a poll while a seek waits for its partition. */
const SEEK_WAIT_MS = 100;
const SESSION_MS = 10_000;
/** Requests are most of the cost of small pages. A page of this size still fits a transaction with two writes for each message. */
const LIMIT = 400;
/** A time limit is meant for a certain amount of work. */
const TIMED_LIMIT = 100;
const ATTEMPTS = 5;
/** A page that was halved doubles again after so many commits. */
const REGROW_COMMITS = 64;
/** A lost page or a refused commit is normal once, as when a topic is created anew, but not so many times in a row. */
const SETBACKS_MAX = 3;
const ALL_PARTITIONS = Array.from({ length: 256 }, (_, partition) => partition);

/** A running consumer. */
export class Consumer {
  /** Resolves when the consumer has stopped, as it does at the end of a closed topic. Rejects when it cannot go on, as with a token that is not valid. */
  readonly done: Promise<void>;
  readonly #member: Member;
  readonly #tracing: Tracing | undefined;
  readonly #handler: PageHandler;
  readonly #options: ConsumeOptions;
  readonly #attemptsMax: number;
  readonly #limitMax: number;
  readonly #suspects = new Suspects();
  readonly #paused = new Set<number>();
  readonly #seeks = new Set<Seek>();
  readonly #stopping = new AbortController();
  /** Aborted when the time of a stop is over. */
  readonly #abandoning = new AbortController();
  /** Ends the poll under way, which does not know of a later `resume`, `seek` or `stop`. */
  #polling = new AbortController();
  /** Where the group begins, until that is settled. */
  #from: Position | undefined;
  #limit: number;
  #commits = 0;
  /** Failures in a row that are no record's fault, and how many of them no outage explains. */
  #failures = 0;
  #setbacks = 0;

  constructor(
    cluster: Cluster,
    tracing: Tracing | undefined,
    topic: string,
    group: string,
    handler: PageHandler,
    options: ConsumeOptions = {},
  ) {
    checkConsume(options);
    checkMs("timeoutMs", options.timeoutMs);
    const {
      from = "earliest",
      deadLetter,
      maxAttempts = deadLetter === undefined ? Infinity : ATTEMPTS,
    } = options;
    if (!(maxAttempts >= 1)) throw new TypeError("maxAttempts must be at least 1");
    if (deadLetter === topic) throw new TypeError("deadLetter must be another topic");
    this.#member = new Member(cluster, topic, group, options.sessionMs ?? SESSION_MS);
    this.#tracing = tracing;
    this.#handler = handler;
    this.#options = options;
    this.#attemptsMax = maxAttempts;
    this.#from = from === "earliest" ? undefined : from;
    this.#limitMax = options.limit ?? (options.timeoutMs === undefined ? LIMIT : TIMED_LIMIT);
    this.#limit = this.#limitMax;
    this.done = this.#run();
  }

  /** Finishes the page in hand, and leaves the group so that others get its partitions at once. A handler must not await it. */
  stop(options?: StopOptions): Promise<void> {
    checkStop(options);
    this.#stopping.abort();
    this.#polling.abort();
    afterUnless(this.done, options?.timeoutMs, () => this.#abandoning.abort(stopped()));
    return this.done;
  }

  /** Hands out no further page of these partitions, or of any. The consumer keeps them. */
  pause(partitions: readonly number[] = ALL_PARTITIONS): void {
    partitions.forEach(checkPartition);
    for (const partition of partitions) this.#paused.add(partition);
  }

  /** Ends the pause of these partitions, or of all. */
  resume(partitions: readonly number[] = ALL_PARTITIONS): void {
    if (partitions.filter((partition) => this.#paused.delete(partition)).length > 0)
      this.#polling.abort();
  }

  /**
   * Sets where the group continues in a partition, after the page in hand; so a handler must not await it.
   * Rejects with `partition_reassigned` unless this consumer holds the partition within the client's `timeoutMs`.
   */
  seek(partition: number, to: Position): Promise<void> {
    return new Promise((resolve) => {
      checkPartition(partition);
      if (this.#stopping.signal.aborted) throw notHeld(partition);
      const settle: Seek["settle"] = (outcome) => {
        clearTimeout(late);
        this.#seeks.delete(seek);
        resolve(outcome);
      };
      const seek = { partition, to, settle };
      const late = after(this.#member.cluster.timeoutMs, () =>
        settle(Promise.reject(notHeld(partition))),
      );
      this.#seeks.add(seek);
      this.#polling.abort();
    });
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    try {
      while (!signal.aborted) {
        const failures = this.#failures;
        const page = await this.#fetch();
        if (page !== undefined) await this.#take(page);
        if (page?.closed === true && page.messages.length === 0) return;
        if (this.#failures > failures) await pause(backoffMs(this.#failures), signal);
      }
    } finally {
      this.#stopping.abort();
      for (const { partition, settle } of this.#seeks) settle(Promise.reject(notHeld(partition)));
      await this.#member.leave();
    }
  }

  /** The partitions that must not be read now. */
  #unwanted(): Set<number> {
    const sought = Array.from(this.#seeks, ({ partition }) => partition);
    return new Set([...this.#paused, ...this.#suspects.heldBack().keys(), ...sought]);
  }

  /** The next page; undefined when there is none now. Throws when there never will be. */
  async #fetch(): Promise<Wire.MemberRecords | undefined> {
    if (this.#polling.signal.aborted) this.#polling = new AbortController();
    const { signal } = this.#polling;
    try {
      if (this.#from !== undefined) await this.#member.begin(this.#from, signal);
      this.#from = undefined;
      const waitMs = Math.min(
        this.#seeks.size > 0 ? SEEK_WAIT_MS : WAIT_MS,
        ...this.#suspects.heldBack().values(),
      );
      const { skipDeleted = false } = this.#options;
      return await this.#member.fetch(
        this.#limit,
        this.#unwanted(),
        Math.ceil(waitMs),
        signal,
        skipDeleted,
      );
    } catch (error) {
      if (signal.aborted) return undefined;
      if (!isTransient(error)) throw error;
      this.#failures += 1;
      this.#report(error);
      return undefined;
    }
  }

  /** Does a seek that is due, or else processes the page. */
  async #take(page: Wire.MemberRecords): Promise<void> {
    const seek = [...this.#seeks].find(({ partition }) => page.partitions.includes(partition));
    if (seek !== undefined) {
      const moved = this.#member.seek(seek.partition, seek.to, this.#abandoning.signal);
      seek.settle(moved);
      this.#suspects.forget(seek.partition);
      return moved.catch(() => undefined);
    }
    if (page.messages.length === 0 && this.#setbacks === 0) this.#failures = 0;
    const [lost, over] = [new AbortController(), new AbortController()];
    const keeping = this.#member.keep(lost, over.signal);
    try {
      for (const whole of this.#suspects.split(page)) {
        const part = without(whole, this.#unwanted());
        // A page without messages can have offsets, of records that no reader gets.
        if (Object.keys(part.commit).length === 0) continue;
        if (!(await this.#process(part, lost.signal)) || this.#stopping.signal.aborted) return;
      }
    } finally {
      over.abort();
      await keeping;
    }
  }

  /** Hands a part to the handler, and commits it. False: the rest of the page must be read again. */
  async #process(part: Part, lost: AbortSignal): Promise<boolean> {
    const { topic, group } = this.#member;
    const page = part.messages.map((wire) => new Message(wire));
    const span = page.length > 0 ? this.#tracing?.consuming(topic, group, page) : undefined;
    const txn = new Transaction(this.#tracing?.stamp(span));
    const failure = await this.#handle(page, txn, lost, span);
    Transaction.seal(txn);
    span?.end(failure);
    const { signal } = this.#abandoning;
    if (signal.aborted) return false;
    if (lost.aborted) return this.#setBack(lost.reason, true);
    if (failure !== undefined) return this.#blame(part, failure.error);
    const { isBare } = txn;
    try {
      await this.#member.commit(txn, part, signal);
    } catch (error) {
      if (signal.aborted) return false;
      if (!isRefusalOfContent(error) || isBare) return this.#setBack(error);
      if (!isRefusalOfSize(error) || part.messages.length < 2) return this.#blame(part, error);
      [this.#limit, this.#commits] = [part.messages.length >> 1, 0];
      return false;
    }
    this.#passed(part);
    return true;
  }

  /** Runs the handler until it ends or its time is over. Returns its failure. */
  async #handle(
    page: readonly Message[],
    txn: Transaction,
    lost: AbortSignal,
    span: Span | undefined,
  ): Promise<{ readonly error: unknown } | undefined> {
    if (page.length === 0) return undefined;
    const { timeoutMs } = this.#options;
    const [told, cut] = [new AbortController(), new AbortController()];
    const late =
      timeoutMs === undefined ? undefined : after(timeoutMs, () => cut.abort(timedOut(timeoutMs)));
    const forget = [
      relay(this.#abandoning.signal, cut),
      relay(cut.signal, told),
      relay(lost, told),
    ];
    try {
      const handle = (): unknown => this.#handler(page, txn, told.signal);
      await orAbort(span === undefined ? handle() : span.run(handle), cut.signal);
      // A handler may return because it was aborted.
      cut.signal.throwIfAborted();
      return undefined;
    } catch (error) {
      return { error };
    } finally {
      clearTimeout(late);
      for (const end of forget) end();
    }
  }

  #passed(part: Part): void {
    this.#suspects.passed(part);
    [this.#failures, this.#setbacks] = [0, 0];
    if (++this.#commits % REGROW_COMMITS === 0)
      this.#limit = Math.min(2 * this.#limit, this.#limitMax);
  }

  /** Holds back the partitions of a part that has failed, and gives up a record that has failed too often. */
  async #blame(part: Part, error: unknown): Promise<boolean> {
    const attempt = this.#suspects.failed(part);
    const [wire] = part.messages;
    if (attempt === 0 || wire === undefined) {
      this.#report(error);
      return true;
    }
    // One record was too large, not the page.
    if (isRefusalOfSize(error)) this.#limit = this.#limitMax;
    const bad = { message: new Message(wire), attempt, outcome: "held" } as const;
    if (attempt < this.#attemptsMax) {
      this.#report(error, bad);
      return true;
    }
    const { deadLetter } = this.#options;
    const { signal } = this.#abandoning;
    try {
      await (deadLetter === undefined
        ? this.#member.commit(new Transaction(), part, signal)
        : this.#member.bury(part, deadLetter, bad.message, attempt, error, signal));
    } catch (refusal) {
      this.#report(error, bad);
      this.#report(refusal, bad);
      return false;
    }
    this.#passed(part);
    this.#report(error, { ...bad, outcome: deadLetter === undefined ? "skipped" : "dead" });
    return true;
  }

  /** Notes a failure that is no record's fault. Throws a refusal that does not pass. */
  #setBack(
    error: unknown,
    isLost = error instanceof AyderError && error.code === "partition_reassigned",
  ): false {
    const isLasting = (isLost || !isTransient(error)) && ++this.#setbacks >= SETBACKS_MAX;
    if (isLost && !isLasting) return false;
    if (isLasting && !isLost) throw error;
    this.#failures += 1;
    this.#report(error);
    return false;
  }

  #report(error: unknown, bad?: BadRecord): void {
    const { onError = printer(this.#member.topic) } = this.#options;
    if (bad === undefined) onError(error);
    else onError(error, bad);
  }
}

const printer =
  (topic: string) =>
  (error: unknown, bad?: BadRecord): void => {
    const named =
      bad && `Record ${topic}/${bad.message.partition}/${bad.message.offset} is ${bad.outcome}:`;
    // biome-ignore lint/suspicious/noConsole: a library has no other place for an error that nobody awaits.
    console.error(...(named === undefined ? [] : [named]), error);
  };

const relay = (signal: AbortSignal, to: AbortController): (() => void) =>
  onAbort(signal, () => to.abort(signal.reason));

/** Whether the node has refused what the handler added to a transaction, not the commit or the token. */
const isRefusalOfContent = (error: unknown): boolean =>
  error instanceof AyderError &&
  !(isTransient(error) || error.isOutcomeUnknown || error.status === 401) &&
  error.code !== "partition_reassigned" &&
  !("commit" in Object(error.reply["failed"]));

const isRefusalOfSize = (error: unknown): boolean =>
  error instanceof AyderError && error.status === 413 && error.reply["failed"] === undefined;

function checkPartition(partition: number): void {
  if (!ALL_PARTITIONS.includes(partition))
    throw new TypeError(`A partition must be a whole number below ${ALL_PARTITIONS.length}`);
}

const notHeld = (partition: number): AyderError =>
  new AyderError("partition_reassigned", `The consumer does not hold partition ${partition}`);
