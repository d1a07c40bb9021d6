// SCRAM (RFC 5802, RFC 7677) without channel binding, with a user's name and one of its secrets.
// Neither the replies nor their time tell whether a name exists: the keys of all users are derived before any proof is checked.

import { createHmac, hash, pbkdf2, randomBytes, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import { SECRETS_MAX, type User } from "../../../base/config/mod.ts";
import type { Authority } from "../../serving/mod.ts";
import { type Mechanism, type Proof, refused } from "./login.ts";

/** The least that clients accept. More would protect nothing here: the node has the secrets themselves. */
export const SCRAM_ITERATIONS = 4096;

const DIGEST_BYTES = { sha256: 32, sha512: 64 } as const;
type Digest = keyof typeof DIGEST_BYTES;

/** The header with an optional identity, then the name, the client's nonce and extensions. */
const CLIENT_FIRST = /^([ny],(?:a=([^,]*))?,)(n=([^,]+),r=([!-+\--~]+)(?:,.*)?)$/s;
/** The header in base64, the nonce, extensions and the proof. */
const CLIENT_FINAL = /^(c=([^,]*),r=([^,]+)(?:,.*)?),p=([^,]+)$/s;
const WRONG = "The user name or the password is wrong";

/** What the node needs of one secret (RFC 5802 §3). */
interface Keys {
  readonly secret: string;
  readonly stored: Buffer;
  readonly server: Buffer;
}
type KeysByName = ReadonlyMap<string, readonly Keys[]>;

const hmac = (digest: Digest, key: Uint8Array, text: string): Buffer =>
  createHmac(digest, key).update(text).digest();

const SALT_KEY = randomBytes(32);
/** Every name has a salt, which stays until the process ends. */
const saltOf = (digest: Digest, name: string): Buffer =>
  hmac(digest, SALT_KEY, name).subarray(0, 16);

/** The users who have a secret. */
export const scramUsersOf = ({ holders }: Authority): User[] =>
  holders.filter((holder): holder is User => "name" in holder && holder.secrets.length > 0);

/** Derives the keys that `former` lacks, one at a time in the runtime's thread pool. */
async function derive(
  digest: Digest,
  users: readonly User[],
  former: Promise<KeysByName> | undefined,
): Promise<KeysByName> {
  const known = await former;
  const keysOf = async (name: string, secret: string): Promise<Keys> => {
    const [salt, bytes] = [saltOf(digest, name), DIGEST_BYTES[digest]];
    const salted = await promisify(pbkdf2)(secret, salt, SCRAM_ITERATIONS, bytes, digest);
    const stored = hash(digest, hmac(digest, salted, "Client Key"), "buffer");
    return { secret, stored, server: hmac(digest, salted, "Server Key") };
  };
  const byName = new Map<string, Keys[]>();
  for (const { name, secrets } of users) {
    const own: Keys[] = [];
    for (const secret of secrets)
      own.push(
        known?.get(name)?.find((keys) => keys.secret === secret) ?? (await keysOf(name, secret)),
      );
    byName.set(name, own);
  }
  return byName;
}

/** Finds the secret that has made a proof. It takes the same time for any number of secrets. */
function proven(
  digest: Digest,
  own: readonly Keys[],
  transcript: string,
  proof: Buffer,
): Keys | undefined {
  const nothing = Buffer.alloc(DIGEST_BYTES[digest]);
  if (proof.length !== nothing.length) return undefined;
  let found: Keys | undefined;
  for (let i = 0; i < SECRETS_MAX; i++) {
    const stored = own[i]?.stored ?? nothing;
    const clientKey = hmac(digest, stored, transcript).map((byte, at) => byte ^ (proof[at] ?? 0));
    if (timingSafeEqual(hash(digest, clientKey, "buffer"), stored)) found = own[i];
  }
  return found;
}

/** A reload can give the secret to another user, whose rights the client must not get. */
const proofOf = (name: string, secret: string): Proof => ({
  grantIn: (authority) => {
    const grant = authority.ofSecret(secret);
    return grant?.rights.user === name ? grant : undefined;
  },
});

/** Creates the mechanism for a hash function. It derives each secret's keys once, however many clients try. */
export function scram(digest: Digest): Mechanism {
  let table: { readonly of: Authority; readonly keys: Promise<KeysByName> } | undefined;
  const keysIn = (authority: Authority): Promise<KeysByName> => {
    if (table?.of !== authority)
      table = { of: authority, keys: derive(digest, scramUsersOf(authority), table?.keys) };
    return table.keys;
  };
  return (first) => {
    const [, header, identity, bare, escaped = "", clientNonce] = CLIENT_FIRST.exec(first) ?? [];
    if (header === undefined)
      return refused("The first message of SCRAM is malformed, or asks for channel binding");
    if (identity && identity !== escaped) return refused("A user cannot act as another");
    const name = escaped.replaceAll("=2C", ",").replaceAll("=3D", "=");
    const nonce = clientNonce + randomBytes(18).toString("hex");
    const reply = `r=${nonce},s=${saltOf(digest, name).toString("base64")},i=${SCRAM_ITERATIONS}`;
    const next: Mechanism = async (final, node) => {
      const [, signed, binding, echoed, proof = ""] = CLIENT_FINAL.exec(final) ?? [];
      // Older versions of librdkafka put their own nonce in front once more.
      const isEchoed = echoed === nonce || echoed === clientNonce + nonce;
      if (!isEchoed || binding !== Buffer.from(header).toString("base64"))
        return refused("The last message of SCRAM does not continue the first");
      const own = (await keysIn(node.authority)).get(name);
      const transcript = `${bare},${reply},${signed}`;
      const keys = proven(digest, own ?? [], transcript, Buffer.from(proof, "base64"));
      if (keys === undefined) return refused(WRONG, own && name);
      const signature = hmac(digest, keys.server, transcript).toString("base64");
      return { kind: "proved", reply: `v=${signature}`, proof: proofOf(name, keys.secret) };
    };
    return { kind: "challenge", reply, next };
  };
}
