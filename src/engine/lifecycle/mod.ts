// One node in one process, from the opening of its data directory to its end: forms or joins a cluster, recovers,
// re-syncs. `wiring` and the simulators use the same class. Invariant: a node without peers never moves its data to
// `quarantine/`.

export { type LiveNode, Node, type NodeOptions, type NodeTuning } from "./node.ts";
export { type LeftOutItem, planRepair, type RepairReport } from "./repair.ts";
export type { RetentionStep } from "./repair-retention.ts";
export type { DroppedChange } from "./repair-settings.ts";
