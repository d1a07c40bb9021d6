// The outbox stores a delay only if the node can read it: its relay could not pass any other on.

import { expect, test } from "bun:test";
import { Ayder } from "../../../../src/client/mod.ts";

const { outbox } = new Ayder({ nodes: ["http://127.0.0.1:1"] });
const connection = { query: async () => ({ rows: [] }) };
const NEVER = `${Number.MAX_SAFE_INTEGER}`;

test.each([
  ["not-before-ms", "1900000000000", true],
  ["not-before-ms", "946684800000", true],
  ["not-before-ms", "253402300799000", true],
  ["not-before-ms", NEVER, true],
  ["not-before-ms", "0", true],
  ["not-before-ms", "1900000000", false],
  ["not-before-ms", "1900000000000000", false],
  ["not-before-ms", "20300101120000", false],
  ["delay-ms", NEVER, true],
  ["delay-ms", "5s", false],
])("%s: %s is stored: %p", async (name, value, isStored) => {
  const outcome = outbox.produce(connection, "t", "x", { headers: { [name]: value } });

  expect(await outcome.catch((error) => error.name)).toBe(isStored ? undefined : "TypeError");
});
