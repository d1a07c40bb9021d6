// Parses `RF_BEARER_TOKENS`: tokens separated by `:` or `,`, each with a scope, a rate limit, or both:
// `token@read@10:20:1000`.
// A scope can name topics, joined by `+`: `token@read=orders+payments.*`.
// The text after an `@` is a rate limit when it begins with a digit, and a scope otherwise.

import { fail, type Result, succeed } from "../lib/result.ts";
import { bareValue } from "../lib/text/user-text.ts";
import type { ConfigNotice, ConfigProblem } from "./findings.ts";

/** What a token permits; each level includes the one before it. */
type Access = "read" | "write" | "full";

/** The rate limit of a token; 0 means no limit. */
export interface RateLimit {
  readonly perSecond: number;
  readonly burst: number;
  readonly perDay: number;
}

/** The topics whose names have this prefix, or, when `isExact`, only this name. */
interface TopicPattern {
  readonly prefix: string;
  readonly isExact: boolean;
}

/** One bearer token from the configuration, with its permissions and rate limit. */
export interface Token {
  readonly secret: string;
  readonly access: Access;
  /** Topics that the token may access. Undefined: all topics. */
  readonly scope: readonly TopicPattern[] | undefined;
  readonly rate: RateLimit | undefined;
}

const ACCESS: ReadonlyMap<string, Access> = new Map([
  ["scope", "full"],
  ["admin", "full"],
  ["write", "write"],
  ["read", "read"],
]);

/** The default token of a node. It is publicly known. */
export const KNOWN_TOKEN = "dev";
/** Tokens and secrets with fewer characters can be guessed. */
export const SECRET_CHARS_MIN = 16;
/** A rate limit has up to three numbers: requests per second, burst, requests per day. */
const RATE_NUMBERS = 3;

/** A name, or a prefix that ends in `*`. */
export const TOPIC_PATTERN = /^([\w.-]+\*?|\*)$/;
const SECRET = /^[\x21-\x7e]+$/;
const EDGE_QUOTES = /^["']|["']$/g;
const QUOTED_TOKEN = /(?<=^|[,:] ?)(["'])([^"',]*)\1(?= ?[,:@]|$)/g;
const NUMBER = /^\d+(\.\d+)?$/;

/** Parses one number of a token's rate limit. A number that is too large is capped, not refused. */
const capped = (text: string): number => Math.min(Number(text), Number.MAX_SAFE_INTEGER);

/** One token as it is written in `RF_BEARER_TOKENS`, with the numbers of its rate limit. */
interface Written {
  readonly words: readonly string[];
  readonly numbers: readonly string[];
}

/** Names and patterns of topics, also invalid ones such as `*.eu`. */
const LIKE_TOPICS = /^["']?[\w.*+-]+["']?$/;

/**
 * Parses `RF_BEARER_TOKENS`.
 * @returns the tokens, or a description of the problem that never contains a token.
 */
export function parseTokens(text: string): Result<readonly Token[], string> {
  const tokens: Token[] = [];
  let isInTopics = false;
  for (const [i, written] of parts(text).entries()) {
    const place = `token ${i + 1}`;
    const token = parseToken(written);
    if (!token.ok) return fail(`${place} ${token.error}`);
    if (tokens.some(({ secret }) => secret === token.value.secret))
      return fail(`${place} is a duplicate`);
    const { secret, rate } = token.value;
    const hasScope = namesScope(written);
    if (isInTopics && !hasScope && LIKE_TOPICS.test(secret))
      return fail(
        `${place} follows the topics of a scope, and would have full access: join topics with +, as in token@read=orders+payments, or add @admin if it is a token`,
      );
    const hasTopics = written.words.slice(1).some((word) => word.includes("="));
    isInTopics = rate === undefined && (hasScope ? hasTopics : isInTopics);
    tokens.push(token.value);
  }
  return succeed(tokens);
}

const namesScope = ({ words }: Written): boolean => /^\D/.test(words[1] ?? "");

/** What a template or a script leaves in place of a secret, and words that are meant to turn tokens off. */
const PLACEHOLDER =
  /^(\$[A-Z_][A-Z0-9_]*|\$[a-z_]+|%[A-Z_][A-Z0-9_]*%|\$\{\w+\}?|\$\(.+\)|\{\{.+\}\}|<[\w-]+>|undefined|null|[Nn]one|[Tt]rue|[Ff]alse|off)$/;

/** Finds the words of a valid list that are evidently not meant as tokens. No problem contains a token. */
export function tokenProblems(text: string): readonly ConfigProblem[] {
  const all = parts(unquotedList(text));
  const hasLong = all.some(({ words: [secret = ""] }) => secret.length >= SECRET_CHARS_MIN);
  const slipOf = (written: Written, before: Written | undefined): string | undefined => {
    const [secret = ""] = written.words;
    if (PLACEHOLDER.test(secret))
      return "is a placeholder, such as a variable that no shell has expanded, and anyone can guess it";
    if (secret.length >= SECRET_CHARS_MIN || secret === KNOWN_TOKEN || namesScope(written))
      return undefined;
    if (NUMBER.test(secret) && (before?.words.length ?? 0) > 1)
      return "is a short number, and would have full access: write a rate as in token@10:20, or add @admin if it is a token";
    return hasLong
      ? "is a short word beside a long secret, and would have full access: tokens have no names, and topics follow a scope, as in token@read=orders. Remove it, or add @admin if it is a token"
      : undefined;
  };
  return all.flatMap((written, i) => {
    const slip = slipOf(written, all[i - 1]);
    if (slip === undefined) return [];
    const range = `a list of secrets (token ${i + 1} ${slip})`;
    return [{ variable: "RF_BEARER_TOKENS", value: "(not shown)", range }];
  });
}

/** A list of tokens without the quotes around it, or around its tokens. */
export function unquotedList(text: string): string {
  const bare = bareValue(text);
  return bare === text.trim() ? bare.replace(QUOTED_TOKEN, "$2") : bare;
}

/**
 * The tokens that a node accepts. Those of a list with quotes are valid with and without the quotes, because clients that
 * read the same env file send them.
 * @param written The tokens that `parseTokens` found in the text.
 */
export function acceptedTokens(text: string, written: readonly Token[]): readonly Token[] {
  if (!hasQuotes(text)) return written;
  const meant = parseTokens(unquotedList(text));
  if (!meant.ok) return written;
  // In `"token@10:20"`, the end of the rate limit must not be a token with full access.
  const kept = written.filter(({ secret }) => !/^[\d.]+["']$/.test(secret));
  // Unquoting must not open the node to the publicly known token.
  const taken = [KNOWN_TOKEN, ...kept.map(({ secret }) => secret)];
  return [...kept, ...meant.value.filter(({ secret }) => !taken.includes(secret))];
}

/** Warns of what is valid in a list of tokens, but probably a slip. No warning contains a token. */
export function tokenNotices(text: string, tokens: readonly Token[]): readonly ConfigNotice[] {
  const notices: ConfigNotice[] = [];
  const warn = (event: string, message: string): void => {
    notices.push({ level: "warn", event, fields: { variable: "RF_BEARER_TOKENS", message } });
  };
  if (hasQuotes(text))
    warn(
      "quoted_tokens",
      "RF_BEARER_TOKENS has quotes around it or its tokens. Remove them: they count as part of the tokens, and of a cluster's secret unless RF_HA_SECRET is set",
    );
  const short = tokens.flatMap(({ secret }, i) =>
    secret.length < SECRET_CHARS_MIN && secret !== KNOWN_TOKEN ? [i + 1] : [],
  );
  if (short.length > 0)
    warn(
      "short_tokens",
      `RF_BEARER_TOKENS has tokens with fewer than ${SECRET_CHARS_MIN} characters, which can be guessed. Their positions in the list: ${short.join(", ")}`,
    );
  return notices;
}

const hasQuotes = (text: string): boolean => unquotedList(text) !== text.trim();

/** Splits `RF_BEARER_TOKENS` into tokens. `:` separates both tokens and the numbers of a rate limit. */
function parts(text: string): readonly Written[] {
  const written: { words: string[]; numbers: string[] }[] = [];
  for (const group of text.split(",")) {
    let last: (typeof written)[number] | undefined;
    for (const piece of group.split(":")) {
      const words = piece.trim().split("@");
      // Digits after a token's scope or rate limit belong to the rate limit. If they were read as a separate token, they
      // would give full access to anyone who guesses them.
      if (last !== undefined && last.words.length > 1 && NUMBER.test(piece.trim())) {
        last.numbers.push(piece.trim());
        continue;
      }
      last = { words, numbers: [] };
      written.push(last);
    }
  }
  return written;
}

function parseToken({ words, numbers }: Written): Result<Token, string> {
  const [secret = "", ...suffixes] = words;
  if (!SECRET.test(secret)) return fail("is empty or has characters outside printable ASCII");
  if (parseScope(secret.replace(EDGE_QUOTES, "")) !== undefined)
    return fail(
      "is the word of a scope, which anyone can guess: a token has one scope, after an @, as in token@write=orders+payments, and write includes read",
    );
  const hasRate = /^\d/.test(suffixes.at(-1) ?? "");
  const rate = hasRate ? parseRate([suffixes.pop() ?? "", ...numbers]) : undefined;
  if (hasRate && rate === undefined)
    return fail("has a rate that is not one to three numbers, rps:burst:daily");
  if (!hasRate && numbers.length > 0)
    return fail(
      "has numbers after its scope: a rate follows another @, as in token@read@10:20:1000, and a token of digits alone follows a comma",
    );
  const scoped = suffixes.length > 1 ? undefined : parseScope(suffixes[0]);
  if (scoped === undefined)
    return fail(
      "has a scope other than scope, admin, write or read, each optionally with topics, as in read=orders+payments.*",
    );
  return succeed({ secret, ...scoped, rate });
}

/** Parses the numbers of a rate limit; undefined if they are not one to three numbers. */
export function parseRate(numbers: readonly string[]): RateLimit | undefined {
  if (numbers.length > RATE_NUMBERS || !numbers.every((number) => NUMBER.test(number)))
    return undefined;
  const [perSecond = 0, burst = 0, perDay = 0] = numbers.map(capped);
  return { perSecond, burst, perDay };
}

function parseScope(suffix: string | undefined): Pick<Token, "access" | "scope"> | undefined {
  if (suffix === undefined) return { access: "full", scope: undefined };
  const equals = suffix.indexOf("=");
  const access = ACCESS.get((equals < 0 ? suffix : suffix.slice(0, equals)).toLowerCase());
  if (access === undefined) return undefined;
  if (equals < 0) return { access, scope: undefined };
  const patterns = suffix.slice(equals + 1).split("+");
  if (!patterns.every((pattern) => TOPIC_PATTERN.test(pattern))) return undefined;
  const scope = patterns.map((pattern) => ({
    prefix: pattern.replace("*", ""),
    isExact: !pattern.endsWith("*"),
  }));
  return { access, scope: patterns.includes("*") ? undefined : scope };
}
