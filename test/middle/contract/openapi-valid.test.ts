// The OpenAPI document is valid OpenAPI 3.0, by the judgement of an independent validator.

import { expect, test } from "bun:test";
import { createConfig, lintFromString } from "@redocly/openapi-core";
import { startHttpNode } from "../../support/sim/http-node.ts";

/** Redocly's rules that restate the specification. Its other rules are about style. */
const RULES = [
  "struct",
  "no-unresolved-refs",
  "no-identical-paths",
  "no-enum-type-mismatch",
  "no-invalid-media-type-examples",
  "no-invalid-parameter-examples",
  "no-invalid-schema-examples",
  "operation-operationId-unique",
  "operation-parameters-unique",
  "path-parameters-defined",
  "spec-components-invalid-map-name",
  "spec-strict-refs",
];

async function problemsOf(source: string): Promise<readonly string[]> {
  const config = await createConfig({
    rules: Object.fromEntries(RULES.map((rule) => [rule, "error" as const])),
  });
  const problems = await lintFromString({ source, config });
  return problems.map(({ message, location }) => `${location[0]?.pointer}: ${message}`);
}

test("the OpenAPI document is valid", async () => {
  await using server = await startHttpNode();
  const source = await (await fetch(`${server.url}/openapi.json`)).text();

  expect(await problemsOf(source)).toEqual([]);
});

test.each([
  ["contentEncoding", { type: "string", contentEncoding: "base64" }],
  ["nullable", { anyOf: [{ type: "string" }], nullable: true }],
])(
  "the validator refuses what only later dialects of JSON Schema allow: %s",
  async (word, schema) => {
    const info = { title: "t", version: "1" };
    const document = { openapi: "3.0.3", info, paths: {}, components: { schemas: { schema } } };

    expect(await problemsOf(JSON.stringify(document))).toEqual([expect.stringContaining(word)]);
  },
);
