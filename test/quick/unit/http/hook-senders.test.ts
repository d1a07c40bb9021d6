// What the verifier accepts of Twilio, Mailgun and SendGrid, what it spends on a forgery, and which deliveries are repeats.

import { expect, spyOn, test } from "bun:test";
import { createHmac } from "node:crypto";
import { loadConfig } from "../../../../src/base/config/mod.ts";
import { eventOf } from "../../../../src/server/http/hooks/event.ts";
import { Verifier } from "../../../../src/server/http/hooks/verifier.ts";
import { SECRET } from "../../../support/hooks.ts";
import { HEADERS, SENDER_HOOKS } from "../../../support/senders.ts";

const HOUR_S = 3600;
const nowS = (): number => Math.floor(Date.now() / 1000);

/** What a hook makes of a request: why it refuses it, or else the identity and the key of its event. */
async function receive(scheme: string, body: string, headers = {}, query = "", settings = {}) {
  const env = { RF_HOOKS: JSON.stringify({ h: { ...SENDER_HOOKS[scheme], ...settings } }) };
  const loaded = loadConfig({ argv: [], env, readFile: () => undefined });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config } = loaded.value;
  const verifier = new Verifier({ config, alarms: { after: () => () => undefined } } as never);
  const request = new Request(`http://localhost/hooks/h${query}`, {
    method: "POST",
    body,
    headers,
  });
  const verified = await verifier.verify(config.hooks[0]!, request);
  if (!verified.ok) return { fault: verified.error.fault };
  const { delivery, digest, record } = eventOf(
    config.hooks[0]!,
    request.headers,
    verified.value,
  ).value;
  return { id: (delivery ?? digest).toHex(), key: record.key && `${Buffer.from(record.key)}` };
}

/** For each reply, the place of the first with the same event; or its fault. */
const firsts = (replies: { id?: string; fault?: string }[]) =>
  replies.map(({ id, fault }) => fault ?? replies.findIndex((one) => one.id === id));

const twilio = (text: string, algorithm = "sha1") => ({
  "x-twilio-signature": createHmac(algorithm, SECRET).update(text).digest("base64"),
});

test.each([
  ["https://h/t", "", "https://h:443/t", "sha1"],
  ["http://h/t", "", "http://h:80/t", "sha1"],
  ["https://h:8443/t", "", "https://h/t", "sha1"],
  ["https://h:8443/t", "", "https://h:8443/t", "sha1"],
  ["https://[::1]/t", "", "https://[::1]:443/t", "sha1"],
  ["https://h/t", "", "https://h/t", "sha256"],
  ["https://h/t", "?n=O'B+c", "https://h/t?n=O'B+c", "sha1"],
  ["https://h/t", "?n=O'B", "https://h:443/t?n=O%27B", "sha256"],
  ["https://h/t", "?n=a+b", "https://h/t?n=a%20b", "sha1"],
])("Twilio may sign %s%s as %s with %s", async (url, query, signed, algorithm) => {
  const send = (body: string, sent = query) =>
    receive("twilio", body, twilio(`${signed}A1`, algorithm), sent, { url });

  const replies = [await send("A=1"), await send("A=2"), await send("A=1", "?n=other")];

  expect(firsts(replies)).toEqual([0, "signature", "signature"]);
});

test("Twilio's token tells equal events apart, and another spelling of a request does not", async () => {
  const send = (token: string, query: string, body: string) =>
    receive(
      "twilio",
      body,
      { ...twilio("https://h/t?n=a%20bAB1"), "i-twilio-idempotency-token": token },
      query,
      { url: "https://h/t" },
    );

  const replies = await Promise.all([
    send("a", "?n=a%20b", "AB=1"),
    send("b", "?n=a%20b", "AB=1"),
    send("a", "?n=a+b", "AB=%31"),
    send("a", "?n=a%20bA", "B=1"),
  ]);

  expect(firsts(replies)).toEqual([0, 1, 0, 0]);
});

test("a large body of Twilio is refused as a form, and accepted under its hash", async () => {
  const body = `A=${"x".repeat(128 << 10)}`;
  const query = `?bodySHA256=${Bun.SHA256.hash(body, "hex")}`;
  const send = (signed: string, sent: string) =>
    receive("twilio", body, twilio(`https://h/t${signed}`), sent, { url: "https://h/t" });

  const replies = [await send(body.replace("=", ""), ""), await send(query, query)];

  expect(firsts(replies)).toEqual(["body", 1]);
});

test("a repeat of Shopify has the same event and topic, or else the same webhook id", async () => {
  const deliveries = [
    ["e1", "orders/create", "w1"],
    ["e1", "orders/create", "w2"],
    ["e2", "orders/create", "w1"],
    ["e1", "orders/paid", "w3"],
    ["", "orders/paid", "w4"],
    ["", "orders/paid", "w5"],
    ["", "orders/paid", "w4"],
  ];

  const replies = deliveries.map(([event, topic, webhook]) =>
    receive("shopify", "{}", {
      ...HEADERS["shopify"]!("{}", ""),
      ...(event && { "x-shopify-event-id": event }),
      "x-shopify-topic": topic,
      "x-shopify-webhook-id": webhook,
    }),
  );

  expect(firsts(await Promise.all(replies))).toEqual([0, 0, 2, 3, 4, 5, 4]);
});

test("Shopify's Events have no x-, and a repeat has the same webhook id", async () => {
  const signature = HEADERS["shopify"]!("{}", "")["x-shopify-hmac-sha256"];
  const send = (webhook: string, body = "{}") =>
    receive("shopify", body, {
      "shopify-hmac-sha256": signature,
      "shopify-event-id": "e",
      "shopify-webhook-id": webhook,
    });

  const replies = await Promise.all([send("w1"), send("w1"), send("w2"), send("w3", "[]")]);

  expect(firsts(replies)).toEqual([0, 0, 2, "signature"]);
});

test.each([
  [{}, 86, 91],
  [{ remember: "1h" }, 29, 31],
  [{ remember: "5m" }, 4, 6],
  [{ tolerance: "2m" }, 1, 3],
])("with %j, a retry of Zoom may be %d minutes old, and not %d", async (settings, ...ages) => {
  const replies = ages.map((age) =>
    receive("zoom", "{}", HEADERS["zoom"]!("{}", `${nowS() - 60 * age}`), "", settings),
  );

  expect(firsts(await Promise.all(replies))).toEqual([0, "age"]);
});

const mailgun = (token: string, time = nowS()) => ({
  timestamp: `${time}`,
  token,
  signature: createHmac("sha256", SECRET).update(`${time}${token}`).digest("hex"),
});

/** Mailgun's posts in each encoding. The mail comes first, and quotes the fields of a signature. */
async function mailgunBodies(signature: Record<string, string>): Promise<string[]> {
  const quote = '\\"},&token=x\r\n--b\r\nContent-Disposition: form-data; name="token"\r\n\r\nx\r\n';
  const mail = { "body-plain": quote.repeat(100), sender: "ü@example.com" };
  const fields = { ...mail, ...signature };
  const form = new FormData();
  form.append("attachment-1", new File([quote], "token"));
  for (const [name, value] of Object.entries(fields)) form.append(name, value);
  return [
    JSON.stringify({ ...mail, "event-data": { signature: mailgun("x") }, signature }, null, 1),
    JSON.stringify(fields),
    `${new URLSearchParams(fields)}`,
    await new Response(form).text(),
  ];
}

test("a token of Mailgun is one event in JSON, in a form and in parts", async () => {
  const { signature, ...rest } = mailgun("t");
  const signings = [
    { ...rest, signature },
    { ...rest, signature: "00", "parent-signature": signature },
    mailgun("u"),
    { ...rest, signature, token: "v" },
  ];
  const bodies = (await Promise.all(signings.map(mailgunBodies))).flat();

  const replies = await Promise.all(
    bodies.map((body) => receive("mailgun", body, {}, "", { key: "sender" })),
  );

  expect(firsts(replies)).toEqual([0, 0, 8, "signature"].flatMap((one) => Array(4).fill(one)));
  expect(replies.slice(0, 4).map(({ key }) => key)).toEqual(Array(4).fill("ü@example.com"));
});

test.each([
  ["mailgun", 8],
  ["sendgrid", 24],
])("%s is accepted in its %d hours of retries, and not long after", async (scheme, hours) => {
  const replies = [0, hours, hours + 2].map((age) => {
    const time = nowS() - age * HOUR_S;
    const body = scheme === "mailgun" ? JSON.stringify({ signature: mailgun("t", time) }) : "[]";
    return receive(scheme, body, HEADERS[scheme]!(body, `${time}`));
  });

  expect(firsts(await Promise.all(replies))).toEqual([0, 0, "age"]);
  await expect(receive(scheme, "", {}, "", { remember: `${hours}h` })).rejects.toThrow(
    "twice the tolerance",
  );
});

test("of a forgery for Mailgun, only one short signature is parsed", async () => {
  const numbers = `[${"1e300,".repeat(100)}1]`;
  const parse = spyOn(JSON, "parse");
  try {
    for (const body of [
      `{${`"signature":${numbers},`.repeat(99)}"a":1}`,
      `[${Array(99).fill(numbers)}]`,
    ])
      expect(await receive("mailgun", body)).toEqual({ fault: "signature" });

    expect(parse.mock.calls.map(([text]) => text).join("").length).toBeLessThan(4096);
  } finally {
    parse.mockRestore();
  }
});
