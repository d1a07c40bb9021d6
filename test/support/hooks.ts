// Hooks for tests, and requests that the providers' own libraries have signed for them.

import { createHmac } from "node:crypto";
import { sign } from "@octokit/webhooks-methods";
import { Webhook } from "standardwebhooks";
import Stripe from "stripe";

/** A secret that is valid in every scheme. */
export const SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/** A hook of each scheme, named like the member of `SIGNERS` that signs for it. */
export const HOOKS = {
  standard: { topic: "events", scheme: "standard-webhooks", secret: SECRET },
  stripe: { topic: "events", scheme: "stripe", secret: SECRET, key: "$.data.customer" },
  github: { topic: "events", scheme: "github", secret: SECRET },
  plain: {
    topic: "events",
    scheme: "hmac",
    secret: SECRET,
    header: "X-Sig",
    encoding: "base64",
    id_header: false,
  },
};

/** How a request is signed. Standard Webhooks and GitHub have the id in a header. */
export interface Signing {
  readonly id?: string;
  readonly atMs?: number;
  readonly secret?: string;
}

type Signer = (body: string, signing?: Signing) => Promise<Record<string, string>>;

/** The headers of one delivery, by hook. */
export const SIGNERS: Readonly<Record<keyof typeof HOOKS, Signer>> = {
  standard: async (body, { id = "msg_1", atMs = Date.now(), secret = SECRET } = {}) => ({
    "webhook-id": id,
    "webhook-timestamp": `${Math.floor(atMs / 1000)}`,
    "webhook-signature": new Webhook(secret).sign(id, new Date(atMs), body),
  }),
  stripe: async (payload, { atMs = Date.now(), secret = SECRET } = {}) => ({
    "stripe-signature": await Stripe.webhooks.generateTestHeaderStringAsync({
      payload,
      secret,
      timestamp: Math.floor(atMs / 1000),
    }),
  }),
  github: async (body, { id = "msg_1", secret = SECRET } = {}) => ({
    "x-hub-signature-256": await sign(secret, body),
    "x-github-event": "push",
    "x-github-delivery": id,
  }),
  plain: async (body, { secret = SECRET } = {}) => ({
    "x-sig": createHmac("sha256", secret).update(body).digest("base64"),
  }),
};

/** The names of `HOOKS`. */
export const HOOK_NAMES = Object.keys(HOOKS) as (keyof typeof HOOKS)[];

/** Posts to a hook as a sender does: without a token, and following no redirect. */
export async function post(
  url: string,
  hook: string,
  body: string | Uint8Array | ReadableStream,
  headers: Record<string, string>,
): Promise<{ status: number; error?: string; duplicate?: boolean; offset?: number }> {
  const init = { method: "POST", body, headers, redirect: "manual" } as const;
  const reply = await fetch(new URL(`/hooks/${hook}`, url), init);
  return { status: reply.status, ...((await reply.json()) as object) };
}

/** Signs a body for one of `HOOKS`, and posts it. */
export const deliver = async (
  url: string,
  hook: keyof typeof HOOKS,
  body: string,
  signing?: Signing,
) => post(url, hook, body, await SIGNERS[hook](body, signing));

/** The records of the topic `events`, in no particular order. */
export async function storedEvents(url: string) {
  const target = new URL("/broker/consume/events/g?limit=1000&consistency=linearizable", url);
  const reply = await fetch(target, { headers: { authorization: "Bearer dev" } });
  type Message = { key: string | null; value: string; headers: Record<string, string> };
  return ((await reply.json()) as { messages: Message[] }).messages;
}
