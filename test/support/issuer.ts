// An issuer of OpenID Connect on loopback, and the settings of a node that trusts it. Tokens are signed without the node's library.

import { generateKeyPairSync, type KeyObject, sign } from "node:crypto";

/** A key pair with its algorithm and id. */
export interface IssuerKey {
  readonly alg: "RS256" | "ES256" | "EdDSA";
  readonly kid: string;
  readonly privateKey: KeyObject;
  readonly jwk: object;
}

/** Makes a key pair. */
export function makeKey(kid: string, alg: IssuerKey["alg"] = "ES256"): IssuerKey {
  const { privateKey, publicKey } =
    alg === "RS256"
      ? generateKeyPairSync("rsa", { modulusLength: 2048 })
      : alg === "ES256"
        ? generateKeyPairSync("ec", { namedCurve: "P-256" })
        : generateKeyPairSync("ed25519");
  return { alg, kid, privateKey, jwk: { ...publicKey.export({ format: "jwk" }), kid } };
}

export const ISSUER = "https://issuer.test";
export const SECRET = "billing's secret, with = and more";
/** `billing` has two secrets and an `oidc`; `audit` has no secret. */
export const USERS = {
  billing: { secret: ["the-former-secret-of-billing", SECRET], oidc: "billing-app", write: ["*"] },
  audit: { oidc: "audit-app", read: ["*"] },
};

/** A part of a token. */
export const encoded = (part: object): string =>
  Buffer.from(JSON.stringify(part)).toString("base64url");

/** A token of `billing` for an hour, unless `claims` say otherwise. */
export function tokenOf(key: IssuerKey, claims: object = {}, header: object = {}): string {
  const exp = Math.floor(Date.now() / 1000) + 3600;
  const payload = { iss: ISSUER, aud: "ayder", sub: "billing-app", exp, ...claims };
  const text = `${encoded({ alg: key.alg, kid: key.kid, ...header })}.${encoded(payload)}`;
  const signature = sign(key.alg === "EdDSA" ? null : "sha256", Buffer.from(text), {
    key: key.privateKey,
    dsaEncoding: "ieee-p1363",
  });
  return `${text}.${signature.toString("base64url")}`;
}

/** Serves its keys at `/keys`, and at `/token` one that lasts for 4 to 5 s. */
export class MockIssuer implements Disposable {
  keys: IssuerKey[] = [makeKey("first")];
  /** Replaces the reply with the keys. */
  answer: ((request: Request) => Response) | undefined;
  readonly paths: string[] = [];
  readonly #server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: (request) => {
      const { pathname } = new URL(request.url);
      this.paths.push(pathname);
      if (pathname === "/token") return new Response(this.shortToken(5));
      return this.answer?.(request) ?? Response.json({ keys: this.keys.map(({ jwk }) => jwk) });
    },
  });
  readonly url = `http://127.0.0.1:${this.#server.port}`;
  /** The settings of a node with `USERS`, and with `dev` for the test's own requests. */
  readonly env = {
    RF_OIDC_ISSUER: ISSUER,
    RF_OIDC_AUDIENCE: "ayder",
    RF_OIDC_JWKS: `${this.url}/keys`,
    // Tests wait for tokens to expire.
    RF_OIDC_LEEWAY_MS: "0",
    RF_USERS: JSON.stringify(USERS),
    RF_BEARER_TOKENS: "dev",
  };

  token(claims?: object, header?: object): string {
    return tokenOf(this.keys[0]!, claims, header);
  }

  /** A token that lasts for up to a second less than `seconds`. */
  shortToken(seconds = 3): string {
    return this.token({ exp: Math.floor(Date.now() / 1000) + seconds });
  }

  /** Tokens that a node must refuse, each with a part of the cause that it names. */
  badTokens(): (readonly [token: string, cause: string])[] {
    const [header, payload, signature] = this.token().split(".");
    const [, otherPayload] = this.token({ sub: "audit-app" }).split(".");
    const foreign = makeKey(this.keys[0]!.kid);
    const nowS = Math.floor(Date.now() / 1000);
    return [
      [this.token({ exp: nowS - 1 }), "has expired"],
      [this.token({ exp: nowS - 3600 }), "has expired"],
      [this.token({ exp: undefined }), "lacks the claim exp"],
      [this.token({ nbf: nowS + 600 }), "not valid yet"],
      [this.token({ iss: "https://other.test" }), "another issuer"],
      [this.token({ aud: ["other"] }), "another audience"],
      [this.token({ aud: undefined }), "lacks the claim aud"],
      [this.token({ sub: "billing" }), "No user has the oidc"],
      [this.token({ sub: ["billing-app"] }), "no text in the claim sub"],
      [tokenOf(foreign, {}, { jwk: foreign.jwk, jku: `${this.url}/lure` }), "signature"],
      [`${encoded({ alg: "none" })}.${payload}.`, "asymmetric"],
      [`${encoded({ alg: "HS256" })}.${payload}.${signature}`, "asymmetric"],
      [`${header}.${payload}.`, "signature"],
      [`${header}.${otherPayload}.${signature}`, "signature"],
      [`${header}.AAAA.${signature}`, "malformed"],
    ];
  }

  [Symbol.dispose](): void {
    void this.#server.stop(true);
  }
}
