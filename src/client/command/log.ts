// The lines that `ayder-worker` writes to standard output.

import { keyIfText } from "../messages.ts";
import type { Job, JobOutcome } from "../mod.ts";

/** The lines of one reply share a write. */
export function log(text: string): void {
  process.stdout.cork();
  process.stdout.write(`${new Date().toISOString()} ${text}\n`);
  queueMicrotask(() => process.stdout.uncork());
}

/** The line of a settled attempt. */
export function logTask(
  job: Job,
  outcome: JobOutcome,
  ms: number,
  reason: string | undefined,
): void {
  const task = job.headers["task"] ?? "";
  const fields = {
    task,
    id: keyIfText(job)?.slice(task.length + 1),
    attempt: job.attempt,
    outcome,
    ms: Math.round(ms),
    reason,
  };
  const shown = (value: string): string =>
    /^[\w./:-]+$/.test(value) ? value : JSON.stringify(value);
  log(
    Object.entries(fields)
      .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${shown(`${value}`)}`))
      .join(" "),
  );
}
