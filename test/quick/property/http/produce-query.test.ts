// Compares the fast parser of a produce request's query string with validation by the route's schema.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  ProduceQuery,
  readProduceQuery,
} from "../../../../src/server/http/routes/produce-query.ts";
import { checkQuery } from "../../../../src/server/http/schemas/check.ts";
import { ProduceQuerySchema } from "../../../../src/server/http/schemas/requests.ts";
import { runs } from "../../../support/seeded.ts";

const names = fc.constantFrom(
  "partition",
  "key",
  "idempotency_key",
  "timeout_ms",
  "timing",
  "expected_offset",
  "ack",
  "existing",
  "close",
  "unknown",
  "part%69tion",
  "keys",
  "",
);

const values = fc.oneof(
  fc.integer({ min: -5, max: 200_000 }).map(String),
  fc.constantFrom(
    "",
    "0",
    "1",
    "00",
    "1.5",
    "1e3",
    "-0",
    "+1",
    "%31",
    "%ZZ",
    "%",
    "9007199254740991",
    "9007199254740992",
    "123456789012345",
    "1234567890123456",
  ),
  fc.constantFrom("leader", "majority", "all", "none"),
  fc.string({ unit: "binary", maxLength: 20 }).map(encodeURIComponent),
  fc.stringMatching(/^[a-z%+0-9]{0,12}$/),
  fc.integer({ min: 250, max: 260 }).map((length) => "k".repeat(length)),
);

const pairs = fc.array(
  fc.oneof(
    fc.tuple(names, values).map(([name, value]) => `${name}=${value}`),
    names,
    fc.constant("&"),
  ),
  { maxLength: 5 },
);

test("the fast parser and the schema return the same for every query", () => {
  fc.assert(
    fc.property(pairs, fc.boolean(), (query, hasQuery) => {
      const url = `http://localhost:1109/broker/topics/a/produce${hasQuery ? `?${query.join("&")}` : ""}`;
      const lean = new ProduceQuery();

      const refusal = readProduceQuery(url, lean);
      const checked = checkQuery(ProduceQuerySchema, url);

      const isKnown = (pair: string): boolean =>
        /^&?$/.test(pair) || Object.hasOwn(ProduceQuerySchema.entries, pair.split("=")[0] ?? "");
      expect(refusal === undefined).toBe(checked.ok && (!hasQuery || query.every(isKnown)));
      if (!checked.ok || refusal !== undefined) return;
      const said = checked.value;
      expect({ ...lean, warnings: undefined }).toEqual({
        isExisting: said.existing ?? false,
        closes: said.close ?? false,
        warnings: undefined,
        partition: said.partition ?? -1,
        key: said.key,
        idempotencyKey: said.idempotency_key,
        expectedOffset: said.expected_offset ?? -1,
        ack: said.ack ?? "configured",
        timeoutMs: said.timeout_ms ?? -1,
        hasTiming: said.timing ?? false,
        delayMs: said.delay_ms ?? -1,
        notBeforeMs: said.not_before_ms ?? -1,
        headers: undefined,
        traits: undefined,
        isBase64: false,
      });
    }),
    { numRuns: runs(5000) },
  );
});
