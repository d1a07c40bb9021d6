// Finds the known name that is most similar to a mistyped name, for suggestions in error messages.

/**
 * Returns the candidate with the smallest edit distance to the name. If several have the same distance, prefers one that begins
 * with the name, then the first. Returns an empty text if no candidate is within `distanceMax`.
 */
export function nearestOf(
  name: string,
  candidates: Iterable<string>,
  distanceMax = Infinity,
): string {
  let best = "";
  let fewest = Number.POSITIVE_INFINITY;
  for (const candidate of candidates) {
    const distance =
      editDistance(name, candidate, distanceMax) - (candidate.startsWith(name) ? 0.5 : 0);
    if (distance < fewest) {
      fewest = distance;
      best = candidate;
    }
  }
  return best;
}

const UNIT = /_(?:ms|s|bytes)$/;
const plain = (name: string): string => name.toLowerCase().replace(/[_-]/g, "");
/** Each candidate in plain form, with its unit and without. Candidates are the program's own words, so they are few. */
const plainForms = new Map<string, readonly string[]>();
const formsOf = (name: string): readonly string[] => [plain(name), plain(name.replace(UNIT, ""))];

/**
 * Returns the candidate most similar to a name, like `nearestOf`, but undefined when more than a third of the name is different.
 * Another case (`ttlMs`) and a missing unit (`ttl`) are no difference.
 */
export function nearOf(name: string, candidates: Iterable<string>): string | undefined {
  const distanceMax = Math.max(1, name.length / 3);
  const all = [...candidates];
  const bare = plain(name);
  const same = all.find((one) => plainForms.getOrInsertComputed(one, formsOf).includes(bare));
  return same ?? (nearestOf(name, all, distanceMax) || undefined);
}

/** The field of some records that a name most likely means: a like one, one with the same letters, or a nested one. */
export function nearField(name: string, fields: readonly string[]): string | undefined {
  const lettersOf = (text: string): string => [...plain(text)].sort().join("");
  const [bare, letters, last] = [plain(name), lettersOf(name), plain(`.${name.split(".").at(-1)}`)];
  return (
    fields.find((one) => plain(one) === bare) ??
    (nearestOf(name, fields, Math.max(1, name.length / 3)) || undefined) ??
    fields.find((one) => lettersOf(one) === letters) ??
    fields.find((one) => plain(`.${one}`).endsWith(last))
  );
}

/** Infinite as soon as it is sure to exceed `max`. */
function editDistance(source: string, target: string, max: number): number {
  if (Math.abs(source.length - target.length) > max) return Infinity;
  const row: number[] = [];
  for (let j = 0; j < target.length; j++) row.push(j + 1);
  let distance = target.length;
  for (let i = 0; i < source.length; i++) {
    let [diagonal, least] = [i, i + 1];
    distance = i + 1;
    for (let j = 0; j < target.length; j++) {
      const above = row[j] as number;
      const swap = diagonal + (source.charCodeAt(i) === target.charCodeAt(j) ? 0 : 1);
      distance = Math.min(swap, above + 1, distance + 1);
      least = Math.min(least, distance);
      row[j] = distance;
      diagonal = above;
    }
    if (least > max) return Infinity;
  }
  return distance > max ? Infinity : distance;
}
