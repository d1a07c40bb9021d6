// The connections from a follower to the leader's HTTP server, each with one request at a time. Bun's `fetch` runs at most
// 256 requests at a time, so as many workers that wait for messages would hold up all writes. `node:http` takes more
// processor time than the rest of a forwarded write.

import { isIP } from "node:net";
import { checkServerIdentity, type PeerCertificate, rootCertificates } from "node:tls";
import type { Socket } from "bun";
import { cleanPem } from "../../../base/config/mod.ts";
import { Http1Reply } from "../../../base/lib/http1-reply.ts";
import { lenientText } from "../../../base/lib/user-text.ts";
import { LeaderExchange, type LeaderRequest, type Line } from "./leader-exchange.ts";

/** Milliseconds for which the CA certificate is cached before its file is read again. */
const AUTHORITY_MS = 60_000;
/** An idle connection is closed after this time, before the leader or a proxy closes it under a request. */
const IDLE_MS = 5000;
const IDLE_MAX = 1024;
const HEAD_BYTES_MAX = 65_536;

/** One connection. */
class LeaderLine implements Line {
  readonly leaderUrl: string;
  idleSinceMs = 0;
  readonly #idle: LeaderLine[];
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
  constructor(leaderUrl: string, idle: LeaderLine[], first: LeaderExchange) {
    this.#exchange = first;
    this.leaderUrl = leaderUrl;
    this.#idle = idle;
  }

  /** Connects, and then sends the first request. @param ca The authorities to trust; undefined without TLS. */
  async open(url: URL, ca: string[] | undefined): Promise<void> {
    const hostname = url.hostname.replace(/^\[|\]$/g, "");
    const opened = (socket: Socket): void => {
      this.#socket = socket;
      socket.setNoDelay(true);
      socket.unref();
      if (this.#exchange?.hasEnded === false) this.send(this.#exchange);
      else this.close();
    };
    // The certificate must name the leader, and not the host in `Host`, which is the client's.
    const handshake = (socket: Socket, _isDone: boolean, error: Error | null): void => {
      const fault = socket.authorized
        ? checkServerIdentity(hostname, socket.getPeerCertificate() as PeerCertificate)
        : (error ?? socket.getAuthorizationError() ?? new Error("The TLS handshake has failed"));
      if (fault === undefined) opened(socket);
      else {
        this.#closed(fault);
        socket.terminate();
      }
    };
    const name = isIP(hostname) === 0 && { serverName: hostname };
    await Bun.connect({
      hostname,
      port: Number(url.port || (ca === undefined ? 80 : 443)),
      ...(ca !== undefined && { tls: { ca, ...name, rejectUnauthorized: false } }),
      socket: {
        open: (socket) => (ca === undefined ? opened(socket) : undefined),
        handshake,
        data: (_socket, bytes) => this.#take(bytes),
        drain: () => this.#write(),
        close: (_socket, error) => this.#closed(error),
        error: (_socket, error) => this.#closed(error),
      },
    });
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
    exchange?.abort(error ?? new Error("The leader has hung up"));
    socket?.terminate();
  }
}

/** The HTTP client with which a follower reaches the leader. */
export class LeaderConnections {
  readonly #caPath: string | undefined;
  /** The one that was used last is the last. */
  readonly #idle: LeaderLine[] = [];
  #authorities: string[] = [];
  #readAtMs = Number.NEGATIVE_INFINITY;

  /** @param caPath The certificate of the cluster's CA, which is trusted besides those of the system. */
  constructor(caPath: string | undefined) {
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

  async #open(leaderUrl: string, exchange: LeaderExchange): Promise<void> {
    const url = new URL(leaderUrl);
    const ca = url.protocol === "https:" ? await this.#trusted() : undefined;
    await new LeaderLine(leaderUrl, this.#idle, exchange).open(url, ca);
  }

  async #trusted(): Promise<string[]> {
    if (performance.now() - this.#readAtMs > AUTHORITY_MS) {
      const own =
        this.#caPath === undefined
          ? []
          : [cleanPem(lenientText(await Bun.file(this.#caPath).bytes()))];
      this.#authorities = [...own, ...rootCertificates];
      this.#readAtMs = performance.now();
    }
    return this.#authorities;
  }
}
