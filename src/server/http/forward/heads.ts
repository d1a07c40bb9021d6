// The headers of a forwarded request as the leader gets them, and those of its reply as the client gets them.

/** The HTTP header that names the follower that has forwarded a request to the leader. */
export const FORWARDED_BY = "ayder-forwarded-by";

/** Headers that describe one connection (RFC 9110, 7.6.1). */
const HOP_HEADERS = ["connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"];
/** Request headers that the follower answers itself, or that describe the body before it was decompressed. */
const OWN_HEADERS = new Set([
  ...HOP_HEADERS,
  ...["expect", "origin", "host", "content-encoding", "content-length"],
]);
/** Each would let a client write a second request. */
const BREAK = /[\r\n]/g;
const UNSAFE_IN_TARGET = /[^!-~]/gu;

/** The request line and the headers of a forwarded request. */
export function requestHead(
  { method, headers }: Request,
  target: string,
  bodyBytes: number,
  nodeId: string,
): string {
  const path = target.toWellFormed().replace(UNSAFE_IN_TARGET, encodeURIComponent);
  // With the token `dev` the leader checks `Host`, as this node has done. It would refuse its own name.
  const host = (headers.get("host") || "localhost").replace(BREAK, " ");
  let head = `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\ncontent-length: ${bodyBytes}\r\n`;
  headers.forEach((value, name) => {
    if (!OWN_HEADERS.has(name)) head += `${`${name}: ${value}`.replace(BREAK, " ")}\r\n`;
  });
  return `${head}${FORWARDED_BY}: ${nodeId}\r\n\r\n`;
}

let last = { head: "", headers: new Headers() };

/** Parses the header lines of a reply. The result is shared by replies with the same lines, and must not be changed. */
export function replyHeaders(head: string): Headers {
  if (head === last.head) return last.headers;
  const headers = new Headers();
  for (const line of head.split("\n")) {
    const colon = line.indexOf(":");
    if (colon > 0) headers.append(line.slice(0, colon), line.slice(colon + 1));
  }
  for (const name of HOP_HEADERS) headers.delete(name);
  last = { head, headers };
  return headers;
}
