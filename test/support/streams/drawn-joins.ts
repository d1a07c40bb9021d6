// Draws joins and their records, and computes their rows with a plain nested loop.

/** Every time is at most so much older than the newest before it, unless a test draws late ones. */
export const DISORDER_MS = 30;

export const pick = (random, choices) => choices[random.below(choices.length)];

/** A join of records like `{ id, k, ts }`, in the words of its specification. */
export function drawJoin(random) {
  const fields = pick(random, [[], ["left", "right"], ["left", "right"], ["left"], ["right"]]);
  return {
    type: pick(random, ["inner", "inner", "left", "right", "full"]),
    size_ms: pick(random, [1, 5, 20, 100]),
    left_first: random.chance(0.2),
    allowed_lateness_ms: pick(random, [undefined, DISORDER_MS, DISORDER_MS, 500]),
    left_field: fields.includes("left") ? "ts" : undefined,
    right_field: fields.includes("right") ? "ts" : undefined,
    dedupe: pick(random, ["none", "none", "once", "one_to_one"]),
  };
}

/** Whether the last page's cursor goes on with newer records. */
export const isLive = (join) =>
  join.type === "inner" &&
  (join.allowed_lateness_ms !== undefined || (join.left_field ?? join.right_field) === undefined);

/**
 * The rows of a join as sorted texts like `l3 r7`.
 * Each side is a list of `{ id, k, ts, timeMs, partition, offset }`, in the order of append time and partition.
 */
export function nestedLoop(join, lefts, rights) {
  const timeOf = (record, field) => (field === undefined ? record.timeMs : record.ts);
  const [rows, used] = [[], new Set()];
  for (const left of lefts) {
    for (const right of rights) {
      const distanceMs = timeOf(right, join.right_field) - timeOf(left, join.left_field);
      if (left.k === null || left.k !== right.k) continue;
      if (distanceMs > join.size_ms || distanceMs < (join.left_first ? 0 : -join.size_ms)) continue;
      const order = left.offset - right.offset || left.partition - right.partition;
      if (join.dedupe === "once" && order > 0) continue;
      if (join.dedupe === "one_to_one" && (used.has(left) || used.has(right))) continue;
      rows.push(`${left.id} ${right.id}`);
      used.add(left).add(right);
    }
    if (!used.has(left) && ["left", "full"].includes(join.type)) rows.push(`${left.id} -`);
  }
  if (["right", "full"].includes(join.type))
    for (const right of rights) if (!used.has(right)) rows.push(`- ${right.id}`);
  return rows.sort();
}

/** A row of a reply in the form of `nestedLoop`. */
export const textOf = ({ left, right }) => `${left?.id ?? "-"} ${right?.id ?? "-"}`;

/** The order in which a join reads the records of a topic. */
export const byArrival = (a, b) =>
  a.timeMs - b.timeMs || a.partition - b.partition || a.offset - b.offset;
