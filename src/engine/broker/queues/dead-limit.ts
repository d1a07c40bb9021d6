// Chooses the queues that forget dead jobs when all queues together keep too many. A team is a scope with a reserve.

import type { Scope } from "../../../base/model/scopes.ts";
import type { Shares } from "../../../base/model/shares.ts";
import type { Queue } from "../../topics/mod.ts";

/** How many dead jobs the queues of one team keep, together and each. */
export interface TeamUse {
  size: number;
  readonly queues: { readonly queue: Queue; size: number }[];
}

/** Groups the queues that keep dead jobs by their team. */
export function useByTeam(
  queues: Iterable<Queue>,
  shares: Shares,
  sizeOf: (queue: Queue) => number,
): TeamUse[] {
  const teams = new Map<Scope, TeamUse>();
  for (const queue of queues) {
    const size = sizeOf(queue);
    if (size === 0) continue;
    const team = teams.getOrInsert(shares.ownerOfName(queue.topicName), { size: 0, queues: [] });
    team.size += size;
    team.queues.push({ queue, size });
  }
  return [...teams.values()];
}

/**
 * Takes `surplus` jobs out of `teams`, each from the largest queue of the team that is then furthest above the reserve.
 * Returns how many each queue loses.
 */
export function takeSurplus(
  teams: readonly TeamUse[],
  surplus: number,
  reserve: number,
): ReadonlyMap<Queue, number> {
  const losses = new Map<Queue, number>();
  for (let left = surplus; left > 0; left--) {
    const team = largest(teams);
    if (team.size <= reserve) break;
    const use = largest(team.queues);
    team.size -= 1;
    use.size -= 1;
    losses.set(use.queue, (losses.get(use.queue) ?? 0) + 1);
  }
  return losses;
}

/** Of each team above the reserve, the queue that forgets first. */
export const firstToForget = (teams: readonly TeamUse[], reserve: number): ReadonlySet<Queue> =>
  new Set(teams.filter(({ size }) => size > reserve).map(({ queues }) => largest(queues).queue));

const largest = <Use extends { readonly size: number }>(uses: readonly Use[]): Use =>
  uses.reduce((most, one) => (one.size > most.size ? one : most));
