// Chooses the queues that forget dead jobs when all queues together keep too many. A tenant is a scope with a reserve.

import type { Scope } from "../../../base/model/scopes.ts";
import type { Shares } from "../../../base/model/shares.ts";
import type { Queue } from "../../topics/mod.ts";

/** How many dead jobs the queues of one tenant keep, together and each. */
export interface TenantUse {
  size: number;
  readonly queues: { readonly queue: Queue; size: number }[];
}

/** Groups the queues that keep dead jobs by their tenant. */
export function useByTenant(
  queues: Iterable<Queue>,
  shares: Shares,
  sizeOf: (queue: Queue) => number,
): TenantUse[] {
  const tenants = new Map<Scope, TenantUse>();
  for (const queue of queues) {
    const size = sizeOf(queue);
    if (size === 0) continue;
    const tenant = tenants.getOrInsert(shares.ownerOfName(queue.topicName), {
      size: 0,
      queues: [],
    });
    tenant.size += size;
    tenant.queues.push({ queue, size });
  }
  return [...tenants.values()];
}

/**
 * Takes `surplus` jobs out of `tenants`, each from the largest queue of the tenant that is then furthest above the reserve.
 * Returns how many each queue loses.
 */
export function takeSurplus(
  tenants: readonly TenantUse[],
  surplus: number,
  reserve: number,
): ReadonlyMap<Queue, number> {
  const losses = new Map<Queue, number>();
  for (let left = surplus; left > 0; left--) {
    const tenant = largest(tenants);
    if (tenant.size <= reserve) break;
    const use = largest(tenant.queues);
    tenant.size -= 1;
    use.size -= 1;
    losses.set(use.queue, (losses.get(use.queue) ?? 0) + 1);
  }
  return losses;
}

/** Of each tenant above the reserve, the queue that forgets first. */
export const firstToForget = (tenants: readonly TenantUse[], reserve: number): ReadonlySet<Queue> =>
  new Set(tenants.filter(({ size }) => size > reserve).map(({ queues }) => largest(queues).queue));

const largest = <Use extends { readonly size: number }>(uses: readonly Use[]): Use =>
  uses.reduce((most, one) => (one.size > most.size ? one : most));
