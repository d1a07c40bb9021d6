// The SASL mechanisms that a node offers, and the two that need one message: PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628).

import type { Authority } from "../../serving/mod.ts";
import { type Mechanism, type Proof, refused, type Step } from "./login.ts";
import { scram, scramUsersOf } from "./scram.ts";

/** The proof of a token, or of a user's secret. */
export const proofOf = (secret: string): Proof => ({
  grantIn: (authority) => authority.ofSecret(secret),
});

/** Takes `identity NUL user NUL password`. The user does not count. */
export function plain(message: string, { authority }: { readonly authority: Authority }): Step {
  const [, , secret = ""] = message.split("\0");
  return authority.ofSecret(secret) === undefined
    ? refused("The password must be a token of this node")
    : {
        kind: "proved",
        reply: "",
        proof: proofOf(secret),
        mayBeKnown: authority.mayBeKnown(`Bearer ${secret}`),
      };
}

/**
 * Takes a header and `key=value` pairs, each ended by byte 1. Only `auth` counts. A refusal is final, without the RFC's
 * challenge that describes the error: kafkajs takes that for a success.
 */
const oauthBearer: Mechanism = async (message, { authority }) => {
  const pairs = message.split("\x01").slice(1);
  const header = pairs.find((pair) => pair.startsWith("auth="))?.slice("auth=".length);
  const verified = await authority.verify(header ?? null);
  if (verified === undefined) return refused("OAUTHBEARER needs a JSON Web Token of the issuer");
  if (!verified.ok) {
    const { code, message: why = code } = verified.error;
    return { ...refused(why), isTemporary: code !== "unauthorized" };
  }
  const identity = verified.value;
  const proof: Proof = { grantIn: (now) => now.ofIdentity(identity), signedBy: identity.key };
  return { kind: "proved", reply: "", proof };
};

const SCRAMS = [
  ["SCRAM-SHA-256", scram("sha256")],
  ["SCRAM-SHA-512", scram("sha512")],
] as const;

/** The mechanisms with which somebody could log in, by name. */
export const mechanismsOf = (authority: Authority): ReadonlyMap<string, Mechanism> =>
  new Map<string, Mechanism>([
    ["PLAIN", plain],
    ...(scramUsersOf(authority).length > 0 ? SCRAMS : []),
    ...(authority.oidc === undefined ? [] : [["OAUTHBEARER", oauthBearer] as const]),
  ]);
