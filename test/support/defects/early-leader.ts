// A cluster node with a planted bug: the leader acknowledges a write as synced by a majority when only the leader has it.
// Run this file instead of `src/main.ts`. No setting of the product does this: such replies would say `synced:false`.

import { ClusterTransport } from "../../../src/adapters/peers/transport.ts";
import { Waiters } from "../../../src/server/http/waiters.ts";

/** Milliseconds by which the planted bug delays the leader's messages to its followers. */
const LATE_MS = 30;

process.env["RF_HA_WRITE_CONCERN"] = "1";

const { produced } = Waiters.prototype;
Waiters.prototype.produced = function (waiter, offset, count, partition, index, synced, again) {
  produced.call(this, waiter, offset, count, partition, index, synced === 0 ? 1 : synced, again);
};

const { send } = ClusterTransport.prototype;
ClusterTransport.prototype.send = function (to, priority, parts) {
  if (priority === "urgent") return send.call(this, to, priority, parts);
  const kept = parts.map((part) => part.slice());
  setTimeout(() => send.call(this, to, priority, kept), LATE_MS);
  return true;
};

await import("../../../src/main.ts");
