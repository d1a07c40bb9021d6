// The key-value store: compare-and-set, time to live, tombstones. Pure: commands in, state out. It never reads a clock: a
// deadline is a number in the log, and a key expires only by a command in the log. It guarantees that a key's `cas` only
// grows, even when the key is deleted and written again. Called by `replica/`, at start for saved state and then for every
// committed entry.

export { KvHash } from "./hash.ts";
export type { KeyEntry, KeyView, Namespace } from "./namespace.ts";
export { isKvCommand, KvState } from "./state.ts";
export type { KvTuning } from "./tuning.ts";
