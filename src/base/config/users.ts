// Parses `RF_USERS`: named clients with their secrets and their rights.

import * as v from "valibot";
import type { Access, Patterns } from "../model/rights.ts";
import type { Findings } from "./findings.ts";
import { Tables, TextList, Texts } from "./tables.ts";
import {
  KNOWN_TOKEN,
  parseRate,
  type RateLimit,
  SECRET_CHARS_MIN,
  TOPIC_PATTERN,
  type Token,
} from "./tokens.ts";

const USERS_MAX = 1000;
/** Of one user, and of all together. Each request walks its user's prefixes, and a reload compares all scopes. */
const PATTERNS_MAX = 200;
const ALL_PATTERNS_MAX = 5000;
/** Most secrets of one user. */
export const SECRETS_MAX = 4;
/** What fits into an HTTP header, and means the same to every SASL client. */
const SECRET = /^(?! )[ -~]{1,1024}(?<! )$/;

/** A client with a name. */
export interface User {
  readonly name: string;
  /** Several during a rotation; none for a user who logs in only by OpenID Connect. */
  readonly secrets: readonly string[];
  readonly secretFiles: readonly string[];
  /** The value of the claim by which OpenID Connect names this user. */
  readonly oidc: string | undefined;
  readonly topics: Readonly<Record<Access, Patterns>>;
  /** Undefined: all. */
  readonly groups: Patterns | undefined;
  readonly rate: RateLimit | undefined;
}

/** What a client can prove to be. */
export type Holder = Token | User;

/** The tokens and the users of a configuration. */
export const holdersOf = (config: {
  readonly tokens: readonly Token[];
  readonly users: readonly User[];
}): readonly Holder[] => [...config.tokens, ...config.users];

const patterns = (pattern: RegExp, rule: string) =>
  v.pipe(
    TextList,
    v.check((all) => all.every((one) => one.length <= 250 && pattern.test(one)), rule),
  );
const Topics = v.optional(
  patterns(TOPIC_PATTERN, 'must be a list of names, or of prefixes like "orders.*"'),
  [],
);
const RATE_RULE = 'must be one to three numbers, "rps:burst:daily"';

const UserSchema = v.strictObject(
  {
    secret: Texts,
    secret_file: Texts,
    oidc: v.optional(v.pipe(v.string("must be a text"), v.nonEmpty("must not be empty"))),
    read: Topics,
    consume: Topics,
    produce: Topics,
    write: Topics,
    admin: Topics,
    groups: v.optional(
      patterns(/^([^*,]+\*?|\*)$/, 'must be a list of names, or of prefixes like "billing*"'),
    ),
    rate: v.optional(
      v.pipe(
        v.union([v.string(), v.number()], RATE_RULE),
        v.transform((rate) => parseRate(String(rate).split(":"))),
        v.check((rate) => rate !== undefined, RATE_RULE),
      ),
    ),
  },
  "is not a setting of a user, and other settings must stand before the first table",
);

/** The users of a value of `RF_USERS`. Adds what is wrong with them to `found`. @param tokens Their secrets are taken. */
export function usersOf(
  json: string | undefined,
  tokens: readonly Token[],
  readFile: (path: string) => string | undefined,
  found: Findings,
): readonly User[] {
  const tables = new Tables("RF_USERS", found);
  const users = tables.parse(json, UserSchema, USERS_MAX).flatMap(([name, table]): User | [] => {
    const secrets = tables.secretsOf(name, table, readFile);
    if (secrets === undefined) return [];
    const { read, consume, produce, write, admin: full, oidc, groups, rate } = table;
    const topics = { read, consume, produce, write, full };
    const user = { name, secrets, secretFiles: table.secret_file, oidc, topics, groups, rate };
    const flaw = flawOf(user);
    return flaw === undefined ? user : tables.wrong(`users.${name} ${flaw}`);
  });
  const secrets = new Map(tokens.map(({ secret }) => [secret, "RF_BEARER_TOKENS"]));
  const claims = new Map<string, string>();
  for (const { name, secrets: own, oidc } of users) {
    const take = (what: string, taken: Map<string, string>, value: string): void => {
      if (taken.has(value)) tables.wrong(`users.${name} repeats ${what} of ${taken.get(value)}`);
      taken.set(value, `users.${name}`);
    };
    for (const secret of own) take("a secret", secrets, secret);
    if (oidc !== undefined) take("the oidc", claims, oidc);
  }
  if (users.reduce((sum, user) => sum + countOf(user), 0) > ALL_PATTERNS_MAX)
    tables.wrong(`all together may have ${ALL_PATTERNS_MAX} names and prefixes`);
  noticeShort(users, found);
  return users;
}

const countOf = ({ topics, groups = [] }: User): number =>
  Object.values(topics).flat().length + groups.length;

function flawOf(user: User): string | undefined {
  const { secrets, oidc, topics } = user;
  if (secrets.length === 0 && oidc === undefined) return "needs secret, secret_file or oidc";
  if (secrets.length > SECRETS_MAX) return `may have ${SECRETS_MAX} secrets`;
  if (secrets.includes("")) return "has an empty secret";
  if (secrets.includes(KNOWN_TOKEN)) return "has a secret that is publicly known";
  if (!secrets.every((secret) => SECRET.test(secret)))
    return "has a secret that is not one line of up to 1024 printable ASCII characters, without spaces at its ends";
  if (Object.values(topics).flat().length === 0)
    return "needs a right: read, consume, produce, write or admin";
  return countOf(user) > PATTERNS_MAX ? `may have ${PATTERNS_MAX} names and prefixes` : undefined;
}

function noticeShort(users: readonly User[], { notices }: Findings): void {
  const short = users.filter(({ secrets }) => secrets.some((one) => one.length < SECRET_CHARS_MIN));
  if (short.length === 0) return;
  const message = `These users have a secret of fewer than ${SECRET_CHARS_MIN} characters, which can be guessed and is a bearer token without the name: ${short.map(({ name }) => name).join(", ")}`;
  notices.push({
    level: "warn",
    event: "short_user_secret",
    fields: { variable: "RF_USERS", message },
  });
}
