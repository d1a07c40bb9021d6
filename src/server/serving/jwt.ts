// Checks the signature and the claims of a JSON Web Token with jose. Only a node with OpenID Connect loads this file.
// Keys come only from the configured set: `jku`, `jwk`, `x5u` and `x5c` in a token are never looked at.

import { createPublicKey, hash } from "node:crypto";
import { createLocalJWKSet, decodeJwt, decodeProtectedHeader, errors, jwtVerify } from "jose";
import type { OidcConfig } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { EXPIRED, type Verified } from "./oidc-tokens.ts";

/** With a symmetric algorithm, anybody could sign with the public key. */
const ALGORITHMS = [
  ...["RS", "PS", "ES"].flatMap((family) => [256, 384, 512].map((bits) => family + bits)),
  ...["EdDSA", "Ed25519"],
];
/** Seconds by which `nbf` may lie ahead, because a new token comes at once from a machine with another clock. */
const EARLY_S_MAX = 60;
const DATE_MS_MAX = 8.64e15;

/** A public key of the issuer. */
export interface SigningKey {
  readonly fingerprint: string;
  /** The `kid` by which tokens name it. */
  readonly id: unknown;
  readonly resolve: ReturnType<typeof createLocalJWKSet>;
}

const invalid = (why: string) => fail(refuse("unauthorized", `The OpenID Connect token ${why}`));

const CURVES = ["P-256", "P-384", "P-521", "Ed25519"];
/** Less is not safe, and jose refuses it. */
const RSA_BITS_MIN = 2048;

/** The refusal of a token that none of its keys has signed. */
export const UNCONFIRMED = invalid("has a signature that no key of the issuer confirms");

/** The members of a key set that can verify signatures. @param onUnusable Gets those that are meant to, but cannot. */
export function signingKeys(
  members: readonly Readonly<Record<string, unknown>>[],
  onUnusable: (id: unknown, why: string) => void,
): SigningKey[] {
  return members.flatMap(({ use, key_ops: operations, kid, alg, kty, crv, n, e, x, y }) => {
    if ((use ?? "sig") !== "sig" || !["RSA", "EC", "OKP"].includes(`${kty}`)) return [];
    const named = [operations ?? []].flat();
    if (named.length > 0 && !named.includes("verify") && !named.includes("sign")) return [];
    try {
      if (typeof alg === "string" && !ALGORITHMS.includes(alg))
        throw new Error("Its algorithm is none of those that tokens may have");
      if (kty !== "RSA" && !CURVES.includes(`${crv}`)) throw new Error("Its curve does not sign");
      const given = Object.entries({ kty, crv, n, e, x, y }).filter(([, part]) => part);
      const key = createPublicKey({ key: Object.fromEntries(given), format: "jwk" });
      if ((key.asymmetricKeyDetails?.modulusLength ?? Infinity) < RSA_BITS_MIN)
        throw new Error(`It has fewer than ${RSA_BITS_MIN} bits`);
      // Only what the signature depends on: jose refuses keys for members that providers fill in their own ways.
      const bare = key.export({ format: "jwk" });
      const member = {
        ...bare,
        ...(typeof kid === "string" && { kid }),
        ...(typeof alg === "string" && { alg }),
      };
      const fingerprint = hash("sha256", JSON.stringify(bare), "base64");
      return { fingerprint, id: kid, resolve: createLocalJWKSet({ keys: [member] }) };
    } catch (error) {
      onUnusable(kid, error instanceof Error ? error.message : String(error));
      return [];
    }
  });
}

/** Returns the id of the key that a token names, if any. Refuses what no key could make valid, so that it causes no fetch. */
export function keyIdOf(token: string, { issuer, leewayMs }: OidcConfig): Result<unknown, Refusal> {
  try {
    const { alg = "", kid } = decodeProtectedHeader(token);
    if (!ALGORITHMS.includes(alg)) return invalid("is not signed with an asymmetric algorithm");
    const { iss, exp = Infinity } = decodeJwt(token);
    if (iss !== issuer) return invalid("has another issuer than RF_OIDC_ISSUER");
    return exp * 1000 + leewayMs <= Date.now() ? EXPIRED : succeed(kid);
  } catch {
    return invalid("is malformed");
  }
}

/** Verifies a token with the first of `keys` that has signed it. */
export async function verifyJwt(
  token: string,
  keys: readonly SigningKey[],
  { issuer, audience, claim: name, leewayMs }: OidcConfig,
): Promise<Verified> {
  if (keys.length === 0) return invalid("names a key that the issuer does not have");
  for (const { fingerprint, resolve } of keys) {
    try {
      const { payload } = await jwtVerify(token, resolve, {
        ...{ issuer, audience, algorithms: ALGORITHMS },
        // jose has one tolerance for both times, so the exact rules follow below.
        ...{ requiredClaims: ["exp"], clockTolerance: EARLY_S_MAX + leewayMs / 1000 },
      });
      const { [name]: claim, exp = 0, nbf = 0 } = payload;
      if (nbf > Date.now() / 1000 + EARLY_S_MAX) return invalid("is not valid yet");
      const expiresMs = Math.min(Math.floor(exp * 1000) + leewayMs, DATE_MS_MAX);
      if (expiresMs <= Date.now()) return EXPIRED;
      return typeof claim === "string"
        ? succeed({ claim, expiresMs, key: fingerprint })
        : invalid(`has no text in the claim ${name}`);
    } catch (error) {
      if (error instanceof errors.JWTExpired) return EXPIRED;
      if (error instanceof errors.JWTClaimValidationFailed) return invalid(flawOf(error));
    }
  }
  return UNCONFIRMED;
}

function flawOf({ claim, reason }: errors.JWTClaimValidationFailed): string {
  if (reason === "missing") return `lacks the claim ${claim}`;
  if (claim === "aud") return "has another audience than RF_OIDC_AUDIENCE";
  return claim === "nbf" && reason === "check_failed"
    ? "is not valid yet"
    : `has an invalid claim ${claim}`;
}
