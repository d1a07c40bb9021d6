// The settings of webhooks, and how each scheme reads a request with them.

import { expect, test } from "bun:test";
import { createHmac } from "node:crypto";
import { type Hook, loadConfig, memoryPlanOf } from "../../../../src/base/config/mod.ts";
import { decodeText, encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { eventOf } from "../../../../src/server/http/hooks/event.ts";
import { claimsOf, signerOf } from "../../../../src/server/http/hooks/signatures.ts";
import { HOOKS, SECRET, SIGNERS } from "../../../support/hooks.ts";

const load = (hooks: object | string) =>
  loadConfig({
    argv: [],
    env: { RF_HOOKS: typeof hooks === "string" ? hooks : JSON.stringify(hooks) },
    readFile: () => undefined,
  });

function hookOf(settings: object): Hook {
  const loaded = load({ h: settings });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  return loaded.value.config.hooks[0]!;
}

function accepts(hook: Hook, headers: Record<string, string>, body: string): boolean {
  const [claim] = claimsOf(hook, new Request("http://localhost/", { headers }));
  return claim !== undefined && signerOf(hook, claim, encodeText(body)) !== undefined;
}

test.each([
  [`{"h":{"secret":"${SECRET}"`, "JSON object"],
  [{ secret: SECRET }, "hooks.secret must be a table"],
  [{ "a/b": HOOKS.github }, "name of hook 1"],
  [{ h: { ...HOOKS.github, scheme: SECRET } }, "hooks.h.scheme must be one of"],
  [{ h: { ...HOOKS.github, topic: undefined } }, "hooks.h.topic is missing"],
  [{ h: { ...HOOKS.github, secret: [{ SECRET }] } }, "must be a text"],
  [{ h: { ...HOOKS.github, secret: "" } }, "one or two secrets"],
  [{ h: { ...HOOKS.github, secret: [SECRET, SECRET, SECRET] } }, "one or two secrets"],
  [{ h: { ...HOOKS.github, secret_file: SECRET } }, "readable file"],
  [{ h: { ...HOOKS.github, tolerance: "5m" } }, "tolerance is not a setting of the scheme github"],
  [{ h: { ...HOOKS.github, remember: SECRET } }, "must be a duration"],
  [{ h: { ...HOOKS.github, key: "$..a" } }, "must be a path"],
  [{ h: { ...HOOKS.github, headers: ["ayder-delay"] } }, "hooks.h.headers.0"],
  [{ h: { ...HOOKS.standard, secret: `${SECRET}!` } }, "base64"],
  [{ h: { ...HOOKS.plain, header: undefined } }, "hooks.h.header is missing"],
  [{ h: { ...HOOKS.github, id_header: true } }, "hooks.h.id_header must be"],
  [{ h: { ...HOOKS.github, scheme: "twilio", url: "host" } }, "hooks.h.url must be"],
  [{ h: { ...HOOKS.github, scheme: "meta" } }, "hooks.h.verify_token is missing"],
  [{ h: { ...HOOKS.github, scheme: "mailgun", id_header: "a" } }, "used twice"],
  [{ h: { ...HOOKS.plain, id_header: undefined } }, "must say how a repeat is known"],
  [{ h: { ...HOOKS.github, scheme: "discord" } }, "takes public_key"],
  [{ h: { topic: "t", scheme: "sendgrid", public_key: SECRET } }, "hooks.h.public_key must be"],
])("a wrong hook is refused with its cause and without its secret (%#)", (hooks, cause) => {
  const said = JSON.stringify(load(hooks));

  expect(said).toStartWith('{"ok":false');
  expect(said).toContain(cause);
  expect(said).not.toContain(SECRET);
});

test.each([{ id: "$.id" }, { id_header: "X-Delivery" }, { id_header: false }])(
  "an hmac hook knows its repeats by %j",
  (choice) => {
    expect(load({ h: { ...HOOKS.plain, id_header: undefined, ...choice } }).ok).toBe(true);
  },
);

test("a short secret gets a warning, and only hooks take a share of the memory", () => {
  const [none, one] = [load({}), load({ h: { ...HOOKS.github, secret: "short" } })];
  if (!none.ok || !one.ok) throw new Error("Refused");

  expect(one.value.notices.map(({ event }) => event)).toContain("short_hook_secret");
  expect(memoryPlanOf(none.value.config).shares["hooks"]).toBe(0);
  expect(memoryPlanOf(one.value.config).shares["hooks"]).toBe(128_000_000 + (20 << 20));
});

test("a plain HMAC follows its algorithm, encoding and prefix", () => {
  const hook = hookOf({ ...HOOKS.plain, algorithm: "sha512", encoding: "hex", prefix: "v=" });
  const hex = createHmac("sha512", SECRET).update("body").digest("hex");
  const values = [`v=${hex}`, `v=${hex.toUpperCase()}`, hex, `v=${hex.slice(0, 64)}`, "v="];

  const accepted = values.map((value) => accepts(hook, { "x-sig": value }, "body"));

  expect(accepted).toEqual([true, true, false, false, false]);
});

test("one right signature among several is enough, also under the names of Svix", async () => {
  const standard = await SIGNERS.standard("body");
  const svix = {
    "svix-id": `${standard["webhook-id"]}`,
    "svix-timestamp": `${standard["webhook-timestamp"]}`,
    "svix-signature": `v1,AAAA v1a,AAAA ${standard["webhook-signature"]}`,
  };
  const stripe = `v1=00,v0=00,${(await SIGNERS.stripe("body"))["stripe-signature"]}`;

  expect(accepts(hookOf(HOOKS.standard), svix, "body")).toBe(true);
  expect(accepts(hookOf(HOOKS.stripe), { "stripe-signature": stripe }, "body")).toBe(true);
});

test("paths give the key and the id, and a body without the id is known by its hash", () => {
  const hook = hookOf({ ...HOOKS.plain, id: "event.id", key: "$.items[1].sku" });
  const read = (body: string) =>
    eventOf(hook, new Headers(), { body: encodeText(body), id: undefined }).value;
  const bodies = [
    '{"event":{"id":1}}',
    '{"event":{"id":1},"n":2}',
    '{"event":{"id":""}}',
    '{"event":{"id":""},"n":2}',
    "1",
  ];

  const digests = bodies.map((body) => read(body).digest.toHex());

  expect(digests.map((digest) => digests.indexOf(digest))).toEqual([0, 0, 2, 3, 4]);
  expect(decodeText(read('{"items":[{},{"sku":"pen"}]}').record.key!)).toBe("pen");
  expect(read("items=1").record.key).toBeUndefined();
});

test("GitHub's form has its key, and id_header = false ignores the delivery id", () => {
  const hook = hookOf({ ...HOOKS.github, key: "a", id_header: false });
  const body = encodeText("payload=%7B%22a%22:%22b+c%22%7D");

  expect(eventOf(hook, new Headers(), { body, id: undefined }).value).toMatchObject({
    delivery: undefined,
    record: { key: encodeText("b c"), value: body },
  });
});
