// Requests as the named senders sign them, and the checks that every scheme must pass at a node.
// The makers' npm packages accept these signatures: @slack/bolt, @paddle/paddle-node-sdk, @shopify/shopify-api,
// discord-interactions and @sendgrid/eventwebhook. Those of Zoom, Meta and Mailgun follow public descriptions.

import { expect } from "bun:test";
import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import { SECRET, storedEvents } from "./hooks.ts";

const [ed, ec] = [
  generateKeyPairSync("ed25519"),
  generateKeyPairSync("ec", { namedCurve: "P-256" }),
];
const spki = ({ publicKey }: typeof ed): Buffer =>
  publicKey.export({ type: "spki", format: "der" });
const mac = (text: string, encoding: "hex" | "base64" = "hex"): string =>
  createHmac("sha256", SECRET).update(text).digest(encoding);
const ADDRESS = "https://hooks.example/hooks/twilio";

/** The headers for a body at a Unix time, by scheme. */
export const HEADERS: Record<string, (body: string, time: string) => Record<string, string>> = {
  slack: (body, time) => ({
    "x-slack-request-timestamp": time,
    "x-slack-signature": `v0=${mac(`v0:${time}:${body}`)}`,
  }),
  zoom: (body, time) => ({
    "x-zm-request-timestamp": time,
    "x-zm-signature": `v0=${mac(`v0:${time}:${body}`)}`,
  }),
  paddle: (body, time) => ({ "paddle-signature": `ts=${time};h1=${mac(`${time}:${body}`)}` }),
  shopify: (body) => ({ "x-shopify-hmac-sha256": mac(body, "base64") }),
  meta: (body) => ({ "x-hub-signature-256": `sha256=${mac(body)}` }),
  // From `getExpectedTwilioSignature` of the npm package twilio, for the form of `bodyOf` and the query `?a=1`.
  twilio: () => ({ "x-twilio-signature": "0LR+DtBpKRTIKYYh2aXHc3dAFfg=" }),
  mailgun: () => ({}),
  discord: (body, time) => ({
    "x-signature-timestamp": time,
    "x-signature-ed25519": sign(null, Buffer.from(time + body), ed.privateKey).toHex(),
  }),
  sendgrid: (body, time) => ({
    "x-twilio-email-event-webhook-timestamp": time,
    "x-twilio-email-event-webhook-signature": sign(
      "sha256",
      Buffer.from(time + body),
      ec.privateKey,
    ).toBase64(),
  }),
};
const OWN: Record<string, object> = {
  twilio: { secret: SECRET, url: ADDRESS },
  meta: { secret: SECRET, verify_token: "word" },
  discord: { public_key: spki(ed).subarray(-32).toHex() },
  sendgrid: { public_key: spki(ec).toBase64() },
};

/** A hook for each sender, named like its scheme. */
export const SENDER_HOOKS = Object.fromEntries(
  Object.keys(HEADERS).map((scheme) => [
    scheme,
    { topic: "events", scheme, ...(OWN[scheme] ?? { secret: SECRET }) },
  ]),
);

function bodyOf(scheme: string, timestamp: string): string {
  if (scheme === "twilio") return "To=%2B1&Body=genuine+%C3%BC&M=b&M=a";
  const signature =
    scheme === "mailgun" ? { timestamp, token: "t", signature: mac(`${timestamp}t`) } : undefined;
  return JSON.stringify({ type: 1, event: { type: "genuine ü" }, signature });
}

/** Sends each sender's handshake, event, repeat, altered event and old event. One record each must result. */
export async function checkSenders(url: string): Promise<void> {
  const now = `${Math.floor(Date.now() / 1000)}`;
  const send = (scheme: string, body: string, time = now, sent = body) =>
    fetch(new URL(`/hooks/${scheme}?a=1`, url), {
      method: "POST",
      body: sent,
      headers: HEADERS[scheme]!(body, time),
      redirect: "manual",
    });
  for (const scheme of Object.keys(HEADERS)) {
    const body = bodyOf(scheme, now);
    for (const _ of [1, 2])
      expect((await send(scheme, body)).status, scheme).toBe(scheme === "discord" ? 204 : 200);
    const altered = await send(scheme, body, now, body.replace("genuine", "altered"));
    expect(await altered.json(), scheme).toMatchObject(
      scheme === "mailgun" ? { duplicate: true, differs: true } : { error: "invalid_signature" },
    );
    if (["shopify", "meta", "twilio"].includes(scheme)) continue;
    const isLenient = ["mailgun", "sendgrid", "zoom"].includes(scheme);
    const old = `${Number(now) - (isLenient ? 26 * 3600 : 600)}`;
    expect(await (await send(scheme, bodyOf(scheme, old), old)).text()).toContain(
      "The signed time is",
    );
  }
  const meta = (token: string) =>
    fetch(
      new URL(`/hooks/meta?hub.mode=subscribe&hub.challenge=<b>&hub.verify_token=${token}`, url),
    );
  for (const reply of [
    await meta("word"),
    await send("slack", '{"type":"url_verification","challenge":"<b>"}'),
  ]) {
    expect(reply.headers.get("content-type")).toStartWith("text/plain");
    expect(await reply.text()).toBe("<b>");
  }
  const probe = (body: string) => fetch(new URL("/hooks/slack", url), { method: "POST", body });
  const probed = await probe("token=t&ssl_check=1");
  expect([probed.status, await probed.text()]).toEqual([200, ""]);
  for (const body of ["text=ssl_check%3D1", '{"text":"&ssl_check=1&"}'])
    expect((await probe(body)).status).toBe(401);
  expect((await meta("wrong")).status).toBe(401);
  const zoom = (plainToken: string) =>
    send("zoom", JSON.stringify({ event: "endpoint.url_validation", payload: { plainToken } }));
  expect(await (await zoom("p")).json()).toEqual({ plainToken: "p", encryptedToken: mac("p") });
  expect(await (await zoom(`v0:${now}:{}`)).text()).toBe("");
  expect(await (await send("discord", '{"type":1}')).json()).toEqual({ type: 1 });
  expect((await send("discord", '{"type":0}')).status).toBe(204);
  for (const scheme of ["discord", "sendgrid"]) {
    const headers = Object.entries(HEADERS[scheme]!("", now)).map(([name, value]) => [
      name,
      value === now ? now : "0000",
    ]);
    expect(
      (
        await fetch(new URL(`/hooks/${scheme}`, url), {
          method: "POST",
          headers: Object.fromEntries(headers),
        })
      ).status,
    ).toBe(401);
  }
  const names = (await storedEvents(url)).map(({ headers }) => `${headers?.["ayder-hook"]}`);
  expect(names.filter((name) => name in HEADERS).sort()).toEqual(Object.keys(HEADERS).sort());
}
