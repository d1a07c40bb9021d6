// Which retention rule applies to a partition: for each limit, the most specific rule that sets it.

/** Retention limits (age and size) for one partition, for a topic or for all topics; 0 means not set. */
export interface RetentionRule {
  readonly ttlMs: number;
  readonly maxBytes: number;
}

/** The retention rule that keeps records for ever. */
export const NO_RULE: RetentionRule = { ttlMs: 0, maxBytes: 0 };

/** Combines the retention rules of a partition, its topic and all topics, in this order: the first rule that sets a limit wins. */
export function effectiveRule(levels: readonly (RetentionRule | undefined)[]): RetentionRule {
  const first = (pick: (rule: RetentionRule) => number): number => {
    for (const rule of levels) if (rule !== undefined && pick(rule) > 0) return pick(rule);
    return 0;
  };
  return { ttlMs: first((rule) => rule.ttlMs), maxBytes: first((rule) => rule.maxBytes) };
}
