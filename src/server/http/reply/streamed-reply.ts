// Replies whose body is produced while the client reads it. All other replies are complete when they are returned.

const streamed = new WeakSet<Response>();

/** Creates an HTTP reply with a stream as its body. */
export function streamedReply(
  body: ReadableStream<Uint8Array> | null,
  init: ResponseInit,
): Response {
  const reply = new Response(body, init);
  streamed.add(reply);
  return reply;
}

/** Whether an HTTP reply has a streamed body, which is produced while the client reads it. */
export const isStreamed = (reply: Response): boolean => streamed.has(reply);
