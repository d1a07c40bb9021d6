// One node in one process, from the opening of its data directory to its end: forms or joins a cluster, recovers, re-syncs. The
// same class in `main.ts` and in the simulators. Invariant: the data of a single node is never moved away.

export { type LiveNode, Node, type NodeOptions, type NodeTuning } from "./node.ts";
