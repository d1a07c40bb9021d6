// The engine of one node: drives Raft, log and state in synchronous turns of a loop, batches requests, and wakes waiting
// readers. Never speaks HTTP, never touches a file. Invariants: a request is answered only once its entry is committed and
// as durable as asked; state is derived from the log alone. Driven by `lifecycle/`.
//
// DESIGN.md has the design.

export { Batcher } from "./entries/batcher.ts";
export { UNKNOWN } from "./entries/orphans.ts";
export type { Pending } from "./entries/pending.ts";
export { namespaceWaitKey, topicRecordsKey } from "./entries/waiters.ts";
export { Deposed, type Term } from "./leader/leadership.ts";
export { Forming, type ListedNode } from "./membership/forming.ts";
export { isNewcomer } from "./membership/peer-list.ts";
export type { ClusterOptions, Joining, ReplicaOptions } from "./options.ts";
export { ALONE, noPeers } from "./peers/no-peers.ts";
export type {
  Clock,
  Delivery,
  PeerAddress,
  PeerHello,
  PeerLink,
  Standing,
  Transport,
} from "./ports.ts";
export { Replica } from "./replica.ts";
export type { Tuning } from "./tuning.ts";
