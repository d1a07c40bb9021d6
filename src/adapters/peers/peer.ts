// What this node tracks per peer: the connections, the time of the next connection attempt, and counters.

import type { PeerAddress, PeerHello } from "../../engine/replica/mod.ts";
import type { Link } from "./link.ts";

const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 1000;

/** Counters of the connections with one peer since startup, for metrics. */
export interface PeerStats {
  readonly nodeId: string;
  /** Whether a connection to the peer is open, so that messages can be sent. */
  readonly isConnected: boolean;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  readonly messagesSent: number;
  readonly messagesReceived: number;
  /** Number of connections to the peer that were opened. */
  readonly connects: number;
  /** Number of failed attempts to connect to the peer. */
  readonly failures: number;
  readonly unsentBytes: number;
}

/**
 * Milliseconds to wait before connection attempt number `attempt` + 1, randomised so that nodes do not dial at the same moment.
 * @param chance A random number in [0, 1).
 */
export const retryMs = (attempt: number, chance: number): number =>
  Math.min(RETRY_MS_MAX, RETRY_MS_MIN * 2 ** Math.min(attempt, 10)) * (0.5 + chance / 2);

/** The connections to and from one other node, and their counters. */
export class Peer {
  address: PeerAddress;
  hello: PeerHello | undefined;
  /** The connection on which this node sends to the peer, whether it is open yet or not. */
  outgoing: Link | undefined;
  /** A connection that is being opened with a newer certificate, to replace `outgoing`. */
  successor: Link | undefined;
  /** When to next try replacing the outgoing connection to the peer by one that uses the new TLS certificate. */
  renewAtMs = Number.POSITIVE_INFINITY;
  /** The open connection on which the peer sends to this node. */
  incoming: Link | undefined;
  /** Whether the peer refused the last connection, because it does not know this node as a member. */
  isDenied = false;
  /** Number of keep-alives in a row during which only this node's connection to the peer was open. */
  oneWayBeats = 0;
  /** Number of connection attempts since the last stable connection. */
  attempts = 0;
  retryAtMs = 0;
  /** A failed attempt to connect that began before this time is no reason for a warning. */
  expectedUntilMs = 0;
  messagesSent = 0;
  connects = 0;
  failures = 0;
  #bytesSent = 0;
  #bytesReceived = 0;
  #messagesReceived = 0;

  constructor(address: PeerAddress) {
    this.address = address;
  }

  /** Closes all connections to and from the peer. */
  letGo(): void {
    for (const link of [this.successor, this.outgoing, this.incoming])
      link?.end({ reason: "let_go" });
  }

  /** Adds the counters of a closed connection to the peer's totals. */
  settle(link: Link): void {
    this.#bytesSent += link.bytesSent;
    this.#bytesReceived += link.bytesReceived;
    this.#messagesReceived += link.messagesReceived;
  }

  /** Bytes sent to the peer over all connections, including frame overhead and handshakes. */
  get bytesSent(): number {
    return this.#bytesSent + (this.outgoing?.bytesSent ?? 0) + (this.incoming?.bytesSent ?? 0);
  }

  get bytesReceived(): number {
    const { outgoing, incoming } = this;
    return this.#bytesReceived + (outgoing?.bytesReceived ?? 0) + (incoming?.bytesReceived ?? 0);
  }

  stats(): PeerStats {
    return {
      nodeId: this.address.nodeId,
      isConnected: this.outgoing?.isOpen ?? false,
      bytesSent: this.bytesSent,
      bytesReceived: this.bytesReceived,
      messagesSent: this.messagesSent,
      messagesReceived: this.#messagesReceived + (this.incoming?.messagesReceived ?? 0),
      connects: this.connects,
      failures: this.failures,
      unsentBytes: this.outgoing?.unsentBytes ?? 0,
    };
  }
}
