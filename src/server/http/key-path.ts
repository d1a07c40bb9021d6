// Extracts the key from a key-value URL. The key is percent-decoded exactly once, from the raw URL, because routers
// already decode parts of the path.

import { isUtf8 } from "node:buffer";
import { limits } from "../../base/config/mod.ts";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import { KV_KEY_BYTES_MAX } from "../../base/model/kv.ts";
import { decodeBytes, decodePathBytes } from "./schemas/parameters.ts";

/** The key of the key-value store that a URL names. */
export interface KeyAddress {
  readonly key: Uint8Array;
  /** Whether the URL asks for a key's metadata (`/meta`) instead of its value. */
  readonly isMeta: boolean;
}

const ROOT = "/kv/";
const META = "/meta";
const RULE = `must have 1 to ${KV_KEY_BYTES_MAX} bytes of UTF-8, percent-encoded, and not have meta as its last path segment`;

/** Parses `/kv/{namespace}/{key}`, with or without `/meta` at the end. */
export function keyAddressOf(url: string): Result<KeyAddress, Refusal> {
  const host = url.indexOf("://");
  const start = url.indexOf(ROOT, host < 0 ? 0 : host + 3) + ROOT.length;
  const query = url.indexOf("?", start);
  const path = url.slice(start, query < 0 ? undefined : query);
  const slash = path.indexOf("/");
  const raw = slash < 0 ? "" : path.slice(slash + 1);
  const isMeta = raw.endsWith(META);
  const key = decodePathBytes(isMeta ? raw.slice(0, -META.length) : raw);
  if (key === undefined || !isKey(key)) return fail(invalidParameter("key", raw, RULE));
  return succeed({ key, isMeta });
}

/** Takes the repeated parameter `key` out of a URL. Returns each key once, and the URL without them. */
export function keysInQuery(
  url: string,
): Result<{ readonly keys: readonly Uint8Array[]; readonly rest: string }, Refusal> {
  const start = url.indexOf("?") + 1;
  const keys = new Map<string, Uint8Array>();
  const others: string[] = [];
  for (const pair of start === 0 ? [] : url.slice(start).split("&")) {
    if (!pair.startsWith("key=")) {
      others.push(pair);
      continue;
    }
    const raw = pair.slice("key=".length);
    const key = decodeBytes(raw);
    if (key === undefined || !isKey(key)) return fail(invalidParameter("key", raw, RULE));
    if (keys.set(decodeText(key), key).size > limits.KEY_LIST_MAX)
      return fail(invalidParameter("key", raw, `may be given ${limits.KEY_LIST_MAX} times`));
  }
  return succeed({ keys: [...keys.values()], rest: `?${others.join("&")}` });
}

/** Whether bytes are a valid key for the key-value store. A key that ends in `/meta` would share its URL with another key's metadata. */
export function isKey(key: Uint8Array): boolean {
  if (key.length === 0 || key.length > KV_KEY_BYTES_MAX || !isUtf8(key)) return false;
  const text = decodeText(key);
  return text !== "meta" && !text.endsWith(META);
}
