// The replies of OTLP over HTTP, which are in the encoding of their request.

import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { SIGNALS, type Signal } from "./messages.ts";

/** `application/x-protobuf`, `application/protobuf`, `application/vnd.google.protobuf` and their like. */
const PROTOBUF = /^[^;]*[-+./]protobuf\s*(?:;|$)/i;

/** Whether a request declares its body as Protobuf. */
export const isProtobuf = (headers: Headers): boolean =>
  PROTOBUF.test(headers.get("content-type") ?? "");

/** gRPC's code for a status of HTTP, where it is neither INVALID_ARGUMENT nor UNAVAILABLE. */
const CODES: Readonly<Record<number, number>> = { 401: 16, 403: 7, 404: 5, 413: 8, 429: 8, 504: 4 };

/** Both `Status` and `partial_success` are a number and a message. */
const binaryOf = (number: number, message: string): Uint8Array =>
  new BinaryWriter()
    .tag(1, WireType.Varint)
    .int64(number)
    .tag(2, WireType.LengthDelimited)
    .string(message)
    .finish();

function replyOf(
  body: Uint8Array | object,
  { headers, ...init }: { status?: number; headers?: object } = {},
): Response {
  const isBinary = body instanceof Uint8Array;
  const type = isBinary ? "application/x-protobuf" : "application/json";
  return new Response(isBinary ? body : `${JSON.stringify(body)}\n`, {
    ...init,
    headers: { ...headers, "content-type": type },
  });
}

/** The reply to an export. @param message What was left out, or another warning. */
export function exportReply(
  request: Request,
  signal: Signal,
  rejected: number,
  message: string,
): Response {
  if (isProtobuf(request.headers)) {
    const writer = new BinaryWriter();
    if (message !== "") writer.tag(1, WireType.LengthDelimited).bytes(binaryOf(rejected, message));
    return replyOf(writer.finish());
  }
  const partialSuccess = { [SIGNALS[signal].rejected]: `${rejected}`, errorMessage: message };
  return replyOf(message === "" ? {} : { partialSuccess });
}

/** The reply to an export that has failed. */
export function statusReply(
  request: Request,
  status: number,
  message: string,
  headers: object,
): Response {
  const code = CODES[status] ?? (status < 500 ? 3 : 14);
  return replyOf(isProtobuf(request.headers) ? binaryOf(code, message) : { code, message }, {
    status,
    headers,
  });
}
