// Short-lived tokens that a node signs and does not store. The signature is made with the token of the client that asked for
// it, so every node with the same configured tokens accepts it, and removing that token revokes it.
//
// token: `ayder-` | payload, base64url of JSON | `.` | HMAC-SHA256 of the payload, base64url

import { createHmac, timingSafeEqual } from "node:crypto";
import type { Access, Token } from "../config/mod.ts";

const START = "ayder-";

/** What a signed token permits. */
export interface SignedGrant {
  readonly access: Exclude<Access, "full">;
  /** The topics that a signed token may access: one name, or a prefix like `orders.*`. */
  readonly topics: string;
  readonly expiresMs: number;
}

const signatureOf = (payload: string, secret: string): Buffer =>
  createHmac("sha256", secret).update(START).update(payload).digest();

/** Creates a signed short-lived token. @param secret The configured token that is used as the signing key. */
export function signToken(grant: SignedGrant, secret: string): string {
  const payload = Buffer.from(JSON.stringify(grant)).toString("base64url");
  return `${START}${payload}.${signatureOf(payload, secret).toString("base64url")}`;
}

/**
 * Verifies the signature of a short-lived token against the configured tokens.
 * @returns its permissions and the configured token that signed it; undefined when it is not valid, or has expired.
 */
export function readSignedToken(
  text: string,
  tokens: readonly Token[],
): { readonly grant: SignedGrant; readonly by: Token } | undefined {
  if (!text.startsWith(START)) return undefined;
  const [payload = "", signature = ""] = text.slice(START.length).split(".");
  const given = Buffer.from(signature, "base64url");
  const by = tokens.find(({ access, secret }) => {
    const own = signatureOf(payload, secret);
    // Accept only tokens signed with a full-access token: the holder of a restricted token could otherwise sign wider permissions for itself.
    return access === "full" && given.length === own.length && timingSafeEqual(given, own);
  });
  if (by === undefined) return undefined;
  const grant = payloadOf(payload);
  return grant !== undefined && grant.expiresMs > Date.now() ? { grant, by } : undefined;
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
    const { access, topics, expiresMs } = JSON.parse(Buffer.from(text, "base64url").toString());
    const isValid =
      (access === "read" || access === "write") &&
      typeof topics === "string" &&
      typeof expiresMs === "number";
    return isValid ? { access, topics, expiresMs } : undefined;
  } catch {
    return undefined;
  }
}
