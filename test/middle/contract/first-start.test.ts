// The startup output of a node: human-readable on a terminal, machine-readable otherwise.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program } from "../../support/process/node.ts";

/** Runs a node on a terminal until it exits, or until its output contains `wanted` and `use` has returned. */
async function onTerminal(
  args: string,
  env: Record<string, string> = {},
  wanted = "\0",
  use: (text: string) => Promise<void> = () => Promise.resolve(),
) {
  const { PATH = "" } = process.env;
  const words = program.map((word) => `'${word}'`).join(" ");
  const child = Bun.spawn(["script", "-qec", `exec ${words} ${args}`, "/dev/null"], {
    env: { PATH, TERM: "xterm", ...env },
    stdin: "ignore",
    stdout: "pipe",
  });
  let text = "";
  const decoder = new TextDecoder();
  for await (const piece of child.stdout) {
    const wasUsed = text.includes(wanted);
    text += decoder.decode(piece, { stream: true });
    if (wasUsed || !text.includes(wanted)) continue;
    await use(text);
    child.kill("SIGTERM");
  }
  return text.replaceAll("\r", "");
}

test.if(hasTools("script", "curl"))(
  "on a terminal, a node prints its URL and example requests that work as pasted",
  async () => {
    const data = join(testDirectory(), "data");
    const replies: unknown[] = [];
    const text = await onTerminal(
      `--port 0 --data ${data}`,
      {},
      "consume/hello/me",
      async (seen) => {
        for (const line of seen.replaceAll("\r", "").split("\n"))
          if (line.startsWith("  curl "))
            replies.push(await Bun.$`sh -c ${line.replace("curl", "curl -sS")}`.json());
      },
    );

    expect(text).toMatch(/^Ayder \S+, ready in \d+ ms\n/);
    expect(text).toContain(`Data      ${data}\n`);
    expect(text).toMatch(/Address +http:\/\/127\.0\.0\.1:\d+\n/);
    expect(text).not.toContain('{"time"');
    expect(replies).toMatchObject([
      { ok: true, created: true },
      { messages: [{ value: "Hello!" }], count: 1 },
    ]);
  },
);

test.if(hasTools("script"))(
  "on a terminal, errors are plain text unless the log format is JSON",
  async () => {
    const wrong = await onTerminal("--prot 1109");
    expect(wrong).toMatch(/^--prot: must be a flag: .*the nearest is --port\n/);
    expect(wrong.split("\n")).toHaveLength(3);
    const json = await onTerminal("--prot 1109", { RF_LOG_FORMAT: "json" });
    expect(JSON.parse(json.split("\n")[0] ?? "")).toMatchObject({ event: "invalid_configuration" });
  },
);
