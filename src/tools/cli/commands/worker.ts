// The worker of `ayder queue work` and `ayder queue push`: runs a command or sends a webhook for each message of a work queue.
// If that succeeds, the message is acknowledged; otherwise the queue delivers it again.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { Job, JobOutcome, Worker } from "../../../client/mod.ts";
import { GRACE_MS } from "./job-commands.ts";
import type { Session } from "./plan.ts";

/** What the CLI's worker does with each message. */
export interface Performer extends Disposable {
  /** Returns why the job failed; undefined on success. A `FatalError` stops the worker, and any other error fails the job. */
  run(job: Job, worker: Worker): Promise<string | undefined>;
  /** Ends the runs in progress. */
  signal(name: NodeJS.Signals): void;
}

/** The settings of the CLI's worker. */
interface Work {
  readonly topic: string;
  readonly group: string;
  readonly start: (session: Session) => Performer;
  /** Number of messages that the worker processes concurrently. */
  readonly jobs: number;
  /** Whether the worker exits when the queue has no message. Otherwise it runs until SIGINT or SIGTERM. */
  readonly endsWhenEmpty: boolean;
}

/** The first of these lets the running commands finish, and the second ends them. */
const GENTLE = ["SIGINT", "SIGTERM"] as const;
/** These end the commands at once. A terminal does not send them to the commands' own process groups. */
const ABRUPT = ["SIGHUP", "SIGQUIT"] as const;
const EXPIRED = "its lease ended before it was settled, so the queue may repeat it";

/** Processes work queue messages until the worker is stopped. Messages in progress are finished and settled first. */
export async function runWorker(session: Session, work: Work): Promise<void> {
  const { connection, output, isJson } = session;
  const { topic, group } = work;
  using performer = work.start(session);
  const counts = { done: 0, failed: 0 };
  let endedBy: NodeJS.Signals | undefined;
  const perform = async (job: Job): Promise<void> => {
    const failure = await performer.run(job, worker).catch((error: unknown) => {
      if (error instanceof FatalError || endedBy !== undefined) job.release();
      throw error;
    });
    if (failure === undefined) return;
    const [reason] = failure.split("\n", 1);
    const stackTrace = reason === failure ? undefined : failure;
    if (endedBy === undefined) job.retry({ reason, stackTrace });
    else job.release();
  };
  const worker: Worker = connection.ayder.work(topic, group, perform, {
    concurrency: work.jobs,
    untilEmpty: work.endsWhenEmpty,
    queue: false,
    prefetch: 0,
    onSettled: (job, outcome, reason) => report(session, counts, job, outcome, reason),
    onError: (error, job) => {
      // A call fails only after the time in which a cluster elects a leader or a node restarts.
      if (job === undefined || error instanceof FatalError) throw error;
    },
  });
  let isStopping = false;
  const stop = (signal: NodeJS.Signals): void => {
    if (isStopping || ABRUPT.some((name) => name === signal)) {
      performer.signal(endedBy === undefined ? "SIGTERM" : "SIGKILL");
      setTimeout(() => performer.signal("SIGKILL"), GRACE_MS).unref();
      // A node that does not answer must not keep the worker either.
      setTimeout(die, 2 * GRACE_MS).unref();
      endedBy = signal;
    }
    isStopping = true;
    worker.stop().catch(() => undefined);
  };
  const die = (): void => {
    for (const name of [...GENTLE, ...ABRUPT]) process.off(name, stop);
    if (endedBy !== undefined) process.kill(process.pid, endedBy);
  };
  for (const name of [...GENTLE, ...ABRUPT]) process.on(name, stop);
  process.once("exit", () => performer.signal("SIGTERM"));
  await connection.during(`work for ${group} of ${topic}`, worker.done).finally(die);
  output.progress("");
  if (!isJson) output.print(`${counts.done} messages done, ${counts.failed} attempts failed`);
}

function report(
  { output, isJson }: Session,
  counts: { done: number; failed: number },
  { partition, offset, attempt }: Job,
  settled: JobOutcome,
  failure: string | undefined,
): void {
  if (settled === "released") return;
  const outcome = settled === "acked" ? "done" : "failed";
  const reason = settled === "acked" ? undefined : (failure ?? EXPIRED);
  counts[outcome] += 1;
  if (isJson) output.print(JSON.stringify({ outcome, partition, offset, attempt, reason }));
  else {
    if (reason !== undefined) output.complain(`Message ${partition}/${offset}: ${reason}`);
    output.progress(`${counts.done} done, ${counts.failed} failed`);
  }
}
