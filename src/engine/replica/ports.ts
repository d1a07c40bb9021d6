// The interfaces that the replica needs besides a disk: clocks, scheduling, and the transport to its peers.

/** The clocks that the replica reads. */
export interface Clock {
  /** Milliseconds since the epoch, by the machine's wall clock; may jump. */
  wallMs(): number;
  /** Milliseconds since an arbitrary moment. Never jumps, and stands still while the machine is suspended. */
  monotonicMs(): number;
  /** Milliseconds for which the machine was suspended since it booted; absent when that cannot be measured. */
  suspendedMs?(): number;
}

/** Runs `turn`, one iteration of a node's loop, after the current pass of the event loop. In production: `setImmediate`. */
export type RequestTurn = (turn: () => void) => void;

/** The part of a node's handshake that changes without a new connection. */
export interface Standing {
  /** The node's last durable log index when it connected. */
  readonly lastIndex?: number | undefined;
  /** The epoch of its membership; undefined if it has no cluster, or runs 0.10.0 or older. */
  readonly epoch?: number | undefined;
  /** Its address in that membership; undefined if it is no member. */
  readonly address?: string | undefined;
}

/** What a node says about itself in the handshake of a peer connection. The transport verifies it before it accepts anything else. */
export interface PeerHello extends Standing {
  readonly nodeId: string;
  /** Id of the node's cluster, 32 hexadecimal digits; empty if the node does not belong to a cluster yet. */
  readonly clusterId: string;
  /** Id of the node's copy of the data: 32 hexadecimal digits, new for every empty or repaired data directory. */
  readonly incarnation: string;
  /** Base URL of the node's HTTP API, without a trailing slash. */
  readonly httpUrl: string;
  /** The node's highest supported feature level (`model/features.ts`). */
  readonly featureLevel: number;
  /**
   * Whether this peer connection replaces one that is still open, to use a new certificate. The log index in the handshake may then be out of
   * date: the old connection carries acknowledgements during the handshake.
   */
  readonly isRenewal?: boolean | undefined;
  /** Version of the node's program, such as `0.10.0`. */
  readonly version?: string | undefined;
  /** SHA-256 fingerprint of the certificate that the node shows to HTTP clients; undefined without TLS. */
  readonly httpCertificate?: string | undefined;
}

/** One event or message from a peer. */
export type Delivery =
  /** A connection to the peer is open, and the peer has proved who it is. */
  | { readonly kind: "connected"; readonly from: PeerHello }
  /** A node that is no peer, but `isNewcomer`, has proved who it is. Its connection is closed, and it will try again. */
  | { readonly kind: "knocked"; readonly from: PeerHello }
  /** The last connection to the peer has ended. */
  | {
      readonly kind: "disconnected";
      readonly from: PeerHello;
      /** Set if the end is no sign of a fault: this node closed the connection, or the peer had no cluster yet. */
      readonly isExpected?: true;
      /** Set if this node gave up on a silent connection. The peer may only be paused. */
      readonly isSilent?: true;
    }
  /** One complete message from a peer. The receiver may keep the bytes. */
  | { readonly kind: "message"; readonly from: PeerHello; readonly bytes: Uint8Array };

/** A peer's node id, and the host and port on which it listens for other nodes. */
export interface PeerAddress {
  readonly nodeId: string;
  readonly host: string;
  readonly port: number;
}

/** State of the connection to one peer. */
export interface PeerLink {
  readonly isConnected: boolean;
  /** Whether the peer refused the last connection, because it does not know this node as a member. */
  readonly isDenied: boolean;
  /** What the peer said about itself in its last handshake; undefined before the first connection. */
  readonly hello: PeerHello | undefined;
  /** Bytes that are queued for the peer and not written to the socket yet. */
  readonly unsentBytes: number;
  /** Bytes sent to the peer since this node started. */
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

/**
 * Sends messages to other nodes and receives theirs by polling. No call blocks, and delivery is not guaranteed. Messages that
 * arrive from one peer over one connection arrive complete, once, and in order per priority. The real and the simulated
 * transport pass one test suite (`test/suites/transport.ts`).
 */
export interface Transport {
  /** True if this transport never connects to any node. The replica then neither polls it nor replicates. */
  readonly hasNoPeers?: true;
  /** Called when `poll` has messages or events from peers to return. Never called from inside a method of this transport. */
  onWake: () => void;
  /**
   * Sets the identity that this node announces in peer handshakes. Open connections that announced another identity are closed and opened again.
   * @param standing Called for each connection.
   */
  introduce(hello: PeerHello, standing?: () => Standing): void;
  /** Sets the peers to connect to, and closes connections to all others. */
  setPeers(peers: readonly PeerAddress[]): void;
  link(nodeId: string): PeerLink;
  /**
   * Sends one message to a peer: the concatenation of `parts`. An `urgent` message can overtake a `bulk` message that is partly sent.
   * Returns false if the message was not accepted, because there is no connection or too much is unsent (1 MiB and one
   * message of `bulk`; 1 MiB of `urgent`). The caller may change the parts as soon as this returns.
   */
  send(to: string, priority: "urgent" | "bulk", parts: readonly Uint8Array[]): boolean;
  /** Returns the messages and connection events that arrived since the last call, in order per peer. */
  poll(): Delivery[];
  /** Closes every peer connection and stops listening for peers. */
  close(): Promise<void>;
}
