// Limits and helpers that all simulated nodes share.

import { assert } from "../../../src/base/lib/assert.ts";
import type { LiveNode, Node } from "../../../src/engine/lifecycle/mod.ts";

/** The limits of a simulated node's broker. */
export const BROKER_LIMITS = {
  topicsMax: 100,
  partitionsMax: 1000,
  groupsMax: 1000,
  groupIdleMsMax: 0 as number | undefined,
  waitingMax: 1000,
  scheduleBytesMax: 1 << 26,
  keysMax: 10_000,
  bytesMax: 1 << 26,
  namespacesMax: 100,
};

/** The open log and broker of a single node. */
export function liveOf({ live }: Node): LiveNode {
  assert(live !== undefined, "A single node is live when it is open");
  return live;
}
