// Stops a node: runs the steps of its start in reverse order.

import type { lockDirectory } from "../adapters/io/mod.ts";
import { EXIT_CODES } from "../base/lib/fatal.ts";
import type { LoopTrace } from "../base/lib/runtime/loop-trace.ts";
import type { Node } from "../engine/lifecycle/mod.ts";
import type { NodeListener, Serving } from "../server/serving/mod.ts";
import type { NodeDependencies } from "./node-options.ts";

/** On shutdown, the maximum milliseconds to wait for accepted writes to reach the disk, and the polling interval of that wait. */
const STOP_DRAIN_MS = 5000;
const STOP_POLL_MS = 5;
/** The longest wait for hand-overs that seem to work. Each has its own limits, but a large cluster has many voters to try. */
const STOP_HAND_OVER_MS = 10_000;
/** Milliseconds for which a former leader keeps redirecting, once it knows its successor. */
const STOP_REDIRECT_MS = 500;
/** The maximum milliseconds to wait for each of the two last uploads to the bucket. */
const STOP_UPLOAD_MS = 4000;

async function waitFor(isDone: () => boolean, waitMsMax: number): Promise<void> {
  const untilMs = performance.now() + waitMsMax;
  while (!isDone() && performance.now() < untilMs) await Bun.sleep(STOP_POLL_MS);
}

/** Gives up the lead, and then stays for the writes that this node holds, and for those that other nodes have just sent here. */
async function retire({ live }: Node): Promise<void> {
  if (live === undefined) return;
  const { handOver, leaderChange, raft } = live.replica;
  const leads = (): boolean => raft.role === "leader";
  const hasLed = leads();
  live.replica.retire();
  await waitFor(() => !handOver.delaysStop, STOP_HAND_OVER_MS);
  if (!hasLed || leads()) return;
  await waitFor(() => !leaderChange.isUnderWay, STOP_DRAIN_MS);
  await Bun.sleep(STOP_REDIRECT_MS);
}

/** The components of a running node, which shutdown must close. */
interface RunningDependencies extends NodeDependencies {
  readonly trace: LoopTrace;
  readonly node: Node;
  readonly serving: Serving;
  readonly listeners: readonly NodeListener[];
  readonly endTicks: () => void;
  readonly lock: ReturnType<typeof lockDirectory>;
}

/** Shuts down the node's components in the reverse order of their start, and exits. */
export async function stopNode(
  { logger, trace, disk, transport, node, serving, listeners, endTicks, lock }: RunningDependencies,
  signal: string,
): Promise<void> {
  logger.info("stopping", { signal });
  // The next leader may be stopped too, or lack the bucket. Writes go on meanwhile.
  await waitFor(node.flushBucket(), STOP_UPLOAD_MS);
  // Leadership is handed over early: readers may take seconds to finish, and the cluster must accept writes meanwhile.
  await retire(node);
  await serving.stop(listeners);
  // A node that still leads has nobody to leave its last writes to.
  await waitFor(node.flushBucket(), STOP_UPLOAD_MS);
  node.stop();
  // Wait for pending writes only up to a deadline: writes stuck on a full disk were never acknowledged, and must not block shutdown.
  await waitFor(() => node.isIdle, STOP_DRAIN_MS);
  trace.pause(true);
  endTicks();
  const replica = node.live?.replica;
  replica?.detach();
  await transport.close();
  await disk.close();
  replica?.log.close();
  lock.release();
  logger.info("stopped", { index: replica?.appliedIndex });
  process.exit(EXIT_CODES.ok);
}
