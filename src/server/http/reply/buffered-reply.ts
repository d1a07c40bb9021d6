// Sends replies that are too large to hand to the socket at once. The node buffers their chunks until the client has read
// them. The buffered bytes count towards the memory limit for replies, and a client that reads nothing for too long is
// disconnected.

import { limits } from "../../../base/config/mod.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { Outcome } from "../route.ts";
import type { HttpServices } from "../services.ts";
import { textReply } from "./replies.ts";
import { streamedReply } from "./streamed-reply.ts";

const encoder = new TextEncoder();
const NEWLINE = encoder.encode("\n");
/** A longer chunk is sent in slices of this size. The server would copy all of it, and its reader would look stalled. */
const SLICE_BYTES = 4 << 20;

/** Replies with a JSON object of any size. */
export const largeJsonReply = (services: HttpServices, scope: Scope, body: unknown): Outcome =>
  largeTextReply(services, scope, JSON.stringify(body));

/** Replies with JSON text of any size. */
export function largeTextReply(services: HttpServices, scope: Scope, json: string): Outcome {
  if (json.length <= limits.SMALL_REPLY_BYTES) return succeed(textReply(json));
  return partsReply(services, scope, [json]);
}

/** Replies with large JSON text that is made part by part, so that only its bytes are in memory as a whole. */
export function partsReply(services: HttpServices, scope: Scope, parts: Iterable<string>): Outcome {
  const { memoryGate, replyMemory } = services;
  if (!replyMemory.hasRoom(scope)) return fail(replyMemory.overloaded(scope));
  const pieces: Uint8Array[] = [];
  for (const part of parts) {
    // Escapes can make a reply several times as large as its estimate.
    if (pieces.length > 1 && !memoryGate.hasRoom(part.length))
      return fail(memoryGate.overloaded(part.length));
    const bytes = encoder.encode(part);
    for (let at = 0; at < bytes.length; at += limits.CONSUME_STEP_BYTES)
      pieces.push(bytes.subarray(at, at + limits.CONSUME_STEP_BYTES));
  }
  return bufferedReply(services, scope, [...pieces, NEWLINE], "application/json");
}

/** Replies with a body that consists of the given chunks. A small body is sent as one buffer. */
export function chunkedReply(
  services: HttpServices,
  scope: Scope,
  pieces: readonly Uint8Array[],
  contentType: string,
): Outcome {
  const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (bytes > limits.SMALL_REPLY_BYTES) return bufferedReply(services, scope, pieces, contentType);
  const headers = { "content-type": contentType };
  return succeed(new Response(Buffer.concat(pieces), { headers }));
}

/**
 * Streams the given chunks as a reply. Fails with `overloaded` when the memory limit for replies is reached.
 * @param reuse Gets each chunk back once the server has copied it to the socket. Only for chunks that are whole, reusable
 * buffers.
 */
export function bufferedReply(
  { replyMemory, alarms, logger }: HttpServices,
  scope: Scope,
  pieces: readonly Uint8Array[],
  contentType: string,
  reuse?: (piece: Uint8Array) => void,
): Outcome {
  if (!replyMemory.hasRoom(scope)) return fail(replyMemory.overloaded(scope));
  let left: readonly Uint8Array[] = pieces;
  /** The chunk of the reply that the HTTP server is sending. */
  let underWay: Uint8Array | undefined;
  /** The bytes of the next chunk that went in slices. */
  let slicedBytes = 0;
  const sizeOf = (piece: Uint8Array): number =>
    reuse === undefined ? piece.length : piece.buffer.byteLength;
  let cancelStall = (): void => undefined;
  let cutOff = (): void => undefined;
  const bytes = pieces.reduce((sum, piece) => sum + sizeOf(piece), 0);
  const held = replyMemory.hold(scope, bytes, () => cutOff());
  const release = (): void => {
    cancelStall();
    left = [];
    held.release();
  };
  const body = new ReadableStream<Uint8Array>(
    {
      start: (controller) => {
        cutOff = () => {
          replyMemory.cutOff += 1;
          logger.info("reader_cut_off", {
            bytes_left: left.reduce(
              (sum, { length }) => sum + length,
              underWay?.length ?? -slicedBytes,
            ),
          });
          release();
          controller.error(new Error("The client read nothing for too long"));
        };
        cancelStall = alarms.after(limits.TAIL_STALL_MS, () => cutOff());
      },
      pull: (controller) => {
        cancelStall();
        // The HTTP server asks for the next chunk only once it has copied the previous chunk, whose memory is now free.
        if (underWay !== undefined) {
          held.taken(sizeOf(underWay));
          reuse?.(underWay);
          underWay = undefined;
        }
        const [next] = left;
        if (next === undefined) {
          release();
          controller.close();
          return;
        }
        const from = slicedBytes;
        if (from > 0) held.taken(0);
        if (next.length - from > SLICE_BYTES) {
          slicedBytes += SLICE_BYTES;
          controller.enqueue(next.subarray(from, slicedBytes));
        } else {
          [left, underWay, slicedBytes] = [left.slice(1), next, 0];
          controller.enqueue(from === 0 ? next : next.subarray(from));
        }
        cancelStall = alarms.after(limits.TAIL_STALL_MS, () => cutOff());
      },
      cancel: release,
    },
    { highWaterMark: 0 },
  );
  const headers = { "content-type": contentType };
  return succeed(streamedReply(body, { headers }));
}
