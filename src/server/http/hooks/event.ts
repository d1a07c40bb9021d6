// Makes the record of a verified webhook, and the digest by which its repeats are known.

import { createHash } from "node:crypto";
import { type Hook, limits } from "../../../base/config/mod.ts";
import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { measureJson, parsedBytes } from "../../../base/lib/json/json-shape.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { encodeHeaders } from "../../../base/model/record.ts";
import type { HookEvent } from "../../../engine/broker/mod.ts";
import { HOOK_KEY_FIXED_BYTES } from "../../../engine/topics/mod.ts";
import { type HeaderPair, headerText } from "../record-headers.ts";
import { ANY_SHAPE } from "../schemas/body-text.ts";
import { jsonOf, textAt } from "./fields.ts";
import { senderOf } from "./senders.ts";
import type { Verified } from "./verifier.ts";

/** The header of an event that names its hook. */
export const HOOK_HEADER = "ayder-hook";
const HEADER_CHARS_MAX = 512;

const idPathOf = (hook: Hook): readonly string[] | undefined =>
  hook.scheme === "hmac" ? hook.id : senderOf(hook).idPath;

/** The memory that `eventOf` needs for a body; 0 if that is too little to be worth measuring. */
export const eventWorkBytes = (hook: Hook, body: Uint8Array): number =>
  body.length > limits.SMALL_BODY_BYTES_MAX && (idPathOf(hook) ?? hook.key)
    ? parsedBytes(measureJson(body, 0, ANY_SHAPE))
    : 0;

/** The event of a request. A body that is not JSON, or lacks a path, has no key. Without an id, it is known by its hash. */
export function eventOf(
  hook: Hook,
  headers: Headers,
  { body, id: signedId }: Omit<Verified, "key">,
): Result<HookEvent, Refusal> {
  const sender = senderOf(hook);
  const idPath = idPathOf(hook);
  const json = (idPath ?? hook.key) && jsonOf(body, sender.sendsForms);
  const id = signedId ?? textAt(json, idPath);
  const digest = digestOf(`${hook.name} ${id === undefined ? "body" : "id"} `, id ?? body);
  const header = (name: string): string => headers.get(name) ?? "";
  // A missing header counts as an id: a copy remembered without one would hide all later deliveries.
  const deliveryId =
    hook.id_header === undefined
      ? sender.delivery?.(header)
      : hook.id_header && header(hook.id_header);
  // The body alone would drop a second event that is equal, which an `hmac` hook must choose.
  if (hook.scheme === "hmac" && id === undefined && !deliveryId && hook.id_header !== false)
    return fail(unidentified(hook.id, hook.id_header));
  const delivery = typeof deliveryId === "string" ? digestOf(digest, deliveryId) : undefined;
  const pairs: HeaderPair[] = [[HOOK_HEADER, hook.name]];
  const add = (name: string, text: string): number =>
    pairs.push([name, text.slice(0, HEADER_CHARS_MAX).toWellFormed()]);
  if (id !== undefined) add("ayder-hook-id", id);
  for (const name of hook.headers ?? sender.headers ?? []) {
    const value = headers.get(name);
    if (value !== null) add(name, headerText(value));
  }
  const keyText = textAt(json, hook.key);
  const key =
    keyText === undefined ? undefined : encodeText(keyText).subarray(0, limits.KEY_BYTES_MAX);
  const record = { key, headers: encodeHeaders(pairs), value: body };
  return succeed({
    topic: hook.topic,
    digest,
    delivery,
    checksum: Bun.hash.crc32(body),
    rememberMs: hook.remember,
    record,
  });
}

function unidentified(idPath: readonly string[] | undefined, header: string | undefined): Refusal {
  const places = [idPath && `the field "${idPath.join(".")}"`, header && `the header ${header}`];
  return refuse(
    "invalid_parameter",
    `The event lacks ${places.filter(Boolean).join(" and ")}, by which this hook knows repeats`,
  );
}

const digestOf = (lead: string | Uint8Array, rest: string | Uint8Array): Uint8Array =>
  createHash("sha256").update(lead).update(rest).digest().subarray(0, HOOK_KEY_FIXED_BYTES);
