// Removes the quotes, spaces and line ends that env files and editors leave around the values of settings.
// Such characters stay where a running installation may depend on them, and a warning names them: in the name of a
// directory or file that exists, and in secrets, which other nodes and clients share.

import { bareValue } from "../lib/text/user-text.ts";
import type { ConfigNotice } from "./findings.ts";
import { specOf, type Variable } from "./schema.ts";
import { parseTokens, unquotedList } from "./tokens.ts";

/** What is legal in a path or a secret, but seldom meant. */
const ODDITIES: readonly (readonly [RegExp, string])[] = [
  [/\r/, "a carriage return"],
  [/\n/, "a line break"],
  [/\p{Cc}|\ufeff/u, "an invisible character"],
  [/^\s|\s$/, "a space at its start or end"],
  [/^["'“„‘]|["'”“’]$/, "quotes"],
  [/\s#/, "a comment after #"],
  [/\ufffd/, "bytes that are not UTF-8"],
  [/^~\/|^\$\{?[A-Z_]+\}?\//, "a ~ or a variable that no shell has expanded"],
];

/**
 * The value of a setting as the node uses it.
 * @param exists Whether a path names a file or a directory.
 */
export function meantValue(
  variable: Variable,
  text: string,
  exists: (path: string) => boolean,
): string {
  const bare = bareValue(text);
  if (variable === "RF_BEARER_TOKENS") return parseTokens(text).ok ? text : unquotedList(text);
  if (bare === text || variable === "RF_HOOKS") return bare;
  if (variable === "RF_HA_SECRET_ALSO" && bare === "tokens") return bare;
  const { isPath, isSecret } = specOf(variable);
  return isSecret || (isPath && exists(text)) ? text : bare;
}

/** Warns of the odd characters that paths and cluster secrets still have. */
export function strayNotices(values: Readonly<Record<string, string>>): readonly ConfigNotice[] {
  return Object.entries(values).flatMap(([variable, text]) => {
    const { isPath, isSecret } = specOf(variable as Variable);
    if (!(isPath || isSecret) || ["RF_BEARER_TOKENS", "RF_HOOKS"].includes(variable)) return [];
    const oddity = ODDITIES.find(([sign]) => sign.test(text))?.[1];
    if (oddity === undefined) return [];
    // In an env file with the wrong line ends, the next lines and their secrets are part of the value.
    const shown = text.replace(/([\r\n]).+/s, "$1…");
    const message = isPath
      ? `${variable} has ${oddity}, and the node uses the path of exactly that name, ${JSON.stringify(shown)}. To change that, stop the node, rename it, and correct the setting`
      : `${variable} has ${oddity}. That counts as part of the secret, so the other nodes need exactly the same text`;
    return [{ level: "warn", event: "stray_characters", fields: { variable, message } } as const];
  });
}
