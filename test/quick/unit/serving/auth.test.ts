// Tests the validation of bearer tokens, and their rate limits.

import { expect, onTestFinished, setSystemTime, test } from "bun:test";
import { Authority } from "../../../../src/server/serving/auth.ts";
import { Grant } from "../../../../src/server/serving/grant.ts";
import { rightsOf, shortLivedRights } from "../../../../src/server/serving/holders.ts";
import { RateLimiter } from "../../../../src/server/serving/rate-limiter.ts";
import { signToken } from "../../../../src/server/serving/signed-tokens.ts";

const token = (secret: string) =>
  ({ secret, access: "full", scope: undefined, rate: undefined }) as const;

test("only a complete token is accepted", () => {
  const authority = new Authority([token("secret"), token("other")]);

  for (const header of ["Bearer secret", "bearer secret", "BEARER   other", "Bearer other "]) {
    expect(authority.grant(header)).toBeDefined();
  }
  for (const header of [
    null,
    "",
    "Bearer",
    "Bearer ",
    "Bearer secre",
    "Bearer secrets",
    "secret",
    "Basic secret",
    "Bearer secret other",
  ]) {
    expect(authority.grant(header)).toBeUndefined();
  }
});

test("a trickle of short-lived tokens does not pile up in the cache, and each stays valid until it expires", () => {
  onTestFinished(() => setSystemTime());
  const [authority, startMs] = [new Authority([token("secret")]), Date.now()];
  const grantOf = (topics: string) =>
    authority.signedGrant(
      signToken({ access: "read", topics, expiresMs: startMs + 600_000 }, "secret"),
    );
  const first = grantOf("a");
  grantOf("b");
  expect(grantOf("a")).toBe(first);

  setSystemTime(startMs + 120_000);
  grantOf("c");
  expect(grantOf("a")).not.toBe(first);
  expect(["a", "c"].map((name) => grantOf("a")?.may("read", name))).toEqual([true, false]);
  setSystemTime(startMs + 600_000);
  expect(grantOf("a")).toBeUndefined();
});

test("a scope with several topics covers each of them, and has idempotency keys of its own", () => {
  const orders = { prefix: "orders", isExact: true };
  const payments = { prefix: "payments.", isExact: false };
  const grantOf = (...scope: (typeof orders)[]) => new Grant(rightsOf({ ...token("t"), scope }));
  const grant = grantOf(orders, payments);

  expect(
    ["orders", "payments.eu", "orders2", "payments"].map((name) => grant.may("read", name)),
  ).toEqual([true, true, false, false]);
  const narrowed = (topics: string) => shortLivedRights(grant, { access: "read", topics })?.topics;
  expect(narrowed("*")).toEqual({ read: ["orders", "payments.*"] });
  expect(narrowed("payments.eu*")).toEqual({ read: ["payments.eu*"] });
  expect(narrowed("orders*")).toBeUndefined();
  expect(grantOf(orders).ownKey("k")).toBe("orders\0k");
  expect(grant.ownKey("k")).toBe(grantOf(payments, orders).ownKey("k"));
  expect(grant.ownKey("k")).not.toBe(grantOf(orders).ownKey("k"));
});

test("a rate limit first allows its burst, then its rate", () => {
  const limiter = new RateLimiter({ perSecond: 2, burst: 3, perDay: 0 });
  const start = 1_700_000_000_000;

  expect([0, 0, 0, 0].map(() => limiter.take(start))).toEqual([0, 0, 0, 1]);
  expect([0, 0].map(() => limiter.take(start + 500))).toEqual([0, 1]);
  expect([0, 0, 0, 0].map(() => limiter.take(start + 60_000))).toEqual([0, 0, 0, 1]);
});

test("a clock that goes back allows no further requests", () => {
  const limiter = new RateLimiter({ perSecond: 1, burst: 1, perDay: 0 });

  expect(limiter.take(1_700_000_010_000)).toBe(0);
  expect(limiter.take(1_700_000_000_000)).toBe(1);
});

test("the number of requests per day starts again at midnight", () => {
  const limiter = new RateLimiter({ perSecond: 0, burst: 0, perDay: 2 });
  const evening = Date.UTC(2026, 0, 1, 23, 59, 30);

  expect([0, 0, 0].map(() => limiter.take(evening))).toEqual([0, 0, 30]);
  expect(limiter.take(evening + 30_000)).toBe(0);
});

test("a time that another thread read a little earlier does not refill the bucket twice", () => {
  const rate = { perSecond: 10, burst: 1, perDay: 0 };
  const one = new RateLimiter(rate);
  const other = new RateLimiter(rate, one.memory);
  const now = 1_700_000_000_000;

  expect([one.take(now), other.take(now - 100), one.take(now)]).toEqual([0, 1, 1]);
  expect([other.take(now + 100), one.take(now + 100)]).toEqual([0, 1]);
});

test("a time from just before midnight does not start the new day again", () => {
  const limiter = new RateLimiter({ perSecond: 0, burst: 0, perDay: 2 });
  const midnight = Date.UTC(2026, 0, 2);

  expect([0, -1, 0, -1].map((ms) => limiter.take(midnight + ms))).toEqual([0, 0, 86_400, 86_400]);
});

test("after the clock is set back by an hour, the bucket refills at its rate", () => {
  const limiter = new RateLimiter({ perSecond: 1, burst: 1, perDay: 0 });
  const now = 1_700_000_000_000;

  expect([3_600_000, 0, 1000].map((ms) => limiter.take(now + ms))).toEqual([0, 1, 0]);
});

test("a limit of 0 means no limit", () => {
  const limiter = new RateLimiter({ perSecond: 0, burst: 0, perDay: 0 });

  for (let i = 0; i < 1000; i++) expect(limiter.take(0)).toBe(0);
});

test("each of many tokens is accepted, and similar texts are not", () => {
  const secrets = Array.from({ length: 500 }, (_, i) => `secret-${i}`);
  const authority = new Authority(secrets.map(token));

  for (const secret of secrets) {
    expect(authority.grant(`Bearer ${secret}`)).toBeDefined();
    for (const guess of [
      secret.slice(0, -1),
      `${secret}x`,
      `x${secret.slice(1)}`,
      ` ${secret}\0`,
    ]) {
      if (!secrets.includes(guess)) expect(authority.grant(`Bearer ${guess}`)).toBeUndefined();
    }
  }
});

test("the source code checks tokens only with grant(), and never compares them with an operator whose time depends on them", async () => {
  const sources = await Array.fromAsync(new Bun.Glob("src/server/http/**/*.ts").scan("."));
  const asking: string[] = [];
  for (const path of sources.sort()) {
    const text = await Bun.file(path).text();
    const isAsking = /get\("authorization"\)/.test(text);
    if (isAsking) asking.push(path);
    for (const [call] of text.matchAll(/[^\n]*get\("authorization"\)[^\n]*/g))
      expect(call).toMatch(/authority\.(grant|verify|credentialOf|mayBeKnown)\(|looksExpired\(/);
    expect({
      path,
      comparison: /secret\)?\s*[!=]==|[!=]==[^\n;]*\.secret/.exec(text)?.[0],
    }).toEqual({
      path,
      comparison: undefined,
    });
  }

  expect(asking).toEqual([
    "src/server/http/access.ts",
    "src/server/http/errors.ts",
    "src/server/http/host-check.ts",
    "src/server/http/refused-writes.ts",
    "src/server/http/write-route.ts",
  ]);
});

test("new tokens replace the old ones, and a token that stays keeps the state of its rate limit", () => {
  const limited = { ...token("limited"), rate: { perSecond: 0, burst: 0, perDay: 2 } };
  const former = new Authority([limited, token("former")]);
  const now = Date.UTC(2026, 0, 1);
  expect(former.grant("Bearer limited")?.limiter?.take(now)).toBe(0);

  const next = new Authority([token("next"), limited], former);
  expect(next.grant("Bearer former")).toBeUndefined();
  expect(next.grant("Bearer next")).toBeDefined();
  const { limiter } = next.grant("Bearer limited") ?? {};
  expect([limiter?.take(now), limiter?.take(now)]).toEqual([0, 86_400]);
});
