// Every JavaScript and TypeScript block of the manual passes `tsc --strict`, against the declarations that the package ships.
// JavaScript is checked as TypeScript too, since readers paste it there, unless its types are in JSDoc.

import { expect, test } from "bun:test";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { buildClient } from "../../../packaging/client.ts";
import { buildTesting } from "../../../packaging/testing.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { blocksOf } from "../../support/process/samples.ts";

const ROOT = join(import.meta.dir, "../../..");

/** Stand-ins for the types of packages that the project does not install. */
const FOREIGN = `
declare module "vitest";
declare module "@nestjs/core";
declare module "@nestjs/common" { export type INestApplicationContext = any; }
declare module "*.module.js";
declare module "*.service.js";
declare const jest: { setTimeout(ms: number): void };
declare function test(name: string, run: () => unknown): void;
declare function beforeAll(run: () => unknown): void;
declare function afterAll(run: () => unknown): void;
declare function expect(value: unknown): any;
declare module "@sentry/node" {
  function init(options: { dsn?: string }): void;
  function withIsolationScope<T>(run: (scope: { setTags(tags: object): void }) => T): T;
  function captureException(error: unknown): string;
  function flush(ms: number): Promise<boolean>;
}
declare module "winston" {
  class Http {
    constructor(options: object);
    on(event: "warn", listener: (error: Error) => void): this;
  }
  const winston: { transports: { Http: typeof Http }; createLogger(options: object): unknown };
  export default winston;
}
declare module "pg" {
  import { EventEmitter } from "node:events";
  interface PoolClient extends EventEmitter {
    query(text: string, values?: unknown[]): Promise<{ rows: any[] }>;
    release(error?: Error | boolean): void;
  }
  class Pool extends EventEmitter {
    constructor(options: { connectionString?: string });
    readonly totalCount: number;
    query: PoolClient["query"];
    connect(): Promise<PoolClient>;
  }
}`;

/** Puts what the text of a page supplies around its blocks. Those of `streams.md` are lines of its examples' functions. */
const GIVEN: Readonly<Record<string, (body: string) => string>> = {
  "reference/http.md": (body) => `const token = "";\n${body}`,
  "guides/streams.md": (body) => `
    import { streamText } from "ai";
    import { Ayder } from "ayder/client";
    const [ayder, words] = [new Ayder(), () => new TransformStream()];
    const [topic, model, prompt, key, account, AYDER_PUBLIC_URL] = "abcdef";
    const [entry, cents, balance] = [await ayder.keys.get(key), 0, 0];
    async function example() { ${body} }`,
};

/** Splits a page into programs. A block continues the one before it, unless it imports Ayder itself. */
function programsOf(page: string): { body: string; isTyped: boolean }[] {
  const programs: ReturnType<typeof programsOf> = [];
  for (const { kind, body } of blocksOf(page)) {
    if (!/^([cm]?[jt]s|javascript|typescript)$/.test(kind)) continue;
    const last = programs.at(-1);
    if (last === undefined || /(from |require\()"(\.\/)?ayder/.test(body))
      programs.push({ body, isTyped: !kind.includes("j") });
    else last.body += body;
  }
  return programs;
}

test("all JavaScript and TypeScript of the manual passes the strict type checker", async () => {
  const app = testDirectory();
  const modules = join(app, "node_modules");
  await buildClient(join(modules, "ayder/dist/client"));
  await buildTesting(join(modules, "ayder/dist/testing"));
  cpSync(join(ROOT, "package.json"), join(modules, "ayder/package.json"));
  symlinkSync(join(modules, "ayder/dist/client"), join(modules, "ayder-client"));
  for (const name of ["@types", "ai", "openapi-fetch"])
    symlinkSync(join(ROOT, "node_modules", name), join(modules, name));
  // generated-client.test.ts checks that block against the generated types.
  await Bun.write(join(app, "ayder.d.ts"), "export interface paths {}");
  await Bun.write(join(app, "foreign.d.ts"), FOREIGN);
  cpSync(join(ROOT, "docs/examples/clients/client.mjs"), join(app, "client.mjs"));
  const files = ["client.mjs"];
  for (const page of new Bun.Glob("**/*.md").scanSync(join(ROOT, "docs"))) {
    const programs = programsOf(await Bun.file(join(ROOT, "docs", page)).text());
    for (const [i, { body, isTyped }] of programs.entries()) {
      const languages = body.includes("/** @") ? ["js"] : ["js", "ts"];
      for (const language of isTyped ? ["ts"] : languages) {
        const form = body.includes("require(") ? "c" : "m";
        const file = `${page.replace("/", "-")}-${i}-${language}.${form}${language}`;
        await Bun.write(join(app, file), GIVEN[page]?.(body) ?? body);
        files.push(file);
      }
    }
  }

  const checked =
    await $`${join(ROOT, "node_modules/.bin/tsc")} --ignoreConfig --noEmit --strict --allowJs --checkJs --skipLibCheck --types node --module nodenext --target esnext foreign.d.ts ${files}`
      .cwd(app)
      .nothrow()
      .quiet();

  expect(files).toContain("guides-webhooks.md-0-ts.mts");
  expect([`${checked.stdout}`, checked.exitCode]).toEqual(["", 0]);
}, 120_000);
