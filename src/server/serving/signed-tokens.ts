// Short-lived tokens that a node signs and does not store. The signature is made with the secret of the client that asked for
// it, so every node with the same tokens and users accepts it, and removing that secret revokes it.
//
// token: `ayder-` | payload, base64url of JSON | `.` | HMAC-SHA256 of the payload, base64url

import { createHmac, timingSafeEqual } from "node:crypto";
import { TOPIC_PATTERN } from "../../base/config/mod.ts";
import { ACCESSES, type Access } from "../../base/model/rights.ts";

const START = "ayder-";

/** What a signed token permits. */
export interface SignedGrant {
  readonly access: Exclude<Access, "full">;
  /** The topics that a signed token may access: one name, or a prefix like `orders.*`. */
  readonly topics: string;
  readonly expiresMs: number;
  /** The user who has made it; undefined for a token. */
  readonly user?: string | undefined;
}

const signatureOf = (payload: string, secret: string): Buffer =>
  createHmac("sha256", secret).update(START).update(payload).digest();

/** Creates a signed short-lived token. @param secret The configured token that is used as the signing key. */
export function signToken(grant: SignedGrant, secret: string): string {
  const payload = Buffer.from(JSON.stringify(grant)).toString("base64url");
  return `${START}${payload}.${signatureOf(payload, secret).toString("base64url")}`;
}

/**
 * Verifies the signature of a short-lived token.
 * @param signersOf The secrets of a user that may sign, or for undefined those of the tokens.
 * @returns its permissions and its signer; undefined when it is not valid, or has expired.
 */
export function readSignedToken<Signer extends { readonly secret: string }>(
  text: string,
  signersOf: (user: string | undefined) => readonly Signer[],
): { readonly grant: SignedGrant; readonly by: Signer } | undefined {
  if (!text.startsWith(START)) return undefined;
  const [payload = "", signature = ""] = text.slice(START.length).split(".");
  const grant = payloadOf(payload);
  if (grant === undefined || grant.expiresMs <= Date.now()) return undefined;
  const given = Buffer.from(signature, "base64url");
  const by = signersOf(grant.user).find(({ secret }) => {
    const own = signatureOf(payload, secret);
    return given.length === own.length && timingSafeEqual(given, own);
  });
  return by && { grant, by };
}

/** Whether a text has the form of a signed token whose time is over. The signature is not checked: this only words a refusal. */
export function looksExpired(text: string): boolean {
  const grant = text.startsWith(START)
    ? payloadOf(text.slice(START.length).split(".")[0] ?? "")
    : undefined;
  return grant !== undefined && grant.expiresMs <= Date.now();
}

/** Parses the payload of a signed token. The payload is untrusted: a client can sign one with its own token. */
function payloadOf(text: string): SignedGrant | undefined {
  try {
    const json = Buffer.from(text, "base64url").toString();
    const { access, topics, expiresMs, user } = JSON.parse(json);
    const isValid =
      ACCESSES.includes(access) &&
      access !== "full" &&
      typeof topics === "string" &&
      TOPIC_PATTERN.test(topics) &&
      (user === undefined || typeof user === "string") &&
      typeof expiresMs === "number";
    return isValid ? { access, topics, expiresMs, user } : undefined;
  } catch {
    return undefined;
  }
}
