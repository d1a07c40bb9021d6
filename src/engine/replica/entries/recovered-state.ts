// Rebuilds a node's state from its files at start-up: the log, the topics and keys up to the last entry that is known to be
// committed, and the node's term and vote.

import { assert } from "../../../base/lib/assert.ts";
import type { Membership } from "../../../base/model/cluster.ts";
import { COMMAND } from "../../../base/model/command-codec.ts";
import { isKvCommand, KvState, type KvTuning } from "../../kv/mod.ts";
import {
  type Files,
  type HardState,
  type RecoveredLog,
  type RecoveryOptions,
  recover,
} from "../../log/mod.ts";
import { TopicsState, type TopicsTuning } from "../../topics/mod.ts";
import { Applier } from "./apply.ts";
import { PartitionOffsets } from "./partition-offsets.ts";

/** The state that a node has recovered from its disk at startup. */
export interface RecoveredState {
  readonly state: TopicsState;
  readonly kv: KvState;
  readonly log: RecoveredLog;
  readonly applier: Applier;
  /** The saved term, vote and durable indexes of the members, with the newest membership in the log. */
  readonly hardState: HardState;
}

/** Recovers a node's log and in-memory state from its data directory. Blocks. Throws `FatalError`, `FileError`. */
export function recoverState(
  files: Files,
  tuning: { readonly topics?: Partial<TopicsTuning>; readonly kv?: Partial<KvTuning> },
  options: Omit<RecoveryOptions, "fold" | "startOver" | "replay">,
): RecoveredState {
  let state = new TopicsState(tuning.topics);
  let kv = new KvState(tuning.kv);
  let applier: Applier | undefined;
  let folded: Membership | undefined;
  const log = recover(files, {
    ...options,
    fold: (item) => {
      if (isKvCommand(item.kind)) kv.fold(item);
      else state.fold(item);
      const command = item.kind === COMMAND.configured ? item.control() : undefined;
      if (command?.kind === "configured") folded = command.membership;
    },
    startOver: () => {
      state = new TopicsState(tuning.topics);
      kv = new KvState(tuning.kv);
      folded = undefined;
    },
    replay: (bytes, view, at, header) => {
      applier ??= new Applier(state, kv, header.index - 1);
      applier.apply(bytes, view, at, header);
    },
  });
  const appliedIndex = log.appliedChain.index;
  state.topicIdMax = Math.max(state.topicIdMax, log.topicIdMax);
  applier ??= new Applier(state, kv, appliedIndex);
  assert(applier.appliedIndex === appliedIndex, "All committed entries must be applied");
  kv.foldedIndex = appliedIndex - log.replayedEntries;
  const hardState = newest(log.hardState, folded, kv.foldedIndex, applier.configured);
  const { isDeleted } = new PartitionOffsets(state);
  return { state, kv, log: { ...log, isDeleted }, applier, hardState };
}

/**
 * Returns the saved Raft state with the newest cluster membership. A membership that was replayed from the log, but not
 * saved before the node stopped, is saved now and takes effect then. The same holds for a membership that came with a
 * snapshot: it is newer than what this node knew before.
 */
function newest(
  saved: HardState,
  folded: Membership | undefined,
  foldedIndex: number,
  replayed: Applier["configured"],
): HardState {
  let hardState = saved;
  if (folded !== undefined && folded.epoch > saved.membership.epoch)
    hardState = { ...saved, configurationIndex: foldedIndex, membership: folded };
  if (replayed !== undefined && replayed.index > hardState.configurationIndex)
    hardState = {
      ...saved,
      configurationIndex: replayed.index,
      membership: replayed.membership,
    };
  return hardState;
}
