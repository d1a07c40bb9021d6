// Drives the periodic work of a node from its one timer.

import { atOnce, type Later } from "../base/lib/runtime/later.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import type { LoopTrace } from "../base/lib/runtime/loop-trace.ts";
import type { Every } from "../base/lib/runtime/periodic.ts";
import type { Node } from "../engine/lifecycle/mod.ts";
import type { Monitor } from "../server/monitor/mod.ts";
import type { NodeListener, Serving } from "../server/serving/mod.ts";
import { die } from "./logging.ts";
import { tickMsOf } from "./node-options.ts";
import { memoryTicker } from "./process-meter.ts";

/** The period of the work that Raft's timers do not depend on. A cluster ticks more often. */
const ROUND_MS = 50;

interface Ticked {
  readonly node: Node;
  readonly serving: Serving;
  readonly monitor: Monitor;
  readonly listeners: readonly Pick<NodeListener, "tick">[];
  readonly trace: LoopTrace;
  readonly every: Every;
  readonly logger: Logger;
  /** Loads the metrics library. */
  readonly metrics: () => Promise<unknown>;
}

/** Starts the ticks, and returns a function that ends them. */
export function startTicks(deps: Ticked, isStopping: () => boolean): () => void {
  const { node, serving, monitor, listeners, trace, every, logger, metrics } = deps;
  const tickMs = tickMsOf(serving.config);
  const ticksPerRound = Math.max(1, Math.round(ROUND_MS / tickMs));
  const tickMemory = memoryTicker(serving);
  let [ticks, isMeasured] = [0, false];
  const round = (): void => {
    const { replica, broker } = node.live ?? {};
    const later: Later =
      replica === undefined || replica.isResting || replica.log.jobs.isEnding
        ? atOnce
        : (work) => replica.slices.add("monitor", work);
    later(tickMemory);
    later(() => monitor.tick(performance.now(), Date.now(), later));
    if (!isStopping()) broker?.retentionPass.tick(performance.now());
    // Only once the node is ready, so that the library does not delay the start.
    if (isMeasured || replica?.isReady !== true) return;
    isMeasured = true;
    metrics().catch((error: unknown) => die(logger, error));
  };
  return every(tickMs, () => {
    trace.beat();
    node.tick();
    for (const listener of listeners) listener.tick();
    ticks += 1;
    if (ticks % ticksPerRound === 0) round();
  });
}
