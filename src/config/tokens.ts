// Parses `RF_BEARER_TOKENS`: tokens separated by `:` or `,`, each with a scope, a rate limit, or both:
// `token@read@10:20:1000`.
// The text after an `@` is a rate limit when it begins with a digit, and a scope otherwise.

import { fail, type Result, succeed } from "../lib/result.ts";

/** What a token permits; each level includes the one before it. */
export type Access = "read" | "write" | "full";

/** The rate limit of a token; 0 means no limit. */
export interface RateLimit {
  readonly perSecond: number;
  readonly burst: number;
  readonly perDay: number;
}

/** One bearer token from the configuration, with its permissions and rate limit. */
export interface Token {
  readonly secret: string;
  readonly access: Access;
  /**
   * Topics that the token may access: names with this prefix, or, when `isExact`, only this name. Undefined: all topics.
   */
  readonly scope: { readonly prefix: string; readonly isExact: boolean } | undefined;
  readonly rate: RateLimit | undefined;
}

const ACCESS: Readonly<Record<string, Access>> = {
  scope: "full",
  admin: "full",
  write: "write",
  read: "read",
};

/** The default token of a node. It is publicly known. */
export const KNOWN_TOKEN = "dev";
/** Tokens and secrets with fewer characters can be guessed. */
export const SECRET_CHARS_MIN = 16;
/** A rate limit has up to three numbers: requests per second, burst, requests per day. */
const RATE_NUMBERS = 3;

const SECRET = /^[\x21-\x7e]+$/;
const NUMBER = /^\d+(\.\d+)?$/;

/** Parses one number of a token's rate limit. A number that is too large is capped, not refused. */
const capped = (text: string): number => Math.min(Number(text), Number.MAX_SAFE_INTEGER);

/** One token as it is written in `RF_BEARER_TOKENS`, with the numbers of its rate limit. */
interface Written {
  readonly words: readonly string[];
  readonly numbers: readonly string[];
}

/**
 * Parses `RF_BEARER_TOKENS`.
 * @returns the tokens, or a description of the problem that never contains a token.
 */
export function parseTokens(text: string): Result<readonly Token[], string> {
  const tokens: Token[] = [];
  for (const [i, written] of parts(text).entries()) {
    const place = `token ${i + 1}`;
    const token = parseToken(written);
    if (!token.ok) return fail(`${place} ${token.error}`);
    if (tokens.some(({ secret }) => secret === token.value.secret))
      return fail(`${place} is a duplicate`);
    tokens.push(token.value);
  }
  return succeed(tokens);
}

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
      "has a scope other than scope, admin, write or read, each optionally with =prefix.*",
    );
  return succeed({ secret, ...scoped, rate });
}

function parseRate(numbers: readonly string[]): RateLimit | undefined {
  if (numbers.length > RATE_NUMBERS || !numbers.every((number) => NUMBER.test(number)))
    return undefined;
  const [perSecond = 0, burst = 0, perDay = 0] = numbers.map(capped);
  return { perSecond, burst, perDay };
}

function parseScope(suffix: string | undefined): Pick<Token, "access" | "scope"> | undefined {
  if (suffix === undefined) return { access: "full", scope: undefined };
  const equals = suffix.indexOf("=");
  const access = ACCESS[equals < 0 ? suffix : suffix.slice(0, equals)];
  if (access === undefined) return undefined;
  if (equals < 0) return { access, scope: undefined };
  const pattern = suffix.slice(equals + 1);
  const isExact = !pattern.endsWith("*");
  const prefix = isExact ? pattern : pattern.slice(0, -1);
  if (!/^[A-Za-z0-9._-]*$/.test(prefix) || (isExact && prefix === "")) return undefined;
  return { access, scope: prefix === "" ? undefined : { prefix, isExact } };
}
