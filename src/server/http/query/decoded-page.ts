// Pages and searches messages with their framed keys and values decoded. Only a query process may decode, so a page first
// collects every framed record as a candidate.

import { limits } from "../../../base/config/mod.ts";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { isFramed } from "../../../base/lib/codecs/framing.ts";
import { type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { originTopicAt } from "../../../base/model/origin-topic.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { DecodedRecord, DecodeRequest, EncodedRecord } from "../../../query/runner/mod.ts";
import type { Browsed } from "../../serving/mod.ts";
import type { Call } from "../route.ts";
import type { HttpServices } from "../services.ts";
import { runByProcess } from "./process-reply.ts";
import { findSchemas } from "./registry.ts";

/** A record that may belong to a page. */
export interface Candidate {
  readonly message: Readonly<
    Record<"partition" | "offset" | "timestamp_ms" | "value_bytes", number>
  >;
  /** Whether its bytes have the text and the key that are searched. */
  readonly isFound: boolean;
  readonly hasKey: boolean;
  readonly framed: EncodedRecord | undefined;
}

/** The framed parts of the record at a cursor; undefined if it has none. */
function framedOf(cursor: RecordCursor): EncodedRecord | undefined {
  const part = (start: number, end: number): string | undefined => {
    const bytes = cursor.bytes.subarray(start, end);
    return start >= 0 && isFramed(bytes) ? bytes.toBase64() : undefined;
  };
  const key = part(cursor.keyStart, cursor.keyEnd);
  const value = part(cursor.valueStart, cursor.valueEnd);
  if ((key ?? value) === undefined) return undefined;
  return { key_b64: key, value_b64: value, origin_topic: originTopicAt(cursor) };
}

/** Collects the framed parts of the records of one page. Without a registry that the client may read, it only notes why. */
export class FramedParts {
  readonly #refusal: Refusal | undefined;
  readonly #isWanted: boolean;
  /** Why framed records that the page has met are not decoded. */
  undecoded: { readonly undecoded?: string } = {};

  constructor(services: HttpServices, call: Call, isWanted: boolean) {
    const schemas = isWanted ? findSchemas(services, call.grant) : undefined;
    this.#refusal = schemas?.ok === false ? schemas.error : undefined;
    this.#isWanted = isWanted;
  }

  get isDecoding(): boolean {
    return this.#isWanted && this.#refusal === undefined;
  }

  /** What is to be decoded of the record at a cursor. */
  of(cursor: RecordCursor): EncodedRecord | undefined {
    const framed = this.#isWanted ? framedOf(cursor) : undefined;
    if (framed === undefined || this.#refusal === undefined) return framed;
    this.undecoded = { undecoded: this.#refusal.message ?? this.#refusal.code };
    return undefined;
  }
}

/** Decodes the candidates, and keeps the first `limit` that are found. */
export async function decodePage(
  services: HttpServices,
  call: Call,
  page: Browsed<Candidate>,
  wanted: Omit<DecodeRequest, "kind"> & { readonly limit: number; readonly isBackward: boolean },
): Promise<Result<Browsed<object>, Refusal>> {
  const { limit, isBackward, ...request } = wanted;
  const framed = page.items.flatMap((item) => item.framed ?? []);
  const decoded = await decodeAll(services, call, request, framed);
  if (!decoded.ok) return decoded;
  const results = decoded.value.toReversed();
  const items: object[] = [];
  const rest = new Map<number, number>();
  let { reachedMs } = page;
  for (const candidate of page.items) {
    const { message } = candidate;
    // The query process may have stopped early, and the next page begins there.
    if (items.length === limit || rest.size > 0 || (candidate.framed && results.length === 0)) {
      if (rest.size === 0) reachedMs = message.timestamp_ms;
      if (!rest.has(message.partition))
        rest.set(message.partition, message.offset + (isBackward ? 1 : 0));
      continue;
    }
    const { isFound, hasKey, ...parts } = (candidate.framed && results.pop()) ?? {};
    if ((candidate.isFound || isFound) && (candidate.hasKey || hasKey))
      items.push(Object.keys(parts).length === 0 ? message : { ...message, decoded: parts });
  }
  return succeed({ items, to: new Map([...page.to, ...rest]), reachedMs });
}

/**
 * Decodes the first records, or all. A record that exhausts the memory of a query process is found by halving, and only it
 * keeps its bytes. That ends processes, so it stops after the time of one request.
 */
async function decodeAll(
  services: HttpServices,
  call: Call,
  request: Omit<DecodeRequest, "kind">,
  records: readonly EncodedRecord[],
): Promise<Result<readonly DecodedRecord[], Refusal>> {
  const untilMs = performance.now() + limits.STREAM_TIME_MS_DEFAULT;
  const results: DecodedRecord[] = [];
  const batches = records.length === 0 ? [] : [records];
  for (let batch = batches.pop(); batch !== undefined; batch = batches.pop()) {
    if (results.length > 0 && performance.now() > untilMs) break;
    const reply = await runByProcess(services, call, limits.STREAM_TIME_MS_DEFAULT, {
      request: { kind: "decode", ...request },
      details: JSON.stringify(batch),
    });
    if (reply.ok) {
      const done: readonly DecodedRecord[] = JSON.parse(decodeText(reply.value)).records;
      results.push(...done);
      if (done.length < batch.length) break;
    } else if (reply.error.fields?.["limit"] !== "memory_bytes") return reply;
    else if (batch.length === 1) results.push(tooLarge(batch[0]));
    else batches.push(batch.slice(batch.length >> 1), batch.slice(0, batch.length >> 1));
  }
  return succeed(results);
}

function tooLarge({ key_b64: key, value_b64: value }: EncodedRecord = {}): DecodedRecord {
  const part = { error: "Too large to decode: the record exhausts the memory of a query process" };
  return { ...(key && { key: part }), ...(value && { value: part }) };
}
