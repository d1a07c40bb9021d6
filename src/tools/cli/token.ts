// The token of a command: a fixed one, or that of a file which another program renews.

import { attempt } from "../../adapters/io/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import { readTextFile } from "../../base/lib/text/user-text.ts";

/** A function gives the newest token. */
export type Token = string | (() => string);

/** The options that name a token. */
export interface TokenValues {
  readonly token: string;
  readonly "token-file": string | undefined;
}

const ONE_LINE = /^[ -~]+$/;

/** Throws `FileError` or `FatalError` when the file has no token. */
export function tokenOf({ token, "token-file": path }: TokenValues): Token {
  if (path === undefined) return token;
  const read = (): string => {
    const text = attempt(`read ${path}`, () => readTextFile(path)).trim();
    if (ONE_LINE.test(text)) return text;
    throw new FatalError("data_unusable", `Cannot use ${path}: a token is one line of ASCII`);
  };
  let last = read();
  return () => {
    try {
      last = read();
    } catch {
      // The file is missing or empty while its writer replaces it.
    }
    return last;
  };
}

/** The token for a request that leaves now. */
export const newest = (token: Token): string => (typeof token === "string" ? token : token());
