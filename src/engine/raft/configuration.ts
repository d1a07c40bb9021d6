// The Raft configuration: the members of a cluster, how they change, and what a majority of them has decided. Only one
// voter changes at a time (Raft dissertation §4.1). All functions are pure.

import { fail, type Result, succeed } from "../../base/lib/result.ts";

/** A Raft configuration: the voters and learners of a cluster. Every list is sorted and has no duplicates. */
export interface Configuration {
  readonly voters: readonly string[];
  /** Members that receive the log but do not vote. */
  readonly learners: readonly string[];
}

/** One membership change. Raft ignores the kind `update`, which changes only a member's metadata, such as its address. */
export interface ConfigurationChange {
  readonly kind: "addVoter" | "addLearner" | "remove" | "update";
  readonly nodeId: string;
}

/** Whether a node is a voter in a Raft configuration. */
export const isVoter = (configuration: Configuration, nodeId: string): boolean =>
  configuration.voters.includes(nodeId);

/** All nodes that receive the Raft log (voters and learners), sorted. */
export const membersOf = (configuration: Configuration): string[] =>
  sorted(new Set([...configuration.voters, ...configuration.learners]));

/** Applies membership changes, of which at most one adds or removes a voter. Any old majority and any new majority then share a node. */
export function changeSimply(
  current: Configuration,
  changes: readonly ConfigurationChange[],
): Result<Configuration, string> {
  const changed = applyChanges(current, changes);
  if (!changed.ok) return changed;
  const before = new Set(current.voters);
  const after = new Set(changed.value.voters);
  if (before.symmetricDifference(after).size > 1)
    return fail("Only one voter can change at a time");
  return changed;
}

function applyChanges(
  current: Configuration,
  changes: readonly ConfigurationChange[],
): Result<Configuration, string> {
  const voters = new Set(current.voters);
  const learners = new Set(current.learners);
  for (const { kind, nodeId } of changes) {
    // An empty node id marks a membership change that was cancelled.
    if (nodeId === "" || kind === "update") continue;
    if (kind === "addLearner" && learners.has(nodeId)) continue;
    voters.delete(nodeId);
    learners.delete(nodeId);
    if (kind === "addVoter") voters.add(nodeId);
    if (kind === "addLearner") learners.add(nodeId);
  }
  if (voters.size === 0) return fail("No voter would be left");
  return succeed({ voters: sorted(voters), learners: sorted(learners) });
}

const sorted = (nodeIds: ReadonlySet<string>): string[] => [...nodeIds].sort();

/** The outcome of a Raft election for its candidate, so far. */
export type VoteOutcome = "pending" | "won" | "lost";

/**
 * The highest log index that a majority of the voters has stored. Raft §5.3: an entry is committed once it is stored on a
 * majority. Infinity if there are no voters, so that an empty set holds nothing back.
 */
export function majorityIndex(matchIndexes: readonly number[]): number {
  if (matchIndexes.length === 0) return Number.POSITIVE_INFINITY;
  let highest = 0;
  for (const index of matchIndexes) {
    let holders = 0;
    for (const other of matchIndexes) if (other >= index) holders += 1;
    if (2 * holders > matchIndexes.length) highest = Math.max(highest, index);
  }
  return highest;
}

/** The highest log index that a majority of the configuration's voters has stored. */
export const quorumIndex = (
  { voters }: Configuration,
  matchOf: (nodeId: string) => number,
): number => majorityIndex(voters.map(matchOf));

/** The outcome of an election, given the answer of each voter (undefined for a voter that has not answered). Without voters the election is won. */
export function voteOutcome(
  { voters }: Configuration,
  voteOf: (nodeId: string) => boolean | undefined,
): VoteOutcome {
  const needed = Math.floor(voters.length / 2) + 1;
  let granted = 0;
  let open = 0;
  for (const voter of voters) {
    const vote = voteOf(voter);
    if (vote === undefined) open += 1;
    else if (vote) granted += 1;
  }
  if (voters.length === 0 || granted >= needed) return "won";
  return granted + open >= needed ? "pending" : "lost";
}
