// The senders of webhooks: what each signs and how, what identifies its events, and which replies it needs.

import { createHmac } from "node:crypto";
import type { Hook } from "../../../base/config/mod.ts";
import { jsonReply } from "../reply/replies.ts";
import { isForm, jsonOf, shortFields, textAt } from "./fields.ts";
import { twilioBytesMax, twilioTexts } from "./twilio.ts";

/** What a request says about its signature. Nothing of it is verified yet. */
export interface Said {
  /** One valid signature is enough: a sender signs with each of its secrets during a rotation. */
  readonly signatures: readonly string[];
  /** Default: `hex`. */
  readonly encoding?: "hex" | "base64";
  /** The hash of an HMAC, or a kind of public key. Default: `sha256`. */
  readonly algorithm?: "sha1" | "sha256" | "sha512" | "ed25519" | "ecdsa";
  /** The signed text before the body, one character per byte. */
  readonly lead?: string;
  /** The text that is signed in place of the body. */
  readonly text?: string | Uint8Array;
  /** The signed id of the event, and the signed Unix time in seconds. */
  readonly id?: string;
  readonly time?: string;
  /** In place of an `id` that costs too much to compute for a forgery. */
  readonly idOf?: () => string;
}

/** A row of the table. */
export interface Sender<Own = Hook> {
  /** A missing header is empty. So is `body`, unless `needsBody` is set. Of several readings, one must be right. */
  claim(header: (name: string) => string, hook: Own, body: Uint8Array, url: string): Said | Said[];
  readonly needsBody?: true;
  /** A limit on the body besides that of a record. */
  bytesMax?(url: string): number;
  readonly sendsForms?: true;
  /** Where the body has the id of the event. */
  readonly idPath?: readonly string[];
  /** The id of a delivery, unless `id_header` is set. A retry has the same. */
  delivery?(header: (name: string) => string): string;
  /** The default of the setting `headers`. */
  readonly headers?: readonly string[];
  /** The reply to a verified request that is no event. `key` has signed it. */
  handshake?(json: unknown, key: Uint8Array): Response | undefined;
  /** Whether a short body only tests the address. It needs no signature, gets an empty 200, and is not stored. */
  isProbe?(body: Uint8Array): boolean;
  /** The reply to an event, if the sender does not take the usual one. */
  reply?(body: Uint8Array): Response | undefined;
}

/** Without a colon, a token cannot be the text that Zoom signs for an event. */
const ZOOM_TOKEN = /^[\w+/=-]{1,256}$/;
const MAILGUN_FIELDS = ["timestamp", "token", "signature", "parent-signature"];

const SENDERS: { readonly [Name in Hook["scheme"]]: Sender<Hook & { scheme: Name }> } = {
  "standard-webhooks": {
    claim(header) {
      // Svix sends the same headers under its own name.
      const family = header("webhook-signature") ? "webhook" : "svix";
      const [id, time] = [header(`${family}-id`), header(`${family}-timestamp`)];
      const signatures = after("v1,", header(`${family}-signature`).split(" "));
      return { lead: `${id}.${time}.`, signatures, encoding: "base64", id, time };
    },
  },
  stripe: {
    claim: (header) => listed(header("stripe-signature").split(","), "t=", "v1=", "."),
    idPath: ["id"],
  },
  paddle: {
    claim: (header) => listed(header("paddle-signature").split(";"), "ts=", "h1=", ":"),
    idPath: ["event_id"],
  },
  github: {
    sendsForms: true,
    claim: hub,
    delivery: (header) => header("x-github-delivery"),
    headers: ["x-github-event", "x-github-delivery"],
  },
  meta: { claim: hub },
  hmac: {
    claim: (header, { header: name, prefix, encoding, algorithm }) => ({
      signatures: after(prefix, [header(name)]),
      encoding,
      algorithm,
    }),
  },
  // Shopify's webhooks have headers with `x-`, and its Events have them without.
  shopify: {
    claim: (header) => ({
      signatures: [header("x-shopify-hmac-sha256"), header("shopify-hmac-sha256")],
      encoding: "base64",
    }),
    // One action in a shop has one event id, and can send the same body under several topics. Events have only a reliable webhook id.
    delivery: (header) =>
      header("x-shopify-hmac-sha256")
        ? `${header("x-shopify-topic")} ${header("x-shopify-event-id") || header("x-shopify-webhook-id")}`
        : `${header("shopify-topic")} ${header("shopify-webhook-id") || header("shopify-event-id")}`,
    headers: ["x-shopify", "shopify"].flatMap((family) =>
      ["topic", "shop-domain", "event-id", "webhook-id"].map((name) => `${family}-${name}`),
    ),
  },
  slack: {
    sendsForms: true,
    claim: (header) => v0(header("x-slack-request-timestamp"), header("x-slack-signature")),
    idPath: ["event_id"],
    handshake: (json) =>
      textAt(json, ["type"]) === "url_verification"
        ? echo(textAt(json, ["challenge"]) ?? "")
        : undefined,
    isProbe: (body) => shortFields(body, ["ssl_check"])["ssl_check"] === "1",
    // Interactions and commands are forms. Slack takes any body of their reply for an answer to the user.
    reply: (body) => (isForm(body) ? new Response(null) : undefined),
  },
  zoom: {
    claim: (header) => v0(header("x-zm-request-timestamp"), header("x-zm-signature")),
    handshake(json, key) {
      if (textAt(json, ["event"]) !== "endpoint.url_validation") return undefined;
      const plainToken = textAt(json, ["payload", "plainToken"]) ?? "";
      if (!ZOOM_TOKEN.test(plainToken)) return noContent();
      const encryptedToken = createHmac("sha256", key).update(plainToken).digest("hex");
      return jsonReply({ plainToken, encryptedToken });
    },
  },
  twilio: {
    sendsForms: true,
    needsBody: true,
    bytesMax: twilioBytesMax,
    claim(header, hook, body, url) {
      const signature = header("x-twilio-signature");
      if (signature === "") return [];
      // SHA-1 has 28 characters in base64, and SHA-256 has 44.
      const algorithm = signature.length > 28 ? "sha256" : "sha1";
      const said = { signatures: [signature], encoding: "base64", algorithm } as const;
      return twilioTexts(hook.url, url, body).map((signed) => ({ ...said, ...signed }));
    },
    delivery: (header) => header("i-twilio-idempotency-token"),
    reply: () => new Response("<Response/>", { headers: { "content-type": "text/xml" } }),
  },
  mailgun: {
    sendsForms: true,
    needsBody: true,
    claim(_header, _hook, body) {
      const fields = shortFields(body, MAILGUN_FIELDS);
      // The JSON of an event has the fields in an object, and other posts have them at the top.
      const field = (name: string): string =>
        textAt(fields, ["signature", name]) ?? textAt(fields, [name]) ?? "";
      const [time, id] = [field("timestamp"), field("token")];
      return {
        signatures: [field("signature"), field("parent-signature")],
        text: time + id,
        time,
        id,
      };
    },
  },
  discord: {
    claim(header) {
      const time = header("x-signature-timestamp");
      return {
        signatures: [header("x-signature-ed25519")],
        algorithm: "ed25519",
        lead: time,
        time,
      };
    },
    handshake(json) {
      const type = textAt(json, ["type"]);
      if (type === "0") return noContent();
      // Type 1 is a ping among interactions, but an event among webhook events.
      const isPing = type === "1" && textAt(json, ["event", "type"]) === undefined;
      return isPing ? jsonReply({ type: 1 }) : undefined;
    },
    reply: (body) => (textAt(jsonOf(body), ["event", "type"]) ? noContent() : undefined),
  },
  sendgrid: {
    claim(header) {
      const time = header("x-twilio-email-event-webhook-timestamp");
      const signatures = [header("x-twilio-email-event-webhook-signature")];
      return { signatures, encoding: "base64", algorithm: "ecdsa", lead: time, time };
    },
  },
};

/** The row of a hook's scheme. */
export const senderOf = (hook: Hook): Sender => SENDERS[hook.scheme];

/** Returns a challenge as text that no browser runs. */
export const echo = (challenge: string): Response =>
  new Response(challenge, {
    headers: { "content-type": "text/plain; charset=utf-8", "x-content-type-options": "nosniff" },
  });

/** Discord asks for a content type even here. */
function noContent(): Response {
  return new Response(null, { status: 204, headers: { "content-type": "application/json" } });
}

function hub(header: (name: string) => string): Said {
  return { signatures: after("sha256=", [header("x-hub-signature-256")]) };
}

function v0(time: string, signature: string): Said {
  return { lead: `v0:${time}:`, signatures: after("v0=", [signature]), time };
}

function listed(parts: string[], timeName: string, signatureName: string, joint: string): Said {
  const [time = ""] = after(timeName, parts);
  return { lead: time + joint, signatures: after(signatureName, parts), time };
}

/** The rest of the parts that begin with a prefix. */
const after = (prefix: string, parts: readonly string[]): string[] =>
  parts.flatMap((part) => (part.startsWith(prefix) ? part.slice(prefix.length) : []));
