// The connections from a follower to the leader's HTTP server, each with one request at a time. Bun's `fetch` runs at most
// 256 requests at a time, so as many workers that wait for messages would hold up all writes. `node:http` takes more
// processor time than the rest of a forwarded write.
//
// Replication knows the leader's address and has authenticated it, so a connection takes the address and the certificate from
// there. The DNS and the authorities serve for a proxy in front of the leader.

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import {
  checkServerIdentity,
  getCACertificates,
  type PeerCertificate,
  rootCertificates,
} from "node:tls";
import type { Socket } from "bun";
import { readPem } from "../../../base/config/mod.ts";
import { Http1Reply } from "../../../base/lib/codecs/http1-reply.ts";
import type { HttpWay } from "../../../base/model/cluster.ts";
import { LeaderExchange, type LeaderRequest, type Line } from "./leader-exchange.ts";

/** Milliseconds for which the CA certificate is cached before its file is read again. */
const AUTHORITY_MS = 60_000;
/** An idle connection is closed after this time, before the leader or a proxy closes it under a request. */
const IDLE_MS = 5000;
const IDLE_MAX = 1024;
const HEAD_BYTES_MAX = 65_536;
/** If an address has not answered within this time, the next one is tried beside it. */
const NEXT_ADDRESS_MS = 250;

/** The certificates that a connection accepts: the leader's own, or one of these authorities for its host. */
interface Trust {
  readonly certificate: string | undefined;
  readonly ca: string[];
}

/** One connection. */
class LeaderLine implements Line {
  readonly leaderUrl: string;
  idleSinceMs = 0;
  readonly #idle: LeaderLine[];
  readonly #opened = Promise.withResolvers<Error | undefined>();
  #socket: Socket | undefined;
  #exchange: LeaderExchange | undefined;
  #unsent: Uint8Array[] = [];
  /** Bytes that have arrived while the head of the reply is incomplete; -1 after that. */
  #headBytes = 0;
  #isPaused = false;
  readonly #reply: Http1Reply = new Http1Reply(
    (bytes, start, end) => this.#exchange?.add(bytes.subarray(start, end)),
    (bytes, start, end) => {
      const text = (bytes as Buffer).toString("latin1", start, end);
      const head = text.slice(text.indexOf("\n") + 1);
      this.#headBytes = -1;
      return this.#exchange?.begun(this.#reply.status, head, this.#reply.length) ?? false;
    },
  );

  /** @param idle The list in which the connection stands between requests. */
  constructor(leaderUrl: string, idle: LeaderLine[]) {
    this.leaderUrl = leaderUrl;
    this.#idle = idle;
  }

  /** Connects to an IP address of the URL's host. Resolves to the cause if that fails. @param trust Undefined without TLS. */
  open(url: URL, address: string, trust: Trust | undefined): Promise<Error | undefined> {
    const host = hostOf(url);
    const opened = (socket: Socket): void => {
      this.#socket = socket;
      socket.setNoDelay(true);
      socket.unref();
      this.#opened.resolve(undefined);
    };
    const handshake = (socket: Socket, _isDone: boolean, error: Error | null): void => {
      const shown = socket.getPeerCertificate() as PeerCertificate | undefined;
      // Bun reports an unknown authority like a failed handshake. If the leader has not proved that it has the certificate's
      // key, TLS itself sends nothing.
      const isKnown =
        trust?.certificate !== undefined && shown?.fingerprint256 === trust.certificate;
      // Any other certificate must name the leader, and not the host in `Host`, which is the client's.
      const faultOf = (): Error | undefined =>
        socket.authorized && shown !== undefined
          ? checkServerIdentity(host, shown)
          : (error ?? socket.getAuthorizationError() ?? new Error("The TLS handshake has failed"));
      const fault = isKnown ? undefined : faultOf();
      if (fault === undefined) opened(socket);
      else {
        this.#closed(fault);
        socket.terminate();
      }
    };
    const name = isIP(host) === 0 && { serverName: host };
    Bun.connect({
      hostname: address,
      port: Number(url.port || (trust === undefined ? 80 : 443)),
      ...(trust !== undefined && { tls: { ca: trust.ca, ...name, rejectUnauthorized: false } }),
      socket: {
        open: (socket) => (trust === undefined ? opened(socket) : undefined),
        handshake,
        data: (_socket, bytes) => this.#take(bytes),
        drain: () => this.#write(),
        close: (_socket, error) => this.#closed(error),
        error: (_socket, error) => this.#closed(error),
      },
    }).catch((error: Error) => this.#closed(error));
    return this.#opened.promise;
  }

  get isOpen(): boolean {
    return this.#socket !== undefined;
  }

  send(exchange: LeaderExchange): void {
    this.#exchange = exchange;
    this.#headBytes = 0;
    this.#unsent = exchange.sendOn(this);
    this.#write();
  }

  #write(): void {
    for (let [bytes] = this.#unsent; bytes !== undefined; [bytes] = this.#unsent) {
      const sent = Math.max(0, this.#socket?.write(bytes) ?? 0);
      if (sent < bytes.length) {
        this.#unsent[0] = bytes.subarray(sent);
        return;
      }
      this.#unsent.shift();
    }
  }

  #take(bytes: Buffer): void {
    const exchange = this.#exchange;
    if (this.#headBytes >= 0) this.#headBytes += bytes.length;
    if (exchange === undefined) this.close();
    else if (this.#reply.feed(bytes)) this.#complete(exchange);
    else if (this.#headBytes > HEAD_BYTES_MAX) exchange.abort(new Error("The reply is not HTTP"));
  }

  #complete(exchange: LeaderExchange): void {
    this.#exchange = undefined;
    exchange.complete();
    // The leader can refuse a request before it has all of the body.
    const isSpent = this.#reply.closes || this.#unsent.length > 0 || this.#socket === undefined;
    if (isSpent || this.#idle.length >= IDLE_MAX) {
      this.close();
      return;
    }
    this.setPaused(false);
    this.idleSinceMs = performance.now();
    this.#idle.push(this);
  }

  setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#socket?.pause();
    else this.#socket?.resume();
  }

  close(): void {
    this.#closed(new Error("The connection was closed"));
  }

  #closed(error: Error | undefined): void {
    const socket = this.#socket;
    const exchange = this.#exchange;
    this.#socket = undefined;
    this.#exchange = undefined;
    this.#unsent = [];
    const at = this.#idle.indexOf(this);
    if (at >= 0) this.#idle.splice(at, 1);
    if (error === undefined && this.#reply.ended()) exchange?.complete();
    const cause = error ?? new Error("The leader has hung up");
    exchange?.abort(cause);
    this.#opened.resolve(cause);
    socket?.terminate();
  }
}

/** The HTTP client with which a follower reaches the leader. */
export class LeaderConnections {
  readonly #caPath: string | undefined;
  readonly #wayTo: (httpUrl: string) => HttpWay;
  /** The one that was used last is the last. */
  readonly #idle: LeaderLine[] = [];
  #authorities: string[] = [];
  #readAtMs = Number.NEGATIVE_INFINITY;

  /** @param caPath The certificate of the cluster's CA, which is trusted besides those of the system. */
  constructor(caPath: string | undefined, wayTo: (httpUrl: string) => HttpWay = () => ({})) {
    this.#wayTo = wayTo;
    this.#caPath = caPath;
  }

  /** Sends a request once. */
  exchange(leaderUrl: string, asked: LeaderRequest): LeaderExchange {
    const exchange = new LeaderExchange(asked);
    let line = this.#idle.pop();
    for (; line !== undefined && line.leaderUrl !== leaderUrl; line = this.#idle.pop())
      line.close();
    if (line !== undefined) line.send(exchange);
    else this.#open(leaderUrl, exchange).catch((error: unknown) => exchange.abort(error));
    return exchange;
  }

  /** Closes the connections that have been idle for long. Returns whether idle ones remain. */
  sweep(nowMs: number): boolean {
    while (nowMs - (this.#idle[0]?.idleSinceMs ?? nowMs) > IDLE_MS) this.#idle[0]?.close();
    return this.#idle.length > 0;
  }

  /** Sends a request on a new connection, to the first address that answers. */
  async #open(leaderUrl: string, exchange: LeaderExchange): Promise<void> {
    const url = new URL(leaderUrl);
    const { address: known, certificate, isCutOff } = this.#wayTo(leaderUrl);
    // Without TLS, only replication vouches for an address.
    if (isCutOff === true && url.protocol !== "https:") {
      exchange.abort(new Error("Replication has no connection to the leader"));
      return;
    }
    const trust =
      url.protocol === "https:" ? { certificate, ca: await this.#trusted() } : undefined;
    const attempts: Promise<void>[] = [];
    const faults: Error[] = [];
    const attempt = async (address: string): Promise<void> => {
      const line = new LeaderLine(leaderUrl, this.#idle);
      const fault = await line.open(url, address, trust);
      if (fault !== undefined) faults.push(fault);
      else if (exchange.isWaiting && line.isOpen) line.send(exchange);
      else line.close();
    };
    const begin = (address: string): Promise<void> => {
      attempts.push(attempt(address));
      return Promise.race([attempts.at(-1), Bun.sleep(NEXT_ADDRESS_MS)]);
    };
    // Other addresses are for a leader whose HTTP port is not open at that one, as with two versions of IP.
    if (known !== undefined) await attempt(known);
    if (!exchange.isWaiting) return;
    const others = await addressesOf(hostOf(url)).catch((error: Error) => {
      faults.push(error);
      return [];
    });
    for (const address of others) if (exchange.isWaiting && address !== known) await begin(address);
    await Promise.all(attempts);
    // An address that has answered says more than one at which nothing listens.
    const cause = faults.find((fault) => !("syscall" in fault)) ?? faults[0];
    if (exchange.isWaiting) exchange.abort(cause ?? new Error("The leader has hung up"));
  }

  async #trusted(): Promise<string[]> {
    if (performance.now() - this.#readAtMs > AUTHORITY_MS) {
      const own = this.#caPath === undefined ? [] : [readPem(this.#caPath)];
      this.#authorities = [...own, ...rootCertificates, ...getCACertificates("extra")];
      this.#readAtMs = performance.now();
    }
    return this.#authorities;
  }
}

const hostOf = (url: URL): string => url.hostname.replace(/^\[|\]$/g, "");

/** Asks the resolver each time: given a name, `Bun.connect` would keep its addresses for 30 seconds. */
const addressesOf = async (host: string): Promise<string[]> =>
  isIP(host) === 0 ? (await lookup(host, { all: true })).map(({ address }) => address) : [host];
