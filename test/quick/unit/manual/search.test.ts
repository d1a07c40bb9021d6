// The manual's search goes by whole words, stems and synonyms, and takes any text.

import { expect, test } from "bun:test";
import { search } from "../../../../src/server/manual/search.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";

const linksOf = (query: string) => search(query).map(({ link }) => link);

test("the middle of a word finds nothing, and another form finds the same", () => {
  expect(linksOf("artitio")).toEqual([]);
  expect(linksOf("transliterate")).toEqual([]);
  expect(linksOf("restoring backups")).toEqual(linksOf("restore backup"));
});

test.each([
  ["kube", "kubernetes"],
  ["retenti", "retention"],
  ["monitori", "monitoring"],
  ["rotati", "rotate"],
  ["RF_IDEMPOTEN", "configuration#rf_idempotency"],
  ["performance", "start/comparison"],
  ["OOM", "memory#out-of-memory"],
  ["Where is the DLQ?", "dead-letter"],
  ["RF_KV_BYTES", "configuration#rf_kv_bytes"],
])("%s leads to %s", (query, link) => {
  expect(linksOf(query).slice(0, 3).join()).toContain(link);
});

test("no text is read as the syntax of a query", () => {
  const pieces = [..."\"'*()^:-+{}_. \0é\ud800", "NEAR", " OR ", " NOT ", "heading", "²"];
  for (const seed of seeds(runs(400))) {
    const prng = new Prng(seed);
    const noise = Array.from({ length: 8 }, () => pieces[prng.below(pieces.length)]).join("");
    expect(linksOf(`backup ${noise}`).length, noise).toBeGreaterThan(0);
  }
});
