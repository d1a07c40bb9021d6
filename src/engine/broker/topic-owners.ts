// Counts topics and partitions by the scope for which they count. A full table is asked at each creation, while topics come and
// go all the time, so the counts follow each change. Only other scopes make it count all topics again.

import type { Scope } from "../../base/model/scopes.ts";
import { type Shares, Tally } from "../../base/model/shares.ts";
import type { TopicsState } from "../topics/mod.ts";

interface Counts {
  readonly scopes: readonly Scope[];
  readonly topics: Tally;
  readonly partitions: Tally;
}

/** Returns the function that tells the counts of a state. */
export function countOwners(state: TopicsState, shares: Shares): () => Counts {
  let counts: Counts | undefined;
  state.onResize = (name, topics, partitions) => {
    if (counts === undefined) return;
    const owner = shares.ownerOfName(name);
    counts.topics.add(owner, topics);
    counts.partitions.add(owner, partitions);
  };
  return () => {
    if (counts?.scopes === shares.scopes) return counts;
    counts = { scopes: shares.scopes, topics: new Tally(), partitions: new Tally() };
    for (const { name, partitions } of state.topics()) state.onResize(name, 1, partitions);
    return counts;
  };
}
