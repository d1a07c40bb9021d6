// Implements the `Transport` interface over TCP. This node opens a connection to every peer, on which it sends, and every
// peer opens one to this node. A lost connection is dialled again and again, with growing pauses. One timer serves all
// pauses, deadlines and keep-alives.

import { X509Certificate } from "node:crypto";
import { Complaints } from "../../base/lib/runtime/complaints.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import type { HttpWay } from "../../base/model/cluster.ts";
import type {
  Delivery,
  PeerAddress,
  PeerHello,
  PeerLink,
  Standing,
  Transport,
} from "../../engine/replica/mod.ts";
import { REFUSAL_REASONS, type RefusalReason } from "./handshake.ts";
import type { Link, LinkEnd, LinkEvents } from "./link.ts";
import { Peer, type PeerStats, retryMs } from "./peer.ts";
import { Sockets, type SocketsOptions } from "./sockets.ts";
import { Strangers } from "./strangers.ts";
import type { TlsMaterial } from "./tls.ts";

/** Timeouts and intervals of peer connections, in milliseconds. */
export interface TransportTimes {
  /** Timeout for opening a peer connection and completing its handshake. */
  readonly handshakeMs: number;
  /** Interval between two keep-alives on each peer connection. */
  readonly aliveMs: number;
  /** Idle timeout: a peer connection that receives nothing for this long counts as lost. */
  readonly silenceMs: number;
  /** Interval between two attempts to replace a peer connection by one with a renewed TLS certificate. */
  readonly renewMs: number;
  /** Time for which a node without a cluster expects a peer that it has never met, before it warns. */
  readonly firstStartMs: number;
}

const TIMES: TransportTimes = {
  handshakeMs: 5000,
  aliveMs: 1000,
  silenceMs: 3000,
  renewMs: 10_000,
  firstStartMs: 600_000,
};
/** A peer connection that lasted this long counts as stable, and resets the reconnect backoff. */
const LASTING_MS = 1000;
/** A node that joins a cluster closes all its connections, so an attempt this soon after a connection's start or end may fail. */
const RECONNECT_MS = 1000;
/** Number of keep-alives after which a peer that accepts this node's connection should have opened its own. */
const ONE_WAY_BEATS_MAX = 5;
/** Limit of received bytes that wait for `poll`. Above this, nothing more is read from peers until `poll` is called. */
const INBOX_BYTES_MAX = 16_777_216;

const NO_STANDING = (): Standing => ({ lastIndex: 0 });

/** Settings of the TCP transport between the nodes of a cluster. */
export interface ClusterTransportOptions extends SocketsOptions {
  readonly logger: Logger;
  /** No silent connection is closed before this has passed: its peer would take the close for a crash. */
  readonly electionMs?: number;
  /** Defaults: handshake timeout 5 s, keep-alive interval 1 s, idle timeout 3 s, certificate retry 10 s, first start 10 min. */
  readonly times?: Partial<TransportTimes>;
}

/** Counters of the peer connections since startup, for metrics. */
export interface TransportStats {
  readonly peers: readonly PeerStats[];
  /** Number of incoming and outgoing peer connections that this node refused, by reason. */
  readonly refusals: Readonly<Record<RefusalReason, number>>;
}

/** Implements the `Transport` interface for messages between nodes over TCP sockets. */
export class ClusterTransport implements Transport {
  onWake: () => void = () => undefined;
  readonly #logger: Logger;
  readonly #complaints: Complaints;
  readonly #times: TransportTimes;
  readonly #sockets: Sockets;
  /** The current peers, and all peers that this node ever had, whose counters are kept. */
  readonly #peers = new Map<string, Peer>();
  readonly #known = new Map<string, Peer>();
  readonly #strangers = new Strangers((address) => this.#sockets.isPeerAddress(address));
  readonly #refusals: Record<RefusalReason, number>;
  #hello: PeerHello | undefined;
  #httpCertificate: string | undefined;
  #standing: () => Standing = NO_STANDING;
  #inbox: Delivery[] = [];
  #inboxBytes = 0;
  #isWakeOwed = false;
  #isFlushOwed = false;
  #isClosed = false;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerMs = Number.POSITIVE_INFINITY;
  #nextAliveMs = 0;

  /** Starts to listen for peers. Throws `FatalError` when the address is in use or a TLS file cannot be used. */
  constructor(options: ClusterTransportOptions) {
    this.#logger = options.logger;
    this.#complaints = new Complaints(options.logger);
    // A leader counts its majority once per election timeout, so it bears silence for up to two.
    const silenceMs = Math.max(TIMES.silenceMs, 2 * (options.electionMs ?? 0));
    this.#times = { ...TIMES, silenceMs, ...options.times };
    this.#refusals = Object.fromEntries(REFUSAL_REASONS.map((reason) => [reason, 0])) as Record<
      RefusalReason,
      number
    >;
    this.#sockets = new Sockets(options, {
      events: this.#events,
      me: () =>
        this.#hello && {
          ...this.#hello,
          ...this.#standing(),
          httpCertificate: this.#httpCertificate,
        },
      isPeer: (nodeId) => this.#peers.has(nodeId),
      isConnected: (nodeId) => this.link(nodeId).isConnected,
      stranger: (link, address) => this.#accept(link, address),
    });
    this.#nextAliveMs = performance.now() + this.#times.aliveMs;
  }

  /** The port on which this node listens for peers. */
  get port(): number {
    return this.#sockets.port;
  }

  /** The counters of all peer connections, for metrics. */
  get stats(): TransportStats {
    const peers = [...this.#peers.values()].map((peer) => peer.stats());
    return { peers, refusals: { ...this.#refusals } };
  }

  introduce(hello: PeerHello, standing: () => Standing = NO_STANDING): void {
    this.#standing = standing;
    const before = this.#hello;
    const isSame =
      before?.nodeId === hello.nodeId &&
      before.clusterId === hello.clusterId &&
      before.incarnation === hello.incarnation &&
      before.httpUrl === hello.httpUrl &&
      before.featureLevel === hello.featureLevel;
    if (isSame) return;
    this.#hello = { ...hello };
    for (const stranger of this.#strangers) stranger.end({ reason: "let_go" });
    for (const peer of this.#peers.values()) {
      peer.letGo();
      expectSoon(peer);
      dialSoon(peer);
    }
    this.#tick();
  }

  /**
   * Uses new TLS certificates from now on. An open peer connection is kept until one with the new certificate has replaced
   * it. If a peer refuses the new certificate, the node logs that, and the old connection stays in use.
   */
  renewTls(tls: TlsMaterial): void {
    if (this.#isClosed) return;
    this.#sockets.renewTls(tls);
    this.#replaceConnections();
  }

  /** Tells the peers which certificate this node shows to HTTP clients. @param chain PEM, with that certificate first. */
  vouchFor(chain: string): void {
    if (this.#isClosed) return;
    this.#httpCertificate = new X509Certificate(chain).fingerprint256;
    this.#replaceConnections();
  }

  /** What the connections with a peer tell about its HTTP server at `httpUrl`. */
  wayTo(httpUrl: string): HttpWay {
    for (const { address, hello, incoming, outgoing } of this.#peers.values()) {
      // After a renewal the peer replaces the connection that it has opened, so that one has the newest certificate.
      const said = incoming?.peer ?? hello;
      if (said?.httpUrl !== httpUrl) continue;
      const isAtHost = URL.parse(httpUrl)?.hostname === address.host.toLowerCase();
      return {
        address: isAtHost && outgoing?.isOpen === true ? outgoing.address : undefined,
        isCutOff: isAtHost && outgoing?.isOpen !== true,
        certificate: said.httpCertificate,
      };
    }
    return {};
  }

  #replaceConnections(): void {
    for (const peer of this.#peers.values()) {
      peer.successor?.end({ reason: "let_go" });
      if (peer.outgoing?.isOpen === true) peer.renewAtMs = 0;
      else {
        peer.outgoing?.end({ reason: "let_go" });
        dialSoon(peer);
      }
    }
    this.#tick();
  }

  setPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Map(peers.map((address) => [address.nodeId, address]));
    for (const [nodeId, peer] of this.#peers) {
      if (wanted.has(nodeId)) continue;
      peer.letGo();
      this.#peers.delete(nodeId);
    }
    for (const [nodeId, address] of wanted) {
      const peer = this.#known.get(nodeId) ?? new Peer(address);
      if (!this.#peers.has(nodeId)) {
        peer.address = address;
        if (this.#hello?.clusterId === "")
          peer.expectedUntilMs = performance.now() + this.#times.firstStartMs;
        dialSoon(peer);
        this.#known.set(nodeId, peer);
        this.#peers.set(nodeId, peer);
      } else if (peer.address.host !== address.host || peer.address.port !== address.port) {
        peer.address = address;
        peer.successor?.end({ reason: "let_go" });
        peer.outgoing?.end({ reason: "let_go" });
        dialSoon(peer);
      }
    }
    this.#tick();
  }

  link(nodeId: string): PeerLink {
    const peer = this.#known.get(nodeId);
    return {
      isConnected: peer?.outgoing?.isOpen ?? false,
      isDenied: peer?.isDenied ?? false,
      hello: peer?.hello,
      unsentBytes: peer?.outgoing?.unsentBytes ?? 0,
      bytesSent: peer?.bytesSent ?? 0,
      bytesReceived: peer?.bytesReceived ?? 0,
    };
  }

  send(to: string, priority: "urgent" | "bulk", parts: readonly Uint8Array[]): boolean {
    const peer = this.#peers.get(to);
    const link = peer?.outgoing;
    if (peer === undefined || link === undefined) return false;
    if (!link.send(priority, parts)) return false;
    peer.messagesSent += 1;
    if (!this.#isFlushOwed) {
      // All messages to a peer from one event-loop turn are written to the socket together, at the end of the turn.
      this.#isFlushOwed = true;
      queueMicrotask(this.#flush);
    }
    return true;
  }

  poll(): Delivery[] {
    const deliveries = this.#inbox;
    this.#inbox = [];
    if (this.#inboxBytes > INBOX_BYTES_MAX) {
      const nowMs = performance.now();
      for (const peer of this.#peers.values()) peer.incoming?.resume(nowMs);
    }
    this.#inboxBytes = 0;
    return deliveries;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#hello = undefined;
    clearTimeout(this.#timer);
    for (const stranger of this.#strangers) stranger.end({ reason: "let_go" });
    for (const peer of this.#peers.values()) peer.letGo();
    this.#peers.clear();
    this.#inbox = [];
    this.#sockets.stop();
    return Promise.resolve();
  }

  // -- Opening, accepting and closing peer connections

  #accept(link: Link, address: string): void {
    this.#strangers.add(link, address);
    this.#arm(link.startedMs + this.#times.handshakeMs);
  }

  readonly #events: LinkEvents = {
    opened: (link) => (link.side === "dialler" ? this.#openedTo(link) : this.#openedFrom(link)),
    received: (link, messages) => {
      if (link.peer === undefined || link.side === "dialler") return;
      for (const bytes of messages) {
        this.#inbox.push({ kind: "message", from: link.peer, bytes });
        this.#inboxBytes += bytes.length;
      }
      if (this.#inboxBytes > INBOX_BYTES_MAX) link.pause();
      // Wake the replica when the socket's handler has returned, and before the event loop handles another socket.
      queueMicrotask(this.onWake);
    },
    ended: (link, end) => {
      this.#strangers.delete(link);
      const nodeId = link.side === "dialler" ? link.target : link.peer?.nodeId;
      const peer = nodeId === undefined ? undefined : this.#peers.get(nodeId);
      if (peer !== undefined && link.openedMs !== 0) expectSoon(peer);
      if (peer?.successor === link) peer.successor = undefined;
      if (peer?.outgoing === link) this.#endedTo(peer, link, end);
      if (peer?.incoming === link) this.#endedFrom(peer, link, end);
      this.#report(link, end);
    },
  };

  #openedTo(link: Link): void {
    const peer = this.#peers.get(link.target ?? "");
    // The connection with the new certificate replaces the old connection.
    if (peer?.successor === link) peer.outgoing?.end({ reason: "replaced" });
    if (peer?.outgoing !== link) return;
    peer.renewAtMs = Number.POSITIVE_INFINITY;
    peer.hello = link.peer;
    peer.isDenied = false;
    peer.connects += 1;
    this.#logger.info("connected_to", { peer: link.target, url: link.peer?.httpUrl });
  }

  #openedFrom(link: Link): void {
    this.#strangers.delete(link);
    const hello = link.peer;
    const peer = this.#peers.get(hello?.nodeId ?? "");
    if (hello === undefined || peer === undefined) {
      if (hello !== undefined) this.#announce({ kind: "knocked", from: hello });
      link.end({ reason: "let_go" });
      return;
    }
    peer.incoming?.end({ reason: "replaced" });
    peer.incoming = link;
    peer.hello = hello;
    expectSoon(peer);
    this.#announce({ kind: "connected", from: hello });
    this.#logger.info("connected_from", { peer: hello.nodeId, url: hello.httpUrl });
    // The peer has connected to us, so it is up: dial it now instead of waiting for the backoff or a stuck attempt.
    const { outgoing } = peer;
    if (outgoing?.isAttached === false && performance.now() - outgoing.startedMs > LASTING_MS)
      outgoing.end({ reason: "unreachable" });
    if (peer.outgoing === undefined) {
      dialSoon(peer);
      this.#arm(0);
    }
  }

  #endedTo(peer: Peer, link: Link, end: LinkEnd): void {
    const nowMs = performance.now();
    peer.settle(link);
    peer.outgoing = peer.successor;
    peer.successor = undefined;
    if (link.openedMs === 0) peer.failures += 1;
    peer.isDenied = end.isTheirs === true && end.reason === "unknown_node";
    if (link.openedMs !== 0 && nowMs - link.openedMs > LASTING_MS) peer.attempts = 0;
    peer.retryAtMs = nowMs + retryMs(peer.attempts, Math.random());
    peer.attempts += 1;
    this.#arm(peer.retryAtMs);
  }

  #endedFrom(peer: Peer, link: Link, { reason }: LinkEnd): void {
    peer.settle(link);
    peer.incoming = undefined;
    const from = link.peer;
    if (from === undefined) return;
    // A peer without a cluster connects again when it has joined one. If it does not, it is reported as unreachable.
    const isExpected = reason === "let_go" || from.clusterId === "";
    this.#announce({
      kind: "disconnected",
      from,
      ...(isExpected && { isExpected }),
      ...(reason === "silent" && { isSilent: true }),
    });
  }

  #report(link: Link, end: LinkEnd): void {
    if (this.#isClosed) return;
    const { reason, detail, isTheirs = false } = end;
    const isRefusal = REFUSAL_REASONS.some((one) => one === reason);
    if (isRefusal && !isTheirs) this.#refusals[reason as RefusalReason] += 1;
    const direction = link.side === "dialler" ? "to" : "from";
    const peer = link.peer?.nodeId ?? link.target ?? end.claimed;
    // Log unknown node ids as "stranger": a client could otherwise evade the warning rate limit with ever new ids.
    const known = peer !== undefined && this.#peers.has(peer) ? peer : "stranger";
    const fields = { peer: known, direction, ...(detail !== undefined && { detail }) };
    const nowMs = performance.now();
    if (reason === "other_cluster") {
      this.#complaints.log("warn", "other_cluster", known, fields, nowMs);
    } else if (isTheirs) {
      this.#complaints.log(
        "warn",
        "refused_by_peer",
        `${known} ${reason}`,
        { ...fields, reason },
        nowMs,
      );
    } else if (isRefusal) {
      this.#complaints.log(
        "warn",
        "peer_refused",
        `${known} ${reason}`,
        { ...fields, reason },
        nowMs,
      );
    } else if (link.openedMs !== 0) {
      this.#logger.info(`disconnected_${direction}`, { ...fields, reason });
    } else if (reason !== "let_go" && link.side === "dialler") {
      const isExpected = link.startedMs < (this.#peers.get(known)?.expectedUntilMs ?? 0);
      const level = isExpected ? "info" : "warn";
      this.#complaints.log(level, "peer_unreachable", known, { ...fields, reason }, nowMs);
    }
  }

  /**
   * Reports an opened or closed peer connection to the replica, in the next iteration of the event loop. After a failed socket
   * write a microtask would be too early: the replica would recycle read buffers that other microtasks may still use.
   */
  #announce(delivery: Delivery): void {
    this.#inbox.push(delivery);
    if (this.#isWakeOwed) return;
    this.#isWakeOwed = true;
    setImmediate(() => {
      this.#isWakeOwed = false;
      if (!this.#isClosed && this.#inbox.length > 0) this.onWake();
    });
  }

  readonly #flush = (): void => {
    this.#isFlushOwed = false;
    for (const peer of this.#peers.values()) peer.outgoing?.flush();
  };

  /** Handles the reconnects, timeouts and keep-alives that are due, and sets the timer for the next one. */
  #tick(): void {
    const nowMs = performance.now();
    const isLate = nowMs - this.#nextAliveMs > this.#times.aliveMs / 2;
    const isAliveDue = nowMs >= this.#nextAliveMs;
    if (isAliveDue) this.#nextAliveMs = nowMs + this.#times.aliveMs;
    for (const stranger of this.#strangers) {
      if (nowMs - stranger.startedMs >= this.#times.handshakeMs)
        stranger.end({ reason: "too_slow" });
    }
    for (const peer of this.#peers.values()) {
      for (const link of [peer.successor, peer.outgoing]) {
        const isStuck = link?.isOpen === false && nowMs - link.startedMs >= this.#times.handshakeMs;
        if (isStuck) link.end({ reason: link.isAttached ? "too_slow" : "unreachable" });
      }
      if (isAliveDue) this.#keepAlive(peer, nowMs, isLate);
      if (this.#hello === undefined) continue;
      if (peer.outgoing === undefined && nowMs >= peer.retryAtMs)
        peer.outgoing = this.#sockets.dial(peer.address, peer.attempts);
      else if (peer.outgoing?.isOpen === true && nowMs >= peer.renewAtMs) {
        peer.renewAtMs = nowMs + this.#times.renewMs;
        peer.successor = this.#sockets.dial(peer.address, 0);
      }
    }
    this.#armNext();
  }

  /**
   * Sends keep-alives to a peer, and closes its connections that have been silent for too long.
   * @param isLate The event loop was blocked, so what the peer has sent meanwhile is not read yet.
   */
  #keepAlive(peer: Peer, nowMs: number, isLate: boolean): void {
    for (const link of [peer.outgoing, peer.incoming]) {
      if (link?.isOpen !== true) continue;
      if (isLate) link.heardMs = nowMs;
      if (!link.isPaused && nowMs - link.heardMs > this.#times.silenceMs)
        link.end({ reason: "silent" });
      else link.sendAlive();
    }
    const isOneWay = peer.outgoing?.isOpen === true && peer.incoming === undefined;
    peer.oneWayBeats = isOneWay ? peer.oneWayBeats + 1 : 0;
    if (peer.oneWayBeats <= ONE_WAY_BEATS_MAX) return;
    const { nodeId } = peer.address;
    const message = `This node reaches ${nodeId}, but ${nodeId} does not connect to it. It listens on port ${this.port}: compare its address in RF_HA_NODES on both nodes, and check the firewall`;
    this.#complaints.log("warn", "not_reached_by_peer", nodeId, { peer: nodeId, message }, nowMs);
  }

  #armNext(): void {
    let next = this.#nextAliveMs;
    for (const stranger of this.#strangers)
      next = Math.min(next, stranger.startedMs + this.#times.handshakeMs);
    for (const { outgoing, successor, retryAtMs, renewAtMs } of this.#peers.values()) {
      if (outgoing === undefined) next = Math.min(next, retryAtMs);
      else if (outgoing.isOpen) next = Math.min(next, renewAtMs);
      for (const link of [outgoing, successor])
        if (link?.isOpen === false) next = Math.min(next, link.startedMs + this.#times.handshakeMs);
    }
    clearTimeout(this.#timer);
    this.#timerMs = Number.POSITIVE_INFINITY;
    if (this.#peers.size > 0 || this.#strangers.size > 0) this.#arm(next);
  }

  /** Ensures that the transport's timer fires at `atMs` or before. */
  #arm(atMs: number): void {
    if (this.#isClosed || atMs >= this.#timerMs) return;
    clearTimeout(this.#timer);
    this.#timerMs = atMs;
    // The delay is rounded up: a timer that fires too early has nothing to do, and must be set again.
    const waitMs = Math.max(1, Math.ceil(atMs - performance.now()));
    this.#timer = setTimeout(() => {
      this.#timerMs = Number.POSITIVE_INFINITY;
      this.#tick();
    }, waitMs);
  }
}

function expectSoon(peer: Peer): void {
  peer.expectedUntilMs = performance.now() + RECONNECT_MS;
}

function dialSoon(peer: Peer): void {
  peer.attempts = 0;
  peer.retryAtMs = 0;
}
