// Computes the state of a data directory that no node serves.

import { lockDirectory, openDisk, systemClock } from "../adapters/io/mod.ts";
import { loadConfig } from "../base/config/mod.ts";
import { assert, InvariantError } from "../base/lib/assert.ts";
import type { NamedPacks } from "../engine/bucket/mod.ts";
import type { MissingRecords } from "../engine/log/mod.ts";
import { noPeers } from "../engine/replica/mod.ts";
import { loggerOf } from "./logging.ts";
import { createNode } from "./node-options.ts";
import { input } from "./surroundings.ts";

/**
 * Opens a data directory as a single node and returns its applied index, state hash, packs and gaps. Serves nothing and starts no election.
 */
export async function stateOf(
  directory: string,
  nodeId: string,
): Promise<{
  readonly appliedIndex: number;
  readonly hash: string;
  readonly packs: NamedPacks;
  readonly gaps: readonly MissingRecords[];
}> {
  const loaded = loadConfig({ ...input, env: {}, argv: ["--data", directory] });
  if (!loaded.ok) throw new InvariantError("The configuration without settings is valid");
  const { config } = loaded.value;
  const { packsOf } = await import("../engine/bucket/mod.ts");
  const logger = loggerOf({ ...config, logLevel: "error" });
  const lock = lockDirectory(directory);
  const { disk } = await openDisk(directory, { prefer: "worker", isAlone: true });
  const node = createNode(
    config,
    { logger, disk, clock: systemClock(), transport: noPeers(), httpUrl: "" },
    { sink: { submittedMs: 0, produced: () => undefined, refused: () => undefined } },
    nodeId,
  );
  node.open();
  assert(node.live !== undefined, "A single node must open its log at once");
  const { replica, broker } = node.live;
  const state = {
    ...broker.stateHash(),
    packs: packsOf(replica.state),
    gaps: replica.peerRepair.gaps.findAll(),
  };
  replica.detach();
  await disk.close();
  replica.log.close();
  lock.release();
  return state;
}
