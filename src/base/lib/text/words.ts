// Reads the words of fixed lists as users type them: in any letter case.

/** The word that a text spells; undefined if there is none. The words must be in lower case. */
export function wordIn<const Word extends string>(
  words: readonly Word[],
  text: string,
): Word | undefined {
  const lower = text.toLowerCase();
  return words.find((word) => word === lower);
}

/** Reads `1`, `true` and `yes`, or `0`, `false` and `no`; undefined for any other text. */
export function flagIn(text: string): boolean | undefined {
  if (wordIn(["1", "true", "yes"], text) !== undefined) return true;
  return wordIn(["0", "false", "no"], text) === undefined ? undefined : false;
}

/** Joins choices for a sentence: `a, b or c`. */
export const listOf = (choices: readonly string[], word: "or" | "and" = "or"): string =>
  choices.length < 2
    ? choices.join()
    : `${choices.slice(0, -1).join(", ")} ${word} ${choices.at(-1)}`;
