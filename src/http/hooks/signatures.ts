// The signature schemes of webhooks. Each is an HMAC over a text from the headers, followed by the raw body.

import { createHmac, timingSafeEqual } from "node:crypto";
import type { Hook } from "../../config/mod.ts";
import { assertNever } from "../../lib/assert.ts";

/** What the headers of a request say about its signature. Nothing of it is verified yet. */
export interface Claim {
  /** The signed text before the body, one character per byte. */
  readonly lead: string;
  /** One valid signature is enough: a sender signs with each of its secrets during a rotation. */
  readonly signatures: readonly Uint8Array[];
  /** The signed id of the event, and the signed Unix time in seconds, if the scheme has them in its headers. */
  readonly id?: string;
  readonly time?: string;
}

const TIME = /^\d{1,12}$/;

/** Reads the headers of a hook's scheme; undefined if one is missing or malformed. */
export function claimOf(hook: Hook, headers: Headers): Claim | undefined {
  const claim = readClaim(hook, headers);
  const isWhole = claim.signatures.length > 0 && claim.id !== "" && TIME.test(claim.time ?? "0");
  return isWhole ? claim : undefined;
}

/** Whether one of the hook's secrets has made one of the signatures. Compares in constant time. */
export function isSigned(hook: Hook, { lead, signatures }: Claim, body: Uint8Array): boolean {
  const algorithm = hook.scheme === "hmac" ? hook.algorithm : "sha256";
  return hook.keys.some((key) => {
    const right = createHmac(algorithm, key).update(lead, "latin1").update(body).digest();
    return signatures.some((one) => one.length === right.length && timingSafeEqual(one, right));
  });
}

function readClaim(hook: Hook, headers: Headers): Claim {
  switch (hook.scheme) {
    case "standard-webhooks": {
      // Svix sends the same headers under its own name.
      const family = headers.has("webhook-signature") ? "webhook" : "svix";
      const header = (name: string): string => headers.get(`${family}-${name}`) ?? "";
      const [id, time] = [header("id"), header("timestamp")];
      const signatures = decoded(after("v1,", header("signature").split(" ")), "base64");
      return { lead: `${id}.${time}.`, signatures, id, time };
    }
    case "stripe": {
      const parts = (headers.get("stripe-signature") ?? "").split(",");
      const [time = ""] = after("t=", parts);
      return { lead: `${time}.`, signatures: decoded(after("v1=", parts), "hex"), time };
    }
    case "github":
      return plainClaim(headers.get("x-hub-signature-256"), "sha256=", "hex");
    case "hmac":
      return plainClaim(headers.get(hook.header), hook.prefix, hook.encoding);
    default:
      return assertNever(hook);
  }
}

const plainClaim = (value: string | null, prefix: string, encoding: "hex" | "base64"): Claim => ({
  lead: "",
  signatures: decoded(after(prefix, value === null ? [] : [value]), encoding),
});

/** The rest of the parts that begin with a prefix. */
const after = (prefix: string, parts: readonly string[]): string[] =>
  parts.flatMap((part) => (part.startsWith(prefix) ? part.slice(prefix.length) : []));

/** `Buffer.from` skips what it cannot decode, so a text counts only if its bytes give it back. */
const decoded = (texts: readonly string[], encoding: "hex" | "base64"): Uint8Array[] =>
  texts.flatMap((text) => {
    const bytes = Buffer.from(text, encoding);
    const plain =
      encoding === "hex" ? text.toLowerCase() : text.padEnd(4 * Math.ceil(text.length / 4), "=");
    return bytes.toString(encoding) === plain ? [bytes] : [];
  });
