// Which scope uses how much of the shared tables, as metrics, problems and replies show it.

import type { Scope } from "./scopes.ts";
import type { SharedLimit } from "./shares.ts";

/** The most scopes that are shown for one table. */
export const SCOPES_SHOWN_MAX = 50;

/** What one scope has of a table. */
export interface ScopeUse {
  readonly scope: Scope;
  readonly used: number;
  /** Refusals by this node since the table was set up. */
  readonly refusals: number;
}

/** The scopes that use a table or were refused, those that have most first. */
export function usesOf(limit: SharedLimit): readonly ScopeUse[] {
  const [usage, refusals] = [limit.usage(), new Map(limit.refusals.parts())];
  return [...new Set([...usage.keys(), ...refusals.keys()])]
    .map((scope) => ({ scope, used: usage.get(scope) ?? 0, refusals: refusals.get(scope) ?? 0 }))
    .sort((one, other) => other.used - one.used || other.refusals - one.refusals);
}

/** A table of bytes refuses before its last byte is used. */
export const FULL_PART = 0.95;

/**
 * Whether a table is nearly full, although that is not usual for it. Full memory counts once the table has refused, and
 * for keys at once, since workers halt when their results are refused.
 */
export const isFull = ({ table, max, refusals }: SharedLimit): boolean =>
  table.isRolling !== true &&
  table.max > 0 &&
  table.total() - (table.reclaimable?.() ?? 0) >=
    FULL_PART * (refusals.total() > 0 || table.name === "key_bytes" ? max : table.max);
