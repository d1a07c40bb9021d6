// The HTTP route that receives webhooks. The node that gets a request verifies it, and a follower then passes it to the leader.
// A repeat is harmless, so the node itself tries again while the leader changes: some senders never retry.

import { createHash, timingSafeEqual } from "node:crypto";
import * as v from "valibot";
import { type Hook, limits } from "../../../base/config/mod.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import { type ErrorCode, refuse } from "../../../base/model/errors.ts";
import type { HookEvent, Received } from "../../../engine/broker/mod.ts";
import { createOnDemand, LARGE_BYTES, resultOf, SLIGHT_BYTES } from "../../serving/mod.ts";
import { LEADER_CHANGED } from "../errors.ts";
import { FORWARDED_BY } from "../forward/heads.ts";
import { guarded } from "../guarded.ts";
import { eventOf, eventWorkBytes } from "../hooks/event.ts";
import { jsonOf } from "../hooks/fields.ts";
import { echo, senderOf } from "../hooks/senders.ts";
import { type Verified, Verifier } from "../hooks/verifier.ts";
import { queryUrlOf } from "../query-url.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { nameInPath } from "../schemas/parameters.ts";
import { ErrorReply } from "../schemas/replies.ts";
import type { HttpServices } from "../services.ts";

const HookReply = v.object({
  ok: v.literal(true),
  partition: v.number(),
  offset: v.number(),
  duplicate: v.boolean(),
  differs: v.exactOptional(v.literal(true)),
});

const PARAMS = v.object({ name: nameInPath("Name of the hook.", "payments") });

const DOC: RouteDoc = {
  method: "POST",
  path: "/hooks/:name",
  id: "receiveHook",
  summary: "Receive a webhook",
  description:
    "Verifies the sender's signature over the raw body, and stores the body as one record in the hook's topic. A repeat is answered with `duplicate` and not stored again; `differs` says that its body is not the stored one. A hook of the scheme `hmac` refuses such a request with `idempotency_key_reused`, unless it has `retries_differ`. Handshakes, the forms of `slack` (an empty 200), and the events of `twilio` (empty TwiML) and `discord` (204), get the reply that their sender needs. A follower passes the request to the leader. Hooks are defined in `RF_HOOKS`; any other name gets `route_not_found`, and a wrong signature `invalid_signature`. The body must not be compressed.",
  tag: "records",
  access: "open",
  isLocal: true,
  params: PARAMS,
  body: "bytes",
  reply: HookReply,
};

const HANDSHAKE_DOC: RouteDoc = {
  method: "GET",
  path: DOC.path,
  id: "confirmHook",
  memory: "own",
  summary: "Answer Meta's handshake",
  description:
    "For a hook of the scheme `meta`: returns the URL parameter `hub.challenge`, if `hub.mode` is `subscribe` and `hub.verify_token` is right.",
  tag: "records",
  access: "open",
  params: PARAMS,
  reply: "text/plain",
};

/** The refusals that a new leader ends. */
const PASSING: readonly ErrorCode[] = ["not_leader", "no_quorum", "not_ready", "timeout"];
const AGAIN_MS = 100;

/** The routes of webhooks. */
export function hookRoutes(services: HttpServices): readonly Route[] {
  const verifier = new Verifier(services);
  const route = guarded(services, DOC, async ({ request, params: { name = "" } }) => {
    const hook = services.hooks.get(name);
    const counts = services.hooks.counts.get(name);
    if (hook === undefined || counts === undefined)
      return fail(refuse("route_not_found", `No route has the path /hooks/${name.slice(0, 200)}`));
    const verified = await verifier.verify(hook, request);
    if (!verified.ok && verified.error.isProbe) return succeed(new Response(null));
    const sender = senderOf(hook);
    const greeting =
      verified.ok && sender.handshake?.(jsonOf(verified.value.body), verified.value.key);
    if (greeting) {
      counts.greet();
      return succeed(greeting);
    }
    const received = verified.ok
      ? unlessOther(hook, await receive(services, hook, request, verified.value))
      : fail(verified.error.refusal);
    // A request counts at the node that its sender has reached.
    const isOwn = !(verified.ok && request.headers.has(FORWARDED_BY));
    if (!received.ok) {
      const { code, message = code } = received.error;
      if (isOwn) counts.refuse(verified.ok ? "not_stored" : verified.error.fault, message);
      if (isOwn && code === "idempotency_key_reused") counts.noteReusedId();
      return received;
    }
    const { partition, offset, isRepeat, differs } = received.value;
    if (isOwn) counts.accept(isRepeat, differs);
    const special = isOwn && verified.ok ? sender.reply?.(verified.value.body) : undefined;
    return succeed(
      special ?? jsonReply({ ok: true, partition, offset, duplicate: isRepeat, differs }),
    );
  });
  const handshake = guarded(services, HANDSHAKE_DOC, ({ request, params: { name = "" } }) => {
    const hook = services.hooks.get(name);
    if (hook?.scheme !== "meta")
      return fail(refuse("route_not_found", "Only a hook of the scheme meta takes GET"));
    const query = queryUrlOf(request.url).searchParams;
    const hash = (text: string): Buffer => createHash("sha256").update(text).digest();
    const isRight = timingSafeEqual(
      hash(query.get("hub.verify_token") ?? ""),
      hash(hook.verify_token),
    );
    if (isRight && query.get("hub.mode") === "subscribe")
      return succeed(echo(query.get("hub.challenge") ?? ""));
    const message = "The handshake needs hub.mode=subscribe and the hook's verify_token";
    services.hooks.counts.get(name)?.refuse("signature", message);
    return fail(refuse("invalid_signature", message));
  });
  return [route, handshake];
}

/** The `id` of an `hmac` hook is its operator's guess. If it names an order and not an event, a 200 would lose the later events. */
function unlessOther(hook: Hook, received: Received): Received {
  if (!received.ok || !received.value.differs || hook.scheme !== "hmac" || hook.retries_differ)
    return received;
  const message = `An event with this ${hook.id?.join(".") ?? "id"} is stored with another body. The hook needs an id that is unique for each event, or retries_differ = true if this is a retry`;
  return fail(refuse("idempotency_key_reused", message));
}

/** Stores a verified request. From here on its memory counts like that of any write to its topic. */
async function receive(
  services: HttpServices,
  hook: Hook,
  request: Request,
  verified: Verified,
): Promise<Received> {
  const { admission, alarms, config, lifecycle, shares, memoryGate } = services;
  const workBytes = eventWorkBytes(hook, verified.body);
  const tooMuch = memoryGate.tooLarge(workBytes);
  if (tooMuch !== undefined) return fail(tooMuch);
  const account = admission.of(shares.ownerOfName(hook.topic));
  const bytes = verified.body.buffer.byteLength + limits.HOOK_REQUEST_BYTES;
  if (!account.reserve(bytes)) return fail(account.overloaded());
  try {
    const read = () => eventOf(hook, request.headers, verified);
    const isSmall = verified.body.length <= LARGE_BYTES && workBytes <= SLIGHT_BYTES;
    const event = isSmall ? read() : await memoryGate.run(DOC.id, account.scope, workBytes, read);
    if (!event.ok) return event;
    const untilMs = request.headers.has(FORWARDED_BY)
      ? 0
      : performance.now() + config.writeTimeoutMs;
    for (;;) {
      const received = await attempt(services, request, event.value);
      if (received.ok || !PASSING.includes(received.error.code)) return received;
      if (performance.now() >= untilMs || lifecycle.isStopping) return received;
      await new Promise<void>((resolve) => alarms.after(AGAIN_MS, resolve));
    }
  } finally {
    account.release(bytes);
  }
}

async function attempt(
  services: HttpServices,
  request: Request,
  event: HookEvent,
): Promise<Received> {
  const received = await resultOf(() => store(services, event));
  if (received.ok || received.error.code !== "redirect_to_leader") return received;
  const reply = await services.forwarder?.insist(received.error, request, event.record.value);
  const said: unknown = await reply?.json().catch(() => undefined);
  if (v.is(HookReply, said)) return succeed({ ...said, isRepeat: said.duplicate });
  if (!v.is(ErrorReply, said)) return fail(LEADER_CHANGED);
  const { ok: _ok, docs: _docs, error, message, ...fields } = said;
  return fail(
    error === "route_not_found"
      ? refuse("not_ready", "The leader does not have this hook: all nodes need the same hooks")
      : refuse(error as ErrorCode, message, fields as Record<string, number>),
  );
}

async function store(services: HttpServices, event: HookEvent): Promise<Received> {
  const { broker, config, deadlines, traffic } = services;
  const isMissing = broker.writeGate() === undefined && broker.topic(event.topic) === undefined;
  if (isMissing && config.createsTopics) {
    const made = await createOnDemand(services, event.topic, { mode: "sealed" });
    if (!made.ok) return made;
  }
  const topic = services.broker.topic(event.topic);
  const received = await deadlines.bound(services.broker.hooks.receive(event));
  if (received.ok && !received.value.isRepeat && topic !== undefined) {
    traffic.of(topic.id).recordsIn += 1;
    traffic.of(topic.id).bytesIn += event.record.value.length;
  }
  return received;
}
