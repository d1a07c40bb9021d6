// Finds the integers that `JSON.parse` would change without a word.

/** The digits of the first integer in a JSON text that a number cannot hold. */
export function roundedIn(json: string): string | undefined {
  if (!/\d{16}/.test(json)) return undefined;
  const bare = json.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  // JavaScript prints a large number with its shortest digits, and not with its exact ones.
  const isRounded = (digits: string): boolean =>
    digits.length > 308 ||
    (`${Number(digits)}` !== digits && BigInt(Number(digits)) !== BigInt(digits));
  return bare.match(/(?<![\d.])\d{16,}(?![\d.eE])/g)?.find(isRounded);
}
