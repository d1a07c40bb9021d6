// Decides by a request's headers whether its body is split into events, and which headers its records get.
// CloudEvents are stored as in their Kafka binding (version 1.0.2), which has a binary and a structured mode but no batches.

import { encodeHeaders, putVarint, varintSize } from "../../../base/model/record.ts";
import { type HeaderPair, headerText, recordHeadersOf } from "../record-headers.ts";

/** How a body is read. */
export interface Form {
  /** Whether the whole body is one event, whose bytes are neither converted nor taken for a compressed file. */
  readonly isWhole: boolean;
  /** Whether an empty body is an event too: a CloudEvent without data. */
  readonly mayBeEmpty: boolean;
  /** Whether the sender is an exporter of OpenTelemetry that expects its reply in Protobuf. */
  readonly isOtlp: boolean;
  readonly headers: Uint8Array | undefined;
}

/** `application/x-protobuf`, `application/protobuf`, `application/vnd.google.protobuf` and their like. */
const PROTOBUF = /^[^;]*[-+./]protobuf\s*(?:;|$)/i;
const OTLP_AGENT = /\botel|opentelemetry/i;
const STRUCTURED = /^application\/cloudevents(-batch)?(?![\w-])/i;

/** The form of a request's body. */
export function formOf(headers: Headers): Form {
  const type = headers.get("content-type") ?? "";
  const structured = STRUCTURED.exec(type);
  const isBinary = structured === null && headers.has("ce-id");
  const own: HeaderPair[] | undefined = structured
    ? [["content-type", headerText(type).replace(/-batch/i, "")]]
    : undefined;
  const pairs = recordHeadersOf(headers, own, isBinary ? "ce_" : undefined);
  const isWhole = structured ? structured[1] === undefined : isBinary || PROTOBUF.test(type);
  const isOtlp = PROTOBUF.test(type) && OTLP_AGENT.test(headers.get("user-agent") ?? "");
  return { isWhole, isOtlp, mayBeEmpty: isBinary, headers: pairs && encodeHeaders(pairs) };
}

/** The reply to an export of OTLP: empty, or with `partial_success` (field 1) and its `error_message` (field 2). */
export function otlpReply(warning: string | undefined): Response {
  const body =
    warning === undefined ? new Uint8Array(0) : fieldOf(1, fieldOf(2, Buffer.from(warning)));
  return new Response(body, { headers: { "content-type": "application/x-protobuf" } });
}

function fieldOf(number: number, content: Uint8Array): Uint8Array {
  const field = new Uint8Array(1 + varintSize(content.length) + content.length);
  field[0] = (number << 3) | 2;
  field.set(content, putVarint(field, 1, content.length));
  return field;
}
