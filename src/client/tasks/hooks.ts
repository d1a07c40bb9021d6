// The functions that a program puts around every send and every run of a set's tasks.

import type { Job } from "../job.ts";
import type { Transaction } from "../transaction.ts";
import type { Priority } from "./record.ts";

/** A task that is being sent. */
export interface TaskSend {
  readonly name: string;
  readonly id: string | undefined;
  readonly priority: Priority;
  readonly args: object;
  /** What a hook adds before `next` is stored with the task. */
  readonly headers: Record<string, string>;
}

/** One attempt of a task, or of its `onDead`. */
export interface TaskRun {
  readonly name: string;
  readonly id: string | undefined;
  readonly args: object;
  readonly job: Job;
  readonly txn: Transaction;
  readonly isOnDead: boolean;
}

/** Must call `next` once, which resolves to the result. A hook can make the call fail, but cannot change or hide its outcome. */
export type TaskHook<Subject> = (subject: Subject, next: () => Promise<unknown>) => unknown;

/** Runs `act` inside the hooks, the first outermost. It begins at once, unless a hook waits. */
export async function around<Subject, T>(
  hooks: readonly TaskHook<Subject>[],
  subject: Subject,
  act: () => T | Promise<T>,
  at = 0,
): Promise<T> {
  const hook = hooks[at];
  if (hook === undefined) return await act();
  let inner: Promise<T> | undefined;
  await hook(subject, () => {
    // A second run would add to the same transaction.
    if (inner !== undefined) throw new TypeError("A hook of tasks may call next() only once");
    inner = around(hooks, subject, act, at + 1);
    // It is awaited below, even if the hook forgets that.
    inner.catch(() => undefined);
    return inner;
  });
  if (inner === undefined) throw new TypeError("A hook of tasks must call next()");
  return inner;
}
