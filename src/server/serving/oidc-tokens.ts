// The tokens of OpenID Connect that one thread knows to be genuine. Verifying takes time, so it is done once for each token.

import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { fail, type Result } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";

const TOKENS_KEPT = 10_000;
/** A JSON Web Token in compact form, whose header begins with a brace. An unsigned one matches, so that its refusal says why. */
const JWT = /^e[wy][\w-]+\.[\w-]+\.[\w-]*$/;
const TOKEN_CHARS_MAX = 16_384;

/** What a genuine token says. */
export interface Identity {
  /** The value of the claim that names the user. */
  readonly claim: string;
  /** Its `exp` with the leeway. */
  readonly expiresMs: number;
  /** The fingerprint of the key that has signed it. */
  readonly key: string;
}

/** The outcome of verifying a token. A refusal other than `unauthorized` is temporary. */
export type Verified = Result<Identity, Refusal>;

/** The refusal of a token whose time is over. The field tells a client to wait for a fresh one. */
export const EXPIRED: Result<never, Refusal> = fail(
  refuse("unauthorized", "The OpenID Connect token has expired", { expired: true }),
);

/** Whether a text has the form of a token of OpenID Connect. */
export const isJwt = (text: string): boolean => text.length <= TOKEN_CHARS_MAX && JWT.test(text);

/** Tokens can be long, and the time of a look-up by digest tells nothing about them. */
const digestOf = (token: string): string => hash("sha256", token, "base64");

/** A cache of verified tokens. */
export class OidcTokens {
  /** The fingerprints of the issuer's keys. A change replaces the set. */
  keys: ReadonlySet<string> = new Set();
  readonly #verify: (token: string) => Promise<Verified>;
  /** With `max`, each thread would allocate all slots at its start. */
  readonly #known = new LRUCache<string, Identity>({
    maxSize: TOKENS_KEPT,
    sizeCalculation: () => 1,
  });
  readonly #pending = new Map<string, Promise<Verified>>();

  constructor(verify: (token: string) => Promise<Verified>) {
    this.#verify = verify;
  }

  /** What a verified token says; undefined for any other, and once it has expired or its key is withdrawn. */
  known(token: string): Identity | undefined {
    const identity = this.#known.peek(digestOf(token));
    return identity && identity.expiresMs > Date.now() && this.keys.has(identity.key)
      ? identity
      : undefined;
  }

  /** Verifies a token unless it is known. Requests with the same token share the work. */
  check(token: string): Promise<Verified> {
    const known = this.known(token);
    if (known !== undefined) return Promise.resolve({ ok: true, value: known });
    const digest = digestOf(token);
    const pending = this.#pending.get(digest) ?? this.#learn(digest, token);
    this.#pending.set(digest, pending);
    return pending;
  }

  async #learn(digest: string, token: string): Promise<Verified> {
    const verified = await this.#verify(token).finally(() => this.#pending.delete(digest));
    this.#known.delete(digest);
    if (!verified.ok) return verified;
    this.#known.set(digest, verified.value);
    return verified;
  }
}
