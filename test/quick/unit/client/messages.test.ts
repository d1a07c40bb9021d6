// The client decodes base64 with the runtime's method, or by itself where that is missing.

import { expect, test } from "bun:test";
import { fromBase64 } from "../../../../src/client/messages.ts";

test("fromBase64() gives the same bytes with and without the runtime's method", () => {
  const texts = ["", "AA==", "AP8=", "+/+/", "AP8", "AB"];
  const expected = texts.map((text) => new Uint8Array(Buffer.from(text, "base64")));
  expect(texts.map(fromBase64)).toEqual(expected);
  const native = Uint8Array.fromBase64;
  Object.assign(Uint8Array, { fromBase64: undefined });
  try {
    expect(texts.map(fromBase64)).toEqual(expected);
  } finally {
    Uint8Array.fromBase64 = native;
  }
});
