// A client that is generated from the OpenAPI document, as the documentation says: it compiles with the strictest settings,
// and stores what it was given.

import { expect, mock, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";

const ROOT = join(import.meta.dir, "../../..");

/** The fields of an OpenAPI operation that the test reads. */
interface Operation {
  readonly requestBody?: {
    readonly content: Record<string, { readonly example?: unknown }>;
  };
}

interface Document {
  readonly paths: Record<string, Record<string, Operation>>;
}

/** Generates TypeScript that compiles only if each JSON body in the OpenAPI document has an example that matches its type. */
const typedExamples = ({ paths }: Document): string =>
  Object.entries(paths)
    .flatMap(([path, operations]) =>
      Object.entries(operations).flatMap(([method, { requestBody }]) => {
        const json = requestBody?.content["application/json"];
        const type = `paths["${path}"]["${method}"]["requestBody"]["content"]["application/json"]`;
        return json === undefined ? [] : `${JSON.stringify(json.example)} satisfies ${type},\n`;
      }),
    )
    .join("");

async function typesOf(document: Document): Promise<string> {
  // `openapi-typescript` needs the TypeScript compiler API, which TypeScript 7 does not have.
  mock.module("typescript", () => {
    const compiler = require("typescript5");
    return { default: compiler, ...compiler };
  });
  const { default: generate, astToString } = await import("openapi-typescript");
  return astToString(await generate(JSON.stringify(document)));
}

/** Test code that continues the documentation's example of a generated client: it produces records and consumes them. */
const PROGRAM = `
const path = { topic: "t" };
await client.POST("/broker/topics", { body: { name: "t", partitions: 1 } });
for (const body of [{ price: 3.5 }, "text", new Uint8Array([0, 255, 10])]) {
  const { data } = await client.POST("/broker/topics/{topic}/produce", { params: { path }, body });
  if (data?.ok !== true) throw new Error("Not stored");
}
const read = await client.GET("/broker/consume/{topic}/{group}", {
  params: { path: { topic: "t", group: "g" }, query: { encoding: "b64" } },
});
const values = read.data?.messages.map((message) => message.value_b64);
const missing = await client.GET("/broker/topics/{topic}", { params: { path: { topic: "none" } } });
const code: "topic_not_found" | undefined =
  missing.error?.error === "topic_not_found" ? missing.error.error : undefined;
console.log(JSON.stringify({ values, code }));
`;

test("a generated client compiles strictly, and stores each body byte for byte", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const document = (await (await fetch(`${node.url}/openapi.json`)).json()) as Document;
  const directory = join(ROOT, "dist/generated-client");
  mkdirSync(directory, { recursive: true });
  await Bun.write(join(directory, "ayder.d.ts"), await typesOf(document));
  const page = await Bun.file(join(ROOT, "docs/reference/http.md")).text();
  const [, sample = ""] = /^```ts\n([\s\S]*?)^```$/m.exec(page) ?? [];
  const program = sample.replace("http://localhost:1109", node.url) + PROGRAM;
  await Bun.write(
    join(directory, "client.ts"),
    `${program}\nvoid [\n${typedExamples(document)}];\n`,
  );
  await Bun.write(
    join(directory, "tsconfig.json"),
    JSON.stringify({ extends: "../../tsconfig.json", include: ["*.ts"], exclude: [] }),
  );

  const compiled = Bun.spawnSync([
    join(ROOT, "node_modules/.bin/tsc"),
    "--noEmit",
    "-p",
    directory,
  ]);
  expect(compiled.stdout.toString()).toBe("");
  const ran = Bun.spawnSync([process.execPath, join(directory, "client.ts")]);

  expect(ran.stderr.toString()).toBe("");
  expect(JSON.parse(ran.stdout.toString())).toEqual({
    values: ['{"price":3.5}', "text", new Uint8Array([0, 255, 10])].map((value) =>
      Buffer.from(value).toString("base64"),
    ),
    code: "topic_not_found",
  });
});
