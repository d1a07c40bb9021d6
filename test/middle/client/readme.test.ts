// The README's program runs as printed in a new clone, in which only `npm start` has run.

import { expect, test } from "bun:test";
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { blocksOf } from "../../support/process/samples.ts";

const ROOT = join(import.meta.dir, "../../..");
const NOT_CLONED = [".git", "data", "dist", "node_modules", "test"];

/** Reads a stream until its text matches. */
async function readUntil(stream: ReadableStream<Uint8Array>, pattern: RegExp): Promise<string> {
  let text = "";
  for await (const bytes of stream.values({ preventCancel: true })) {
    text += Buffer.from(bytes).toString();
    const [found] = pattern.exec(text) ?? [];
    if (found !== undefined) return found;
  }
  throw new Error(`The output ended without ${pattern}: ${text}`);
}

test.if(hasTools("node"))(
  "the README's program imports ayder/client after npm start",
  async () => {
    const clone = mkdtempSync(join(tmpdir(), "ayder-clone-"));
    await using stack = new AsyncDisposableStack();
    stack.defer(() => rmSync(clone, { recursive: true, force: true }));
    for (const name of readdirSync(ROOT).filter((each) => !NOT_CLONED.includes(each)))
      cpSync(join(ROOT, name), join(clone, name), { recursive: true });
    // The clone shares the installed packages, so it must not install them again.
    symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
    await Bun.write(join(clone, "packaging/setup.sh"), "");
    expect(existsSync(join(clone, "dist"))).toBe(false);

    const start = ["sh", "packaging/start.sh", "--port", "0"];
    const node = stack.use(Bun.spawn(start, { cwd: clone, stderr: "pipe" }));
    const address = await readUntil(node.stderr, /127\.0\.0\.1:[1-9]\d*(?=\D)/);
    const blocks = blocksOf(await Bun.file(join(ROOT, "README.md")).text());
    const program = blocks.find(({ kind }) => kind === "js")?.body ?? "";
    await Bun.write(join(clone, "example.mjs"), program.replace("localhost:1109", address));
    const example = stack.use(Bun.spawn(["node", "example.mjs"], { cwd: clone }));

    expect(await readUntil(example.stdout, /.*\n/)).toBe("{ item: 'pen' }\n");
  },
  300_000,
);
