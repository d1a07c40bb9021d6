// Reads pages of the key-value store, for listings, reads of several keys and bulk deletions.

import { isUtf8 } from "node:buffer";
import { limits } from "../../../base/config/mod.ts";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { KeyEntry } from "../../../engine/broker/mod.ts";
import { LARGE_BYTES, readGate } from "../../serving/mod.ts";
import type { Outcome } from "../route.ts";
import type { HttpServices } from "../services.ts";
import { largeTextReply, partsReply } from "./buffered-reply.ts";

const NO_BYTES = new Uint8Array(0);

/** How a reply shows the values of keys. Undefined: as base64. */
export type KeyEncoding = "b64" | "text" | undefined;

/** Selects the keys of one page of a key-value listing, and whether the page includes their values. */
export interface PageQuery {
  readonly prefix?: Uint8Array | undefined;
  readonly after?: Uint8Array | undefined;
  readonly limit?: number | undefined;
  readonly values?: boolean | undefined;
  /** Cuts each value to so many bytes. */
  readonly value_bytes?: number | undefined;
  readonly encoding?: KeyEncoding;
}

/** A key as a listing of the key-value store shows it. */
export interface ShownKey {
  readonly key: string;
  readonly cas: number;
  readonly ttl_ms: number;
  readonly value?: string;
  readonly value_b64?: string;
  readonly size?: number;
}

/** A page of the keys in a namespace, as far as this node has applied the log. */
export interface KeyPage {
  readonly keys: readonly ShownKey[];
  readonly count: number;
  /** The pagination cursor: the last key of this page when more keys follow; null otherwise. */
  readonly next_after: string | null;
}

/** A value as a reply shows it. Bytes that are asked for as text but are not UTF-8 come as `value_b64`, so they stay unchanged. */
export function shownValue(
  value: Uint8Array,
  encoding: KeyEncoding,
): Pick<ShownKey, "value" | "value_b64"> {
  if (encoding !== "text") return { value: value.toBase64() };
  return isUtf8(value) ? { value: decodeText(value) } : { value_b64: value.toBase64() };
}

/** Runs `answer` once this node has applied every acknowledged write, or at once for `consistency=local`. */
export function confirmed(
  services: HttpServices,
  query: { readonly consistency?: string | undefined; readonly timeout_ms?: number | undefined },
  answer: () => Outcome | Promise<Outcome>,
): Outcome | Promise<Outcome> {
  const refusal = readGate(services, true);
  if (query.consistency === "local") return refusal === undefined ? answer() : fail(refusal);
  const timeoutMs = query.timeout_ms ?? services.config.writeTimeoutMs;
  return services.broker
    .readBarrier(timeoutMs)
    .then((reached) => (reached.ok ? answer() : reached));
}

/** A value is in memory as text, as JSON and as bytes, each larger than itself. */
export const SHOWN_FACTOR = 4;

/**
 * Replies with those of the given keys that exist, in their order and all from the same state.
 * @param isAdmitted Whether this is a step at the memory gate.
 */
export function namedKeysReply(
  services: HttpServices,
  scope: Scope,
  wanted: { readonly namespace: string; readonly names: readonly Uint8Array[] },
  query: Pick<PageQuery, "encoding" | "value_bytes">,
  isAdmitted = false,
): Outcome | Promise<Outcome> {
  const [{ broker, memoryGate }, { encoding, value_bytes: shownBytes }] = [services, query];
  const again = (mayBuild = isAdmitted) => namedKeysReply(services, scope, wanted, query, mayBuild);
  const found = wanted.names.map((key) => broker.keyReads.read(wanted.namespace, key));
  const expiries = found.filter((one) => one instanceof Promise);
  if (expiries.length > 0)
    return Promise.all(expiries.map((one) => services.deadlines.bound(one))).then(
      (ends) => ends.find((ended) => !ended.ok) ?? again(),
    );
  const entries = found.filter((one): one is KeyEntry => one !== undefined);
  const bytes = entries.reduce(
    (sum, { value }) => sum + Math.min(value.length, shownBytes ?? Infinity),
    0,
  );
  const bytesMax = limits.CONSUME_BYTES_MAX;
  if (entries.length > 1 && bytes > bytesMax) {
    const message = `The values of these keys have ${bytes} bytes: the limit is ${bytesMax}`;
    return fail(refuse("limit_exceeded", message, { max_bytes: bytesMax, got_bytes: bytes }));
  }
  if (bytes > LARGE_BYTES && !isAdmitted)
    return memoryGate.run(
      "named keys",
      scope,
      1.5 * bytes,
      () => readable(services) ?? again(true),
    );

  function* parts(): Iterable<string> {
    let text = '{"ok":true,"keys":[';
    for (const [i, { key, value, cas, deadlineMs }] of entries.entries()) {
      const shown: ShownKey = {
        key: decodeText(key),
        cas,
        ttl_ms: broker.timeLeft(deadlineMs),
        ...shownValue(value.subarray(0, shownBytes), encoding),
        ...(shownBytes !== undefined && { size: value.length }),
      };
      text += (i > 0 ? "," : "") + JSON.stringify(shown);
      if (text.length < limits.CONSUME_STEP_BYTES) continue;
      yield text;
      text = "";
    }
    yield `${text}],"count":${entries.length},"next_after":null,"batch_id":${broker.appliedBatchId}}`;
  }
  return bytes > LARGE_BYTES
    ? partsReply(services, scope, parts())
    : largeTextReply(services, scope, [...parts()].join(""));
}

/** For a read that has waited at the memory gate: fails if the node has lost its log meanwhile. */
export function readable(services: HttpServices): Outcome | undefined {
  const refusal = readGate(services, true);
  return refusal && fail(refusal);
}

/** Reads a page of a key-value namespace in byte order of the keys. A long page is read in several passes of the event loop. */
export async function pageOfKeys(
  services: HttpServices,
  namespace: string,
  query: PageQuery,
): Promise<Result<KeyPage, Refusal>> {
  const { prefix = NO_BYTES, after, limit = limits.KEY_LIST_DEFAULT, values = false } = query;
  const { broker, reading } = services;
  let keys: ShownKey[] = [];
  // At the memory limit for replies, return a short page instead of an error: the client can continue with the next page.
  const bytesMax = services.replyMemory.hasRoom(services.shares.ownerOfName(namespace))
    ? limits.CONSUME_BYTES_DEFAULT
    : limits.SMALL_REPLY_BYTES;
  let bytes = 0;
  let isMore = false;
  const take = ({ key, value: whole, cas, deadlineMs }: KeyEntry): boolean => {
    if (Buffer.compare(key.subarray(0, prefix.length), prefix) !== 0) return false;
    const isCut = query.value_bytes !== undefined;
    const value = isCut ? whole.subarray(0, query.value_bytes) : whole;
    bytes += key.length + (values ? value.length : 0);
    isMore = keys.length === limit || (keys.length > 0 && bytes > bytesMax);
    if (isMore) return false;
    const shown = { key: decodeText(key), cas, ttl_ms: broker.timeLeft(deadlineMs) };
    keys.push(
      values
        ? { ...shown, ...shownValue(value, query.encoding), ...(isCut && { size: whole.length }) }
        : shown,
    );
    return true;
  };
  let isAfter = after !== undefined && Buffer.compare(after, prefix) >= 0;
  let first: Uint8Array | undefined = isAfter ? after : prefix;
  while (first !== undefined) {
    const from = { namespace, first, isAfter };
    const before = { keys: keys.length, bytes };
    const step = await reading.run(() => wrapped(broker.keyReads.list(from, take)));
    if (step.ended === undefined) {
      first = step.next;
      isAfter = true;
      continue;
    }
    const done = await services.deadlines.bound(step.ended);
    if (!done.ok) return done;
    keys = keys.slice(0, before.keys);
    bytes = before.bytes;
    isMore = false;
  }
  const nextAfter = isMore ? (keys.at(-1)?.key ?? null) : null;
  return succeed({ keys, count: keys.length, next_after: nextAfter });
}

/** Puts the result of a key listing step into one of two fields: a promise to wait for, or the key from which to continue. */
const wrapped = (
  step: ReturnType<HttpServices["broker"]["keyReads"]["list"]>,
): {
  readonly next?: Uint8Array | undefined;
  readonly ended?: Promise<Result<undefined, Refusal>>;
} => (step instanceof Promise ? { ended: step } : { next: step });
