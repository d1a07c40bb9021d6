// Snapshots, for a follower that needs entries which the leader's log no longer has. Raft's caller transfers the files. This
// file tracks that a transfer is in progress, and what the follower's log is after it.

import { assert } from "../../base/lib/assert.ts";
import type { Configuration } from "./configuration.ts";
import { answerMatch } from "./following.ts";
import type { SnapshotMessage } from "./messages.ts";
import { type Owed, send } from "./ready.ts";
import { becomeFollower } from "./roles.ts";
import { commitTo, type RaftState } from "./state.ts";

/** On the leader: offers a follower the snapshot that ends at `index`, whose files are ready. */
export function offerSnapshot(state: RaftState, owed: Owed, to: string, index: number): void {
  const progress = state.progress.get(to);
  if (progress === undefined || to === state.nodeId) return;
  const indexTerm = state.terms.at(index);
  assert(indexTerm !== undefined, `Cannot offer a snapshot at ${index}: its term is compacted`);
  assert(index <= state.commitIndex, `Cannot offer a snapshot at ${index}: it is not committed`);
  progress.becomeSnapshot(index);
  const { nodeId: from, term } = state;
  send(state, owed, { kind: "snapshot", from, to, term, index, indexTerm });
}

/** On the leader: ends a snapshot transfer. Nothing is sent to the follower until it answers the snapshot or a heartbeat. */
export function endSnapshot(state: RaftState, to: string, installedIndex?: number): void {
  const progress = state.progress.get(to);
  // On a slow link, a transfer can succeed after the leader has given it up. It must not begin again.
  if (
    progress?.state === "probe" &&
    installedIndex !== undefined &&
    installedIndex <= state.commitIndex
  )
    progress.nextIndex = Math.max(progress.nextIndex, installedIndex + 1);
  if (progress?.state !== "snapshot") return;
  if (installedIndex === undefined) progress.pendingSnapshot = 0;
  progress.becomeProbe();
  progress.isFlowPaused = true;
}

/** On a follower: handles the leader's offer of a snapshot. The snapshot is not needed if the local log already has its last entry. */
export function takeSnapshot(state: RaftState, owed: Owed, message: SnapshotMessage): void {
  const { from, index, indexTerm } = message;
  if (index <= state.commitIndex) {
    answerMatch(state, owed, state.commitIndex);
    return;
  }
  if (state.terms.at(index) === indexTerm) {
    // All entries in a snapshot are committed, so this log is committed up to the snapshot's index (log matching).
    commitTo(state, index);
    answerMatch(state, owed, index);
    return;
  }
  owed.snapshotOffered = { from, index, term: indexTerm };
}

/** On a follower: records that a snapshot has durably replaced the log files, so that the log now begins after the snapshot. */
export function installSnapshot(
  state: RaftState,
  owed: Owed,
  installed: {
    readonly index: number;
    readonly term: number;
    readonly configuration: Configuration;
    readonly configurationIndex: number;
  },
): void {
  const { index, term } = installed;
  assert(state.role !== "leader", "A leader does not replace its own log");
  assert(
    index >= state.commitIndex,
    `Cannot go back to a snapshot at ${index}: committed up to ${state.commitIndex}`,
  );
  assert(term <= state.term, `A snapshot of term ${term} cannot be known in term ${state.term}`);
  if (state.role !== "follower") becomeFollower(state, owed, state.term, undefined);
  state.terms.replace(index, term);
  state.configuration = installed.configuration;
  state.configurationIndex = installed.configurationIndex;
  state.commitIndex = index;
  state.appliedIndex = index;
  state.durableIndex = index;
  state.compactedIndex = index;
  state.matchedIndex = 0;
  state.answeredIndex = 0;
  answerMatch(state, owed, index);
}
