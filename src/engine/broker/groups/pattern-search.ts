// The search of a member's pattern through the topics, in ascending order of their ids. It takes steps of limited work: one with
// each heartbeat of the member, and further ones in the leader's ticks.

import { hasName } from "../../../base/model/scopes.ts";
import type { Allowance, Statement } from "./consumer-member.ts";
import type { Member } from "./consumer-roster.ts";
import type { Catalog } from "./partition-sets.ts";
import { searchTopics } from "./topic-patterns.ts";

/** The outcome of one step. */
export interface SearchStep {
  /** With the matches of this step, and the earlier ones that are still valid. */
  readonly statement: Statement;
  /** The topics of this step that match and that the member may consume. */
  readonly found: readonly string[];
  readonly progress: Pick<Member, "searchedId" | "isSearching">;
}

/** Tests the pattern of a statement on some more topics. */
export function searchStep(
  stated: Statement,
  old: Member | undefined,
  { scope, isTaken }: Allowance,
  catalog: Catalog,
  stepsMax: number,
): SearchStep {
  if (stated.pattern === "")
    return { statement: stated, found: [], progress: { searchedId: 0, isSearching: false } };
  // The search has passed over matches that the member's earlier rights did not cover.
  const isSame = stated.pattern === old?.statement.pattern && scope === old.allowance?.scope;
  const fromId = isSame ? old.searchedId : 0;
  const topics = catalog.after(fromId);
  const { found: matches, tested } = searchTopics(stated.pattern, topics, stepsMax);
  const found = matches.map(({ name }) => name).filter((name) => hasName(scope, name));
  const names = [...new Set([...stated.matched, ...(stated.awaited ?? []), ...found])]
    .filter((name) => catalog.byName(name) !== undefined && hasName(scope, name))
    .sort();
  const { matched = [], awaited } = Object.groupBy(names, (name) =>
    isTaken(name) ? "awaited" : "matched",
  );
  return {
    statement: { ...stated, matched, awaited },
    found,
    progress: { searchedId: topics[tested - 1]?.id ?? fromId, isSearching: tested < topics.length },
  };
}

/** The member whose unfinished search is furthest. It goes first, because the others with its pattern get its matches. */
export const nextSearcher = (members: readonly Member[]): Member | undefined =>
  members
    .filter(({ isSearching, holding }) => isSearching && !holding.isAway)
    .sort((one, other) => other.searchedId - one.searchedId)[0];

/** The members to which a step would bring nothing new, so that they can skip it. @param searcher With its progress before the step. */
export const sparedBy = (
  { found, progress }: SearchStep,
  searcher: Member,
  members: readonly Member[],
): readonly Member[] =>
  members.filter(
    ({ statement: { pattern, names }, allowance, searchedId, topics }) =>
      pattern === searcher.statement.pattern &&
      allowance?.scope === searcher.allowance?.scope &&
      searchedId >= searcher.searchedId &&
      searchedId < progress.searchedId &&
      // A topic that a member also names may not be among its matches.
      found.every((name) => names.length === 0 && topics.has(name)),
  );
