// `produce-ndjson` reads files as people save them, and warns about what is probably a mistake.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import fc from "fast-check";
import { asJsonLines } from "../../../../src/base/lib/json/saved-json.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { runs } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const LINES = ['{"id":12345678901234567890,"name":"Zoë }{"}', '{"id":2.50,"tags":[]}'];
const CLEAN = `${LINES.join("\n")}\n`;
const PRETTY = [
  '{\n  "id": 12345678901234567890,\n  "name": "Zoë }{"\n}',
  '{\n  "id": 2.50,\n  "tags": []\n}',
];
const utf16 = (text: string) => Buffer.from(text, "utf16le");

let server: Awaited<ReturnType<typeof startHttpNode>>;
let client: ContractClient;
let topics = 0;
beforeAll(async () => {
  server = await startHttpNode();
  client = await ContractClient.connect(server.url);
});
afterAll(() => server[Symbol.asyncDispose]());

async function stored(body: string | Uint8Array, headers = {}) {
  const topic = `t${topics++}`;
  const { json } = await client.post(`/broker/topics/${topic}/produce-ndjson?partition=0`, body, {
    headers,
  });
  const { messages = [] } = (await client.get(`/broker/consume/${topic}/g/0`)).json;
  const values = messages.map(({ value }: { value: string }) => value);
  return { values, said: json.warnings?.join() ?? json.message };
}

test.each<[string, string | Uint8Array]>([
  ["a byte order mark", `\ufeff${CLEAN}`],
  ["two files with a mark each", `\ufeff${LINES.join("\r\n\ufeff")}`],
  ["UTF-16 from PowerShell", utf16(`\ufeff${LINES.join("\r\n")}\r\n`)],
  ["UTF-16 big-endian", utf16(`\ufeff${CLEAN}`).swap16()],
  ["CR between lines", `${LINES.join("\r")}\r`],
  ["lines of spaces and Ctrl-Z", ` \n${LINES.join("\n \t\r\n")}\r\n\x1a`],
  ["gzip", Bun.gzipSync(CLEAN)],
  ["zstd of UTF-16", Bun.zstdCompressSync(utf16(`\ufeff${CLEAN}`))],
  ["curl -d", LINES.join("")],
  ["commas after the lines", `${LINES.join(",\n")},\n`],
  ["jq", PRETTY.join("\n")],
  ["a pretty array with CRLF", `[\n${PRETTY.join(",\n")}\n]\n`.replaceAll("\n", "\r\n")],
  ["an array with an item per line", `[${LINES.join(",\n")}]`],
])("%s reads as the clean file", async (_, body) => {
  expect(await stored(body)).toEqual({ values: LINES, said: undefined });
});

test.each([
  ["[INFO] up", "  at main"],
  ["[1] [2]", "[3]"],
  ["[1,2]", "[3,4]"],
  ["{}", '{"a": 1}'],
  ["{name} was here", "{so} {am I}"],
  ["hello, world", "good, night"],
  ["10%\r100%", "done"],
])("the lines %j and %j stay as they are", async (...lines) => {
  expect(await stored(lines.join("\n"))).toEqual({ values: lines, said: undefined });
});

test.each<[string | Uint8Array, number, RegExp]>([
  [`[${LINES.join(",")}]\n`, 1, /one JSON array.*ayder import/],
  ["id, name, city\n1, Zoë, Rome\n", 2, /CSV/],
  [`// export\n${CLEAN}`, 3, /first line is not JSON/],
  ['// export\n[\n  {"a": 1},\n  {"a": 2}\n]\n', 5, /pretty-printed JSON from line 2/],
  ['Here:\r\n```json\r\n[{\r\n\t"a": 1\r\n}]\r\n```', 6, /pretty-printed JSON from line 3/],
  ["```\n[\n  1,\n  2\n]\n```\n", 6, /pretty-printed JSON from line 2/],
  ["id;name\r\n1;Zoë\r\n", 2, /CSV.*ayder import/],
  ['Sales\n\nid,"full name"\n1,Zoë\n', 3, /CSV/],
  [Buffer.from('{"a":1}\n{"name":"Zoë"}\n', "latin1"), 2, /not UTF-8/],
  [utf16(`\ufeff${CLEAN}`).subarray(0, 21), 1, /not UTF-8/],
  ['{\n  "id": 1,\n  "name"\n}\n', 4, /not valid in line 4/],
])("%#: a probable mistake is stored, with a warning", async (body, count, warning) => {
  expect(await stored(body)).toEqual({
    values: expect.objectContaining({ length: count }),
    said: expect.stringMatching(warning),
  });
});

test.each<[string | Uint8Array, object, RegExp]>([
  [
    `--x\r\n\r\n${CLEAN}--x--`,
    { "content-type": "multipart/form-data; boundary=x" },
    /--data-binary/,
  ],
  [Bun.gzipSync(CLEAN).subarray(0, 30), {}, /not valid gzip/],
  [Bun.gzipSync(new Uint8Array(17 << 20)), {}, /the limit is/],
])("%#: a body that cannot be read is refused", async (body, headers, message) => {
  expect(await stored(body, headers)).toEqual({ values: [], said: expect.stringMatching(message) });
});

test("neither a guess nor a charset converts the bytes of a record", async () => {
  const headers = { "content-type": "text/plain; charset=utf-16le" };
  expect(await stored(utf16("name"), headers)).toEqual({
    values: ["n\0a\0m\0e\0"],
    said: undefined,
  });
});

test("pretty-printed JSON keeps leading zeros and unknown escapes", async () => {
  const { values } = await stored('{\n  "zip": 01234,\n  "path": "C:\\dir"\n}\n');
  expect(values).toEqual(['{"zip":01234,"path":"C:\\dir"}']);
});

describe("the lines of pretty-printed JSON", () => {
  test("are its compact values", () => {
    const object = fc.dictionary(fc.string(), fc.jsonValue(), { minKeys: 1 });
    fc.assert(
      fc.property(
        fc.array(object, { minLength: 1 }),
        fc.constantFrom(" ", "\t"),
        (values, indent) => {
          const compact = values.map((value) => JSON.stringify(value)).join("\n");
          const each = values.map((value) => JSON.stringify(value, undefined, indent));
          for (const pretty of [
            each.join("\n"),
            each.join(""),
            JSON.stringify(values, undefined, indent),
          ]) {
            const lines = asJsonLines(Buffer.from(pretty));
            expect(lines.ok && lines.lines.toString().trimEnd()).toBe(compact);
          }
        },
      ),
    );
  });

  test("exist only if each is JSON", () => {
    const token = fc.constantFrom(..."{}[],:\n", '"a"', '"', "1", "-", "null", '{"a":', "[1,");
    fc.assert(
      fc.property(fc.array(token, { maxLength: 8 }), (tokens) => {
        const lines = asJsonLines(Buffer.from(tokens.join("")));
        for (const line of lines.ok ? lines.lines.toString().split("\n") : [])
          if (line !== "") expect(() => JSON.parse(line)).not.toThrow();
      }),
      { numRuns: runs(5000) },
    );
  });
});
