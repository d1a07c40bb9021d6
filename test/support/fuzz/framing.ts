// HTTP requests with wrong or ambiguous framing. Where two servers could disagree about the end of a request, its body contains a
// second request that appends a record. If the record is stored, the node is open to request smuggling.

/** A malformed or unusual HTTP request that the fuzzer sends. */
export interface Shape {
  readonly name: string;
  /** How the node must react to a malformed request. `closed`: close the connection, with or without an error. `waits`: await bytes. */
  readonly wanted: "closed" | "waits" | "anything";
  /**
   * Builds the malformed HTTP request.
   * @param inner A complete request that the node must not execute.
   * @param echo The path of a request without effect whose reply repeats the path.
   */
  readonly bytes: (inner: string, echo: string) => string;
}

const POST = "POST ECHO HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer fuzz\r\n";
const GET = "GET ECHO HTTP/1.1\r\nHost: node\r\n";
const CHUNKED = "Transfer-Encoding: chunked\r\n";
const UPGRADE = `${GET}Connection: Upgrade`;

/** Chunked HTTP bodies for request smuggling. Each is sent after the request line and `CHUNKED`, and is followed by a hidden second request. */
const CHUNKS = {
  "chunks and a length": "Content-Length: 5\r\n\r\n0\r\n\r\n",
  "a chunk size of letters": "\r\nzz\r\n",
  "a negative chunk size": "\r\n-1\r\n",
  "a chunk size that wraps": "\r\n10000000000000000\r\n",
  "a chunk size with 0x": "\r\n0x0\r\n\r\n",
  "a chunk without its end": "\r\n1\r\naXX0\r\n\r\n",
  "an empty chunk size": "\r\n\r\n\r\n",
  "a trailer": "\r\n1\r\na\r\n0\r\nX-Trailer: a\r\n\r\n",
  "a request as trailer": "\r\n1\r\na\r\n0\r\n",
};

/** HTTP headers that make the length of the body wrong or ambiguous. `SIZE` is the length of the smuggled request, which follows. */
const HEADERS = {
  "two lengths": "Content-Length: 0\r\nContent-Length: SIZE",
  "two lengths, the longer first": "Content-Length: SIZE\r\nContent-Length: 0",
  "a list of lengths": "Content-Length: 0, SIZE",
  "a signed length": "Content-Length: +0",
  "a negative length": "Content-Length: -1",
  "a hexadecimal length": "Content-Length: 0x0",
  "a length of letters": "Content-Length: ten",
  "a length that wraps at 2^64": "Content-Length: 18446744073709551616",
  "a length with spaces inside": "Content-Length: 1 0",
  "a folded length": "X-A: b\r\n Content-Length: SIZE\r\nContent-Length: 0, 1",
  "a space before the colon": "Content-Length : SIZE\r\nContent-Length: 0, 1",
  "a coding and no length": "Transfer-Encoding: identity",
  "a null in a header": "X-A: a\u0000b\r\nContent-Length: 0, 1",
  "a header without a name": ": x\r\nContent-Length: 0, 1",
  "a header without a colon": "Nothing\r\nContent-Length: 0, 1",
};

/** HTTP transfer codings that are not allowed. Each is followed by a length, an empty chunk and a smuggled request. */
const CODINGS = {
  "a folded header": "\r\n chunked",
  "an unknown coding": " xchunked",
  "a coding behind chunked": " chunked, identity",
  "two codings in two headers": " identity\r\nTransfer-Encoding: chunked",
  "a coding with a control byte": " \u000bchunked",
};

/** Unusual requests that do not try to smuggle a second request. */
const UNUSUAL = {
  "a huge chunk extension": `${POST}${CHUNKED}\r\n1;${"a".repeat(60_000)}\r\na\r\n0\r\n\r\n`,
  "lines that end with LF alone": `${GET}Authorization: Bearer fuzz\n\n`.replaceAll("\r", ""),
  "no host": "GET ECHO HTTP/1.1\r\nAuthorization: Bearer fuzz\r\n\r\n",
  "two hosts": "GET ECHO HTTP/1.1\r\nHost: a\r\nHost: b\r\nAuthorization: Bearer fuzz\r\n\r\n",
  "an absolute target": `${GET}Authorization: Bearer fuzz\r\n\r\n`.replace(
    "ECHO",
    "http://otherECHO",
  ),
  "a target of an authority": "CONNECT node:1 HTTP/1.1\r\nHost: node\r\n\r\n",
  "a star as target": "OPTIONS * HTTP/1.1\r\nHost: node\r\n\r\n",
  "no target": "GET  HTTP/1.1\r\nHost: node\r\n\r\n",
  "HTTP/1.0": "GET ECHO HTTP/1.0\r\nAuthorization: Bearer fuzz\r\n\r\n",
  "HTTP/0.9": "GET ECHO\r\n",
  "HTTP/3.7": "GET ECHO HTTP/3.7\r\nHost: node\r\n\r\n",
  "an unknown method": `${"M".repeat(300)} ECHO HTTP/1.1\r\nHost: node\r\n\r\n`,
  "a header of 70 KB": `${GET}X: ${"a".repeat(70_000)}\r\n\r\n`,
  "5000 headers": `${GET}${"a: b\r\n".repeat(5000)}\r\n`,
  "a target of 70 KB": `GET ECHO?${"a".repeat(70_000)} HTTP/1.1\r\nHost: node\r\n\r\n`,
  "a body of 2^60 bytes": `${POST}Content-Length: 1152921504606846976\r\n\r\na`,
  "a continue that is waited for": `${POST}Expect: 100-continue\r\nContent-Length: 1\r\n\r\na`,
  "an upgrade to HTTP/2": `${UPGRADE}, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n\r\n`,
  "an upgrade to a web socket": `${UPGRADE}\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n`,
  "a preface of HTTP/2 and nonsense":
    "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\u0000\u0000\u0004\u0099nonsense",
  "a TLS hello": "\u0016\u0003\u0001\u0002\u0000\u0001\u0000\u0001\u00fc\u0003\u0003",
};

/** Incomplete HTTP requests: the end of the headers or of the body never arrives. */
const INCOMPLETE = {
  "lines that end with CR alone": "GET ECHO HTTP/1.1\rHost: node\r\r",
  "a body that does not come": `${POST}Content-Length: 100\r\n\r\nhalf`,
  "chunks that do not end": `${POST}${CHUNKED}\r\n5\r\nhello\r\n`,
  "a head that does not end": GET,
};

const shapes = (
  wanted: Shape["wanted"],
  texts: Readonly<Record<string, string>>,
  wrap = (text: string): string => text,
): readonly Shape[] =>
  Object.entries(texts).map(([name, text]) => ({
    name,
    wanted,
    bytes: (inner, echo) =>
      wrap(text)
        .replace("ECHO", echo)
        .replace("SIZE", String(inner.length))
        .replace("BODY", String(inner.length + 5))
        .replace("INNER", () => inner),
  }));

/** All malformed and unusual HTTP requests that the fuzzer sends. */
export const SHAPES: readonly Shape[] = [
  ...shapes("closed", {
    "a length and chunks": `${POST}Content-Length: BODY\r\n${CHUNKED}\r\n0\r\n\r\nINNER`,
  }),
  ...shapes("closed", CHUNKS, (text) => `${POST}${CHUNKED}${text}INNER`),
  ...shapes("closed", HEADERS, (text) => `${POST}${text}\r\n\r\nINNER`),
  ...shapes(
    "closed",
    CODINGS,
    (text) => `${POST}Transfer-Encoding:${text}\r\nContent-Length: 5\r\n\r\n0\r\n\r\nINNER`,
  ),
  ...shapes("anything", UNUSUAL),
  ...shapes("waits", INCOMPLETE),
];
