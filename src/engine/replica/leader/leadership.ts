// The one owner of "does this node still lead?". What a leader decides, remembers or waits for belongs to a term, and ends with
// it: a leader that is deposed and elected again has another term, because the log may have changed in between.

import { fail, type Result } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { Pending } from "../entries/pending.ts";

/** What terms need of their replica. */
interface Leader {
  readonly appliedIndex: number;
  readonly gate: { readonly refusalOfOthers: Refusal };
  confirm(run: () => void, lost: (refusal: Refusal) => void): void;
}

/** Ends a task whose term is over, or whose leader no quorum confirms. */
export class Deposed extends Error {}

/** One time as the leader. It is over when the node loses the lead, stops, or closes its log. */
export class Term {
  isOver = false;
  readonly #leader: Leader;

  constructor(leader: Leader) {
    this.#leader = leader;
  }

  /** Waits for a result. Rejects with `Deposed` if the term is over by then. */
  after<T>(result: T | Promise<T>): Promise<T> {
    return Promise.resolve(result).then((value) => {
      if (this.isOver) throw new Deposed();
      return value;
    });
  }

  /** Waits until all that the leader has accepted is applied, and a quorum has confirmed it. Rejects with `Deposed`. */
  settled(): Promise<void> {
    const confirmed = (resolve: () => void, reject: (error: Error) => void): void =>
      this.#leader.confirm(resolve, () => reject(new Deposed()));
    return this.after(new Promise<void>(confirmed));
  }

  /** The outcome of a task that waits with this term. If the term has ended it, that is the refusal of a follower. */
  outcomeOf<T>(task: Promise<Result<T, Refusal>>): Promise<Result<T, Refusal>> {
    return task.catch((error: unknown) => {
      if (error instanceof Deposed) return fail(this.#leader.gate.refusalOfOthers);
      throw error;
    });
  }
}

/** The terms of one replica, and the leader's memory that ends with them. */
export class Leadership {
  readonly #leader: Leader;
  readonly #pendings: Pending<unknown>[] = [];
  readonly #listeners: (() => void)[] = [];
  readonly #beginners: (() => void)[] = [];
  #term: Term;

  constructor(leader: Leader) {
    this.#leader = leader;
    this.#term = new Term(leader);
    this.close();
  }

  /** The present term. It is over already if this node does not lead. */
  term(): Term {
    return this.#term;
  }

  /** A map for what unapplied entries will change. It forgets a change when that is applied, and all when the lead is lost. */
  pending<Value>(): Pending<Value> {
    const pending = new Pending<Value>(this.#leader);
    this.#pendings.push(pending);
    return pending;
  }

  /** Calls `listener` whenever a term begins, before its first request; at once if one has begun. It must not write. */
  onBegin(listener: () => void): void {
    this.#beginners.push(listener);
    if (!this.#term.isOver) listener();
  }

  /** Calls `listener` whenever this node has lost the lead, after the pending maps are cleared. */
  onEnd(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** This node leads, and has applied the first entry of its term. */
  begin(): void {
    this.#term = new Term(this.#leader);
    for (const listener of this.#beginners) listener();
  }

  /** This node stops, or closes its log. Its writes in flight may still be applied. */
  close(): void {
    this.#term.isOver = true;
  }

  /** This node has lost the lead. */
  end(): void {
    this.close();
    for (const pending of this.#pendings) pending.clear();
    for (const listener of this.#listeners) listener();
  }
}
