// What users type or store stays text: in arguments, on a terminal and in the commands that `--curl` prints.

import { expect, test } from "bun:test";
import { groups } from "../../../../src/tools/cli/commands/groups.ts";
import { keys } from "../../../../src/tools/cli/commands/keys.ts";
import { runPlan } from "../../../../src/tools/cli/commands/plan.ts";
import { consume } from "../../../../src/tools/cli/commands/records.ts";
import { Connection } from "../../../../src/tools/cli/connection.ts";
import { shellWord } from "../../../../src/tools/cli/escape.ts";
import { type Given, parseArguments, parseCommand } from "../../../../src/tools/cli/parse.ts";
import type { CommandName } from "../../../../src/tools/cli/table.ts";
import {
  escapingOutput,
  type Output,
  styleOf,
  tableOf,
} from "../../../../src/tools/cli/terminal.ts";
import { hasTools } from "../../../support/available.ts";

const NASTY = "a\x1b[31m\r\n\x7f\u009b\u202e'\\é";
const SHOWN = "a\\u001b[31m\\r\\n\\u007f\\u009b\\u202e'\\é";

function given<Name extends CommandName>(name: Name, ...argv: string[]): Given<Name> {
  const read = parseArguments(name, argv);
  if (!read.ok) throw new Error(read.error);
  return read.value;
}

function voiceOf(isTerminal: boolean): Output & { readonly lines: string[] } {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  return {
    lines,
    print,
    complain: print,
    progress: print,
    style: styleOf(isTerminal, {}),
    isTerminal,
  };
}

test("a terminal gets the colours of the style and no control character of the text", () => {
  const [terminal, pipe] = [voiceOf(true), voiceOf(false)];
  for (const output of [terminal, pipe].map(escapingOutput)) output.print(output.style.bold(NASTY));
  expect(terminal.lines).toEqual([`\x1b[1m${SHOWN}\x1b[0m`]);
  expect(pipe.lines).toEqual([NASTY]);
});

test("consume escapes records on a terminal in every form, and JSON keeps its meaning", async () => {
  const message = {
    partition: 0,
    offset: 0,
    timestamp_ms: 0,
    key: NASTY,
    value: NASTY,
    value_b64: Buffer.from(NASTY).toBase64(),
  };
  using node = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch: () => Response.json({ messages: [message] }),
  });
  const output = voiceOf(true);
  for (const form of ["--raw=no", "--raw", "--json=Yes"]) {
    const command = given("consume", "t", "--url", node.url.href, form);
    await runPlan(consume(command), command, output);
  }
  const [line, raw, json = ""] = output.lines;
  expect(line).toEndWith(`${SHOWN}\x1b[0m  ${SHOWN}`);
  expect(raw).toBe(SHOWN);
  expect(json).not.toMatch(/[\p{Cc}\u202e]/u);
  expect(JSON.parse(json)).toEqual(message);
});

test("a table aligns escaped cells, and may have any number of rows", () => {
  const plain = styleOf(false, {});
  expect(tableOf(["A", "B"], [["\n", "x"]], plain)).toEqual(["A   B", "\\n  x"]);
  expect(tableOf(["A"], new Array(700_000).fill([1]), plain)).toHaveLength(700_001);
}, 60_000);

test.if(hasTools("bash"))("a shell reads a quoted word as the text", () => {
  for (const isTerminal of [true, false])
    expect(
      Bun.spawnSync(["bash", "-c", `printf %s ${shellWord(NASTY, isTerminal)}`]).stdout.toString(),
    ).toBe(NASTY);
  expect(shellWord(NASTY, true)).not.toMatch(/[\p{Cc}\u202e]/u);
});

test.each(["@ann", "stdin", "@-"])("--curl sends the value %s as text", async (value) => {
  const command = given("kv", "PUT", "n", "k", value, "--curl", "--url", "http://[::1]:1/ayder/");
  const output = voiceOf(false);
  await runPlan(keys(command), command, output);
  expect(output.lines[0]).toContain("--globoff 'http://[::1]:1/ayder/kv/n/k'");
  expect(output.lines[0]).toEndWith(`--data-raw '${value}'`);
});

test("a client keeps the path of the node's address in every request", async () => {
  using node = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch: ({ url }) => Response.json({ path: new URL(url).pathname }),
  });
  const client = new Connection({
    urls: [new URL("/ayder", node.url)],
    token: "dev",
    ca: undefined,
  });
  for (const path of ["/a/b", "/c"])
    expect(await client.asking("ask")(`${path}?x=1`)).toEqual({ path: `/ayder${path}` });
});

test("words after -- and comments of SQL are not options", () => {
  expect(parseCommand(["queue", "work", "t", "q", "--", "ls", "-h"])).toMatchObject({
    value: { isHelp: false },
  });
  for (const statement of ["-- a=b\nselect 1", "--report\nselect 1 = 1"])
    expect(given("sql", statement, "--json")).toMatchObject({
      words: [statement],
      values: { json: true },
    });
});

const resetTo = (to: string) =>
  groups(given("groups", "reset", "t", "g", `--to=${to}`)).request.body;

test.each([
  ["Earliest", "earliest"],
  ["7", { offset: 7 }],
  ["2025-06-01 12:00", { time_ms: Date.UTC(2025, 5, 1, 12) }],
  ["2025-06-01T12:00+02", { time_ms: Date.UTC(2025, 5, 1, 10) }],
  ["Thu May  1 10:00:00 UTC 2025", { time_ms: Date.UTC(2025, 4, 1, 10) }],
  ["Thu May  1 10:00:00 PM +03 2025", { time_ms: Date.UTC(2025, 4, 1, 19) }],
  ["May 1, 2025", { time_ms: Date.UTC(2025, 4, 1) }],
  ["2025/05/01 10:00", { time_ms: Date.UTC(2025, 4, 1, 10) }],
])("a group is reset to %s", (text, to) => {
  expect(resetTo(text)).toMatchObject({ to });
});

test.each([
  "01/06/2025",
  "03.04.2025",
  "2025-04-31",
  "offset 2007",
  "May 1",
  "May 1 10:00 IST 2025",
])("a reset to %s is refused", (text) => {
  expect(() => resetTo(text)).toThrow("year first");
});

test.each([
  ["ns", "."],
  ["ns", ".."],
  [".", "k"],
])("kv get %s %s is refused, because its URL would lead to a list", (namespace, key) => {
  expect(() => keys(given("kv", "get", namespace, key))).toThrow("cannot be . or ..");
});
