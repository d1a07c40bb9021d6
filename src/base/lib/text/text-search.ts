// Searches texts that may be JSON.

const ESCAPE = /\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g;

/** Tests whether a text contains `wanted` in any letter case, as it stands or with JSON's escapes resolved. */
export function searchFor(wanted: string): (text: string) => boolean {
  const lower = wanted.toLowerCase();
  const has = (text: string): boolean => text.toLowerCase().includes(lower);
  return (text) =>
    has(text) || (text.includes("\\") && has(text.replace(ESCAPE, (it) => JSON.parse(`"${it}"`))));
}
