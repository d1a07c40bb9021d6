// What `ayder import` makes of files as people save them, seen through `--dry-run`.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { ListCutter } from "../../../../src/tools/cli/import/json-items.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";
import { preview, refusalOf } from "../../../support/import-preview.ts";
import { Prng } from "../../../support/prng.ts";

const CLEAN = "name,price\nZoë,1.5\nAl,20\n";

test.each<[string, string | Uint8Array, string]>([
  ["clean", CLEAN, ""],
  ["UTF-16", Buffer.from(`\ufeff${CLEAN}`, "utf16le"), ""],
  ["gzip", Bun.gzipSync(CLEAN), ""],
  ["zstd", Bun.zstdCompressSync(CLEAN), ""],
  ["CR and Ctrl-Z", `${CLEAN.replaceAll("\n", "\r")}\x1a`, ""],
  ["tabs", CLEAN.replaceAll(",", "\t"), ""],
  ["spaces", 'name, price\nZoë, "1.5"\nAl, 20', "--no-trim"],
  ["sep=", "sep=:\nname:price\nZoë:1.5\nAl:20", ""],
  ["decimal commas", "name;price\nZoë;1,5\nAl;20", "decimal commas"],
  ["empty cells", ",,\nname,price,\nZoë,1.5,\n\n,,\nAl,20,\n", ""],
  ["joined files", "name,price\nZoë,1.5\n\ufeffname,price\nAl,20\n", "Line 3 repeats"],
  ["an array", '[\n {"name": "Zoë",\n "price": 1.5},\n {"name":"Al","price":20}]', ""],
])("a file is read as the clean one: %s", async (_, content, note) => {
  const { rows, notes } = await preview(content);
  expect(rows).toEqual([
    { name: "Zoë", price: 1.5 },
    { name: "Al", price: 20 },
  ]);
  expect(notes).toEqual(note === "" ? "" : expect.stringContaining(note));
});

test.each<[string[], unknown[], string[]]>([
  [["007", "8"], ["007", "8"], []],
  [["1234567890123456789", "8"], ["1234567890123456789", "8"], []],
  [["12E3", "8"], ["12E3", "8"], []],
  [["0.30000000000000004", "", "-1e-07"], [0.1 + 0.2, null, -1e-7], []],
  [["1,234", "0,5"], [1.234, 0.5], []],
  [
    ["1.234", "1.000,5"],
    [1234, 1000.5],
    ["--decimal", "comma"],
  ],
  [
    ["1,234", "1.5"],
    [1234, 1.5],
    ["--decimal", "point"],
  ],
  [
    ["NA", "8"],
    [null, 8],
    ["--null", "NA"],
  ],
  [
    ["1.10", "8"],
    ["1.10", "8"],
    ["--text", "v"],
  ],
])("the cells %j become %j with %j", async (cells, values, options) => {
  const { rows } = await preview(`k;v\n${cells.map((cell) => `a;${cell}\n`).join("")}`, ...options);
  expect(rows.map(({ v }) => v)).toEqual(values);
});

test.each<[string[], string, string[], unknown[]]>([
  [["2.1433226E13", "9.5E9"], "--number v", ["--number", "v"], [2.143_322_6e13, 9.5e9]],
  [["2.2e-308", "0.5"], "--number v", ["--number", "v"], [2.2e-308, 0.5]],
  [["+1.5", "−0.3", " 2 ", "3."], "--number v", ["--number", "v"], [1.5, -0.3, 2, 3]],
  [[".097", "-.5", "007"], "--number v", ["--number", "v"], [0.097, -0.5, 7]],
  [["-73.974784851074219", ""], "--number v", ["--number", "v"], [-73.974_784_851_074_22, null]],
  [["1,234.50", "8"], "--decimal point", ["--decimal", "point"], [1234.5, 8]],
])(
  "the cells %j stay text with the advice %s, which helps",
  async (cells, advice, options, values) => {
    const file = `k,v\n${cells.map((cell) => `a,"${cell}"\n`).join("")}`;
    const [plain, advised] = [await preview(file), await preview(file, ...options)];

    expect(plain.rows.map(({ v }) => v)).toEqual(cells);
    expect(plain.notes).toContain(advice);
    expect([advised.rows.map(({ v }) => v), advised.notes]).toEqual([values, ""]);
  },
);

test.each<[string[], string, string, string[], unknown[]]>([
  [["NA", "9.5", "NA"], ",", "--null=v=NA", ["--null", "NA"], [null, 9.5, null]],
  [["-", "-", "1"], ",", "--null=v=-", ["--null=-"], [null, null, 1]],
  [["38,40", "2,5"], "\t", "--decimal comma", ["--decimal", "comma"], [38.4, 2.5]],
  [["1,250", "8"], ",", "--decimal point or", ["--decimal", "point"], [1250, 8]],
  [["1.234", "8"], ";", "--decimal point or", ["--decimal", "comma"], [1234, 8]],
  [["1,500", "2.5"], ";", "--decimal point or", ["--decimal", "point"], [1500, 2.5]],
])(
  "the cells %j between %j are refused until %s or --text decides",
  async (cells, sign, advice, options, values) => {
    const file = `k${sign}v\n${cells.map((cell) => `a${sign}"${cell}"\n`).join("")}`;
    const column = async (...words: string[]) =>
      (await preview(file, ...words)).rows.map(({ v }) => v);

    expect(await refusalOf(file)).toMatch(new RegExp(`${advice}.*--text v.*\nNothing was stored`));
    expect([await column(...options), await column("--text", "v")]).toEqual([values, cells]);
  },
);

test.each<[string, Buffer]>([
  ["windows-1250", Buffer.from("city\n\xa3\xf3d\x9f\n", "latin1")],
  ["utf-16le", Buffer.from("city\nŁódź\n", "utf16le")],
  ["utf-16be", Buffer.from("city\nŁódź\n", "utf16le").swap16()],
])("a file in %s without a mark is read only with --encoding", async (encoding, file) => {
  expect(await refusalOf(file)).toContain("--encoding");
  expect((await preview(file, "--encoding", encoding)).rows).toEqual([{ city: "Łódź" }]);
});

test("one column with empty cells behind it has its name in the first row", async () => {
  const { rows } = await preview("sku;;\r\n1001;;\r\n1002;;\r\n");

  expect(rows).toEqual([{ sku: 1001 }, { sku: 1002 }]);
  expect(await refusalOf(",,total\na,b,1\nc,d,2\n")).toContain("--header-line 1 or");
});

test("--number keeps all digits, and refuses a cell that is no number or may be two", async () => {
  const number = (cell: string) => preview(`k;v\na;1\na;${cell}\n`, "--number", "v");

  expect((await number("1234567890123456789")).lines[1]).toContain('"v":1234567890123456789}');
  await expect(number("NA")).rejects.toThrow('line 3 has "NA"; --null=v=NA');
  await expect(number("1e999")).rejects.toThrow('line 3 has "1e999"');
  await expect(number("1,250")).rejects.toThrow("--decimal point or");
});

test.each([",", ";", "\t"])(
  "one column proves nothing about another, with %j between them",
  async (sign) => {
    expect(await refusalOf(`a${sign}b\n"38,40"${sign}"1,250"\n`)).toContain(
      '"b" may hold numbers or text',
    );
  },
);

test.each<[string, string, string[], unknown[]]>([
  ["a, b\nx, y \n", "--no-trim", [], [" y "]],
  ["a,b\nx,y\na,b\n", "--keep-headers", [], ["y", "b"]],
])(
  "what is left out of %j is reported with its option %s",
  async (file, option, value, seconds) => {
    const { rows, notes } = await preview(file, option, ...value);

    expect((await preview(file)).notes).toContain(option);
    expect([rows.map((row) => Object.values(row)[1]), notes]).toEqual([seconds, ""]);
  },
);

test.each<[string, string[], unknown[]]>([
  ['a\tb\tc\n1\t"Big\t5\n2\tPipe 3"\t7\n', ["--no-quotes"], ['"Big', 'Pipe 3"']],
  ['a,b\n1,"Dear Al\nyes, gladly"\n', ["--quotes"], ["Dear Al\nyes, gladly"]],
  ["name,\nann,Paris\nbob,Rome\n", ["--header-line", "2"], ["Rome"]],
  ["user\tgroups\nann\t1,2\nbob\t3,10\n", ["--text", "groups"], ["1,2", "3,10"]],
  ['title\n"Big\nAbba\nThe 12"\n', ["--quotes"], [undefined]],
  ["a,b;c\nx,y;z\n", ["--separator", ","], ["y;z"]],
  ["Ann,Lyon\nBob,Rome\nCy,Lyon\n", ["--columns", "a,b"], ["Lyon", "Rome", "Lyon"]],
  [
    "Ann,ann@a.example\nBob,bob@a.example\n",
    ["--columns", "a,b"],
    ["ann@a.example", "bob@a.example"],
  ],
  ['{"id":1,"rows":[{"n":1}]}', ["--format", "ndjson"], [[{ n: 1 }]]],
  ['{"rows":[{"m":1,"n":2}]}', ["--items", "rows"], [2]],
])("%j is refused until %j decides", async (file, options, seconds) => {
  const { rows, notes } = await preview(file, ...options);

  expect(await refusalOf(file)).toContain(options[0]!);
  expect([rows.map((row) => Object.values(row)[1]), notes]).toEqual([seconds, ""]);
});

test("a quoted cell with lines and separators loads if its quotes cannot be stray ones", async () => {
  const address = "Al, Jr.\n1 Main St, Flat 2\nRome";
  expect((await preview(`id,address\n1,"${address}"\n`)).rows).toEqual([{ id: 1, address }]);
});

test("a refusal names the line below a bank's preamble, if no column has only numbers", async () => {
  const table = `day;amount;text\n${"2024-01-02;-12;bread\n".repeat(4)}Total;-24 EUR;\n`;
  expect(await refusalOf(`Account:;Giro;\nFrom:;01.01.2024;\n\n${table}`)).toContain(
    "--header-line 4",
  );
});

test.each([
  "name,qty,\nAnn,unknown,late\nBob,2,\nCy,3,\n",
  "# of seats,room\nTBD,Aula\n12,Lab\n30,Hall\n",
  "When,What,\nday,amount,text\n2024-01-02,-12,bread\n2024-01-03,-700,rent\n",
])("%j is refused, because either of two lines may be its header", async (text) => {
  expect(await refusalOf(text)).toContain("--header-line 2 or --header-line 1");
});

test("narrow rows above an empty line may be a preamble or data", async () => {
  const file = "name,city,\nAnn,Lyon,\n\nBob,Rome,b\nCy,Oslo,c\nDi,Bern,d\n";
  const { rows } = await preview(file, "--header-line", "1");
  expect(await refusalOf(file)).toContain("--header-line 4 or --header-line 1");
  expect(rows.map(({ name }) => name)).toEqual(["Ann", "Bob", "Cy", "Di"]);
});

test("a row of units may be the header, and one with a missing number may not", async () => {
  expect(await refusalOf("time,heat\ns,K\n1,2\n3,4")).toContain("--header-line 2");
  const missing = await preview("a,b,\nx,NA,p\ny,1,q\nz,2,r", "--null", "NA");
  expect([missing.rows.length, missing.notes.includes("--header-line")]).toEqual([3, false]);
});

test("every column gets a name of its own", async () => {
  expect((await preview(",a,a\nx,y,z")).rows).toEqual([{ column_1: "x", a: "y", a_3: "z" }]);
  expect((await preview("1,2", "--columns", "a,b")).rows).toEqual([{ a: 1, b: 2 }]);
  expect((await preview("a,2020\nx", "--header-line", "1", "--short-rows")).rows).toEqual([
    { a: "x", 2020: null },
  ]);
});

test("JSON numbers keep all digits, in the value and in the key", async () => {
  const row = '{"user":{"id":1234567890123456789},"n":0.10000000000000000001}';
  const { lines } = await preview(row, "--key", "user.id");
  expect(lines).toEqual([`{"key":"1234567890123456789","value":${row}}`]);
});

test.each<[string | Uint8Array, string]>([
  ['a,b\n"x\ny",1\nx,2,3\nx,4', "Line 4 has 3 cells for 2 columns"],
  ["a,b\nx,1\nx\n", "Line 3 has 1 cells"],
  ['a,b\nx,1\n"x,2\nx,3', "Line 3 has a quote"],
  ["x,1\ny,2", 'Line 1 has "1" as the name of a column'],
  ['{"a":1}\n{"a":x}\n', "Line 2 starts a value that is not JSON"],
  ['{"a":1}\n{"a":1\n{"a":2}\n', "Line 2 starts a value that is not JSON in line 3"],
  ['[{"a":1},\n{"a":2}', "Line 2 ends the input inside an array"],
  ["[1,2]", "instead of a JSON object"],
  [Buffer.concat([Buffer.from("a\né\n"), Buffer.of(0xe9)]), "not valid UTF-8"],
  [Bun.gzipSync(CLEAN).slice(0, -12), "gzip data is damaged or cut off"],
  [Bun.zstdCompressSync(CLEAN).subarray(0, -5), "zstd data is damaged or cut off"],
  ["PK\x03\x04\x14\0\0\0", "NUL bytes"],
])("bad input %# is refused with its cause", async (content, message) => {
  await expect(preview(content)).rejects.toThrow(message);
});

const GDP = "code,gdp\nNA,12.6\nNR,NA\nNP,40.8\nNZ,-\nNO,1\nNL,Unknown\n";

test("the advice names the column and all its marks, and erases nothing else", async () => {
  const advice = (await refusalOf(GDP)).match(/--null\S+/g) ?? [];
  const { rows, notes } = await preview(GDP, ...advice);

  expect(advice).toEqual(["--null=gdp=NA", "--null=gdp=-", "--null=gdp=Unknown"]);
  expect([rows[0].code, notes]).toEqual(["NA", ""]);
  expect(rows.map(({ gdp }) => gdp)).toEqual([12.6, null, 40.8, null, 1, null]);
});

test("--null without a column applies to all, and says where it changes text", async () => {
  const { rows, notes } = await preview(GDP, "--null=NA", "--null=-", "--null=Unknown");

  expect(rows[0]).toEqual({ code: null, gdp: 12.6 });
  expect(notes).toEndWith(
    '"NA" becomes null in the text of "code"; --null=gdp=NA changes one column only',
  );
  expect((await preview(GDP, "--null=gpd=NA", "--text=gdp")).notes).toContain(
    "--null gpd=NA is ignored",
  );
  expect((await preview("a,b\nx=y,1\n", "--null=x=y")).rows).toEqual([{ a: null, b: 1 }]);
});

test.each(["1-684", "22-23"])("no advice makes null of %s", async (cell) => {
  const { notes } = await preview(`k,v\na,1\na,NA\na,2\na,${cell}\n`);

  expect(notes).toContain(`"${cell}"; no option makes a number of that`);
});

test.each([
  ['{"bbox":[1],"x":{"rows":[{"n":9}]},"rows":[{"n":1},{"n":2}],"z":"\\"rows\\":["}', "rows"],
  ['{"data":{"r\\u006fws":[{"n":1},\n{"n":2}]}}', "data.rows"],
  ['{"rows":[{"n":1}]}\n{"rows":[]}\n{"rows":[{"n":2}]}', "rows"],
  ['[{"pages":[{"rows":[{"n":1}]},{"rows":[{"n":2}]}]}]', "pages.rows"],
])("--items finds the rows in %s", async (file, path) => {
  expect(await preview(file, "--items", path)).toMatchObject({
    rows: [{ n: 1 }, { n: 2 }],
    notes: "",
  });
});

test.each([
  ['{"features":[{}]}', "no list of that name; --items features"],
  ['{"a":1,\n"rows":[\n{},\n{"n":x}]}', "Line 4 starts a value that is not JSON"],
  ['{"rows":[{}]', "is it cut off?"],
  ['{"rows":[{}],"n":"5" tall"}\n{"rows":[{}],"n":"5" tall"}', "Line 1 is not JSON"],
  ['{"rows":[{}],"n":"5}\n{"rows":[{}],"n":5"}', "Line 1 is not JSON"],
  ['{"rows":[{}]}\n502 Bad Gateway\n{"rows":[{}]}', 'Line 2 is not JSON near "502 Bad'],
  ['{"rows":[{}],"x":nonsense}', "is not JSON"],
  ['{"rows":[1]}', "instead of a JSON object"],
])("--items refuses %j", async (file, message) => {
  await expect(preview(file, "--items", "rows")).rejects.toThrow(message);
});

test("around its list, --items takes exactly what JSON.parse takes", () => {
  const prng = new Prng(1);
  const valid = '{"a":[1,-2.5e3,{},[],{"b":null}],"c":"x","d":{"e":true}}';
  const succeeds = (work: () => unknown) =>
    Promise.try(work).then(
      () => true,
      () => false,
    );
  return Promise.all(
    Array.from({ length: 2000 }, async () => {
      const at = 1 + prng.below(valid.length - 2);
      const text =
        valid.slice(0, at) +
        ["", ...'{}[]:,"x1 '][prng.below(11)] +
        valid.slice(at + prng.below(2));
      const cutter = new ListCutter("rows");
      const isTaken = await succeeds(() => [cutter.take(`[${text}]`), cutter.end()]);
      expect([text, isTaken]).toEqual([text, await succeeds(() => JSON.parse(`[${text}]`))]);
    }),
  );
});

test.each([2, 17])("a dry run refuses a document of %d MB, and names --items", async (count) => {
  const features = Array.from({ length: count }, () => ({ text: "x".repeat(1e6) }));
  const file = JSON.stringify({ links: [{}], features });

  await expect(preview(file)).rejects.toThrow("; --items features imports");
  expect((await preview(file, "--items", "features")).rows[1]).toEqual(features[1]);
});

test("the longest row is the one with the most bytes", async () => {
  const cells = ["x".repeat(700_000), "é".repeat(600_000)];

  await expect(preview(`a\n${cells.join("\n")}`)).rejects.toThrow("Line 3 is too long");
  await expect(preview(cells.map((a) => JSON.stringify({ a })).join("\n"))).rejects.toThrow(
    "Line 2 is too long",
  );
});

test.each([
  ['{"a":"NA"}', ["--null", "NA"], "--null is ignored: the file is read as JSON"],
  [CLEAN, ["--items", "a"], "--items is ignored: the file is read as a table"],
  [`\ufeff${CLEAN}`, ["--encoding", "latin1"], "--encoding is ignored"],
  ['{"a":[{}]}\n{"b":[{}]}', ["--items", "a"], "1 objects have no list a"],
  ['{"p":[{"a":[{}]},{"A":[{}]},{"a":{}}]}', ["--items", "p.a"], "2 objects have no list p.a"],
  ['[{"a":[{}]},"{}"]', ["--items", "a"], "1 objects have no list a"],
  [CLEAN, ["--null", "na"], "--null na is ignored"],
  [CLEAN, ["--null", "price=na"], "--null price=na is ignored"],
])("what has no effect on %j gets a note", async (file, options, note) => {
  expect((await preview(file, ...options)).notes).toContain(note);
});

test("--number reads amounts of one currency, under the name that the note advises", async () => {
  const file = "k;net, due\na;$1,200.50\nb;-$3\nc;7 $\n";
  const { rows } = await preview(file, "--number", "net, due", "--decimal", "point");
  expect((await preview(file)).notes).toContain("--number 'net, due' --decimal point");
  expect(rows.map((row) => row["net, due"])).toEqual([1200.5, -3, 7]);
  for (const cell of ["€2", "$1,200", "$2$", "1$2", "$"])
    await expect(preview(`k;v\na;$1\nb;${cell}`, "--number", "v")).rejects.toThrow(cell);
});

test("a column whose type differs between files is refused", async () => {
  const other = join(testDirectory(), "other.csv");
  await Bun.write(other, CLEAN);
  expect(await refusalOf("name,price\nBo,007\n", other)).toMatch(
    /"price" has the type number, but text in.*--number or --text/,
  );
});

test("booleans and empty cells get one note each, whose options convert them", async () => {
  const table = "paid,note,a,b\nTRUE,x,,\nfalse,,,\n";
  const plain = await preview(table);
  expect(plain.rows[1]).toEqual({ paid: "false", note: "", a: "", b: "" });
  expect(plain.notes.split("\n")).toEqual([
    expect.stringContaining('The columns "a", "b" are empty in every row'),
    expect.stringMatching(/"paid" has true and false.*--boolean=paid/),
    expect.stringMatching(/"note" has empty cells.*--null ''/),
  ]);
  const { rows, notes } = await preview(table, "--boolean=paid", "--null", "");
  expect(rows.map(({ paid, note }) => [paid, note])).toEqual([
    [true, "x"],
    [false, null],
  ]);
  expect(notes.split("\n")).toHaveLength(1);
  await expect(preview(table, "--boolean=note")).rejects.toThrow('line 2 has "x"');
});
