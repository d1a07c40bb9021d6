// Turns what a reader has typed into terms of FTS5. None of it is read as syntax.

const TERMS_MAX = 8;
const PHRASE_WORDS_MAX = 12;
const COMPLETIONS_MAX = 16;

const STOP_WORDS = new Set(
  `a about after an and are as at ayder be by can do does for from get happen happens how i if in into is it many me much my need of on
   or our s should t that the there this to use we what when where which why will with without you`.split(
    /\s+/,
  ),
);

/** Each word of a group also finds the others. */
const SYNONYMS: readonly (readonly string[])[] = [
  ["message", "record"],
  ["max", "maximum", "largest"],
  ["dlq", "dead letter"],
  ["oom", "oomkilled", "out of memory"],
  ["ram", "memory"],
  ["permission", "acl", "rbac", "authorization", "rights"],
  ["auth", "authentication", "login"],
  ["sso", "oidc", "oauth", "jwt"],
  ["ssl", "https", "tls"],
  ["cert", "certificate"],
  ["gdpr", "erasure"],
  ["k8s", "kubernetes"],
  ["s3", "bucket"],
  ["ttl", "expire"],
  ["dedupe", "deduplicate", "deduplication", "duplicate", "idempotent"],
  ["delete", "remove"],
  ["config", "configuration"],
  ["postgres", "postgresql"],
  ["kv", "key value"],
  ["az", "availability zone"],
  ["rollback", "downgrade"],
  ["backup", "back up"],
  ["kept", "retain", "retention"],
  ["later", "delay"],
  ["healthcheck", "health check"],
  ["performance", "benchmark"],
];

/** A name like `RF_KV_BYTES` or `max.message.bytes` stays one word, whose parts FTS5 finds only in a row. */
const wordsOf = (query: string): string[] =>
  query.toLowerCase().match(/[\p{L}\p{N}]+(?:[_.-][\p{L}\p{N}]+){0,7}/gu) ?? [];

function tellingWordsOf(query: string): string[] {
  const words = [...new Set(wordsOf(query.replace(/\b(back|roll) (up|back)\b/gi, "$1$2")))];
  const telling = words.filter((word) => !STOP_WORDS.has(word));
  return (telling.length > 0 ? telling : words).slice(0, TERMS_MAX);
}

const anyOf = (words: readonly string[]): string => words.map((word) => `"${word}"`).join(" OR ");

/** The different words of a text, the shortest first. */
export const vocabularyOf = (text: string): string[] =>
  [...new Set(wordsOf(text))].sort((one, other) => one.length - other.length);

/** One term for each word that tells something, with the words that it begins. A prefix of FTS5 would see only their stems. */
export const completionsOf = (query: string, vocabulary: readonly string[]): string[] =>
  tellingWordsOf(query).map((start) => {
    const words = vocabulary.filter((word) => word.startsWith(start));
    return anyOf([start, ...words.slice(0, COMPLETIONS_MAX)]);
  });

/** One term for each word that tells something, with its synonyms. */
export function termsOf(query: string): string[] {
  return tellingWordsOf(query).map((word) => {
    const group = SYNONYMS.find(
      (same) => same.includes(word) || same.includes(word.replace(/s$/, "")),
    );
    return anyOf(group ?? [word]);
  });
}

/** The term for all the words in a row. */
export const phraseOf = (query: string): string =>
  `"${wordsOf(query).slice(0, PHRASE_WORDS_MAX).join(" ")}"`;
