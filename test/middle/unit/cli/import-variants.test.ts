// Ordinary variants of a file are imported like the clean one, or refused for an ambiguity that the message names.

import { expect, test } from "bun:test";
import { preview, refusalOf } from "../../../support/import-preview.ts";

const ROWS = [
  { id: 11, item: "pen", amount: 10.5 },
  { id: 12, item: "book", amount: -2.56 },
  { id: 13, item: "lamp", amount: 35 },
  { id: 14, item: "cup", amount: 7 },
];
const HEADER = "id,item,amount\n";
const [UPPER, LOWER] = ["11,pen,10.5\n12,book,-2.56\n", "13,lamp,35\n14,cup,7\n"];
const CSV = HEADER + UPPER + LOWER;
const TOTAL = "Total,,49.94\n";
const withCommas = (sign: string): string =>
  CSV.replaceAll(",", sign).replaceAll(/-?\d+\.\d+/g, (one) => `"${one.replace(".", ",")}"`);
const LINES = ROWS.map((row) => JSON.stringify(row));
const PRETTY = JSON.stringify(ROWS, null, 2);

test.each<[string, string | Uint8Array, string]>([
  ["CSV", CSV, ""],
  ["CSV from Windows", `\ufeff${CSV.replaceAll("\n", "\r\n")}`, ""],
  ["quotes everywhere", CSV.replaceAll(/[^,\n]+/g, '"$&"'), ""],
  ["a title", `Sales\n${CSV}`, "Line 2 is the header"],
  ["a title with a comma", `Sales, May 2024\n${CSV}`, "Line 2 is the header"],
  ["a title with many commas", `Sales, by id, item, and amount\n${CSV}`, "Line 2 is the header"],
  ["a spreadsheet's titles", `Sales,,\n2024,,\n,,\n${CSV}`, "Line 4 is the header"],
  ["more titles than rows", `${"Sales\n".repeat(8)}${CSV}`, "Line 9 is the header"],
  ["a bank's preamble", `Account:,Giro,\nFrom:,01.01.2024,\n\n${CSV}`, "Line 4 is the header"],
  ["comments", `# a; b\n# "Shop\n# by id, item, amount\n${CSV}`, "Line 4 is the header"],
  ["hundreds of comments", `${"# a; b\n".repeat(300)}${CSV}`, "Line 301 is the header"],
  ["decimal commas between commas", withCommas(","), "decimal commas"],
  ["decimal commas between tabs", withCommas("\t"), "decimal commas"],
  ["a total", CSV + TOTAL, "Line 6 is a total"],
  ["a label in the second cell", `${CSV},Total:,49.94\n`, "Line 6 is a total"],
  ["a total of rounded parts", `${CSV}Total,,49.95\n`, "Line 6 is a total"],
  ["a total with a decimal comma", `${withCommas(";")}Summe;;49,94\n`, "Line 6 is a total"],
  ["a total above footnotes", `${CSV}${TOTAL},,\nSource: shop,,\nNo tax\n`, "from line 8 on"],
  ["a total in the first row", HEADER + TOTAL + UPPER + LOWER, "Line 2 is a total"],
  ["a total in the middle", HEADER + UPPER + TOTAL + LOWER, "Line 4 is a total"],
  ["subtotals", `${HEADER}${UPPER}Subtotal,,7.94\n${LOWER}Subtotal,,42\n${TOTAL}`, "and 2 more"],
  ["subtotals above", `${HEADER}${TOTAL}Sum,,7.94\n${UPPER}Sum,,42\n${LOWER}`, "and 2 more"],
  ["a title and a total", `Sales,,\n${CSV}${TOTAL}`, "Line 7 is a total"],
  ["JSON", JSON.stringify(ROWS), ""],
  ["pretty JSON from Windows", `\ufeff${PRETTY.replaceAll("\n", "\r\n")}\r\n`, ""],
  ["JSON in UTF-16", Buffer.from(`\ufeff${PRETTY}`, "utf16le"), ""],
  ["pages of JSON", `[${LINES.slice(0, 2)}]\n[${LINES.slice(2)}]\n`, ""],
  ["JSON Lines", `${LINES.join("\n")}\n`, ""],
  ["JSON Lines from Windows", `\ufeff${LINES.join("\r\n")}`, ""],
  ["JSON Lines with empty lines", `\n${LINES.join("\n\n")}\n \n`, ""],
  ["JSON Lines in gzip", Bun.gzipSync(LINES.join("\n")), ""],
  ["the output of jq", ROWS.map((row) => JSON.stringify(row, null, 2)).join("\n"), ""],
])("imported like the clean file: %s", async (_, file, note) => {
  const { rows, notes } = await preview(file);
  expect(rows).toEqual(ROWS);
  expect(notes).toEqual(note === "" ? "" : expect.stringContaining(note));
});

const UNITS = ["--header-line", "2", "--columns=id,item,amount"];

test.each<[string, string, string, string[]]>([
  ["units", `${HEADER},,$\n${UPPER}${LOWER}`, "If it has their units", UNITS],
  ["units in all columns", `${HEADER}no,name,EUR\n${UPPER}${LOWER}`, "their units", UNITS],
  ["no header", UPPER + LOWER, '"11" as the name', ["--columns", "id,item,amount"]],
  ["a title as wide as the table", `Sales,May,Rome\n${CSV}`, "text above", ["--header-line", "2"]],
  ["a list in an object", JSON.stringify({ data: ROWS }), "one object", ["--items", "data"]],
])("refused with a way out: %s", async (_, file, cause, options) => {
  const refusal = await refusalOf(file);
  expect(refusal).toContain(cause);
  expect(refusal).toContain(options[0]!);
  expect(refusal).not.toContain("--null");
  expect((await preview(file, ...options)).rows).toEqual(ROWS);
});

test.each<[string, number]>([
  [`${CSV},,49.94\n`, 6],
  [`${HEADER},,49.94\n${UPPER}${LOWER}`, 2],
  [`${HEADER}${UPPER},,7.94\n${LOWER},,42\n`, 4],
  ["land,a,b\nPeru,3,41\nAll,12,70\nChad,5,20\nFiji,4,9\n", 3],
  ["land,people\nA,1200\nB,310\nC,77\nD,4100\nE,52\nWorld,5739\n", 7],
  ["film,rating\nAlien,3\nHeat,4\nTotal Recall,7\n", 4],
  [`${CSV},Total sales,49.94\n`, 6],
  [`${CSV}4,Total,49.94\n`, 6],
  ["a,b\nx,1.2\ny,1.3\nz,1.4\nTotal,4.0\n", 5],
  ["item,qty,price\npen,10,1.5\nbook,20,7\nTotal,30,4.25\n", 4],
  ["a,b\nx,20%\ny,80%\nTotal,100%\n", 4],
  ["a,b\nx,30 USD\ny,35 USD\nTotal,65 USD\nSource: shop,\n", 4],
  ["a,b\nx,1:30\ny,3:00\nTotal,4:30\n", 4],
  ["a,b\nx,5\ny,3\n,8\nz,20\nw,1\n,21\n", 7],
  ["a,b\nx,5\ny,3\nSubtotal,8\nz,20\nSubtotal,20\nTotal,28\n", 6],
  ["product,price\nColgate,2.99\nColgate Total,2.99\nElmex,3.49\n", 3],
  ["product,sold\nAquafresh,10\nColgate,20\nColgate Total,30\nElmex,7\n", 4],
  ["product,qty,price\nColgate,1,2.99\nColgate,1,2.99\nColgate Total,2,4.49\nElmex,1,3\n", 4],
  ["region,amount,average\nEast,10,2\nEast,20,4\nEast Total,30,3\nWest,5,1\n", 4],
  ["firm,amount\nBeta,10\nTotal for Beta,10\nZed,25\nTotal for Zed,25\nGrand Total,35\n", 3],
  ["a,b,n\nN,Oslo,10\nN,Oslo Total,10\nN,Bergen,7\nN,Bergen Total,7\nN Total,,17\nS,Rome,4\n", 3],
  ["a,b,c\nNorth,x,5\nNorth,y,3\nNorth,Total,8\nSouth,x,1\n", 4],
  ["payee,date,amount\nBP,01.01.2024,20\nEsso,02.01.2024,30\nTotal,08.01.2024,50\nBP,,7\n", 4],
])("%j is refused for the sums in line %d, until --keep-total decides", async (file, line) => {
  expect(await refusalOf(file)).toMatch(new RegExp(`Line ${line} may be a total.*--keep-total`));
  expect((await preview(file, "--keep-total")).count).toBe(file.split("\n").length - 2);
});

test.each([
  "film,year\nAlien,1979\nHeat,1995\nTotal Recall,1990\n",
  "id,name\n1,a\n2,b\n3,\n",
  "id,firm\n1,Shell\n2,BP\n3,Total\n",
  "firm,rank,sales\nShell,1,386\nExxon,2,413\nTotal,3,263\nBP,4,248\n",
  "product,sold,returned\nAquafresh,120,0\nColgate,340,0\nColgate Total,95,0\nElmex,210,3\n",
  "product,price,stock\nColgate,2.99,40\nColgate Total,2.99,15\nElmex,3.49,9\n",
  "product,price,returned\nColgate,2.99,0\nColgate,3.19,0\nColgate Total,4.49,0\nElmex,3.49,0\n",
  'test,result,flag\nGlucose,92,0\nBilirubin,0.2,0\n"Bilirubin, total",0.9,0\nAlbumin,4.4,0\n',
  "firm,year,sales\nTotal,2020,7\nShell,2020,5\n",
  "date,payee,amount\n2024-01-01,Shell,50\n2024-01-08,Total,50\n",
  "date,payee,amount\n2024-01-01,Shell,20\n2024-01-02,Esso,30\n2024-01-08,Total,50\n",
  "payee,date,amount\nShell,01.01.2024,50\nTotal,08.01.2024,50\nEsso,09.01.2024,7\n",
  "id,payee,amount\n7,Shell,20\n8,Esso,30\n9,Total,50\n10,Aral,4\n",
  "name,agg,window\nlatency,avg,60\nrequests,sum,60\nerrors,max,300\n",
  "name,agg,errors\nlatency,avg,0\nmem,max,0\nrequests,sum,0\n",
  "fn,calls\navg,3\nsum,3\nmin,7\n",
  "name,id\nann,1\nbob,2\n,3\ndan,4\n",
  "country,users\nDE,5\nFR,3\n,8\nUS,20\n",
  "id,name,amount\n1,a,10\n2,b,20\n3,c,30\n",
  "name,a,b\nx,0,0\ny,0,0\n,0,0\n",
  "name,a,b\nx,1234.5,77\nx,1234.5,77\n",
  "name,amount\npen,10\nbook,20\nlamp,35\ncup,65\n",
  "name,net,gross\na,10,11.9\nb,20,23.8\nc,35,41.65\nd,65,77.35\n",
  "day,amount\na,12.25\nb,-12.25\nc,7.5\nd,-7.5\ne,99.95\nf,99.95\n",
  "sex,rate\nTotal,5\nm,4\nf,6\nTotal,0\nm,0\nf,0\nTotal,3\nm,2\nf,4\n",
  "col1,col2\nval1,val2\nval3,val4\n",
  "#,name\n#fff,white\nred,red\n",
  "# x,y\n1,2\n3,4\n",
])("all rows of %j are stored", async (file) => {
  expect((await preview(file)).count).toBe(file.split("\n").length - 2);
});

test("rows without numbers below a total are no footnotes", async () => {
  expect((await preview("name,amount\na,10\nb,25\nTotal,35\ncarl,\ndora,\n")).count).toBe(4);
});

test("the subtotal of a group with one row is left out like the others", async () => {
  const east = "East,120.50\nEast,251.25\nEast Total,371.75\n";
  const west = "West,310.40\nWest,95.15\nWest Total,405.55\n";
  const file = `region,amount\n${east}North,77.10\nNorth Total,77.10\n${west}Grand Total,854.40\n`;
  expect((await preview(file)).count).toBe(5);
});

test.each([
  ["zeros", "West,0,0\nWest,0,0\nWest Total,0,0\nNorth,0,0\nNorth Total,0,0\n"],
  [
    "full stops",
    "Acme Inc.,7,1\nAcme Inc. Total,7,1\n(blank),5,1\n(blank),7,3\n(blank) Total,12,4\n",
  ],
  ["shares", "West,5,11%\nWest,7,16%\nWest Total,12,27%\nNorth,9,6 %\nNorth Total,9,6 %\n"],
  ["German labels", "West,5,1\nWest,7,3\nWest Ergebnis,12,4\nNord,9,6\nNord Ergebnis,9,6\n"],
])("the subtotals of a pivot table with %s are left out", async (_, rows) => {
  const { count, notes } = await preview(
    `region,a,b\nEast,10,2\nEast,20,4\nEast Total,30,6\n${rows}`,
  );
  expect([count, notes]).toEqual([5, expect.stringContaining("Line 4 and 2 more are totals")]);
});

test("a row that is named like a total is stored if the file's total counts it", async () => {
  const rows = "Colgate Total,4.49,0\nColgate,2.99,0\nColgate,3.19,0\nTotal,10.67,0\n";
  expect((await preview(`product,price,returned\n${rows}`)).count).toBe(3);
});

test("a name with a full stop below a total is no footnote", async () => {
  expect((await preview("item,amount\na,10\nb,20\nc,35\nTotal,65\nAcme Inc.,\n")).count).toBe(4);
});

test.each([
  [["1,10", "1,1", "3,70", "3,7"]],
  [["10,20", "30,5"]],
  [["1,2", "3,7"]],
  [["1,10", "3,70", "4"]],
])("%j may be lists, and is refused until --text decides", async (cells) => {
  const file = `k,v\n${cells.map((cell) => `a,"${cell}"\n`).join("")}`;

  expect(await refusalOf(file)).toContain("a fraction or a list");
  expect((await preview(file, "--text", "v")).rows.map(({ v }) => v)).toEqual(cells);
});

test("a sign or a constant number of decimals proves a fraction", async () => {
  expect((await preview('a,b\n"12,50","-2,56"\n"7,99",3\n')).rows).toEqual([
    { a: 12.5, b: -2.56 },
    { a: 7.99, b: 3 },
  ]);
});

test.each([
  ",status\nann,pending\nbob,5\ncy,7\n",
  "name,\nann,absent\nbob,12\ncy,14\n",
  "name,,\nann,x,y\nbob,z,w\ncy,q,r\n",
  "Staff list\nann,admin,berlin\nbob,user,paris\ncy,guest,rome\n",
])("the second row of %j is not taken for the header", async (file) => {
  expect(await refusalOf(file)).toContain("--header-line 1");
});

test("years name columns, unless the rows below have years too", async () => {
  const { rows, notes } = await preview("GDP\ncountry,2022,2023\nPeru,1.5,2\nChad,3,4\n");

  expect(rows[0]).toEqual({ country: "Peru", 2022: 1.5, 2023: 2 });
  expect(notes).toContain('Line 2 is taken for the header, with "2022"');
  for (const file of ["Ann,1990,1994\nBob,1985,1989\n", "rent,2000\nfood,300\n"])
    expect(await refusalOf(file)).toContain("--columns");
});

test.each([
  ["SKU-001", "SKU-002", "SKU-1000"],
  ["AB-123", "CD-456", "EF-789"],
  ["$5", "$12", "$7"],
  [1, 2, 3].map((n) => Bun.randomUUIDv5(`${n}`, "dns")),
])("a first row with %s above its like is no header", async (a, b, c) => {
  const file = `${a},pen,blue\n${b},cup,red\n${c},hat,grey\n`;

  expect(await refusalOf(file)).toContain(`Line 1 has "${a}" as the name of a column`);
  expect((await preview(file, "--columns", "a,b,c")).count).toBe(3);
});

test("a name like the codes below it gets a note", async () => {
  expect((await preview("CAN,Canada\nPER,Peru\nTCD,Chad\n")).notes).toContain('"CAN" as a name');
});

test("a comment as wide as a table of texts gets a note", async () => {
  const { notes } = await preview("# Made by Ann,in Rome\nname,city\nAl,Oslo\n");

  expect(notes).toContain("if it is a comment, give --header-line 2");
});
