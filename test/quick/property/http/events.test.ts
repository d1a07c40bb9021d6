// Compares the events that ingest finds in a body with `JSON.parse`, and checks that any bytes are split in linear time.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { eventsOf as allOf } from "../../../../src/server/http/ingest/events.ts";
import { JsonExtent, scanned } from "../../../../src/server/http/ingest/json-extent.ts";
import { Paths } from "../../../../src/server/http/ingest/paths.ts";
import { runs, SEED } from "../../../support/seeded.ts";

const options = { numRuns: runs(4000), seed: SEED };

const eventsOf = (body) => allOf(body).filter(Boolean);

function split(text, items) {
  const body = Buffer.from(text);
  const events = items ? new Paths(body).unwrapped(eventsOf(body), items) : eventsOf(body);
  return Array.from(events.filter(Boolean), ({ start, end }) => body.toString("utf8", start, end));
}

const tricky = fc.string({ unit: fc.constantFrom(...'{}[],:"\\\n\r aé😀'), maxLength: 6 });
const { value, object } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(tricky, fc.double(), fc.integer(), fc.boolean(), fc.constant(null)),
    fc.array(tie("value"), { maxLength: 3 }),
    tie("object"),
  ),
  object: fc.dictionary(tricky, tie("value"), { maxKeys: 3 }),
}));
const indent = fc.constantFrom("", "", " ", "\t");
const written = (values) =>
  fc.tuple(values, indent).map(([one, by]) => JSON.stringify(one, null, by));
const soup = fc
  .array(fc.constantFrom(...'{{}}[],:"\\\n\n\r 1-e.', '"a"', '"a":', "null", '{"a":1}'), {
    maxLength: 14,
  })
  .map((pieces) => pieces.join(""));
const isJson = (text) => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};

test("the items of an array are its events, byte for byte", () => {
  const gap = fc.constantFrom("", " ", "\n", "\r\n  ");
  fc.assert(
    fc.property(fc.array(written(value)), gap, (items, space) => {
      const array = `${space}[${space}${items.join(`${space},${space}`)}${space}]${space}`;
      expect(JSON.parse(array)).toHaveLength(items.length);
      expect(split(array)).toEqual(items);
      expect(split(`{"x":[1],"a":{"b":${array}}}\n{"a.b":${array}}`, "a.b")).toEqual([
        ...items,
        ...items,
      ]);
    }),
    options,
  );
});

test("objects are events, however they are indented and joined", () => {
  const joint = fc.constantFrom(
    "\n",
    "\n",
    "\r\n",
    "",
    " ",
    ",",
    ",\n",
    "\n\n",
    "\r",
    "\n\ufeff",
    "\n  ",
  );
  fc.assert(
    fc.property(fc.array(fc.tuple(written(object), joint)), (pairs) => {
      expect(split(pairs.flat().join(""))).toEqual(pairs.map(([text]) => text));
    }),
    options,
  );
});

test("a truncated line or a line of text costs no neighbour its record", () => {
  const line = object.map((one) => JSON.stringify({ id: 1, ...one }));
  const cut = fc
    .tuple(line, fc.nat())
    .map(([text, at]) => text.slice(0, 1 + (at % (text.length - 1))).toWellFormed());
  const text = fc.constantFrom(
    "[INFO] started",
    "[1] [2]",
    "{x} {y}",
    '{"a":1} said',
    "\tat x(y)",
    "10%\r50%",
    "7",
  );
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.oneof(line, cut, text), line)), (pairs) => {
      expect(split(pairs.flat().join("\n"))).toEqual(pairs.flat());
    }),
    options,
  );
});

test("outside of objects a value is what JSON.parse accepts, and within them at least that", () => {
  fc.assert(
    fc.property(soup, (text) => {
      const body = Buffer.from(`[${text}]`);
      const isFound = new JsonExtent(body).endOf(0, body.length) === body.length;
      if (isJson(`[${text}]`) || !/[{"]/.test(text)) expect(isFound).toBe(isJson(`[${text}]`));
    }),
    { ...options, numRuns: runs(40_000) },
  );
});

test("of any body, only white space and punctuation between events is not stored", () => {
  fc.assert(
    fc.property(soup, (text) => {
      const body = Buffer.from(text);
      const paths = new Paths(body);
      let [between, last] = ["", 0];
      for (const event of eventsOf(body)) {
        expect(event.start).toBeGreaterThanOrEqual(last);
        expect(event.end).toBeGreaterThan(event.start);
        between += text.slice(last, event.start);
        last = event.end;
        paths.keyOf(event, "a.a");
      }
      expect(between + text.slice(last)).toMatch(/^\s*(?:[\s,]*|\[[\s,]*\]\s*)$/);
      expect(split(text, "a")).toBeArray();
    }),
    { ...options, numRuns: runs(40_000) },
  );
});

test("a key is the field that JSON.parse finds", () => {
  fc.assert(
    fc.property(object, value, indent, (others, key, by) => {
      const body = Buffer.from(JSON.stringify({ ...others, é: [0, { "x.y": key }] }, null, by));
      const [event] = eventsOf(body);
      const found = new Paths(body).keyOf(event, "é.1.x.y");
      const wanted = JSON.parse(JSON.stringify(key));
      if (wanted === null || wanted === "") expect(found).toBeUndefined();
      else expect(typeof wanted === "string" ? `${found}` : JSON.parse(`${found}`)).toEqual(wanted);
    }),
    options,
  );
});

test("what is wrong within one event does not keep an array from being split", () => {
  const items = ['{"a":NaN}', '{"a":"\\q\t"}', `${'{"a":'.repeat(201)}1${"}".repeat(201)}`, "2"];

  const deep = `${"[".repeat(100_000)}${"]".repeat(100_000)}`;

  expect(split(`[${[...items, deep]}]`)).toEqual([...items, deep]);
});

test("arrays on lines of their own, and text that begins with one, are not taken for one array", () => {
  for (const lines of [
    ['[{"a":1},{"a":2}]', '[{"a":3}]'],
    ['[{"a":1},{"a":2},{"a":3}] took [5]'],
    ['[{"a":1},{"a":2}][{"a":3},{"a":4}]'],
    ['[{"a":1},{"a":"x"y","l":[{"b":1},{"b":2},{"b":3}]},{"a":3}]'],
    ['[{"id":1},{"id":2},{"id', "text", "[x]"],
    ['[{"a" b]', "[x]"],
    ["[1,]"],
    ['[INFO] loaded users: [{"id":1},{"id":2},{"id":3}]'],
    ['[{"id":1},{"id":2},{id:3},{"id":4}]'],
  ])
    expect(split(lines.join("\n"))).toEqual(lines);
});

test("a body of brackets is soon given up, and a path reads an event once", () => {
  const start = scanned.bytes;
  expect(split(`${"[".repeat(16e6)}]`)).toHaveLength(1);
  expect(scanned.bytes - start).toBeLessThan(3e6);

  const before = scanned.bytes;
  const body = Buffer.from(`${'{"a":'.repeat(15)}"${"x".repeat(1e6)}"${"}".repeat(15)}\n`);
  const whole = { start: 0, end: body.length };
  expect(new Paths(body).keyOf(whole, `${"a.".repeat(15)}b`)).toBeUndefined();
  expect(scanned.bytes - before).toBeLessThan(2.1e6);
  expect(new Paths(body).keyOf(whole, `${"a.".repeat(14)}a`)).toHaveLength(1e6);
});

test("a long array has the same items as a short one", () => {
  const items = Array.from({ length: 10_002 }, (_, i) => `{"n":${i}}`);

  expect(split(`[${items}]`)).toEqual(items);
  expect(split(`[${items}]]`)).toHaveLength(1);
});

test("an envelope without the list is an event, and a path leads through lists", () => {
  const body = '{"a":[{"b":[1,2]},{},{"b":[3]}]}\n{"a":5}\ntext\n{"a":{"b":null}}';

  expect(split(body, "a.b")).toEqual(["1", "2", "3", '{"a":5}', "text"]);
});

test.each([
  ["open lists", "[\n", ""],
  ["open lists before a long text", "[\n", `"${"x".repeat(100_000)}`],
  ["open objects", '{"a":\n', ""],
  ["joined objects before text", "}{\n", "} x"],
  ["lines before a list", "{}\n", "["],
  ["items that swallow the rest", '{"a":[1,', '{"b":1}]', "["],
  ["numbers after such items", "1,", "1]", `[${'{"a":[1,'.repeat(8)}{"a":1},`],
  ["blank lines", " \n", "x"],
])("%s are read only a few times", (_, piece, end, first = "{\n") => {
  const bytes = Buffer.from(`${first}${piece.repeat(3000)}${end}`);
  let reads = 0;
  const counting = new Proxy(bytes, {
    get: (target, name) => {
      reads += 1;
      return typeof target[name] === "function" ? target[name].bind(target) : target[name];
    },
  });

  expect([...eventsOf(counting)].length).toBeGreaterThan(0);
  expect(reads).toBeLessThan(60 * bytes.length);
});
