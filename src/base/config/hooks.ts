// Parses `RF_HOOKS`, the webhooks that the node receives, and reads their secrets. No problem shows a value of the setting.

import { createPublicKey } from "node:crypto";
import * as v from "valibot";
import { durationMs } from "../lib/text/duration.ts";
import type { Findings } from "./findings.ts";
import { NAME, NAME_RULE, Tables, Texts } from "./tables.ts";
import { SECRET_CHARS_MIN } from "./tokens.ts";

const DAY_MS = 86_400_000;
/** Stripe resends an event on request for 30 days, which is the longest period among the schemes. */
const REMEMBER_DEFAULT = "31d";
const HOOKS_MAX = 1000;
/** What precedes the 32 bytes of an Ed25519 key in SPKI. */
const ED25519_LEAD = "302a300506032b6570032100";
const BASE64 = /^(?:whsec_)?([A-Za-z0-9+/]{2,}={0,2})$/;

const text = (pattern: RegExp, rule: string) => v.pipe(v.string(rule), v.regex(pattern, rule));
const word = <const Word extends string>(...words: Word[]) =>
  v.picklist(words, `must be one of ${words.join(", ")}`);

const SPAN_RULE = 'must be a duration from 1s to 365d, like "7d"';
const Span = v.pipe(
  v.union([v.number(), v.string()], SPAN_RULE),
  v.transform((span) => (typeof span === "number" ? span : (durationMs(span) ?? 0))),
  v.check((ms) => ms >= 1000 && ms <= 365 * DAY_MS, SPAN_RULE),
);
const Path = v.pipe(
  text(
    /^(?:\$\.)?[^$.[\]][^.[\]]*(?:\.[^.[\]]+|\[\d+\])*$/,
    "must be a path like $.data.items[0].id",
  ),
  v.transform((path) => path.replace(/^\$\./, "").match(/[^.[\]]+/g) ?? []),
);
const Header = v.pipe(
  text(/^(?!ayder-)[\w-]{1,64}$/i, "must be the name of a header, and not begin with ayder-"),
  v.toLowerCase(),
);

const COMMON = {
  topic: text(NAME, NAME_RULE),
  secret: Texts,
  secret_file: Texts,
  key: v.optional(Path),
  id_header: v.optional(
    v.union([v.literal(false), Header], "must be the name of a header, or false"),
  ),
  headers: v.optional(
    v.pipe(v.array(Header, "must be a list"), v.maxLength(8, "must have at most 8 names")),
  ),
  remember: v.optional(Span, REMEMBER_DEFAULT),
};
const tolerance = v.optional(Span, "5m");

const scheme = <const Name extends string, Own extends v.ObjectEntries>(name: Name, own: Own) =>
  v.strictObject({ scheme: v.literal(name), ...COMMON, ...own }, ({ expected }) =>
    expected === "never" ? `is not a setting of the scheme ${name}` : "is missing",
  );

const SCHEMES = [
  scheme("standard-webhooks", { tolerance }),
  scheme("stripe", { tolerance }),
  scheme("github", {}),
  scheme("hmac", {
    header: Header,
    algorithm: v.optional(word("sha256", "sha512", "sha1"), "sha256"),
    encoding: v.optional(word("hex", "base64"), "hex"),
    prefix: v.optional(v.string("must be a text"), ""),
    id: v.optional(Path),
    retries_differ: v.optional(v.boolean("must be true or false")),
  }),
  scheme("slack", { tolerance }),
  scheme("zoom", { tolerance: v.optional(Span) }),
  scheme("paddle", { tolerance }),
  scheme("shopify", {}),
  scheme("twilio", {
    url: text(
      /^https?:\/\/[^\s/?#@]+\/[^\s?#]*$/,
      "must be the hook's public address without a query, like https://HOST/hooks/NAME",
    ),
  }),
  scheme("meta", { verify_token: text(/./, "must be a text that is not empty") }),
  // Mailgun retries for 8 hours and SendGrid for 24, and a retry may have the signed time of the first attempt.
  scheme("mailgun", { tolerance: v.optional(Span, "9h") }),
  scheme("discord", { tolerance, public_key: Texts }),
  scheme("sendgrid", { tolerance: v.optional(Span, "25h"), public_key: Texts }),
];
const HookSchema = v.variant(
  "scheme",
  SCHEMES,
  `must be one of ${SCHEMES.map(({ entries }) => entries.scheme.literal).join(", ")}`,
);

/** A webhook that the node receives. Durations are in milliseconds, and paths are lists of steps. */
export type Hook = v.InferOutput<typeof HookSchema> & {
  readonly name: string;
  /** The keys of its HMAC, or its public keys in SPKI: one, or two during a rotation. */
  readonly keys: readonly Uint8Array[];
};

/** The hooks of a value of `RF_HOOKS`. Adds what is wrong with them to `found`. */
export function hooksOf(
  json: string | undefined,
  readFile: (path: string) => string | undefined,
  found: Findings,
): readonly Hook[] {
  const tables = new Tables("RF_HOOKS", found);
  const { wrong } = tables;
  return tables.parse(json, HookSchema, HOOKS_MAX).flatMap(([name, hook]): Hook | Hook[] => {
    if (hook.scheme === "mailgun" && hook.id_header)
      return wrong(`hooks.${name}.id_header would let a token of mailgun be used twice`);
    if (hook.scheme === "hmac" && hook.id === undefined && hook.id_header === undefined)
      return wrong(
        `hooks.${name} must say how a repeat is known: by id, a path in the body; by id_header; or by the body alone with id_header = false, which drops distinct events with equal bodies`,
      );
    if (hook.scheme === "hmac" && hook.retries_differ && hook.id === undefined)
      return wrong(
        `hooks.${name}.retries_differ needs id: without it, another body is another event`,
      );
    const isLenient = hook.scheme === "mailgun" || hook.scheme === "sendgrid";
    if (isLenient && hook.remember < 2 * hook.tolerance)
      return wrong(
        `hooks.${name}.remember must be at least twice the tolerance, so that a request is stored once`,
      );
    if ("public_key" in hook) {
      if (hook.secret.length + hook.secret_file.length > 0)
        return wrong(`hooks.${name} takes public_key, not secret or secret_file`);
      const isEd25519 = hook.scheme === "discord";
      const keys = hook.public_key.map((key) => spkiOf(key, isEd25519));
      if (keys.length >= 1 && keys.length <= 2 && keys.every((key) => key !== undefined))
        return { ...hook, name, keys };
      return wrong(
        `hooks.${name}.public_key must be one or two ${isEd25519 ? "keys of 64 hex digits" : "ECDSA keys in base64"}`,
      );
    }
    const secrets = tables.secretsOf(name, hook, readFile);
    if (secrets === undefined) return [];
    if (secrets.length < 1 || secrets.length > 2 || secrets.includes(""))
      return wrong(
        `hooks.${name} needs one or two secrets that are not empty, in secret or secret_file`,
      );
    const isEncoded = hook.scheme === "standard-webhooks";
    const keys = secrets.map((secret) =>
      isEncoded ? Buffer.from(BASE64.exec(secret)?.[1] ?? "", "base64") : Buffer.from(secret),
    );
    if (keys.some(({ length }) => length === 0))
      return wrong(`the secrets of hooks.${name} must be whsec_ and base64`);
    if (keys.some(({ length }) => length < SECRET_CHARS_MIN)) {
      const message = `Hook ${name} has a secret of fewer than ${SECRET_CHARS_MIN} bytes, which can be guessed`;
      found.notices.push({
        level: "warn",
        event: "short_hook_secret",
        fields: { variable: "RF_HOOKS", message },
      });
    }
    return { ...hook, name, keys: keys.map((key) => new Uint8Array(key)) };
  });
}

function spkiOf(written: string, isEd25519: boolean): Uint8Array | undefined {
  if (isEd25519)
    return /^[\da-f]{64}$/i.test(written) ? Uint8Array.fromHex(ED25519_LEAD + written) : undefined;
  try {
    const key = Buffer.from(written, "base64");
    const { asymmetricKeyType } = createPublicKey({ key, format: "der", type: "spki" });
    return asymmetricKeyType === "ec" ? new Uint8Array(key) : undefined;
  } catch {
    return undefined;
  }
}
