// Checks the signature of a webhook, as the table of senders describes it.

import { createHmac, timingSafeEqual, verify } from "node:crypto";
import type { Hook } from "../../../base/config/mod.ts";
import { type Said, senderOf } from "./senders.ts";

/** What a request says about its signatures, with their bytes. Nothing of it is verified yet. */
export type Claim = Omit<Said, "signatures"> & {
  readonly signatures: readonly Uint8Array[];
};

const TIME = /^\d{1,12}$/;

/** The readings of a request's signature in a hook's scheme; none if a part is missing or malformed. */
export function claimsOf(
  hook: Hook,
  { headers, url }: Request,
  body: Uint8Array = new Uint8Array(0),
): Claim[] {
  const readings = senderOf(hook).claim((name) => headers.get(name) ?? "", hook, body, url);
  return [readings].flat().flatMap((said) => {
    const signatures = decoded(said.signatures.filter(Boolean), said.encoding ?? "hex");
    const isWhole = signatures.length > 0 && said.id !== "" && TIME.test(said.time ?? "0");
    return isWhole ? { ...said, signatures } : [];
  });
}

/** The key of the hook that fits one of the signatures. Compares in constant time. */
export function signerOf(hook: Hook, claim: Claim, body: Uint8Array): Uint8Array | undefined {
  const { algorithm = "sha256", lead = "", signatures, text } = claim;
  return hook.keys.find((key) => {
    if (algorithm === "ed25519" || algorithm === "ecdsa") {
      const signed = Buffer.concat([Buffer.from(lead, "latin1"), body]);
      const spki = { key: Buffer.from(key), format: "der", type: "spki" } as const;
      return signatures.some((one) =>
        verify(algorithm === "ecdsa" ? "sha256" : null, signed, spki, one),
      );
    }
    const right = createHmac(algorithm, key)
      .update(lead, "latin1")
      .update(text ?? body)
      .digest();
    return signatures.some((one) => one.length === right.length && timingSafeEqual(one, right));
  });
}

/** `Buffer.from` skips what it cannot decode, so a text counts only if its bytes give it back. */
const decoded = (texts: readonly string[], encoding: "hex" | "base64"): Uint8Array[] =>
  texts.flatMap((text) => {
    const bytes = Buffer.from(text, encoding);
    const plain =
      encoding === "hex" ? text.toLowerCase() : text.padEnd(4 * Math.ceil(text.length / 4), "=");
    return bytes.toString(encoding) === plain ? [bytes] : [];
  });
