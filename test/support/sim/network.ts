// A network in memory for simulations. It delivers a message only when the simulation calls `step`, and time passes only
// with `advance`. The seed determines every fault. A connection behaves like TCP: it loses, duplicates and reorders
// nothing within one priority. When it breaks, all messages after some point are lost.

import { assert } from "../../../src/base/lib/assert.ts";
import { isNewcomer } from "../../../src/engine/replica/membership/peer-list.ts";
import type {
  Delivery,
  PeerAddress,
  PeerHello,
  PeerLink,
  Standing,
  Transport,
} from "../../../src/engine/replica/ports.ts";
import type { Prng } from "../prng.ts";

/** Options of a simulated network. */
export interface SimNetworkOptions {
  /** Longest latency of a message in milliseconds; default 20. Stalled connections take longer. */
  readonly latencyMsMax?: number;
  /** How many in a million simulated connections break per millisecond; default 0. */
  readonly breaksPerMillion?: number;
  /** How many in a million simulated connections stall for a while, per millisecond; default 0. */
  readonly clogsPerMillion?: number;
  /** Whether connections only stall in a network partition, however long it lasts; default: they break after 1 to 4 s. */
  readonly outlastsPartitions?: boolean;
  /** Speed of each connection; default one gigabit per second. */
  readonly bytesPerSecond?: number;
  /** Bytes that may wait for a connection, and so the size of the largest urgent message; default as in the real transport. */
  readonly unsentBytesMax?: number;
}

/** The speed of a link, and the transport's limit, in production. */
export const LINK = { bytesPerSecond: 125_000_000, unsentBytesMax: 1_048_576 };
const WINDOW_BYTES_MIN = 65_536;
const WINDOW_BYTES_MAX = 4_194_304;
const CLOG_MS_MAX = 2000;
/** Shortest time without messages after which a node closes a simulated connection. */
const SILENCE_MS_MIN = 1000;
const SILENCE_MS_MAX = 4000;
const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 1000;
const NEVER = Number.POSITIVE_INFINITY;

interface Flight {
  readonly bytes: Uint8Array;
  readonly readyMs: number;
}

/** A simulated connection that carries messages in one direction, from the node `from` to the node `to`. */
interface Stream {
  readonly from: SimTransport;
  readonly to: SimTransport;
  readonly fromHello: PeerHello;
  readonly latencyMs: number;
  /** Size of the send buffer in the sender's kernel. */
  readonly windowBytes: number;
  readonly flights: { urgent: Flight[]; bulk: Flight[] };
  readonly bytes: { urgent: number; bulk: number };
  /** Simulated times at which the sender and the receiver notice that the connection has ended. */
  senderEndMs: number;
  receiverEndMs: number;
  isSenderOpen: boolean;
  isReceiverOpen: boolean;
  /** Whether the machine of the sender has failed, so that nobody closes the connection. */
  isSilent?: boolean;
  clogUntilMs: number;
  /** Simulated time at which the connection breaks because a network partition blocks one direction. */
  breakMs: number;
  /** Whether a simulated network partition blocks this connection's messages. */
  isBlocked: boolean;
  /** Time of the next possible event of this connection. */
  nextMs: number;
}

type Act = () => void;

/** The simulated network: the transports of all nodes, and the connections between them. */
export class SimNetwork {
  nowMs = 0;
  /** Number of failed connection attempts, keyed by `"<from> <to>"` with the ids of the two nodes. */
  readonly failures = new Map<string, number>();
  readonly #prng: Prng;
  readonly #options: Required<SimNetworkOptions>;
  readonly #nodes = new Map<string, SimTransport>();
  readonly #blocked = new Set<string>();
  /** The speed of the connections to a node, if it is lower than that of the others. */
  readonly #throttled = new Map<string, number>();
  #streams: Stream[] = [];
  /** Whether the network has a connection of which both sides are closed. */
  #hasClosed = false;
  #isCalm = false;

  constructor(prng: Prng, options: SimNetworkOptions = {}) {
    this.#prng = prng;
    this.#options = {
      latencyMsMax: 20,
      breaksPerMillion: 0,
      clogsPerMillion: 0,
      outlastsPartitions: false,
      ...LINK,
      ...options,
    };
  }

  /** Returns a node's simulated transport. Creates a new transport if the previous one was closed or has crashed. */
  node(id: string): Transport {
    const present = this.#nodes.get(id);
    if (present !== undefined && !present.isDead) return present;
    const made = new SimTransport(id, this);
    this.#nodes.set(id, made);
    return made;
  }

  /** Ends the transport of a crashed node. Messages that the node has not polled are lost. */
  crash(id: string, isMachine?: boolean): void {
    const node = this.#nodes.get(id);
    if (node === undefined || node.isDead) return;
    node.die();
    // Peers notice the end of a process at once, but the end of a machine only after a timeout.
    const isSilent = isMachine ?? this.#prng.chance(0.5);
    for (const stream of this.#streams) {
      if (stream.from === node) {
        stream.isSenderOpen = false;
        stream.isSilent = isSilent;
        this.#loseSome(stream);
        stream.receiverEndMs = Math.min(stream.receiverEndMs, this.#noticeMs(stream, isSilent));
      }
      if (stream.to === node) {
        this.#dropFlights(stream);
        stream.isReceiverOpen = false;
        stream.senderEndMs = Math.min(stream.senderEndMs, this.#noticeMs(stream, isSilent));
      }
      if (stream.from === node || stream.to === node) this.#touch(stream);
    }
  }

  /** Creates a new transport for a crashed node. */
  restart(id: string): Transport {
    assert(this.#nodes.get(id)?.isDead !== false, `Cannot restart ${id}: it runs`);
    return this.node(id);
  }

  /** Blocks messages from one node to another. Their connections stall and break after a while. */
  block(from: string, to: string): void {
    this.#blocked.add(`${from} ${to}`);
    for (const stream of this.#between(from, to)) {
      if (stream.breakMs === NEVER && !this.#options.outlastsPartitions)
        stream.breakMs = this.nowMs + this.#silenceMs();
      this.#touch(stream);
    }
  }

  /** Heals the network partition from one node to another. Connections that have not timed out resume. */
  unblock(from: string, to: string): void {
    if (!this.#blocked.delete(`${from} ${to}`)) return;
    const isWhole = !this.#isBlocked(to, from);
    for (const stream of this.#between(from, to)) {
      if (isWhole) stream.breakMs = NEVER;
      this.#touch(stream);
    }
  }

  /** Limits the speed at which a node receives the messages that are sent from now on. */
  throttle(to: string, bytesPerSecond: number): void {
    this.#throttled.set(to, Math.min(bytesPerSecond, this.#options.bytesPerSecond));
  }

  /** Stops the simulated network's random faults: from now on, connections neither break nor stall by chance. */
  calm(): void {
    this.#isCalm = true;
    for (const stream of this.#streams) {
      stream.clogUntilMs = this.nowMs;
      this.#touch(stream);
    }
  }

  /** Advances the simulated network's clock. Connections may break or stall, but no message is delivered. */
  advance(elapsedMs: number): void {
    this.nowMs += elapsedMs;
    if (this.#isCalm) return;
    const { breaksPerMillion, clogsPerMillion } = this.#options;
    const broken = this.#struck(breaksPerMillion * elapsedMs);
    if (broken !== undefined) this.#break(broken);
    const clogged = this.#struck(clogsPerMillion * elapsedMs);
    if (clogged === undefined) return;
    clogged.clogUntilMs = this.nowMs + this.#prng.below(CLOG_MS_MAX);
    this.#touch(clogged);
  }

  /** Picks a random connection for a fault, with a probability given per million connections; usually undefined. */
  #struck(perMillion: number): Stream | undefined {
    const { length } = this.#streams;
    if (perMillion === 0 || length === 0) return undefined;
    if (!this.#prng.chance((perMillion * length) / 1_000_000)) return undefined;
    return this.#streams[this.#prng.below(length)];
  }

  /** Simulated time of the network's next possible event. */
  get nextMs(): number {
    let next = NEVER;
    for (const stream of this.#streams) if (stream.nextMs < next) next = stream.nextMs;
    for (const node of this.#nodes.values()) {
      if (node.isWakeOwed) return this.nowMs;
      const { dialMs } = node;
      if (dialMs < next) next = dialMs;
    }
    return Math.max(next, this.nowMs);
  }

  /** Runs one random network event that is due. Returns false if there is none. */
  step(): boolean {
    const acts = this.#acts();
    if (acts.length === 0) return false;
    acts[acts.length === 1 ? 0 : this.#prng.below(acts.length)]?.();
    if (!this.#hasClosed) return true;
    this.#hasClosed = false;
    this.#streams = this.#streams.filter((stream) => stream.isSenderOpen || stream.isReceiverOpen);
    return true;
  }

  // -- Methods that the simulated transports call

  /** The open connection on which the transport `from` sends to the node `to`. */
  outgoing(from: SimTransport, to: string): Stream | undefined {
    const stream = from.streams.get(to);
    return stream?.isSenderOpen === true ? stream : undefined;
  }

  send(stream: Stream, priority: "urgent" | "bulk", bytes: Uint8Array): boolean {
    const unsent = Math.max(0, stream.bytes[priority] - stream.windowBytes);
    if (unsent + (priority === "urgent" ? bytes.length : 0) > this.#options.unsentBytesMax)
      return false;
    const queue = stream.flights[priority];
    const after = queue.at(-1)?.readyMs ?? 0;
    const jitterMs = this.#prng.below(this.#options.latencyMsMax + 1) / 4;
    const sentMs = Math.max(after, this.nowMs + stream.latencyMs + jitterMs);
    const bytesPerSecond = this.#throttled.get(stream.to.id) ?? this.#options.bytesPerSecond;
    queue.push({ bytes, readyMs: sentMs + bytes.length * (1000 / bytesPerSecond) });
    stream.bytes[priority] += bytes.length;
    if (queue.length === 1) this.#touch(stream);
    return true;
  }

  unsentBytes({ bytes, windowBytes }: Stream): number {
    return Math.max(0, bytes.urgent + bytes.bulk - windowBytes);
  }

  /** Closes a node's side of the connections with a peer. Messages that it sent before still arrive. */
  letGo(node: SimTransport, peer: string): void {
    for (const stream of this.#streams) {
      if (stream.from === node && stream.to.id === peer && stream.isSenderOpen) {
        stream.isSenderOpen = false;
        const lastMs = Math.max(
          this.#noticeMs(stream, false),
          ...[stream.flights.urgent, stream.flights.bulk].map(
            (queue) => queue.at(-1)?.readyMs ?? 0,
          ),
        );
        stream.receiverEndMs = Math.min(stream.receiverEndMs, lastMs);
        this.#touch(stream);
        node.forgetDial();
      }
      if (stream.to === node && stream.from.id === peer && stream.isReceiverOpen)
        this.#endReceiver(stream);
    }
  }

  // -- Finding and running the network events that are due

  #acts(): Act[] {
    const acts: Act[] = [];
    for (const stream of this.#streams) if (stream.nextMs <= this.nowMs) this.#actsOf(stream, acts);
    for (const node of this.#nodes.values()) {
      if (node.dialMs <= this.nowMs) {
        for (const [peer, retryMs] of node.peers) {
          if (retryMs <= this.nowMs && this.outgoing(node, peer) === undefined)
            acts.push(() => this.#dial(node, peer));
        }
      }
      if (node.isWakeOwed) acts.push(() => node.wake());
    }
    return acts;
  }

  /** Adds to `acts` all events of a simulated connection that are possible now. */
  #actsOf(stream: Stream, acts: Act[]): void {
    const { nowMs } = this;
    if (stream.breakMs <= nowMs) acts.push(() => this.#break(stream));
    if (stream.isSenderOpen && stream.senderEndMs <= nowMs)
      acts.push(() => this.#endSender(stream));
    if (!stream.isReceiverOpen) return;
    if (stream.receiverEndMs <= nowMs) acts.push(() => this.#endReceiver(stream));
    if (stream.isBlocked || stream.clogUntilMs > nowMs) return;
    for (const priority of ["urgent", "bulk"] as const) {
      const [head] = stream.flights[priority];
      if (head !== undefined && head.readyMs <= nowMs)
        acts.push(() => this.#deliver(stream, priority));
    }
  }

  /** Recomputes the time of the next event of a connection after a change. */
  #touch(stream: Stream): void {
    stream.isBlocked = this.#isBlocked(stream.from.id, stream.to.id);
    let next = stream.breakMs;
    if (stream.isSenderOpen) next = Math.min(next, stream.senderEndMs);
    else if (!stream.isReceiverOpen) this.#hasClosed = true;
    if (stream.isReceiverOpen) {
      next = Math.min(next, stream.receiverEndMs);
      if (!stream.isBlocked) {
        const { urgent, bulk } = stream.flights;
        const ready = Math.min(urgent[0]?.readyMs ?? NEVER, bulk[0]?.readyMs ?? NEVER);
        next = Math.min(next, Math.max(ready, stream.clogUntilMs));
      }
    }
    stream.nextMs = next;
  }

  #deliver(stream: Stream, priority: "urgent" | "bulk"): void {
    const flight = stream.flights[priority].shift();
    if (flight === undefined) return;
    stream.bytes[priority] -= flight.bytes.length;
    this.#touch(stream);
    stream.to.receive({ kind: "message", from: stream.fromHello, bytes: flight.bytes });
  }

  #dial(from: SimTransport, toId: string): void {
    const to = this.#nodes.get(toId);
    const hello = from.says;
    if (hello === undefined) return;
    const isThere = to !== undefined && !to.isDead && to.hello !== undefined;
    const isOpen = !this.#isBlocked(from.id, toId) && !this.#isBlocked(toId, from.id);
    const isUnknown = isThere && isOpen && !to.peers.has(from.id);
    const knocks = isUnknown && isNewcomer(to.says as PeerHello, hello);
    if (isUnknown && !knocks) from.deniedBy.add(toId);
    else from.deniedBy.delete(toId);
    if (!isThere || !isOpen || !to.lets(hello)) {
      const pair = `${from.id} ${toId}`;
      this.failures.set(pair, (this.failures.get(pair) ?? 0) + 1);
      from.retryAt(toId, this.nowMs + this.#drawn(RETRY_MS_MIN, RETRY_MS_MAX));
      if (knocks) to.receive({ kind: "knocked", from: hello });
      return;
    }
    // A second connection from the same peer replaces the first one.
    for (const stream of this.#streams) {
      if (stream.from.id === from.id && stream.to === to && stream.isReceiverOpen)
        this.#endReceiver(stream);
    }
    const stream: Stream = {
      from,
      to,
      fromHello: hello,
      latencyMs: this.#prng.below(this.#options.latencyMsMax + 1),
      windowBytes:
        this.#drawn(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX) *
        (this.#options.unsentBytesMax / LINK.unsentBytesMax),
      flights: { urgent: [], bulk: [] },
      bytes: { urgent: 0, bulk: 0 },
      senderEndMs: NEVER,
      receiverEndMs: NEVER,
      isSenderOpen: true,
      isReceiverOpen: true,
      clogUntilMs: 0,
      breakMs: NEVER,
      isBlocked: false,
      nextMs: NEVER,
    };
    this.#streams.push(stream);
    from.streams.set(toId, stream);
    from.forgetDial();
    from.met(toId, to.says);
    to.met(from.id, hello);
    to.receive({ kind: "connected", from: hello });
  }

  #break(stream: Stream): void {
    stream.breakMs = NEVER;
    this.#loseSome(stream);
    stream.senderEndMs = Math.min(stream.senderEndMs, this.#noticeMs(stream, false));
    stream.receiverEndMs = Math.min(stream.receiverEndMs, this.#noticeMs(stream, false));
    this.#touch(stream);
  }

  /** Drops a broken connection's messages after a random point, including those sent before the sender notices the break. */
  #loseSome(stream: Stream): void {
    const isBlocked = this.#isBlocked(stream.from.id, stream.to.id);
    for (const priority of ["urgent", "bulk"] as const) {
      const queue = stream.flights[priority];
      const survivors = this.#prng.below(queue.length + 1);
      queue.length = isBlocked ? 0 : survivors;
      // Queue a placeholder message that is never delivered, so that the messages after it are not delivered either.
      queue.push({ bytes: new Uint8Array(0), readyMs: NEVER });
    }
  }

  #endSender(stream: Stream): void {
    stream.isSenderOpen = false;
    this.#touch(stream);
    stream.from.retryAt(stream.to.id, this.nowMs + this.#prng.below(RETRY_MS_MIN));
  }

  #endReceiver(stream: Stream): void {
    stream.isReceiverOpen = false;
    this.#dropFlights(stream);
    stream.senderEndMs = Math.min(stream.senderEndMs, this.#noticeMs(stream, false));
    this.#touch(stream);
    const isSilent = (stream.isSilent || stream.isBlocked) && stream.receiverEndMs <= this.nowMs;
    stream.to.receive({
      kind: "disconnected",
      from: stream.fromHello,
      ...(isSilent && { isSilent }),
    });
  }

  #dropFlights({ flights, bytes }: Stream): void {
    flights.urgent.length = 0;
    flights.bulk.length = 0;
    bytes.urgent = 0;
    bytes.bulk = 0;
  }

  /** Simulated time at which a node notices that its peer has ended a connection. */
  #noticeMs({ from, to, latencyMs }: Stream, isSilent: boolean): number {
    const isBlocked = this.#isBlocked(from.id, to.id) || this.#isBlocked(to.id, from.id);
    return this.nowMs + (isSilent || isBlocked ? this.#silenceMs() : latencyMs);
  }

  #between(one: string, other: string): Stream[] {
    return this.#streams.filter(
      ({ from, to }) =>
        (from.id === one && to.id === other) || (from.id === other && to.id === one),
    );
  }

  #isBlocked(from: string, to: string): boolean {
    return this.#blocked.has(`${from} ${to}`);
  }

  #silenceMs(): number {
    return this.#drawn(SILENCE_MS_MIN, SILENCE_MS_MAX);
  }

  #drawn(minimum: number, maximum: number): number {
    return minimum + this.#prng.below(maximum - minimum + 1);
  }
}

/** Implements `Transport` on the simulated network. */
class SimTransport implements Transport {
  readonly id: string;
  onWake: () => void = () => undefined;
  hello: PeerHello | undefined;
  #standing: () => Standing = () => ({});
  isDead = false;
  /** Whether an event happened inside a method of the transport, so that `onWake` must still be called. */
  isWakeOwed = false;
  /** Time of the next connection attempt for each peer. */
  readonly peers = new Map<string, number>();
  /** Peers that refused this node's last connection attempt, because they do not know it as a member. */
  readonly deniedBy = new Set<string>();
  /** The latest connection on which this node sends to each peer, open or not. */
  readonly streams = new Map<string, Stream>();
  /** Cached time of the transport's next attempt to connect to a peer; undefined until it is computed. */
  #dialMs: number | undefined;
  readonly #network: SimNetwork;
  readonly #met = new Map<string, PeerHello>();
  readonly #bytesSent = new Map<string, number>();
  readonly #bytesReceived = new Map<string, number>();
  #inbox: Delivery[] = [];
  #isInside = false;

  constructor(id: string, network: SimNetwork) {
    this.id = id;
    this.#network = network;
  }

  /** The handshake message that this node sends on a new connection. */
  get says(): PeerHello | undefined {
    return this.hello && { ...this.hello, ...this.#standing() };
  }

  introduce(hello: PeerHello, standing = (): Standing => ({ lastIndex: 0 })): void {
    this.#standing = standing;
    assert(hello.nodeId === this.id, `Cannot introduce ${this.id} as ${hello.nodeId}`);
    if (this.isDead || JSON.stringify(hello) === JSON.stringify(this.hello)) return;
    this.hello = { ...hello };
    this.#dialMs = undefined;
    this.#inside(() => {
      for (const peer of this.peers.keys()) {
        this.#network.letGo(this, peer);
        this.retryAt(peer, this.#network.nowMs);
      }
    });
  }

  setPeers(peers: readonly PeerAddress[]): void {
    if (this.isDead) return;
    const wanted = new Set(peers.map(({ nodeId }) => nodeId));
    this.#inside(() => {
      for (const peer of this.peers.keys()) {
        if (wanted.has(peer)) continue;
        this.#network.letGo(this, peer);
        this.peers.delete(peer);
      }
    });
    for (const peer of wanted) if (!this.peers.has(peer)) this.peers.set(peer, this.#network.nowMs);
    this.#dialMs = undefined;
  }

  link(nodeId: string): PeerLink {
    const stream = this.peers.has(nodeId) ? this.#network.outgoing(this, nodeId) : undefined;
    return {
      isConnected: stream !== undefined,
      isDenied: this.deniedBy.has(nodeId),
      hello: this.#met.get(nodeId),
      unsentBytes: stream === undefined ? 0 : this.#network.unsentBytes(stream),
      bytesSent: this.#bytesSent.get(nodeId) ?? 0,
      bytesReceived: this.#bytesReceived.get(nodeId) ?? 0,
    };
  }

  send(to: string, priority: "urgent" | "bulk", parts: readonly Uint8Array[]): boolean {
    const stream = this.#network.outgoing(this, to);
    if (stream === undefined) return false;
    const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const part of parts) {
      bytes.set(part, at);
      at += part.length;
    }
    if (!this.#network.send(stream, priority, bytes)) return false;
    this.#bytesSent.set(to, (this.#bytesSent.get(to) ?? 0) + bytes.length);
    return true;
  }

  poll(): Delivery[] {
    const deliveries = this.#inbox;
    this.#inbox = [];
    this.isWakeOwed = false;
    return deliveries;
  }

  close(): Promise<void> {
    if (!this.isDead) {
      for (const peer of this.peers.keys()) this.#network.letGo(this, peer);
      this.die();
    }
    return Promise.resolve();
  }

  // -- Methods that the simulated network calls on a transport

  /** Simulated time of the transport's next attempt to connect to a peer. */
  get dialMs(): number {
    if (this.#dialMs !== undefined) return this.#dialMs;
    let next = NEVER;
    if (!this.isDead && this.hello !== undefined) {
      for (const [peer, retryMs] of this.peers)
        if (retryMs < next && this.#network.outgoing(this, peer) === undefined) next = retryMs;
    }
    this.#dialMs = next;
    return next;
  }

  /** Invalidates the cached time of the next connection attempt. Called when connections or peers have changed. */
  forgetDial(): void {
    this.#dialMs = undefined;
  }

  die(): void {
    this.isDead = true;
    this.#dialMs = undefined;
    this.isWakeOwed = false;
    this.#inbox = [];
    this.peers.clear();
  }

  /** Whether this transport accepts a connection from a node that sends the handshake message `hello`. */
  lets(hello: PeerHello): boolean {
    const mine = this.hello?.clusterId ?? "";
    const isOther = mine !== "" && hello.clusterId !== "" && mine !== hello.clusterId;
    return this.peers.has(hello.nodeId) && !isOther;
  }

  met(peer: string, hello: PeerHello | undefined): void {
    if (hello !== undefined) this.#met.set(peer, hello);
  }

  retryAt(peer: string, atMs: number): void {
    this.#dialMs = undefined;
    if (this.peers.has(peer)) this.peers.set(peer, atMs);
  }

  receive(delivery: Delivery): void {
    if (this.isDead) return;
    if (delivery.kind === "message") {
      const { nodeId } = delivery.from;
      const before = this.#bytesReceived.get(nodeId) ?? 0;
      this.#bytesReceived.set(nodeId, before + delivery.bytes.length);
    }
    this.#inbox.push(delivery);
    if (this.#isInside) this.isWakeOwed = true;
    else this.onWake();
  }

  wake(): void {
    this.isWakeOwed = false;
    this.onWake();
  }

  #inside(act: () => void): void {
    this.#isInside = true;
    act();
    this.#isInside = false;
  }
}
