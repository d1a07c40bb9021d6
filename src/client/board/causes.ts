// Groups the dead tasks of a set by their name and the cause of their death.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import type { Client, Priority } from "../tasks/record.ts";
import { type ListedTask, listedOf } from "./listed.ts";
import { type Found, stepsOf, type TaskFilter } from "./search.ts";

/** Dead tasks that a search has counted. What is left out matches all. */
export interface Counted {
  readonly name?: string | undefined;
  /** Only together with `name`. */
  readonly id?: string | undefined;
  readonly cause?: string | undefined;
  readonly priority?: Priority | undefined;
  readonly count: number;
  /** By partition, the offsets of the first and the last of their letters. */
  readonly letters: ReadonlyMap<number, readonly [first: number, last: number]>;
}

/** The dead tasks with one name and cause. */
export interface Cause extends Counted {
  readonly name: string;
  readonly cause: string;
  readonly newest: ListedTask;
}

/** All that a search has found so far, the most frequent cause first. `all` includes the causes beyond the limit. */
export interface Causes extends Found<Cause> {
  readonly all: Counted;
}

const CAUSES_MAX = 10_000;

/** The search goes backwards, so it meets the last letter first. */
function added<T extends Counted>(
  to: T,
  { letter, count, first_letter_offset: from }: Wire.FoundCause,
): T {
  const [first, last] = to.letters.get(letter.partition) ?? [from, letter.offset];
  const letters = new Map(to.letters).set(letter.partition, [Math.min(first, from), last]);
  return { ...to, count: to.count + count, letters };
}

/** Yields the sums after each step. */
export async function* searchCauses(
  ayder: Client,
  set: string,
  filter: Omit<TaskFilter, "after">,
): AsyncGenerator<Causes, void> {
  const none: Counted = { priority: filter.priority, id: filter.id, count: 0, letters: new Map() };
  const causes = new Map<string, Cause>();
  let all: Counted = { ...none, name: filter.name, cause: filter.cause };
  for await (const step of stepsOf<Wire.FoundCause>(ayder, set, "dead", filter, () => ({
    by_cause: 1,
  }))) {
    for (const wire of step.items) {
      const { header_value: name = "", cause } = wire;
      const key = `${cause}\n${name}`;
      all = added(all, wire);
      if (causes.size === CAUSES_MAX && !causes.has(key)) continue;
      causes.set(
        key,
        added(causes.get(key) ?? { ...none, name, cause, newest: listedOf("dead", wire) }, wire),
      );
    }
    yield {
      ...step,
      all,
      items: [...causes.values()].sort((one, other) => other.count - one.count),
    };
  }
}
