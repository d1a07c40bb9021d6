// The resource limits of a query or join, and the refusal when one is exceeded. The values come from `config`.

import { type Refusal, refuse } from "../../base/model/errors.ts";

/** The resource limits of one query or join. */
export interface StreamLimits {
  /** Maximum number of groups of an aggregation, counted per time window. */
  readonly groupsMax: number;
  /** Approximate maximum of the bytes that a query may keep in memory. */
  readonly stateBytesMax: number;
  /** Maximum number of pairs of records that a join may compare without returning them. */
  readonly pairsMax: number;
}

const WORDS = {
  groups: "groups",
  state_bytes: "bytes of state",
  pairs: "pairs of records",
  items: "items in the list of one record",
  records: "records",
  reply_bytes: "bytes of reply",
  cursor_bytes: "bytes of cursor",
  time_ms: "milliseconds",
} as const;

/** The refusal of a query or join that exceeds a resource limit. */
export const limitExceeded = (
  limit: keyof typeof WORDS,
  max: number,
  advice = "request less at once",
): Refusal =>
  refuse("limit_exceeded", `Request needs more than ${max} ${WORDS[limit]}: ${advice}`, {
    limit,
    max,
  });
