// Stores drawn records with every kind of value, and reads each value back through its column, through `value->>` and through
// `select *`. Numbers are compared by their digits.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";
import { parseDigits } from "../../../support/streams/digits.ts";
import { type Drawn, type Field, FieldDrawer } from "../../../support/streams/drawn-fields.ts";

setDefaultTimeout(300_000);
const node = await startHttpNode();
afterAll(() => node[Symbol.asyncDispose]());

/** DuckDB works on so many rows at once. */
const VECTOR_ROWS = 2048;
const BATCH_RECORDS = 200;
const BUILT_IN = ["partition", "offset", "time_ms", "key", "value", "headers"];
const BINARY = Buffer.from([0x7b, 0xff, 0, 0xfe]);
/** Values without fields: a tombstone, text, JSON that is no object or is cut off, and bytes that are not UTF-8. */
const OTHERS = [null, "", "plain text", "42", '"f0"', "[1]", '{"f0":1,"f1":', BINARY];

interface Stored {
  readonly value: string | Buffer | null;
  readonly fields: ReadonlyMap<string, Drawn>;
}

/** A place in the records, and what each record has there. */
interface Place {
  readonly path: readonly string[];
  readonly field: Field;
  /** As its column gives it, and as the JSON has it. */
  readonly cells: readonly unknown[];
  readonly parsed: readonly unknown[];
}

interface Reply {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly unknown[])[];
  readonly error?: string;
  readonly message?: string;
}

const post = (path: string, body: object) =>
  fetch(`${node.url}/broker/${path}`, {
    method: "POST",
    headers: { authorization: "Bearer dev" },
    body: JSON.stringify(body),
  });

const ask = async (sql: string) => parseDigits(await (await post("sql", { sql })).text()) as Reply;

const columnOf = (path: readonly string[]): string =>
  path.map((key) => `"${key.replaceAll('"', '""')}"`).join(".");
const arrowOf = (path: readonly string[]): string =>
  `value->>'$${path.map((key) => `."${key.replace(/["\\]/g, "\\$&").replaceAll("'", "''")}"`).join("")}'`;

/** Each field has values in the first three objects from a drawn record on, which can be one of the last. */
function drawRecords(random: Prng, drawer: FieldDrawer, fields: Map<string, Field>, count: number) {
  const starts = new Map(fields.keys().map((key) => [key, drawer.pick([0, 0, 0, count - 3])]));
  const others = drawer.pick([[], [null], OTHERS.slice(0, -1), OTHERS]);
  const marks = drawer.pick([[""], ["", "", "\ufeff"]]);
  return Array.from({ length: count }, (_, row): Stored[] => {
    const values = new Map<string, Drawn>();
    for (const [key, field] of fields) {
      const age = row - (starts.get(key) ?? 0);
      const value = age < 0 ? undefined : age < 3 ? field.draw() : drawer.orGap(field);
      if (value !== undefined) values.set(key, value);
    }
    const record = { value: drawer.pick(marks) + drawer.objectJson(values), fields: values };
    const hasOther = others.length > 0 && random.chance(0.1);
    return hasOther ? [{ value: drawer.pick(others), fields: new Map() }, record] : [record];
  }).flat();
}

async function store(name: string, stored: readonly Stored[]): Promise<void> {
  await post("topics", { name, partitions: 1 });
  for (let at = 0; at < stored.length; at += BATCH_RECORDS) {
    const records = stored
      .slice(at, at + BATCH_RECORDS)
      .map(({ value }) =>
        value === null ? { value } : { value_b64: Buffer.from(value).toString("base64") },
      );
    const reply = await post(`topics/${name}/produce-batch`, { records });
    expect(await reply.text()).not.toContain('"error"');
  }
}

/** A place, and all places in its objects. */
function withInner(place: Place): Place[] {
  const inner = Array.from(place.field.members ?? [], ([key, field]) => {
    const at = (object: unknown) =>
      Object.getOwnPropertyDescriptor(object ?? {}, key)?.value ?? null;
    const { path, cells, parsed } = place;
    return withInner({ path: [...path, key], field, cells: cells.map(at), parsed: parsed.map(at) });
  });
  return [place, ...inner.flat()];
}

/** Names the first record that differs, since a list of thousands would hide it. */
function expectCells(what: string, cells: readonly unknown[], expected: readonly unknown[]): void {
  expect(cells.length, what).toBe(expected.length);
  const offset = cells.findIndex((cell, i) => !Bun.deepEquals(cell, expected[i], true));
  expect(cells[offset], `${what} at offset ${offset}`).toEqual(expected[offset]);
}

/** The columns of the reply to a select list. */
async function select(list: readonly string[], topic: string) {
  const sql = `select ${list.join(", ")} from ${topic} order by "offset"`;
  const { columns, rows, message } = await ask(sql);
  expect(message, sql).toBeUndefined();
  return { names: columns, cells: columns.map((_, i) => rows.map((row) => row[i])) };
}

test.each(seeds(runs(32)).map((seed, i) => [seed, i % 4 === 0 ? VECTOR_ROWS + 100 : 60]))(
  "every value is read back exactly (seed %d, %d records)",
  async (seed, count) => {
    const random = new Prng(seed);
    const drawer = new FieldDrawer(random);
    const untyped = drawer.untyped();
    const nested = Array.from({ length: 5 }, () => drawer.nested(3));
    const fields = drawer.named([...drawer.scalars(), ...nested, ...untyped]);
    const stored = drawRecords(random, drawer, fields, count);
    const topic = `drawn${seed}`;
    await store(topic, stored);
    const tops = Array.from(fields, ([key, field]): Place => {
      const values = stored.map((record) => record.fields.get(key));
      const parsed = values.map((value) => parseDigits(value?.json ?? "null"));
      return { path: [key], field, cells: values.map((value) => value?.cell ?? null), parsed };
    });
    const typed = tops.filter(({ field }) => !untyped.includes(field)).flatMap(withInner);

    const all = await select(["*"], topic);
    expect(all.names.toSorted()).toEqual([...BUILT_IN, ...fields.keys()].sort());
    const starred = (name = "") => all.cells[all.names.indexOf(name)] ?? [];
    const values = stored.map(({ value }) =>
      value === BINARY ? BINARY.toString("base64") : value,
    );
    expectCells("value under *", starred("value"), values);
    for (const { path, cells } of tops) expectCells(`${path} under *`, starred(path[0]), cells);

    // An object that is not named itself is loaded only in part.
    for (const places of [typed, typed.filter(({ field }) => field.members === undefined)]) {
      const named = await select(
        places.map(({ path }) => columnOf(path)),
        topic,
      );
      for (const [i, { path, cells }] of places.entries())
        expectCells(columnOf(path), named.cells[i] ?? [], cells);
    }

    // Arrows read the whole record only if the statement also names `value`.
    for (const more of [[], ["value"]]) {
      const arrows = await select([...typed.map(({ path }) => arrowOf(path)), ...more], topic);
      for (const [i, { path, field, parsed }] of typed.entries()) {
        const isJsonText = field.isList || field.members !== undefined;
        const cells = arrows.cells[i]?.map((cell) => (isJsonText ? parseDigits(`${cell}`) : cell));
        expectCells(arrowOf(path), cells ?? [], parsed);
      }
    }

    for (const { path } of tops.filter(({ field }) => untyped.includes(field)))
      for (const name of [columnOf(path), arrowOf(path)]) {
        const { error, message } = await ask(`select ${name} from ${topic}`);
        expect({ name, error, message }).toEqual({
          name,
          error: "invalid_sql",
          message: expect.stringContaining("no common type"),
        });
      }
  },
);
