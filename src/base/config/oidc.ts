// The settings of OpenID Connect: whose tokens count, and where its public keys are.

import * as v from "valibot";
import { isLoopbackAuthority } from "../lib/text/loopback.ts";
import { duration, field } from "./fields.ts";
import type { Findings } from "./findings.ts";
import type { User } from "./users.ts";

const TEXT = v.pipe(v.string(), v.trim(), v.nonEmpty());
const IS_TEXT = { range: "text, not empty" };
const JWKS_RANGE =
  "the path of a JSON Web Key Set, or its https address without a password; http only on loopback";

/** The schemas of the settings of OpenID Connect. */
export const OIDC_FIELDS = {
  RF_OIDC_ISSUER: field<string | undefined>(
    TEXT,
    "Turns on [OpenID Connect](../operating/security.md#openid-connect). The claim `iss` of a token must be exactly this.",
    IS_TEXT,
  ),
  RF_OIDC_AUDIENCE: field<string | undefined>(
    TEXT,
    "The claim `aud` of a token must be this, or a list with it.",
    IS_TEXT,
  ),
  RF_OIDC_JWKS: field<string | undefined>(
    TEXT,
    "The public keys of the issuer: a file, which the node reads every second, or an address, which it fetches every minute and when a token names an unknown key.",
    { range: JWKS_RANGE },
  ),
  RF_OIDC_CLAIM: field(
    TEXT,
    "The claim of a token that must equal the `oidc` of a user.",
    IS_TEXT,
    "sub",
  ),
  RF_OIDC_LEEWAY_MS: duration(
    60_000,
    0,
    3_600_000,
    "How long a token of the issuer still works after its `exp`. Clocks differ, and OAuth clients keep a token a little longer than it lasts. The node's own short-lived tokens have no leeway.",
  ),
};

const REQUIRED = ["RF_OIDC_ISSUER", "RF_OIDC_AUDIENCE", "RF_OIDC_JWKS"] as const;

/** Which tokens of OpenID Connect the node accepts. */
export interface OidcConfig {
  readonly issuer: string;
  readonly audience: string;
  readonly claim: string;
  /** How long a token works after its `exp`. */
  readonly leewayMs: number;
  /** The address or the path of the issuer's keys. */
  readonly jwks: string;
  readonly isUrl: boolean;
}

/** The settings of OpenID Connect; undefined when it is off. Adds what is wrong with them to the findings. */
export function oidcOf(
  settings: v.InferOutput<v.ObjectSchema<typeof OIDC_FIELDS, undefined>>,
  users: readonly User[],
  readFile: (path: string) => string | undefined,
  { problems, notices }: Findings,
): OidcConfig | undefined {
  const { RF_OIDC_ISSUER: issuer, RF_OIDC_AUDIENCE: audience, RF_OIDC_JWKS: jwks } = settings;
  if (issuer === undefined || audience === undefined || jwks === undefined) {
    const user = users.find(({ oidc }) => oidc !== undefined);
    const by =
      REQUIRED.find((variable) => settings[variable] !== undefined) ??
      (user && `the oidc of users.${user.name}`);
    for (const variable of REQUIRED)
      if (by !== undefined && settings[variable] === undefined)
        problems.push({ variable, value: "", range: `not set, but ${by} requires it` });
    return undefined;
  }
  const isUrl = /^[a-z]+:\/\//i.test(jwks);
  if (isUrl && !isSafeUrl(jwks)) {
    const value = jwks.replace(/\/\/.*@/, "//…@");
    problems.push({ variable: "RF_OIDC_JWKS", value, range: JWKS_RANGE });
  }
  // Another program writes the file. Its failure must not keep the node from starting, or a leaked secret from being replaced.
  if (!isUrl && keysIn(readFile(jwks) ?? "") === undefined) {
    const message = `RF_OIDC_JWKS names ${jwks}, which is no readable JSON Web Key Set`;
    notices.push({ level: "warn", event: "oidc_keys_failed", fields: { message } });
  }
  const { RF_OIDC_CLAIM: claim, RF_OIDC_LEEWAY_MS: leewayMs } = settings;
  return { issuer, audience, claim, leewayMs, jwks, isUrl };
}

/** Whoever can change the keys on their way can log in as any user. */
function isSafeUrl(text: string): boolean {
  const url = URL.parse(text);
  if (url === null || url.username !== "" || url.password !== "") return false;
  return url.protocol === "https:" || (url.protocol === "http:" && isLoopbackAuthority(url.host));
}

const KeySet = v.pipe(v.string(), v.parseJson(), v.object({ keys: v.array(v.looseObject({})) }));

/** The members of a JSON Web Key Set (RFC 7517 §5); undefined if the text is none. */
export function keysIn(text: string): readonly Readonly<Record<string, unknown>>[] | undefined {
  const parsed = v.safeParse(KeySet, text);
  return parsed.success ? parsed.output.keys : undefined;
}
