// Makes the record of a verified webhook, and the digest by which its repeats are known.

import { createHash } from "node:crypto";
import type { HookEvent } from "../../broker/mod.ts";
import { type Hook, limits } from "../../config/mod.ts";
import { decodeText, encodeText } from "../../lib/bytes.ts";
import { parseJson } from "../../lib/json.ts";
import { encodeHeaders } from "../../model/record.ts";
import { HOOK_KEY_FIXED_BYTES } from "../../topics/mod.ts";
import { type HeaderPair, headerText } from "../record-headers.ts";
import type { Verified } from "./verifier.ts";

/** GitHub names the kind of an event only in a header. Its signature covers no header, so none of them identifies a repeat. */
const GITHUB_HEADERS = ["x-github-event", "x-github-delivery"];
const HEADER_CHARS_MAX = 512;

/** The event of a request. A body that is not JSON, or lacks a path, has no key and is known by its hash. */
export function eventOf(hook: Hook, headers: Headers, { body, id: signedId }: Verified): HookEvent {
  const idPath = hook.scheme === "stripe" ? ["id"] : hook.scheme === "hmac" ? hook.id : undefined;
  const json = (idPath ?? hook.key) && jsonOf(body);
  const id = signedId ?? textAt(json, idPath);
  const digest = createHash("sha256")
    .update(`${hook.name} ${id === undefined ? "body" : "id"} `)
    .update(id ?? body)
    .digest()
    .subarray(0, HOOK_KEY_FIXED_BYTES);
  const pairs: HeaderPair[] = [["ayder-hook", hook.name]];
  const add = (name: string, text: string): number =>
    pairs.push([name, text.slice(0, HEADER_CHARS_MAX).toWellFormed()]);
  if (id !== undefined) add("ayder-hook-id", id);
  for (const name of hook.headers ?? (hook.scheme === "github" ? GITHUB_HEADERS : [])) {
    const value = headers.get(name);
    if (value !== null) add(name, headerText(value));
  }
  const keyText = textAt(json, hook.key);
  const key =
    keyText === undefined ? undefined : encodeText(keyText).subarray(0, limits.KEY_BYTES_MAX);
  const record = { key, headers: encodeHeaders(pairs), value: body };
  return { topic: hook.topic, digest, rememberMs: hook.remember, record };
}

function jsonOf(body: Uint8Array): unknown {
  try {
    return parseJson(decodeText(body));
  } catch {
    return undefined;
  }
}

/** The string or number at a path; undefined for anything else, and for an empty string. */
function textAt(json: unknown, path: readonly string[] | undefined): string | undefined {
  if (path === undefined) return undefined;
  let at = json;
  for (const step of path)
    at =
      typeof at === "object" && at !== null && Object.hasOwn(at, step)
        ? Reflect.get(at, step)
        : undefined;
  return ["string", "number", "bigint"].includes(typeof at) && at !== "" ? String(at) : undefined;
}
