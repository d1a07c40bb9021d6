// Replies whose body is a file that never changes. All clients of a thread share its bytes, however slowly they read.

const files = new WeakMap<Response, Blob>();

/** Creates an HTTP reply from a file. Pass the same `Blob` every time, because HTTP threads keep each for good. */
export function sharedReply(file: Blob, init: ResponseInit): Response {
  const reply = new Response(file, init);
  files.set(reply, file);
  return reply;
}

/** The file of a shared reply; undefined for other replies. */
export const sharedFileOf = (reply: Response): Blob | undefined => files.get(reply);
