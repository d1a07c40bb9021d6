// Selects one page of a listing by name, without sorting all that follows it.

/** A prime. */
const STRIDE = 7919;

/** The first `count` of distinct names, in order. */
export function firstNames(names: readonly string[], count: number): string[] {
  let kept: string[] = [];
  let bound: string | undefined;
  // A stride that shares no factor with the length visits every name once, and spoils a descending order, which would keep them all.
  const stride = names.length % STRIDE === 0 ? 1 : STRIDE;
  for (let i = 0; i < names.length; i++) {
    const name = names[(i * stride) % names.length] as string;
    if (bound !== undefined && name > bound) continue;
    if (kept.push(name) < 2 * count) continue;
    kept = kept.sort().slice(0, count);
    bound = kept.at(-1);
  }
  return kept.sort().slice(0, count);
}
