// Authentication and authorization: tokens, their access levels, their topics and their rate limits.

import { createHash, timingSafeEqual } from "node:crypto";
import type { Access, Token, TopicPattern } from "../config/mod.ts";
import { type Refusal, refuse } from "../model/errors.ts";
import { type Scope, scopeOf } from "../model/scopes.ts";
import { RateLimiter } from "./rate-limiter.ts";
import { readSignedToken, type SignedGrant, signToken } from "./signed-tokens.ts";

const RANK: Record<Access, number> = { read: 0, write: 1, full: 2 };

const matches = ({ prefix, isExact }: TopicPattern, topic: string): boolean =>
  isExact ? topic === prefix : topic.startsWith(prefix);

/** Names a scope in stored idempotency keys. Several patterns give a digest, which keeps the keys short. */
function nameOf(scope: readonly TopicPattern[]): string {
  const prefixes = scope.map(({ prefix }) => prefix).sort();
  const joined = prefixes.join("+");
  return prefixes.length === 1 ? joined : `+${digest(joined).toString("base64url")}`;
}

const textOf = ({ prefix, isExact }: TopicPattern): string => (isExact ? prefix : `${prefix}*`);

/** The scope of a token. */
export const scopeOfToken = ({ scope }: Pick<Token, "scope">): Scope => scopeOf(scope?.map(textOf));

/** The permissions of one bearer token. */
export class Grant {
  readonly scope: Scope;
  readonly #rank: number;
  readonly #scope: Token["scope"];
  readonly #keyPrefix: string;
  /** The token's rate limiter. Undefined: no rate limit, so the clock is not read. */
  readonly limiter: RateLimiter | undefined;
  /** Unix time in ms at which the token expires; `Infinity` for a configured token. */
  readonly expiresMs: number;

  /** @param limiter A rate limiter to share with another token. Undefined: a new limiter is created if the token has a rate limit. */
  constructor(
    token: Pick<Token, "access" | "scope" | "rate">,
    limiter?: RateLimiter,
    expiresMs = Infinity,
  ) {
    this.expiresMs = expiresMs;
    this.#rank = RANK[token.access];
    this.#scope = token.scope;
    this.scope = scopeOfToken(token);
    this.#keyPrefix = token.scope === undefined ? "" : `${nameOf(token.scope)}\0`;
    this.limiter = limiter ?? (token.rate && new RateLimiter(token.rate));
  }

  /** How version 0.3.0 names the scope in transactional ids. Unlike `scope`, it does not tell a prefix from a name. */
  get scopeName(): string {
    return this.#keyPrefix.slice(0, -1);
  }

  /**
   * The topic scope for a short-lived token that this token issues for a pattern like `orders.*`; undefined if this token
   * does not cover the pattern.
   */
  narrowed(pattern: string): NonNullable<Token["scope"]> | undefined {
    const isExact = !pattern.endsWith("*");
    const wanted = { prefix: isExact ? pattern : pattern.slice(0, -1), isExact };
    const own = this.#scope;
    if (own === undefined) return [wanted];
    if (pattern === "*") return own;
    const isCovered = own.some((one) => matches(one, wanted.prefix) && (isExact || !one.isExact));
    return isCovered ? [wanted] : undefined;
  }

  /** Whether the token's access level (read, write or full) is at least `access`. */
  allows(access: Access): boolean {
    return this.#rank >= RANK[access];
  }

  /** Whether the token permits access to this topic. */
  covers(topic: string): boolean {
    const scope = this.#scope;
    if (scope === undefined) return true;
    for (const pattern of scope) if (matches(pattern, topic)) return true;
    return false;
  }

  /** Prefixes an idempotency key with the token's topic scope, so that the keys of different scopes do not collide. */
  ownKey(name: string): string {
    return this.#keyPrefix + name;
  }

  /** The topics that the token covers, like `orders.*`; undefined for all. */
  get patterns(): readonly string[] | undefined {
    return this.#scope?.map(textOf);
  }

  /** Whether the token applies to the whole node instead of some topics. */
  get isUnscoped(): boolean {
    return this.#scope === undefined;
  }
}

/** Size of the cache of verified signed tokens: verifying one takes some microseconds. */
const SIGNED_KEPT = 10_000;

const digest = (text: string): Buffer => createHash("sha256").update(text).digest();

/** Compares two texts in a time that depends only on the length of the second text, to prevent timing attacks. */
function isSameText(left: string, right: string): boolean {
  let difference = left.length ^ right.length;
  for (let i = 0; i < right.length; i++) difference |= left.charCodeAt(i) ^ right.charCodeAt(i);
  return difference === 0;
}

/** An `Authorization` header as clients send it, with its permissions. */
interface KnownHeader {
  readonly header: string;
  readonly grant: Grant;
}

/** The shared memory of the rate limiters of a list of tokens; undefined for a token without a rate limit. */
export type LimiterStates = readonly (SharedArrayBuffer | undefined)[];

/** Authenticates requests against the node's bearer tokens. No other code compares tokens. */
export class Authority {
  /** The valid `Authorization` headers by a hash with a secret seed: one look-up per request, whose timing reveals nothing about the tokens. */
  readonly #byHash = new Map<number, KnownHeader>();
  readonly #digests: { readonly digest: Buffer; readonly grant: Grant }[] = [];
  /** The permissions of each token, keyed by the token together with its scope and rate limit. */
  readonly #grants = new Map<string, Grant>();
  /** The state of each token's rate limiter, in the order of `tokens`. */
  readonly limiterStates: LimiterStates;
  readonly #seed = crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;
  readonly tokens: readonly Token[];
  /** Cache of the signed short-lived tokens that were already verified. */
  readonly #signed = new Map<string, Grant>();

  /**
   * @param former The tokens before a configuration reload. An unchanged token keeps the state of its rate limiter.
   * @param shared The `limiterStates` of the same tokens on another thread.
   */
  constructor(tokens: readonly Token[], former?: Authority, shared: LimiterStates = []) {
    this.tokens = tokens;
    const grants = former === undefined ? undefined : former.#grants;
    for (const [i, token] of tokens.entries()) {
      const name = JSON.stringify(token);
      const grant =
        this.#grants.get(name) ??
        grants?.get(name) ??
        new Grant(token, token.rate && new RateLimiter(token.rate, shared[i]));
      this.#grants.set(name, grant);
      const header = `Bearer ${token.secret}`;
      // If two `Authorization` headers have the same hash, the second is found by the slower comparison with every token.
      const hash = this.#hash(header);
      if (!this.#byHash.has(hash)) this.#byHash.set(hash, { header, grant });
      this.#digests.push({ digest: digest(token.secret), grant });
    }
    this.limiterStates = this.#digests.map(({ grant }) => grant.limiter?.memory);
  }

  /**
   * Returns the permissions for an `Authorization` header; undefined when it has no valid token. Every comparison runs to
   * the end, so its timing does not reveal how much of a guessed token is right. As a fast path, the header is first compared with the valid
   * header of the same hash. If they differ, its token is compared with every token.
   */
  grant(header: string | null): Grant | undefined {
    if (header === null) return undefined;
    const known = this.#byHash.get(this.#hash(header));
    if (known !== undefined && isSameText(header, known.header)) return known.grant;
    const secret = /^bearer +(\S+) *$/i.exec(header)?.[1];
    const found = this.ofSecret(secret ?? "");
    return secret === undefined ? undefined : found;
  }

  /** Returns the permissions of a configured or a signed token; undefined when it is not valid. It is compared with every token. */
  ofSecret(secret: string): Grant | undefined {
    const signed = this.signedGrant(secret);
    if (signed !== undefined) return signed;
    const guess = digest(secret);
    let found: Grant | undefined;
    for (const { digest: own, grant } of this.#digests)
      if (timingSafeEqual(own, guess)) found = grant;
    return found;
  }

  /** Issues a short-lived token, signed with the configured token that the client has used. Undefined if there is no such token. */
  sign(client: Grant, grant: SignedGrant): string | undefined {
    const by = this.tokens.find((token) => this.#grants.get(JSON.stringify(token)) === client);
    return by && signToken(grant, by.secret);
  }

  /** Returns the permissions of a signed short-lived token; undefined when the text is not such a token, or the token has expired. */
  signedGrant(text: string): Grant | undefined {
    const known = this.#signed.get(text);
    if (known !== undefined && known.expiresMs > Date.now()) return known;
    const read = readSignedToken(text, this.tokens);
    if (read === undefined) {
      this.#signed.delete(text);
      return undefined;
    }
    const { access, topics, expiresMs } = read.grant;
    const owner = this.#grants.get(JSON.stringify(read.by));
    const scope = owner?.narrowed(topics);
    if (scope === undefined) return undefined;
    // A signed token counts towards the rate limit of the token that signed it.
    const grant = new Grant({ access, scope, rate: undefined }, owner?.limiter, expiresMs);
    if (this.#signed.size >= SIGNED_KEPT) this.#signed.clear();
    this.#signed.set(text, grant);
    return grant;
  }

  /** Hashes an `Authorization` header with FNV-1a and a secret seed. Bun's own hash functions take 250 ns longer: they are native calls. */
  #hash(header: string): number {
    let hash = this.#seed | 0;
    for (let i = 0; i < header.length; i++)
      hash = Math.imul(hash ^ header.charCodeAt(i), 0x01_00_01_93);
    return hash;
  }
}

/** Checks a token against the access level of a route; undefined when the request may pass. */
export function refusalOf(grant: Grant | undefined, access: Access): Refusal | undefined {
  if (grant === undefined) return refuse("unauthorized");
  if (!grant.allows(access)) {
    return refuse(
      "forbidden",
      `Token does not allow this request, which needs the scope ${access === "full" ? "admin" : access}`,
    );
  }
  if (grant.limiter === undefined) return undefined;
  const seconds = grant.limiter.take(Date.now());
  if (seconds === 0) return undefined;
  return refuse("rate_limited", `Token is over its rate limit: try again in ${seconds} s`, {
    retry_after: seconds,
  });
}

/** Checks a token against the topic of a request; undefined when the request may pass. */
export function topicRefusal(grant: Grant | undefined, topic: string): Refusal | undefined {
  if (grant === undefined || grant.covers(topic)) return undefined;
  return refuse("forbidden", `Token does not cover the topic ${topic}`);
}

/** Checks a token against the key-value namespace of a request; undefined when the request may pass. */
export function namespaceRefusal(grant: Grant | undefined, namespace: string): Refusal | undefined {
  if (grant === undefined || grant.covers(namespace)) return undefined;
  return refuse("forbidden", `Token does not cover the namespace ${namespace}`);
}
