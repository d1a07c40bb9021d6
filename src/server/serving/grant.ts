// Decides what a client may do. Every check of both protocols, on every thread, ends in `Grant.may` or `Grant.mayChange`.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import {
  MET_BY,
  type Need,
  type Patterns,
  type Rights,
  rightForGroup,
} from "../../base/model/rights.ts";
import { NO_TOPICS, type Scope, scopeOf } from "../../base/model/scopes.ts";
import type { RateLimiter } from "./rate-limiter.ts";

/** The names that some patterns match. */
class Names {
  readonly patterns: Patterns;
  readonly isAll: boolean;
  readonly #exact: ReadonlySet<string>;
  readonly #prefixes: readonly string[];
  #scope: Scope | undefined;

  constructor(patterns: Patterns) {
    this.patterns = [...new Set(patterns)];
    this.isAll = patterns.includes("*");
    this.#exact = new Set(patterns.filter((one) => !one.endsWith("*")));
    this.#prefixes = patterns.filter((one) => one.endsWith("*")).map((one) => one.slice(0, -1));
  }

  has(name: string): boolean {
    if (this.isAll) return true;
    for (const prefix of this.#prefixes) if (name.startsWith(prefix)) return true;
    return this.#exact.has(name);
  }

  get scope(): Scope {
    this.#scope ??= this.patterns.length === 0 ? NO_TOPICS : scopeOf(this.patterns);
    return this.#scope;
  }
}

/** The permissions of one client. */
export class Grant {
  readonly rights: Rights;
  readonly scope: Scope;
  /** Undefined: no rate limit, so the clock is not read. */
  readonly limiter: RateLimiter | undefined;
  /** Unix time in ms at which the token expires; `Infinity` for a configured secret. */
  readonly expiresMs: number;
  readonly #names: Readonly<Record<Need, Names>>;
  readonly #groups: Names;

  constructor(rights: Rights, limiter?: RateLimiter, expiresMs = Infinity) {
    this.rights = rights;
    this.scope = rights.scope;
    this.limiter = limiter;
    this.expiresMs = expiresMs;
    const names = Object.entries(MET_BY).map(([need, held]) => [
      need,
      new Names(held.flatMap((access) => rights.topics[access] ?? [])),
    ]);
    this.#names = Object.fromEntries(names);
    this.#groups = new Names(rights.groups ?? ["*"]);
  }

  /** Whether the client has a right on a topic or a namespace. */
  may(need: Need, name: string): boolean {
    return this.#names[need].has(name);
  }

  /** Whether it may change a group, a queue or a transactional id, given the right on its topics. */
  mayChange(name: string): boolean {
    return this.#groups.has(name);
  }

  /** Whether it has a right on some topic. */
  allows(need: Need): boolean {
    return this.#names[need].patterns.length > 0;
  }

  /** Whether it has a right on the whole node, which no short-lived token has. */
  mayAll(need: Need): boolean {
    return this.#names[need].isAll && this.rights.isShortLived !== true;
  }

  /** The topics on which it has a right. */
  patternsOf(need: Need): Patterns {
    return this.#names[need].patterns;
  }

  /** The same, for comparisons with scopes. */
  topicsOf(need: Need): Scope {
    return this.#names[need].scope;
  }

  /** How version 0.3.0 names the scope in transactional ids. Unlike `scope`, it does not tell a prefix from a name. */
  get scopeName(): string {
    return this.rights.keyPrefix.slice(0, -1);
  }

  /** The user whose transactional ids are the client's own. A short-lived token is not its maker. */
  get user(): string | undefined {
    return this.rights.isShortLived === true ? undefined : this.rights.user;
  }

  /** The topics that it may write. */
  get produced(): Scope {
    return this.topicsOf("produce");
  }

  /** Who has made a short-lived token; undefined for any other. */
  get maker(): { readonly user: string | undefined } | undefined {
    const { isShortLived, user } = this.rights;
    return isShortLived === true ? { user } : undefined;
  }

  /** A number that short-lived tokens of one maker and the same topics share; undefined for any other token. */
  get guest(): number | undefined {
    const { isShortLived, user, makerScope } = this.rights;
    if (isShortLived !== true) return undefined;
    return hash32(encodeText(`${user ?? makerScope} ${this.topicsOf("any")}`));
  }

  /** Makes an idempotency key the client's own, so that the keys of different tenants do not collide. */
  ownKey(name: string): string {
    return this.rights.keyPrefix + name;
  }
}

/**
 * The grant of requests that need no token: public routes, webhooks and Kafka's login. It has no right and owns nothing.
 * A webhook needs none, because its configuration names the topic and its signature admits the request.
 */
export const PUBLIC_GRANT: Grant = new Grant({
  topics: {},
  groups: [],
  scope: NO_TOPICS,
  keyPrefix: `${NO_TOPICS}\0`,
});

const RIGHT_NAMES: Partial<Record<Need, string>> = {
  full: "admin",
  transact: "produce or consume",
};

/** The refusal of a client that lacks a right. @param on Such as "the topic orders"; undefined for the request as a whole. */
function lack(grant: Grant, need: Need, on?: string): Refusal {
  const { user, rights } = grant;
  const right = RIGHT_NAMES[need] ?? need;
  if (user !== undefined)
    return refuse("forbidden", `User ${user} lacks the right ${right}${on ? ` on ${on}` : ""}`, {
      right,
    });
  if (on !== undefined && grant.allows(need))
    return refuse("forbidden", `Token does not cover ${on}`);
  // Only short-lived tokens can have the rights that lie between read and write.
  const isPart = need === "produce" || need === "consume" || need === "transact";
  const scope = !isPart ? right : rights.isShortLived ? `write or ${right}` : "write";
  return refuse("forbidden", `Token does not allow this request, which needs the scope ${scope}`);
}

/** How long a request may wait for records: not beyond the end of its token. */
export const waitMsOf = (grant: Grant, wantedMs: number): number =>
  grant.expiresMs === Infinity
    ? wantedMs
    : Math.max(0, Math.min(wantedMs, grant.expiresMs - Date.now()));

/** Checks that a client has a right on some topic. Like the functions below, it returns undefined when the request may pass. */
export const rightRefusal = (grant: Grant, need: Need): Refusal | undefined =>
  grant.allows(need) ? undefined : lack(grant, need);

/** Checks a client's right on some topic, and its rate limit. */
export function refusalOf(grant: Grant, need: Need, isCounted = false): Refusal | undefined {
  if (!grant.allows(need)) return lack(grant, need);
  if (grant.limiter === undefined || isCounted) return undefined;
  const seconds = grant.limiter.take(Date.now());
  if (seconds === 0) return undefined;
  return refuse("rate_limited", `Token is over its rate limit: try again in ${seconds} s`, {
    retry_after: seconds,
  });
}

/** Checks a right on a topic. */
export const topicRefusal = (grant: Grant, need: Need, topic: string): Refusal | undefined =>
  grant.may(need, topic) ? undefined : lack(grant, need, `the topic ${topic}`);

/** Checks a right on a namespace of keys. */
export const namespaceRefusal = (
  grant: Grant,
  need: Need,
  namespace: string,
): Refusal | undefined =>
  grant.may(need, namespace) ? undefined : lack(grant, need, `the namespace ${namespace}`);

/** Checks a right on the whole node. */
export function nodeRefusal(grant: Grant, need: Need): Refusal | undefined {
  return grant.mayAll(need) ? undefined : lack(grant, need, "all topics");
}

/** Checks that a group, a queue or a transactional id is among the client's `groups`. */
export function nameRefusal(grant: Grant, name: string): Refusal | undefined {
  if (grant.mayChange(name)) return undefined;
  const message = `User ${grant.rights.user} may not change ${name}, which is not among its groups`;
  return refuse("forbidden", message, { right: "groups" });
}

/** Checks a change of a group or a queue in a topic. @param need Default: that of joining, committing, leasing and settling. */
export const groupRefusal = (
  grant: Grant,
  { topic, group }: { readonly topic: string; readonly group: string },
  need: Need = rightForGroup(group),
): Refusal | undefined => topicRefusal(grant, need, topic) ?? nameRefusal(grant, group);
