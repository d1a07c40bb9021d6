// Decides by a request's headers whether its body is split into events, and which headers its records get.
// CloudEvents are stored as in their Kafka binding (version 1.0.2), which has a binary and a structured mode but no batches.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { delayRefusal } from "../../../base/model/due-time.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { encodeHeaders } from "../../../base/model/record.ts";
import { type HeaderPair, headerText, recordHeadersOf } from "../record-headers.ts";
import type { Signal } from "./otlp/messages.ts";
import { isProtobuf } from "./otlp/replies.ts";

/** How a body is read. */
export interface Form {
  /** Whether the whole body is one event, whose bytes are neither converted nor taken for a compressed file. */
  readonly isWhole: boolean;
  /** Whether an empty body is an event too: a CloudEvent without data. */
  readonly mayBeEmpty: boolean;
  /** Set if the sender is an exporter of OpenTelemetry, which expects the reply of that signal. */
  readonly signal: Signal | undefined;
  readonly headers: Uint8Array | undefined;
}

const OTLP_AGENT = /\botel|opentelemetry/i;
const STRUCTURED = /^application\/cloudevents(-batch)?(?![\w-])/i;

/** Formats whose events cannot be found without decoding them. */
const BINARY =
  /^(?:image|audio|video)\/|^[^;]*\b(?:msgpack|messagepack|cbor|avro|bson|smile|parquet|thrift|grpc|arrow|snappy|flatbuffers|protobuf|orc|zip|pdf)\b(?![^;]*json)/i;
const JSON_TYPE = /^application\/json\s*(?:;|$)/i;

/** The form of a request's body. @param signal Set at a path of OTLP. */
export function formOf(headers: Headers, signal: Signal | undefined): Result<Form, Refusal> {
  const type = headers.get("content-type") ?? "";
  if (signal !== undefined && !isProtobuf(headers) && !JSON_TYPE.test(type))
    return fail(
      refuse(
        "unsupported_media_type",
        "Content-Type of OTLP must be application/x-protobuf or application/json",
      ),
    );
  const structured = STRUCTURED.exec(type);
  const isBinary = structured === null && headers.has("ce-id");
  const own: HeaderPair[] | undefined = structured
    ? [["content-type", headerText(type).replace(/-batch/i, "")]]
    : undefined;
  const pairs = recordHeadersOf(headers, own, isBinary ? "ce_" : undefined);
  const stored = pairs && encodeHeaders(pairs);
  const unreadable = delayRefusal({ headers: stored });
  if (unreadable !== undefined) return fail(unreadable);
  if (signal !== undefined)
    return succeed({ isWhole: false, mayBeEmpty: false, signal, headers: stored });
  const isWhole = structured ? structured[1] === undefined : isBinary || isProtobuf(headers);
  if (!isWhole && BINARY.test(type))
    return fail(
      refuse(
        "unsupported_media_type",
        `Content-Type ${type} cannot be split into events: send JSON or lines of text`,
      ),
    );
  // A reply without a warning is the same for all signals.
  const isOtlp = isProtobuf(headers) && OTLP_AGENT.test(headers.get("user-agent") ?? "");
  return succeed({
    isWhole,
    mayBeEmpty: isBinary,
    signal: isOtlp ? "logs" : undefined,
    headers: stored,
  });
}
