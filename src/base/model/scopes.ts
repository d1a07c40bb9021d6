// The topics of a token as one string, so that scopes can be compared, stored and shown: patterns like `orders` and `payments.*`,
// sorted and joined by `+`. Tokens for the same topics have the same string.

import { encodeText } from "../lib/codecs/bytes.ts";
import { crc32, hash32 } from "../lib/codecs/checksum.ts";

/** A set of topics and namespaces. */
export type Scope = string;

/** The scope of a token that names no topics. */
export const ALL_TOPICS: Scope = "";

/** The scope of one owner that has no topics. No token's pattern and no topic's name has `~`. */
export const ownScope = (name: string): Scope => `~${name}`;

/** The empty set of topics. */
export const NO_TOPICS: Scope = ownScope("");

/** The patterns of a scope. */
export const patternsOf = (scope: Scope): readonly string[] =>
  scope === ALL_TOPICS ? ["*"] : scope.split("+");

/** Whether a pattern matches a name, or all that another pattern matches. */
const includes = (pattern: string, other: string): boolean =>
  pattern.endsWith("*") ? other.startsWith(pattern.slice(0, -1)) : pattern === other;

/** The scope of some patterns; undefined stands for all topics. Patterns that add nothing are left out. */
export function scopeOf(patterns: readonly string[] | undefined): Scope {
  if (patterns === undefined || patterns.includes("*")) return ALL_TOPICS;
  const kept: string[] = [];
  // A prefix sorts before all that it includes, except for the name that equals it.
  for (const pattern of patterns.toSorted()) {
    const last = kept.at(-1);
    if (last !== undefined && includes(last, pattern)) continue;
    if (last !== undefined && includes(pattern, last)) kept.pop();
    kept.push(pattern);
  }
  return kept.join("+");
}

/** Whether a scope has a topic or a namespace. */
export const hasName = (scope: Scope, name: string): boolean =>
  patternsOf(scope).some((pattern) => includes(pattern, name));

/** Whether `outer` has all topics of `inner`. */
export const covers = (outer: Scope, inner: Scope): boolean =>
  outer === inner || patternsOf(inner).every((pattern) => hasName(outer, pattern));

/** Whether some topic is in both scopes. */
export const overlap = (one: Scope, other: Scope): boolean =>
  patternsOf(one).some((pattern) => hasName(other, pattern)) ||
  patternsOf(other).some((pattern) => hasName(one, pattern));

/** The topics that are in both scopes. */
export function intersection(one: Scope, other: Scope): Scope {
  const patterns = [
    ...patternsOf(one).filter((pattern) => hasName(other, pattern)),
    ...patternsOf(other).filter((pattern) => hasName(one, pattern)),
  ];
  return patterns.length === 0 ? NO_TOPICS : scopeOf(patterns);
}

/** A scope as messages, metrics and replies show it. */
export const shownScope = (scope: Scope): string => (scope === ALL_TOPICS ? "*" : scope);

/** A longer scope is stored as a digest, which keeps keys short. */
export const STORED_CHARS_MAX = 300;
/** No pattern has `@` or `:`, so the last mark in a full name begins its scope. */
const MARK = "@scope:";

/** A scope as the log stores it. `Shares.restored` is the reverse. */
export function storedScope(scope: Scope): string {
  if (scope.length <= STORED_CHARS_MAX) return scope;
  const bytes = encodeText(scope);
  return `#${crc32(bytes).toString(36)}.${hash32(bytes).toString(36)}`;
}

/** The name of a scope's Kafka group or transactional id among those of all scopes. */
export const fullName = (name: string, scope: Scope): string =>
  scope === ALL_TOPICS ? name : `${name}${MARK}${storedScope(scope)}`;

/** The reverse of `fullName`, with the scope as it is stored. */
export function partsOfName(full: string): { readonly name: string; readonly stored: string } {
  const at = full.lastIndexOf(MARK);
  const stored = at < 0 ? ALL_TOPICS : full.slice(at + MARK.length);
  return { name: stored === ALL_TOPICS ? full : full.slice(0, at), stored };
}
