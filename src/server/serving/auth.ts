// Authentication: finds the token or the user that a secret belongs to.

import { hash } from "node:crypto";
import { type Holder, KNOWN_TOKEN, SECRET_CHARS_MIN } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Sharer } from "../../base/model/shares.ts";
import { Grant } from "./grant.ts";
import { guestScopeOf, rightsOf, shortLivedRights } from "./holders.ts";
import { EXPIRED, type Identity, isJwt, type OidcTokens, type Verified } from "./oidc-tokens.ts";
import { RateLimiter } from "./rate-limiter.ts";
import { readSignedToken, type SignedGrant, signToken } from "./signed-tokens.ts";

/** Size of the cache of verified signed tokens: verifying one takes some microseconds, and keeping it some KB on every thread. */
const SIGNED_KEPT = 1000;
/** The cache also starts anew after this time: tokens that trickle in would each keep several blocks of the heap from being freed. */
const SIGNED_KEPT_MS = 60_000;

const digest = (text: string): string => hash("sha256", text, "base64");

/** Compares two texts in a time that depends only on the length of the second text, to prevent timing attacks. */
function isSameText(left: string, right: string): boolean {
  let difference = left.length ^ right.length;
  for (let i = 0; i < right.length; i++) difference |= left.charCodeAt(i) ^ right.charCodeAt(i);
  return difference === 0;
}

/**
 * The token in an `Authorization` header of any spelling. Of Basic (RFC 7617) it is the password: the user does not count, as in
 * SASL PLAIN. Every check of a header goes through here, so none can overlook a scheme.
 */
export function tokenOf(header: string): string | undefined {
  const [scheme, basic] = /^(?:bearer|(basic)) +/i.exec(header) ?? [];
  if (scheme === undefined) return undefined;
  const rest = header.slice(scheme.length).trimEnd();
  if (basic === undefined) return rest;
  const pair = Buffer.from(rest, "base64").toString();
  return pair.includes(":") ? pair.slice(pair.indexOf(":") + 1) : undefined;
}

/** An `Authorization` header as clients send it, with its permissions. */
interface KnownHeader {
  readonly header: string;
  readonly grant: Grant;
}

/** The shared memory of the rate limiters of some holders; undefined for one without a rate limit. */
export type LimiterStates = readonly (SharedArrayBuffer | undefined)[];

/** What a client has shown: its `Authorization` header, or what its token of OpenID Connect says, which the cache may forget. */
export type Credential = string | Identity;

/** A secret that may sign short-lived tokens. */
interface Signer {
  readonly secret: string;
  readonly grant: Grant;
}

/** A signature lets its reader guess the secret offline, so a user's must be long. Of tokens, only administrators sign. */
const maySign = ({ secret, grant }: Signer): boolean =>
  grant.rights.user === undefined ? grant.allows("full") : secret.length >= SECRET_CHARS_MIN;

/** Authenticates requests against the node's tokens and users. No other code compares secrets. */
export class Authority {
  readonly holders: readonly Holder[];
  /** The state of each holder's rate limiter, in the order of `holders`. */
  readonly limiterStates: LimiterStates;
  /** The scope of each holder. */
  readonly sharers: readonly Sharer[];
  /** The verified tokens of OpenID Connect, which outlast a reload; undefined when it is off. */
  readonly oidc: OidcTokens | undefined;
  /** The valid `Authorization` headers by a hash with a secret seed: one look-up per request, whose timing reveals nothing about the tokens. */
  readonly #byHash = new Map<number, KnownHeader>();
  /** The time of a look-up by digest tells nothing about a secret. */
  readonly #byDigest = new Map<string, Grant>();
  readonly #byName = new Map<string, Grant>();
  /** The names of the users by their `oidc`. */
  readonly #byClaim = new Map<string, string>();
  readonly #byIdentity = new WeakMap<Identity, Grant>();
  /** The rate limiters, by the token or the user's name together with the rate. */
  readonly #limiters = new Map<string, RateLimiter>();
  /** By the user's name; the tokens are under undefined. */
  readonly #signers = new Map<string | undefined, Signer[]>();
  readonly #seed = crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;
  /** Cache of the signed short-lived tokens that were already verified. */
  readonly #signed = new Map<string, Grant>();
  #signedUntilMs = 0;

  /**
   * @param former The holders before a configuration reload. One whose rate is unchanged keeps the state of its limiter.
   * @param shared The `limiterStates` of the same holders on another thread.
   */
  constructor(
    holders: readonly Holder[],
    former?: Authority,
    shared: LimiterStates = [],
    oidc = former?.oidc,
  ) {
    this.oidc = oidc;
    this.holders = holders;
    const grants = holders.map((holder, i) => {
      const isUser = "name" in holder;
      const key = JSON.stringify([isUser ? holder.name : [holder.secret], holder.rate]);
      const kept = former === undefined ? undefined : former.#limiters.get(key);
      const limiter = holder.rate && (kept ?? new RateLimiter(holder.rate, shared[i]));
      if (limiter !== undefined) this.#limiters.set(key, limiter);
      const grant = new Grant(rightsOf(holder), limiter);
      if (isUser) this.#byName.set(holder.name, grant);
      if (isUser && holder.oidc !== undefined) this.#byClaim.set(holder.oidc, holder.name);
      for (const secret of isUser ? holder.secrets : [holder.secret])
        this.#add({ secret, grant: isUser ? new Grant(grant.rights, limiter) : grant });
      return grant;
    });
    this.limiterStates = grants.map(({ limiter }) => limiter?.memory);
    this.sharers = grants.map((grant) => ({
      scope: grant.scope,
      consumed: grant.topicsOf("consume"),
      guests: guestScopeOf(grant.rights),
    }));
  }

  #add(signer: Signer): void {
    const { secret, grant } = signer;
    const header = `Bearer ${secret}`;
    // If two `Authorization` headers have the same hash, the second is found by its digest.
    const key = this.#hash(header);
    if (!this.#byHash.has(key)) this.#byHash.set(key, { header, grant });
    this.#byDigest.set(digest(secret), grant);
    if (!maySign(signer)) return;
    const { user } = grant.rights;
    this.#signers.set(user, [...(this.#signers.get(user) ?? []), signer]);
  }

  /** Returns the permissions for an `Authorization` header; undefined when it has no valid token. The usual spelling is fastest. */
  grant(header: string | null): Grant | undefined {
    if (header === null) return undefined;
    const known = this.#byHash.get(this.#hash(header));
    if (known !== undefined && isSameText(header, known.header)) return known.grant;
    const token = tokenOf(header);
    if (token === undefined) return undefined;
    const identity = this.oidc?.known(token);
    return identity === undefined ? this.ofSecret(token) : this.ofIdentity(identity);
  }

  /**
   * Verifies the token of OpenID Connect in an `Authorization` header. After a success, `grant` knows the header.
   * @returns undefined at once if the header has no such token.
   */
  verify(header: string | null): Promise<Verified> | undefined {
    const { oidc } = this;
    const token = oidc && header !== null ? tokenOf(header) : undefined;
    if (token === undefined || !isJwt(token)) return undefined;
    return oidc?.check(token).then((verified) => {
      if (!verified.ok) return verified;
      const { claim } = verified.value;
      if (!this.#byClaim.has(claim))
        return fail(refuse("unauthorized", `No user has the oidc ${JSON.stringify(claim)}`));
      if (oidc.known(token) !== undefined) return verified;
      if (verified.value.expiresMs <= Date.now()) return EXPIRED;
      return fail(refuse("unauthorized", "The OpenID Connect token has just lost its key"));
    });
  }

  /** Whether a header has the publicly known token, or a short-lived one, which anybody can sign with that. */
  mayBeKnown(header: string | null): boolean {
    const token = tokenOf(header ?? "");
    return token !== undefined && (token === KNOWN_TOKEN || this.signedGrant(token) !== undefined);
  }

  /** Returns the permissions of a token, a user's secret or a signed token; undefined when it is not valid. */
  ofSecret(secret: string): Grant | undefined {
    return this.signedGrant(secret) ?? this.#byDigest.get(digest(secret));
  }

  /** The credential of an `Authorization` header that `grant` has accepted. */
  credentialOf(header: string): Credential {
    const token = this.oidc && tokenOf(header);
    return (token !== undefined && isJwt(token) ? this.oidc?.known(token) : undefined) ?? header;
  }

  /** Returns the permissions of a credential that an earlier authority, or that of another thread, has accepted. */
  ofCredential(credential: Credential): Grant | undefined {
    if (typeof credential === "string") return this.grant(credential);
    if (this.oidc?.keys.has(credential.key) !== true) return undefined;
    return this.ofUser(this.#byClaim.get(credential.claim) ?? "");
  }

  /** Returns the permissions of a user who has proved its name in another way than by showing a secret. */
  ofUser(name: string): Grant | undefined {
    return this.#byName.get(name);
  }

  /** Returns the permissions of the user whom a verified token names. They expire with the token. */
  ofIdentity(identity: Identity): Grant | undefined {
    const user = this.ofUser(this.#byClaim.get(identity.claim) ?? "");
    if (user === undefined) return undefined;
    const grant =
      this.#byIdentity.get(identity) ?? new Grant(user.rights, user.limiter, identity.expiresMs);
    this.#byIdentity.set(identity, grant);
    return grant;
  }

  /** Issues a short-lived token, signed with the secret that the client has used. */
  sign(client: Grant, wanted: Omit<SignedGrant, "user">): Result<string, Refusal> {
    const { user } = client.rights;
    const by = this.#signers.get(user)?.find(({ grant }) => grant === client);
    if (by === undefined)
      return fail(
        refuse(
          "forbidden",
          user === undefined
            ? "Token does not allow this request, which needs the scope admin"
            : `Only a user's own secret of at least ${SECRET_CHARS_MIN} characters can make tokens`,
        ),
      );
    if (shortLivedRights(client, wanted) !== undefined)
      return succeed(signToken({ ...wanted, user }, by.secret));
    const { access, topics } = wanted;
    return fail(
      user === undefined
        ? refuse("forbidden", `Token does not cover all topics that match ${topics}`)
        : refuse("forbidden", `User ${user} lacks the right ${access} on ${topics}`, {
            right: access,
          }),
    );
  }

  /** Returns the permissions of a signed short-lived token; undefined when the text is not such a token, or the token has expired. */
  signedGrant(text: string): Grant | undefined {
    const known = this.#signed.get(text);
    if (known !== undefined && known.expiresMs > Date.now()) return known;
    const read = readSignedToken(text, (user) => this.#signers.get(user) ?? []);
    // A maker can sign anything, and may have lost rights since.
    const rights = read && shortLivedRights(read.by.grant, read.grant);
    if (read === undefined || rights === undefined) {
      this.#signed.delete(text);
      return undefined;
    }
    // A signed token counts towards the rate limit of its maker.
    const grant = new Grant(rights, read.by.grant.limiter, read.grant.expiresMs);
    if (this.#signed.size >= SIGNED_KEPT || Date.now() >= this.#signedUntilMs) {
      this.#signed.clear();
      this.#signedUntilMs = Date.now() + SIGNED_KEPT_MS;
    }
    this.#signed.set(text, grant);
    return grant;
  }

  /** Hashes an `Authorization` header with FNV-1a and a secret seed. Bun's own hash functions take 250 ns longer: they are native calls. */
  #hash(header: string): number {
    let sum = this.#seed | 0;
    for (let i = 0; i < header.length; i++)
      sum = Math.imul(sum ^ header.charCodeAt(i), 0x01_00_01_93);
    return sum;
  }
}
