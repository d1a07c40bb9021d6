// The key of an event that comes as a form.

import { expect, test } from "bun:test";
import { eventOf } from "../../../../src/server/http/hooks/event.ts";

const PAYLOAD = `payload=${encodeURIComponent('{"From":"+1 ü"}')}`;

test.each([
  ["github", PAYLOAD],
  ["slack", PAYLOAD],
  ["twilio", "To=2&From=%2B1+%C3%BC"],
])("the key of %s is found in its form, which is stored as it came", (scheme, text) => {
  const body = Buffer.from(text);

  const { record } = eventOf({ name: "h", scheme, key: ["From"] }, new Headers(), { body }).value;

  expect([`${Buffer.from(record.key)}`, record.value]).toEqual(["+1 ü", body]);
});
