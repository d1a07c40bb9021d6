// Spells the names of fields for SQL statements.

/** The keywords that DuckDB never takes for a name. */
const KEYWORDS = new Set(
  "all analyse analyze and anti any array as asc asof asymmetric at authorization binary both by case cast check collate collation column columns concurrently constraint create cross default deferrable desc describe distinct do else end except false fetch for foreign freeze from full generated glob group having ilike in initially inner intersect into is isnull join lambda lateral leading left like limit map natural not notnull null offset on only or order outer overlaps pivot pivot_longer pivot_wider placing positional primary qualify references returning right select semi show similar some struct summarize symmetric table tablesample then to trailing true try_cast tuple union unique unpack unpivot using variadic verbose when where window with".split(
    " ",
  ),
);

/** A name as SQL, whatever its characters. */
export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** A name as a statement must spell it, with quotes only if it needs them. */
export const written = (name: string): string =>
  /^[\p{L}_][\p{L}\w]*$/u.test(name) && !KEYWORDS.has(name.toLowerCase()) ? name : quoted(name);
