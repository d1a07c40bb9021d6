// Tests parsing of the configured list of bearer tokens, in its two documented formats and in a mix of both.

import { expect, test } from "bun:test";
import { parseTokens } from "../../../../src/base/config/tokens.ts";

const open = { access: "full", scope: undefined, rate: undefined } as const;

test("tokens are separated by colons or commas, with or without a scope", () => {
  expect(parseTokens("token1@scope:token2:token3")).toEqual({
    ok: true,
    value: [
      { secret: "token1", ...open },
      { secret: "token2", ...open },
      { secret: "token3", ...open },
    ],
  });
  expect(parseTokens(" a , b ")).toMatchObject({
    ok: true,
    value: [{ secret: "a" }, { secret: "b" }],
  });
});

test("one to three numbers after a token are its rate limit, and further tokens can follow", () => {
  expect(parseTokens("a@10:20:1000,b@read:c@0:0:0:d")).toMatchObject({
    ok: true,
    value: [
      { secret: "a", access: "full", rate: { perSecond: 10, burst: 20, perDay: 1000 } },
      { secret: "b", access: "read", rate: undefined },
      { secret: "c", rate: { perSecond: 0, burst: 0, perDay: 0 } },
      { secret: "d", rate: undefined },
    ],
  });
});

test("the burst and the number of requests per day of a rate limit are optional", () => {
  expect(parseTokens("dev@100")).toMatchObject({
    ok: true,
    value: [{ secret: "dev", access: "full", rate: { perSecond: 100, burst: 0, perDay: 0 } }],
  });
  expect(parseTokens("a@100:200:b@5:c,77")).toMatchObject({
    ok: true,
    value: [
      { secret: "a", rate: { perSecond: 100, burst: 200, perDay: 0 } },
      { secret: "b", rate: { perSecond: 5, burst: 0, perDay: 0 } },
      { secret: "c", rate: undefined },
      { secret: "77", rate: undefined },
    ],
  });
});

test("a token can have a scope and a rate limit", () => {
  expect(parseTokens("a@read=orders.*@10:20:1000:b@write@5")).toEqual({
    ok: true,
    value: [
      {
        secret: "a",
        access: "read",
        scope: [{ prefix: "orders.", isExact: false }],
        rate: { perSecond: 10, burst: 20, perDay: 1000 },
      },
      {
        secret: "b",
        access: "write",
        scope: undefined,
        rate: { perSecond: 5, burst: 0, perDay: 0 },
      },
    ],
  });
});

test("numbers after a scope are not accepted as tokens, and the error explains how to write a rate limit", () => {
  const parsed = parseTokens("reader@read:10:20:1000");

  expect(parsed).toMatchObject({ ok: false });
  expect(parsed.ok ? "" : parsed.error).toContain("token@read@10:20:1000");
  expect(parsed.ok ? "" : parsed.error).not.toContain("reader");
});

test("numbers that are too large are replaced by the maximum", () => {
  expect(parseTokens(`a@${"9".repeat(400)}:1:1`)).toMatchObject({
    ok: true,
    value: [{ rate: { perSecond: Number.MAX_SAFE_INTEGER } }],
  });
});

test("a scope can be limited to a prefix or a name", () => {
  expect(parseTokens("a@write=orders.*,b@read=orders,c@admin=*,d@scope")).toMatchObject({
    ok: true,
    value: [
      { access: "write", scope: [{ prefix: "orders.", isExact: false }] },
      { access: "read", scope: [{ prefix: "orders", isExact: true }] },
      { access: "full", scope: undefined },
      { access: "full", scope: undefined },
    ],
  });
});

test.each([
  "",
  ",",
  "a,",
  "a::b",
  "@read",
  "a@",
  "a@read:10",
  "a@10:20:30:40",
  "a@10@read",
  "a@read@write",
  "a@read@10:20:30:40",
  "a@read@",
  "a@1x:2:3",
  "a@writer",
  "a@write=",
  "a@write=a b",
  "a@=x",
  "a,a",
  "tökén",
])("%p is refused", (text) => {
  expect(parseTokens(text).ok).toBe(false);
});
