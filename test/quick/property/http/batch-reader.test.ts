// Compares the reader of batches with `JSON.parse`.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { JsonScanner } from "../../../../src/base/lib/json/json-scanner.ts";
import { DELAY_HEADER } from "../../../../src/base/model/queue.ts";
import { encodeHeaders, traitsOf } from "../../../../src/base/model/record.ts";
import { readBatch } from "../../../../src/server/http/body/batch-reader.ts";
import { runs } from "../../../support/seeded.ts";

function readWhole(body: Uint8Array) {
  const steps = readBatch(body);
  for (;;) {
    const { value } = steps.next();
    if (value !== undefined) return value;
  }
}

const options = { numRuns: runs(1000) };

const unit = fc.oneof(
  fc.string({ unit: "binary", minLength: 1, maxLength: 1 }),
  fc.constantFrom("a", '"', "\\", "\n", "\0", "\ud83d", "\ude00", "x".repeat(130)),
);
const text = fc.string({ unit, maxLength: 5 });
const optional = <T>(some: fc.Arbitrary<T>) => fc.option(some, { nil: undefined });
const record = fc.record({
  headers: optional(fc.dictionary(text, text, { maxKeys: 2 })),
  value: fc.oneof(text, fc.jsonValue({ maxDepth: 3 })),
  key: optional(text),
  partition: optional(fc.integer({ min: -1, max: 300 })),
  delay_ms: optional(fc.nat(1000)),
  idempotency_key: optional(fc.string({ minLength: 1 })),
});

const asAscii = (json: string): string =>
  json.replace(/[^\0-\x7f]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);

test("a batch is read as JSON.parse reads it, in any spelling", () => {
  const spelling = fc.tuple(fc.constantFrom("", " ", "\r\n\t"), fc.boolean());
  fc.assert(
    fc.property(fc.array(record, { maxLength: 4 }), spelling, (records, [space, isAscii]) => {
      const spell = (json: string): string => (isAscii ? asAscii(json) : json);
      const read = readWhole(encodeText(spell(JSON.stringify({ records }, null, space))));
      const expected = records.map(({ value, key, headers, partition = -1, ...more }) => {
        const pairs = Object.entries(headers ?? {});
        if (more.delay_ms !== undefined) pairs.unshift([DELAY_HEADER, `${more.delay_ms}`]);
        return {
          partition,
          key: key === undefined ? undefined : encodeText(key),
          headers: pairs.length === 0 ? undefined : encodeHeaders(pairs),
          value: encodeText(
            value === null ? "" : typeof value === "string" ? value : spell(JSON.stringify(value)),
          ),
          traits: traitsOf(value === null, false, -1),
          idempotencyKey: more.idempotency_key ? encodeText(more.idempotency_key) : undefined,
        };
      });
      expect(read.ok && read.value.records).toEqual(expected);
    }),
    options,
  );
});

const PIECES = [...'{}[]",:\\ \n\f01-+.eEu', "", "true", "nul", "\\u00", "é"];
/** JSON with a few characters replaced, which is valid about as often as not. */
const damaged = (json: fc.Arbitrary<string>) =>
  fc
    .tuple(
      json,
      fc.array(fc.tuple(fc.nat(), fc.nat(1), fc.constantFrom(...PIECES)), { maxLength: 2 }),
    )
    .map(([whole, edits]) =>
      edits.reduce((now, [place, cut, piece]) => {
        const at = place % (now.length + 1);
        return (now.slice(0, at) + piece + now.slice(at + cut)).toWellFormed();
      }, whole),
    );

function attempt(parse: () => unknown): unknown {
  try {
    return { value: parse() };
  } catch (error) {
    return (error as Error).name;
  }
}

test("the scanner accepts exactly what JSON.parse accepts, and keeps its meaning", () => {
  fc.assert(
    fc.property(damaged(fc.json({ maxDepth: 2 })), (json) => {
      const scanner = new JsonScanner(encodeText(json));
      const scanned = attempt(() => {
        scanner.value();
        scanner.end();
      });
      const parsed = attempt(() => JSON.parse(json));
      expect(scanned === "SyntaxError").toBe(parsed === "SyntaxError");
      const copy = Buffer.from(scanner.out.subarray(0, scanner.length)).toString();
      if (parsed !== "SyntaxError") expect({ value: JSON.parse(copy) }).toEqual(parsed as never);
    }),
    { ...options, numRuns: runs(5000) },
  );
});

test("damage within the records refuses the body exactly if it is no JSON", () => {
  const list = fc.array(record, { maxLength: 2 }).map((some) => JSON.stringify(some).slice(1, -1));
  fc.assert(
    fc.property(damaged(list), (records) => {
      const body = `{"records":[${records}]}`;
      const isJson = attempt(() => JSON.parse(body)) !== "SyntaxError";
      const read = readWhole(encodeText(body));
      // Damage can turn a name into an unknown one.
      if (!read.ok && read.error.message?.includes("is not known")) return;
      expect(read.ok && read.value.records.length).toBe(isJson && JSON.parse(body).records.length);
    }),
    options,
  );
});

test("deep nesting is refused without exhausting the stack", () => {
  const read = readWhole(encodeText(`{"records":[{"value":${"[".repeat(1e6)}`));
  expect(read).toMatchObject({ ok: false, error: { code: "invalid_json" } });
});
