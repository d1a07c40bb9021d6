// Turns what a reader has typed into terms of FTS5. None of it is read as syntax.

const TERMS_MAX = 8;
const PHRASE_WORDS_MAX = 12;
/** The index has only stems, such as "retent", which a longer prefix would miss. */
const BEYOND_PREFIX = /(?<=^[a-z]{6})[a-z]+$/;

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

/** One term for the start of each word that tells something. */
export const prefixesOf = (query: string): string[] =>
  tellingWordsOf(query).map((word) => `"${word.replace(BEYOND_PREFIX, "")}"*`);

/** One term for each word that tells something, with its synonyms. */
export function termsOf(query: string): string[] {
  return tellingWordsOf(query).map((word) => {
    const group = SYNONYMS.find(
      (same) => same.includes(word) || same.includes(word.replace(/s$/, "")),
    );
    return (group ?? [word]).map((one) => `"${one}"`).join(" OR ");
  });
}

/** The term for all the words in a row. */
export const phraseOf = (query: string): string =>
  `"${wordsOf(query).slice(0, PHRASE_WORDS_MAX).join(" ")}"`;
