// The rights of configured tokens, of users, and of the short-lived tokens that they make. ADR 24 has the rule of their scopes.

import { createHash } from "node:crypto";
import type { Holder, Token } from "../../base/config/mod.ts";
import type { Patterns, Rights } from "../../base/model/rights.ts";
import { hasName, ownScope, type Scope, scopeOf } from "../../base/model/scopes.ts";
import type { Grant } from "./grant.ts";
import type { SignedGrant } from "./signed-tokens.ts";

const digestOf = (text: string): string => createHash("sha256").update(text).digest("base64url");

/** Names some topics in stored idempotency keys. Several patterns give a digest, which keeps the keys short. */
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

/** The scope of a maker's short-lived tokens that own no topics. It is not the maker's, whose producers they could fence. */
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
