// Sends one POST to an address that the guard has passed, and reads the head of the reply.
// It writes HTTP/1.1 to a socket itself: `fetch` and Bun's `node:http` resolve the name again, and may use a proxy.

import { AyderError } from "../errors.ts";
import { after, onAbort, orAbort } from "../waiting.ts";
import { addressGuard, isAddress } from "./addresses.ts";
import { builtin, type Socket } from "./builtins.ts";

/** How a delivery reaches its endpoint. */
export interface NetworkOptions {
  /** Addresses and ranges like `10.1.0.0/16` that may be reached although they are not public. `true`: all. Default: none. */
  readonly allow?: boolean | readonly string[] | undefined;
  /** Trusted CA certificates in PEM, instead of the runtime's. */
  readonly ca?: string | undefined;
  /** Replaces the system's resolver. */
  readonly resolve?: ((name: string) => Promise<readonly string[]>) | undefined;
  /** Replaces `net.connect`. It gets only addresses that the guard has passed. */
  readonly dial?: ((address: string, port: number) => Socket) | undefined;
}

/** The head of a reply. The body is never read. */
export interface Head {
  readonly status: number;
  readonly retryAfter: string | undefined;
}

/** The fields and the body of a request. The names of the fields are in lower case. */
export interface Post {
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/** The most bytes before the end of the final head, interim replies included. */
const HEAD_BYTES_MAX = 65_536;
/** An address that accepts no connection in this time is left for the next one, if the name has another. */
const CONNECT_MS = 2000;

/** Whether a text can be the value of a header field. */
export const isFieldValue = (text: string): boolean => /^[\t -~]*$/.test(text);

/** Rejects with `address_refused`, with the signal's reason, or with the error of the resolver or the socket. */
export async function post(
  url: URL,
  { headers, body }: Post,
  network: NetworkOptions,
  signal: AbortSignal,
): Promise<Head> {
  const head = headOf(url, { ...headers, "content-length": `${body.length}` });
  // `URL` has rewritten other spellings of IPv4, such as 0x7f.1, as four decimal numbers.
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const isTls = url.protocol === "https:";
  const addresses = await orAbort(judgedAddresses(host, network), signal);
  const plain = await connect(addresses, Number(url.port || (isTls ? 443 : 80)), network, signal);
  let socket = plain;
  try {
    if (isTls) {
      const name = { host, ...(!isAddress(host) && { servername: host }) };
      const trust = { ca: network.ca, rejectUnauthorized: true };
      socket = builtin("tls").connect({ socket: plain, ...name, ...trust });
      await orAbort(eventOf(socket, "secureConnect"), signal);
    }
    const reply = readHead(socket);
    socket.write(head);
    const written = new Promise<void>((resolve) => {
      socket.write(body, resolve);
      socket.on("close", resolve);
    });
    const answer = await orAbort(reply, signal);
    // An endpoint may accept a request before it has read the body, and closing the socket would cut that off.
    if (answer.status < 300) await orAbort(written, signal);
    return answer;
  } finally {
    socket.destroy();
    plain.destroy();
  }
}

function headOf(url: URL, headers: Post["headers"]): string {
  const fields = Object.entries({ ...headers, host: url.host, connection: "close" });
  for (const [name, value] of fields)
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name) || !isFieldValue(value) || name === "transfer-encoding")
      throw new TypeError(`Cannot send the header ${JSON.stringify(name)} with this value`);
  const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`);
  return `POST ${url.pathname}${url.search} HTTP/1.1\r\n${lines.join("")}\r\n`;
}

async function judgedAddresses(host: string, network: NetworkOptions): Promise<readonly string[]> {
  const { allow = false, resolve = lookUp } = network;
  const mayReach = addressGuard(allow);
  const addresses = isAddress(host) ? [host] : await resolve(host);
  // The message omits the address, because the owner of the endpoint may see it.
  if (!addresses.every(mayReach))
    throw new AyderError("address_refused", `${host} has an address that is not public`);
  return addresses;
}

const lookUp = async (name: string): Promise<string[]> =>
  (await builtin("dns/promises").lookup(name, { all: true })).map(({ address }) => address);

async function connect(
  addresses: readonly string[],
  port: number,
  { dial = (address) => builtin("net").connect(port, address) }: NetworkOptions,
  signal: AbortSignal,
): Promise<Socket> {
  let failure: unknown = new Error("The name has no address");
  for (const [i, address] of addresses.entries()) {
    signal.throwIfAborted();
    const socket = dial(address, port);
    const turn = new AbortController();
    const forget = onAbort(signal, () => turn.abort(signal.reason));
    const timer = i + 1 < addresses.length ? after(CONNECT_MS, () => turn.abort()) : undefined;
    try {
      await orAbort(eventOf(socket, "connect"), turn.signal);
      return socket;
    } catch (error) {
      socket.destroy();
      failure = error;
    } finally {
      forget();
      clearTimeout(timer);
    }
  }
  throw failure;
}

/** The listener stays, so that a later error of the socket does not end the process. */
function onEnd(socket: Socket, fail: (error: Error) => void): void {
  socket.on("error", fail);
  socket.on("close", () => fail(new Error("The connection was closed without a reply")));
}

const eventOf = (socket: Socket, event: string): Promise<void> =>
  new Promise((resolve, reject) => {
    socket.on(event, resolve);
    onEnd(socket, reject);
  });

function readHead(socket: Socket): Promise<Head> {
  return new Promise((resolve, reject) => {
    let text = "";
    onEnd(socket, reject);
    socket.on("data", (piece: Uint8Array) => {
      if (text.length === HEAD_BYTES_MAX) return;
      text += new TextDecoder("latin1").decode(piece.subarray(0, HEAD_BYTES_MAX - text.length));
      for (const head of text.split(/\r?\n\r?\n/).slice(0, -1)) {
        const status = Number(/^HTTP\/1\.[01] ([1-9]\d\d)\b/.exec(head)?.[1]);
        if (Number.isNaN(status)) return reject(new Error("The reply is not HTTP"));
        // Interim replies come before the final one (RFC 9110 §15.2).
        if (status >= 200)
          return resolve({ status, retryAfter: /^retry-after:(.*)$/im.exec(head)?.[1]?.trim() });
      }
      if (text.length === HEAD_BYTES_MAX)
        reject(new Error(`The head of the reply has more than ${HEAD_BYTES_MAX} bytes`));
    });
  });
}
