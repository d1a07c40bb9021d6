// Opens the data of a node, and waits until the node can serve.

import { lockDirectory, MappedReads, openDisk } from "../adapters/io/mod.ts";
import type { Config } from "../base/config/mod.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import type { Node } from "../engine/lifecycle/mod.ts";
import type { Replica } from "../engine/replica/mod.ts";

/** Maximum milliseconds that a single node waits to become ready before it opens its HTTP port anyway. */
const START_READY_MS = 2000;
/** Milliseconds between two polls for messages from peers, while a new node joins or forms its cluster. */
const FORMING_MS = 20;

/** Opens the log of a node. Resolves when it is open: a new cluster member waits for its peers until then. */
export async function openNode(
  node: Node,
  shown: { isEmpty: boolean; openedMs: number },
  logger: Logger,
  startedMs: number,
): Promise<Replica> {
  node.open();
  while (node.live === undefined) {
    shown.isEmpty = true;
    await Bun.sleep(FORMING_MS);
    node.turn();
  }
  shown.isEmpty = false;
  shown.openedMs = performance.now();
  const { replica } = node.live;
  logger.info("recovered", {
    index: replica.appliedIndex,
    replayed_entries: replica.replayedEntries,
    topics: replica.state.topicCount,
    elapsed_ms: Math.round(performance.now() - startedMs),
  });
  return replica;
}

/** Locks the data directory and opens the disk backend for it. */
export async function openData(config: Config, logger: Logger) {
  const lock = lockDirectory(config.dataDir);
  if (lock.isOpenToOthers)
    logger.warn("data_directory_writable", {
      message: `Other users can write to ${config.dataDir} and change the stored data. Run: chmod 700 ${config.dataDir}`,
    });
  const { disk, reason } = await openDisk(config.dataDir, {
    prefer: config.disk === "auto" ? undefined : config.disk,
    isAlone: config.cluster === undefined,
    mapped: config.mapsReads ? MappedReads.open(config.dataDir) : undefined,
  });
  logger.info("disk", { kind: disk.kind, reason, mmap: disk.mapped !== undefined });
  return { lock, disk };
}

/**
 * Waits until a single node is ready, about 100 ms, so that a client that finds it listening is not refused. Gives up after
 * `START_READY_MS`: a node with a full disk never becomes ready, and must listen to report that.
 */
export async function readyOrLate(replica: Replica): Promise<void> {
  const lateMs = performance.now() + START_READY_MS;
  while (!replica.isReady && performance.now() < lateMs) await Bun.sleep(1);
}
