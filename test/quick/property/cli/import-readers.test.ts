// The readers of `ayder import` and `ayder produce` give the same rows wherever their input is cut into pieces.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { compactJson } from "../../../../src/base/lib/json/json.ts";
import { asJsonLines } from "../../../../src/base/lib/json/saved-json.ts";
import { cleanLines } from "../../../../src/server/http/body/saved-lines.ts";
import { cellsOf } from "../../../../src/tools/cli/import/csv-cells.ts";
import { inputLines } from "../../../../src/tools/cli/import/input-lines.ts";
import { ListCutter } from "../../../../src/tools/cli/import/json-items.ts";
import { JsonSplitter } from "../../../../src/tools/cli/import/json-values.ts";
import { decoded, withPlainEnds } from "../../../../src/tools/cli/import/text-stream.ts";
import { runs } from "../../../support/seeded.ts";

const size = fc.integer({ min: 1, max: 40 });
const text = fc.string({ unit: fc.constantFrom(...'ab ,;"\\\n{}[]é€'), maxLength: 8 });
const objects = fc.array(
  fc.dictionary(text, fc.oneof(text, fc.array(fc.integer())), { minKeys: 1 }),
  {
    minLength: 1,
  },
);

async function* textPieces(whole: string, length: number) {
  for (let at = 0; at < whole.length; at += length) yield whole.slice(at, at + length);
}

async function* bytePieces(whole: Uint8Array, length: number) {
  for (let at = 0; at < whole.length; at += length) yield Buffer.from(whole.slice(at, at + length));
}

const linesOf = async (bytes: Uint8Array, length: number): Promise<string[]> =>
  (await Array.fromAsync(inputLines(bytePieces(bytes, length), () => undefined)))
    .flat()
    .map((line) => Buffer.from(line.text, "latin1").toString().replace(/\r$/, ""));

test("CSV cells and their lines survive any cut and line end", async () => {
  const table = fc.array(fc.tuple(fc.constant("x"), text, text));
  await fc.assert(
    fc.asyncProperty(
      table,
      size,
      fc.constantFrom("\n", "\r\n", "\r"),
      async (rows, length, end) => {
        const lines = rows.map(
          (row) => `${row.map((cell) => `"${cell.replaceAll('"', '""')}"`)}\n`,
        );
        const pieces = withPlainEnds(textPieces(lines.join("").replaceAll("\n", end), length));
        const read = await Array.fromAsync(cellsOf(pieces, { separator: ",", hasQuotes: true }, 1));
        expect(read.flat()).toEqual(
          rows.map((cells, at) => ({
            cells,
            line: lines.slice(0, at).join("").split("\n").length,
          })),
        );
      },
    ),
  );
});

test("the items of a JSON array survive any cut and indentation", async () => {
  await fc.assert(
    fc.asyncProperty(objects, size, fc.nat(2), async (rows, length, indent) => {
      const splitter = new JsonSplitter(1e6);
      const pieces = await Array.fromAsync(textPieces(JSON.stringify(rows, null, indent), length));
      const read = pieces.flatMap((piece) => [...splitter.take(piece)]);
      splitter.end();
      expect(read.map((value) => compactJson(value.text))).toEqual(
        rows.map((row) => JSON.stringify(row)),
      );
    }),
  );
});

test("a nested list survives any cut, and keeps its lines", async () => {
  await fc.assert(
    fc.asyncProperty(objects, objects, size, async (rows, others, length) => {
      const whole = JSON.stringify(
        { rows: others, data: { before: others, rows }, others },
        null,
        1,
      );
      const cutter = new ListCutter("data.rows");
      const pieces = await Array.fromAsync(textPieces(whole, length));
      const kept = pieces.map((piece) => cutter.take(piece)).join("");
      cutter.end();
      expect(JSON.stringify(JSON.parse(kept))).toBe(JSON.stringify(rows));
      expect(kept.split("\n").length).toBe(whole.split("\n").length);
    }),
  );
});

test("produce reads every form of a JSON file as its clean lines", async () => {
  const savings = fc.constantFrom<(text: string) => Uint8Array>(
    (all) => Buffer.from(all),
    (all) => Buffer.from(`\ufeff${all}`),
    (all) => Buffer.from(`\ufeff${all}`, "utf16le"),
    (all) => Buffer.from(`\ufeff${all}`, "utf16le").swap16(),
    (all) => Bun.gzipSync(all),
    (all) => Bun.zstdCompressSync(all),
  );
  const ends = fc.constantFrom("\n", "\r\n", "\r", "", "\n \n");
  await fc.assert(
    fc.asyncProperty(
      objects,
      size,
      fc.nat(1),
      ends,
      savings,
      async (rows, length, indent, end, save) => {
        const all = rows.map((row) => JSON.stringify(row, null, indent) + end).join("");
        const saved = save(end === "\r" ? all.replaceAll("\n", end) : all);
        expect(await linesOf(saved, length)).toEqual(rows.map((row) => JSON.stringify(row)));
      },
    ),
  );
});

test.each<string[]>([
  ["[INFO] up", "[WARN] down"],
  ["[1] [2] started", "b"],
  ['{"a":1} and more', "b"],
  ['{"a":', '{"b":1}', '{"c":1}'],
  ["{", "not JSON", "}"],
  ["a\rb", " c "],
])("produce keeps plain lines like %j", async (...lines) => {
  for (const length of [1, 100])
    expect(await linesOf(Buffer.from(`${lines.join("\n")}\n`), length)).toEqual(lines);
});

const TOKENS = [
  ..."{}[],\n\n\n ",
  '{"a":1}',
  '{\n"a": [1,\n2]\n}',
  "[\n1,\n{}\n]",
  '{"a":',
  "1",
  "up",
];

test("produce reads any input as produce-ndjson does", async () => {
  const inputs = fc.array(fc.constantFrom(...TOKENS), { maxLength: 6 }).map((all) => all.join(""));
  const examples: [string, number][] = [
    ['[\n  {"a":1},\n  {"a":2}\n]\n', 3],
    ['{\n  "port": 1\n}\nstarted\nready\n', 3],
  ];
  await fc.assert(
    fc.asyncProperty(inputs, size, async (input, length) => {
      const clean = cleanLines(Buffer.from(input), new Headers());
      const lines = clean.ok ? Buffer.from(clean.value.body).toString().split("\n") : [];
      expect(await linesOf(Buffer.from(input), length)).toEqual(
        lines.filter((line) => line.trim() !== ""),
      );
    }),
    { numRuns: runs(2000), examples },
  );
});

test("JSON in two parts gives the lines of the whole, wherever it is cut", () => {
  for (const whole of [
    '[\n1,\n{"a":true}\n]\n',
    "[\n1\n]\n[2]\n",
    '{\n"a":"b \\n"}\n,{"c": -1.5e3}{}',
  ])
    for (let cut = 0; cut <= whole.length; cut++) {
      const first = asJsonLines(Buffer.from(whole.slice(0, cut)), { isFirst: true, isLast: false });
      if (!first.ok) throw new Error(`Refused at ${cut}`);
      const rest = Buffer.from(whole.slice(first.usedBytes));
      const second = asJsonLines(rest, { isFirst: first.usedBytes === 0, isLast: true });
      const all = asJsonLines(Buffer.from(whole));
      expect(second.ok && `${first.lines}${second.lines}`).toBe(all.ok ? `${all.lines}` : "");
    }
});

test("produce passes on a value of an open pipe, and keeps the plain lines that follow it", async () => {
  const stored = Promise.withResolvers<void>();
  async function* pipe() {
    yield Buffer.from('{\n  "port": 1\n}\n');
    await stored.promise;
    yield Buffer.from("started\n");
  }
  const [read, warnings]: [unknown[], string[]] = [[], []];
  for await (const lines of inputLines(pipe(), (warning) => warnings.push(warning))) {
    read.push(...lines);
    if (read.length > 0) stored.resolve();
  }
  expect(read).toEqual([
    { text: '{"port":1}', line: 1 },
    { text: "started", line: 4 },
  ]);
  expect(warnings).toEqual([expect.stringContaining("not valid in line 4")]);
});

test("a cut inside a character is no error of the encoding", async () => {
  const good = Buffer.from("é€😀\n€\n");
  for (let length = 1; length < 9; length++) {
    const read = (bytes: Buffer) => Array.fromAsync(decoded(bytePieces(bytes, length), "utf-8"));
    expect((await read(good)).join("")).toBe(good.toString());
    await expect(read(Buffer.concat([good, Buffer.of(0xe9)]))).rejects.toThrow("not valid UTF-8");
  }
});
