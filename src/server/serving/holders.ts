// Computes the `Rights` of a configured token or user (a holder), and of the short-lived tokens that
// it makes. Besides the allowed topics, rights have a `scope`, which is the caller's tenant, and a
// `keyPrefix`, which separates its idempotency keys from those of others.
//
// - A token's scope and prefix follow from its topic patterns.
// - A user's scope follows from the topics to which it has `write` or `full` access. If it has
//   none, it gets a scope of its own. Its prefix always follows from its name.
// - A short-lived token never exceeds its maker's rights. It gets the scope of its patterns if it
//   has `write` access, or `read` access from a maker that is not a user. Any other gets the maker's
//   guest scope. docs/design/decisions.md has the reasons.

import { createHash } from "node:crypto";
import type { Holder, Token } from "../../base/config/mod.ts";
import type { Patterns, Rights } from "../../base/model/rights.ts";
import { hasName, ownScope, type Scope, scopeOf } from "../../base/model/scopes.ts";
import type { Grant } from "./grant.ts";
import type { SignedGrant } from "./signed-tokens.ts";

const digestOf = (text: string): string => createHash("sha256").update(text).digest("base64url");

/**
 * The prefix of the idempotency keys of a token with these topic patterns. Several patterns give a
 * digest, which keeps the keys short.
 */
function keyPrefixOf(patterns: Patterns): string {
  const prefixes = patterns.map((pattern) => pattern.replace(/\*$/, "")).sort();
  return prefixes.length === 1 ? `${prefixes[0]}\0` : `+${digestOf(prefixes.join("+"))}\0`;
}

/** The rights of a token for some topics. @param topics Undefined: all. */
export const tokenRights = (access: Token["access"], topics: Patterns | undefined): Rights => ({
  topics: { [access]: topics ?? ["*"] },
  scope: scopeOf(topics),
  keyPrefix: topics === undefined ? "" : keyPrefixOf(topics),
});

/** The rights of a configured token or user. */
export function rightsOf(holder: Holder): Rights {
  if (!("name" in holder)) {
    const topics = holder.scope?.map(({ prefix, isExact }) => (isExact ? prefix : `${prefix}*`));
    return tokenRights(holder.access, topics);
  }
  const { name, topics, groups } = holder;
  const owned = [...topics.write, ...topics.full];
  const scope = owned.length === 0 ? ownScope(name) : scopeOf(owned);
  return { user: name, topics, groups, scope, keyPrefix: `${ownScope(name)}\0` };
}

/**
 * The scope of a maker's short-lived tokens that own no topics. In the maker's own scope, they
 * could fence its producers.
 */
export const guestScopeOf = ({ user, scope }: Rights): Scope =>
  ownScope(`~${user ?? `#${digestOf(scope).slice(0, 12)}`}`);

/** The rights of a short-lived token; undefined if its maker lacks them. */
export function shortLivedRights(
  maker: Grant,
  { access, topics }: Pick<SignedGrant, "access" | "topics">,
): Rights | undefined {
  if (!maker.allows(access) || (topics !== "*" && !hasName(maker.topicsOf(access), topics)))
    return undefined;
  const patterns = topics === "*" ? maker.patternsOf(access) : [topics];
  const { user, groups, scope: makerScope } = maker.rights;
  const common = { user, groups, isShortLived: true, makerScope, topics: { [access]: patterns } };
  const guests = guestScopeOf(maker.rights);
  const isLikeToken = user === undefined && (access === "read" || access === "write");
  return {
    ...common,
    scope: isLikeToken || access === "write" ? scopeOf(patterns) : guests,
    keyPrefix: `${isLikeToken ? "" : `${guests}/`}${keyPrefixOf(patterns)}`,
  };
}
