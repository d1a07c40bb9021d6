// Spells the names of fields for SQL statements.

/** The keywords that SQLite never takes for a name. */
const KEYWORDS = new Set(
  "add all alter and as autoincrement between case check collate commit constraint create default deferrable delete distinct drop else escape except exists foreign from group having in index insert intersect into is isnull join limit not nothing notnull null on or order primary references returning select set table then to transaction union unique update using values when where".split(
    " ",
  ),
);

/** Whether a word needs quotes to be a name. */
export const isSqlKeyword = (word: string): boolean => KEYWORDS.has(word.toLowerCase());

/** A name as SQL, whatever its characters. */
export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** A field as a statement must spell it, with quotes only if it needs them. */
export const written = (name: string): string =>
  /^[\p{L}_][\p{L}\w]*(?:\.[\p{L}_][\p{L}\w]*)*$/u.test(name) &&
  !isSqlKeyword(name.split(".")[0] ?? "")
    ? name
    : quoted(name);
