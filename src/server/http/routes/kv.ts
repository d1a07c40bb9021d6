// Routes of the key-value store.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { KvWrite } from "../../../base/model/kv.ts";
import type { KeyEntry } from "../../../engine/broker/mod.ts";
import { LARGE_BYTES } from "../../serving/mod.ts";
import { asStep, guarded } from "../guarded.ts";
import { IDEMPOTENCY_HEADER, idempotencyHeaderOf } from "../guards.ts";
import { keyAddressOf, keysInQuery } from "../key-path.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import {
  confirmed,
  namedKeysReply,
  pageOfKeys,
  readable,
  SHOWN_FACTOR,
  shownValue,
} from "../reply/key-page.ts";
import { jsonReply, keyAddedReply, keyDeletedReply, keyPutReply } from "../reply/replies.ts";
import type { Call, Outcome, Params, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import {
  DeleteKeyQuery,
  GetKeyQuery,
  KeyMetaQuery,
  KeyPath,
  ListKeysQuery,
  NamespacePath,
  PutKeyQuery,
} from "../schemas/keys.ts";
import {
  DeleteKeyReply,
  GetKeyReply,
  KeyMetaReply,
  ListKeysReply,
  PutKeyReply,
} from "../schemas/replies.ts";
import type { HttpServices, WriteServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";
import { type WriteCall, type WriteHandler, writeRoute } from "../write-route.ts";
import { eraseRoute } from "./kv-erase.ts";
import { namespacesRoute } from "./kv-namespaces.ts";
import { watchKeys, watchOriginOf } from "./kv-watch.ts";

const KEY_PATH = "/kv/:namespace/*";

const PUT: RouteDoc = {
  method: "PUT",
  path: KEY_PATH,
  id: "putKey",
  summary: "Put a key",
  description:
    "The body is the value, any bytes. With `cas` the write succeeds only if the key has this `cas`. With `add` there is no body: the key is a counter.",
  tag: "keys",
  access: "write",
  params: KeyPath,
  query: PutKeyQuery,
  headers: [IDEMPOTENCY_HEADER],
  body: "bytes",
  reply: PutKeyReply,
};

const POST: RouteDoc = { ...PUT, method: "POST", id: "postKey" };

const DELETE: RouteDoc = {
  method: "DELETE",
  path: KEY_PATH,
  id: "deleteKey",
  summary: "Delete a key",
  description: "Retries are safe only with `cas` or `idempotency_key`.",
  tag: "keys",
  access: "write",
  params: KeyPath,
  query: DeleteKeyQuery,
  headers: [IDEMPOTENCY_HEADER],
  reply: DeleteKeyReply,
};

const GET: RouteDoc = {
  method: "GET",
  path: KEY_PATH,
  id: "getKey",
  memory: "own",
  summary: "Read a key",
  description:
    "Returns the value as base64 or as text, with the `cas` of the key. The read is linearizable unless `consistency` is `local`.",
  tag: "keys",
  access: "read",
  params: KeyPath,
  query: GetKeyQuery,
  reply: GetKeyReply,
};

const META: RouteDoc = {
  method: "GET",
  path: "/kv/:namespace/:key/meta",
  id: "getKeyMeta",
  memory: "own",
  summary: "Show the metadata of a key",
  description:
    "Returns the `cas` of the key and its remaining time to live. Also works for keys that contain `/`.",
  tag: "keys",
  access: "read",
  params: KeyPath,
  query: KeyMetaQuery,
  reply: KeyMetaReply,
};

const LIST: RouteDoc = {
  method: "GET",
  path: "/kv/:namespace",
  id: "listKeys",
  memory: "own",
  summary: "List or watch keys",
  description:
    "Lists keys in byte order, in pages. With `key` it reads those keys at one moment. With `watch=1` it streams changes as Server-Sent Events instead: a client that reconnects with the last `id` as `Last-Event-ID` misses no change, or gets an error.",
  tag: "keys",
  access: "read",
  params: NamespacePath,
  query: ListKeysQuery,
  headers: [
    {
      name: "Last-Event-ID",
      description:
        "Only for a watch: the last received `id`, or a `batch_id`. The stream continues after it.",
      schema: { type: "string" },
    },
  ],
  reply: ListKeysReply,
  otherForms: ["text/event-stream"],
  isStream: "watch",
};

/** The routes of the key-value store. */
export const kvRoutes = (services: HttpServices): readonly Route[] => [
  namespacesRoute(services),
  guarded(services, LIST, (call) => list(services, call)),
  guarded(services, META, (call) => read(services, call)),
  guarded(services, GET, (call) => read(services, call)),
  ...keyWriteRoutes(services),
  eraseRoute(services),
];

/** Creates the HTTP routes that put or delete one key of the key-value store. */
export const keyWriteRoutes = (services: WriteServices): readonly Route[] => [
  writeRoute(services, POST, new KeyWriter(services, true)),
  writeRoute(services, PUT, new KeyWriter(services, true)),
  writeRoute(services, DELETE, new KeyWriter(services, false)),
];

/** Matches additions to a counter. The main thread answers them, because the outcome that an HTTP thread gets has no sum. */
export const ADD_URL = /[?&]add(?:[=&]|$)/;

const NO_VALUE = new Uint8Array(0);

/** Handles an HTTP request that puts or deletes one key, once its body has arrived. */
class KeyWriter implements WriteHandler {
  readonly bodyBytesMax: number;
  readonly bodyName = "Value";
  readonly #services: WriteServices;
  readonly #isPut: boolean;

  constructor(services: WriteServices, isPut: boolean) {
    this.#services = services;
    this.#isPut = isPut;
    this.bodyBytesMax = services.config.recordBytesMax;
  }

  take(slot: number, { request, params, body }: WriteCall): Refusal | undefined {
    const { broker, config, waiters } = this.#services;
    const asked = this.#asked(request, params, this.#isPut ? body : undefined);
    if (!asked.ok) return asked.error;
    const { write, by, hasTiming, timeoutMs } = asked.value;
    waiters.extend(slot, timeoutOf(timeoutMs, config));
    if (by === undefined) {
      waiters.mark(slot, this.#isPut ? keyPutReply : keyDeletedReply, hasTiming);
      return broker.writeKey(waiters.taken(slot, undefined), write);
    }
    let sum = 0;
    const note = (came: number): void => {
      sum = came;
    };
    waiters.mark(
      slot,
      keyAddedReply(() => sum),
      hasTiming,
    );
    return broker.writeKey(waiters.taken(slot, undefined), { ...write, addition: { by, note } });
  }

  #asked(
    { url, headers }: Request,
    params: Params,
    value: Uint8Array | undefined,
  ): Result<
    {
      readonly write: KvWrite;
      readonly by: number | undefined;
      readonly hasTiming: boolean;
      readonly timeoutMs: number | undefined;
    },
    Refusal
  > {
    const path = checkPath(NamespacePath, params);
    if (!path.ok) return path;
    const place = keyAddressOf(url);
    if (!place.ok) return place;
    if (place.value.isMeta)
      return fail(invalidParameter("key", `${decodeText(place.value.key)}/meta`, META_RULE));
    const query = checkQuery(PutKeyQuery, url);
    if (!query.ok) return query;
    const { cas, ttl_ms: ttlMs, idempotency_key: idempotencyKey, ack, renew } = query.value;
    const isRenewal = value !== undefined && renew === true;
    if (isRenewal && ((ttlMs ?? 0) === 0 || value.length > 0 || idempotencyKey !== undefined))
      return fail(
        invalidParameter("renew", "1", "needs ttl_ms, and excludes a body and an idempotency_key"),
      );
    const by = value === undefined ? undefined : query.value.add;
    // An empty `add` must not become a put, which would erase the counter.
    if (
      value !== undefined &&
      ADD_URL.test(url) &&
      (by === undefined || value.length > 0 || isRenewal)
    )
      return fail(
        invalidParameter("add", by ?? "", "must be a whole number, and excludes a body and renew"),
      );
    const named =
      isRenewal || idempotencyKey ? succeed(idempotencyKey) : idempotencyHeaderOf(headers);
    if (!named.ok) return named;
    const { timing = false, timeout_ms: timeoutMs } = query.value;
    const write = {
      namespace: path.value.namespace,
      key: place.value.key,
      value,
      expectedCas: cas ?? -1,
      ttlMs: value === undefined ? 0 : (ttlMs ?? 0),
      isRenewal,
      idempotencyKey: named.value,
      ack: ackOf(ack, timeoutMs),
    } as const;
    return succeed({ write, by, hasTiming: timing, timeoutMs });
  }
}

const META_RULE = "is the path of a key's metadata, which cannot be written";

function read(services: HttpServices, call: Call): Outcome | Promise<Outcome> {
  const path = checkPath(NamespacePath, call.params);
  if (!path.ok) return path;
  const place = keyAddressOf(call.request.url);
  if (!place.ok) return place;
  const query = checkQuery(GetKeyQuery, call.request.url);
  if (!query.ok) return query;
  const { namespace } = path.value;
  const { key, isMeta } = place.value;
  const answer = (isAdmitted = false): Outcome | Promise<Outcome> => {
    const found = services.broker.keyReads.read(namespace, key);
    if (found instanceof Promise)
      return services.deadlines.bound(found).then((ended) => (ended.ok ? answer() : ended));
    if (found === undefined) return noKey(key, services.broker.keyReads.hasExpired(namespace, key));
    if (isMeta) return succeed(metaReply(services, found));
    const { length } = found.value;
    if (length > LARGE_BYTES && !isAdmitted)
      return services.memoryGate.run(
        call.doc.id,
        call.grant.scope,
        SHOWN_FACTOR * length,
        () => readable(services) ?? answer(true),
      );
    const shown = shownValue(found.value, query.value.encoding);
    return largeJsonReply(services, call.grant.scope, { ...shown, cas: found.cas });
  };
  return confirmed(services, query.value, answer);
}

function noKey(key: Uint8Array, hasExpired: boolean): Result<never, Refusal> {
  const shown = decodeText(key).slice(0, 200);
  return fail(
    hasExpired
      ? refuse("not_found", `Key ${shown} has expired`, { expired: true })
      : refuse("not_found", `Key ${shown} has no value`),
  );
}

const metaReply = (services: HttpServices, { cas, deadlineMs }: KeyEntry): Response =>
  jsonReply({ cas, ttl_ms: services.broker.timeLeft(deadlineMs) });

function list(services: HttpServices, call: Call): Outcome | Promise<Outcome> {
  const path = checkPath(NamespacePath, call.params);
  if (!path.ok) return path;
  const named = keysInQuery(call.request.url);
  if (!named.ok) return named;
  const query = checkQuery(ListKeysQuery, named.value.rest);
  if (!query.ok) return query;
  const { namespace } = path.value;
  const { watch, from, prefix = NO_VALUE, after, limit, encoding } = query.value;
  const { keys } = named.value;
  if (keys.length > 0 && (watch === true || prefix.length > 0 || (after ?? limit) !== undefined))
    return fail(invalidParameter("key", "set", "excludes watch, prefix, after and limit"));
  const lastEventId = query.value.last_event_id;
  if (watch === true)
    return watchKeys(services, call, { namespace, prefix, from, encoding, lastEventId });
  const { scope } = call.grant;
  const page = async (): Promise<Outcome> => {
    // The key listing includes all changes up to this batch id (log index), and may include later changes.
    const batchId = services.broker.appliedBatchId;
    const position = {
      batch_id: batchId,
      // Only on request, because generated clients in Java and Go refuse a reply with a field that they do not know.
      ...(query.value.position === true && {
        last_event_id: `${batchId}${watchOriginOf(services.broker, namespace)}`,
      }),
    };
    const read = await pageOfKeys(services, namespace, query.value);
    return read.ok
      ? largeJsonReply(services, scope, { ok: true, ...read.value, ...position })
      : read;
  };
  return confirmed(services, query.value, () =>
    keys.length > 0
      ? namedKeysReply(services, scope, { namespace, names: keys }, query.value)
      : asStep(services, call, () => readable(services) ?? page()),
  );
}
