// The ways to lose a leader, and the pause in writes after one.

import { median } from "../load/report.ts";
import { figure } from "../pages/summary.ts";
import { type Trio, USUAL_SYNC_MS } from "./trio.ts";
import { Writer } from "./writer.ts";

const PAUSE_MS_MAX = 30_000;

/** A row of the table of pauses. */
export interface Loss {
  readonly name: string;
  readonly title: string;
  readonly signal: "SIGKILL" | "SIGSTOP";
  readonly syncMs: number;
  /** The time between writes. Long pauses need a longer one, since `fetch` has at most 256 requests in flight. */
  readonly intervalMs: number;
}

/** The losses, in the order of the table. */
export const LOSSES: readonly Loss[] = [
  {
    name: "kill",
    title: "the leader is killed",
    signal: "SIGKILL",
    syncMs: USUAL_SYNC_MS,
    intervalMs: 20,
  },
  {
    name: "slow-kill",
    title: "the leader is killed, and syncs take 1 s",
    signal: "SIGKILL",
    syncMs: 1000,
    intervalMs: 100,
  },
  {
    name: "silence",
    title: "the leader falls silent (`SIGSTOP`)",
    signal: "SIGSTOP",
    syncMs: USUAL_SYNC_MS,
    intervalMs: 50,
  },
];

/** Milliseconds from the loss until a later write to a follower succeeds; `Infinity` if none does. */
export async function measureLoss(loss: Loss, trio: Trio): Promise<number> {
  const { leader, follower } = await trio.roles();
  using writer = new Writer(trio.system, follower.url, loss.intervalMs);
  if ((await writer.nextSuccessMs(PAUSE_MS_MAX)) === Infinity)
    throw new Error(`${trio.system.name} takes no writes before the fault: ${writer.failures[0]}`);
  trio.setDisks({ syncMs: loss.syncMs });
  leader.signal(loss.signal);
  return await writer.nextSuccessMs(PAUSE_MS_MAX);
}

/** The cell of the table for the pauses of all rounds. */
export function pauseCell(pausesMs: readonly number[]): string {
  const text = (ms: number): string =>
    ms === Infinity ? `over ${PAUSE_MS_MAX / 1000} s` : `${figure(ms)} ms`;
  return `${text(median(pausesMs))} (${text(Math.max(...pausesMs))})`;
}
