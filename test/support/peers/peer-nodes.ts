// Node-to-node transports over loopback whose traffic a test can inspect, and clients that break the peer protocol.

import { ClusterTransport, type ClusterTransportOptions } from "../../../src/adapters/peers/mod.ts";
import { createLogger } from "../../../src/base/lib/runtime/logger.ts";
import { helloOf, Listener } from "../../suites/transport.ts";

const WAIT_MS_MAX = 10_000;

/** A diagnostic message that a node-to-node transport has logged. */
export interface PeerLogLine {
  readonly level: string;
  readonly event: string;
  readonly peer?: string;
  readonly reason?: string;
  readonly detail?: string;
  readonly suppressed?: number;
}

/** A node-to-node transport under test, with the messages that it has received and the lines that it has logged. */
export interface PeerNode extends AsyncDisposable {
  readonly transport: ClusterTransport;
  readonly listener: Listener;
  readonly lines: readonly PeerLogLine[];
}

/** Starts a node-to-node transport on a free port. */
export function peerNode(id: string, options: Partial<ClusterTransportOptions> = {}): PeerNode {
  const lines: PeerLogLine[] = [];
  const transport = new ClusterTransport({
    host: "127.0.0.1",
    port: 0,
    tls: undefined,
    secret: "a secret that all of them have",
    logger: createLogger({
      level: "debug",
      component: "cluster",
      write: (line) => lines.push(JSON.parse(line) as PeerLogLine),
      now: Date.now,
    }),
    ...options,
  });
  transport.introduce(helloOf(id));
  return {
    transport,
    listener: new Listener(id, transport),
    lines,
    [Symbol.asyncDispose]: () => transport.close(),
  };
}

/** Waits, with a time limit, until `holds` returns true. */
export async function untilTrue(what: string, holds: () => boolean): Promise<void> {
  const end = performance.now() + WAIT_MS_MAX;
  while (!holds()) {
    if (performance.now() > end) throw new Error(`Waited in vain: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

/** Connects the transports of two nodes and waits for the connection. `through` is the port that `one` uses to reach `other`. */
export async function introducePair(
  one: PeerNode,
  other: PeerNode,
  through?: number,
): Promise<void> {
  knowPair(one, other, through);
  await untilTrue("both are connected", () => isLinkedPair(one, other));
}

/** Gives the transports of two nodes each other's address, like `introducePair`, but does not wait for the connection. */
export function knowPair(one: PeerNode, other: PeerNode, through = other.transport.port): void {
  const host = "127.0.0.1";
  one.transport.setPeers([{ nodeId: other.listener.id, host, port: through }]);
  other.transport.setPeers([{ nodeId: one.listener.id, host, port: one.transport.port }]);
}

const isLinkedPair = (one: PeerNode, other: PeerNode): boolean =>
  one.transport.link(other.listener.id).isConnected &&
  other.transport.link(one.listener.id).isConnected &&
  one.listener.deliveries.length > 0 &&
  other.listener.deliveries.length > 0;

/** A raw TCP connection to a node's peer port, and what it has received. */
export interface Stranger extends AsyncDisposable {
  readonly received: Uint8Array[];
  readonly isClosed: boolean;
  write(bytes: Uint8Array): void;
}

/** Opens a raw TCP connection to a node's peer port, without a handshake. */
export async function stranger(port: number, allowHalfOpen = false): Promise<Stranger> {
  const received: Uint8Array[] = [];
  let isClosed = false;
  const socket = await Bun.connect({
    hostname: "127.0.0.1",
    port,
    allowHalfOpen,
    socket: {
      data: (_socket, chunk) => {
        received.push(chunk);
      },
      close: () => {
        isClosed = true;
      },
      error: () => undefined,
    },
  });
  return {
    received,
    get isClosed() {
      return isClosed;
    },
    write: (bytes) => {
      socket.write(bytes);
    },
    [Symbol.asyncDispose]: () => {
      socket.terminate();
      return Promise.resolve();
    },
  };
}

/** A proxy between two nodes that can change what the connecting node sends. */
export interface Middle extends AsyncDisposable {
  readonly port: number;
  /** Returns what the proxy forwards in place of each received chunk. If undefined, data passes unchanged. */
  change: ((chunk: Uint8Array) => readonly Uint8Array[]) | undefined;
  /** If true, the proxy drops all data without closing the connections. */
  isSilent: boolean;
}

/** Starts a proxy in front of the peer port `target`, with which a test can tamper with the traffic between nodes. */
export function middle(target: number): Middle {
  type Sides = { readonly to: Promise<Bun.Socket<unknown>> };
  const sockets = new Set<Bun.Socket<unknown>>();
  const listener = Bun.listen<Sides>({
    hostname: "127.0.0.1",
    port: 0,
    socket: {
      open: (socket) => {
        sockets.add(socket as Bun.Socket<unknown>);
        const to = Bun.connect<unknown>({
          hostname: "127.0.0.1",
          port: target,
          socket: {
            data: (_other, chunk) => {
              if (!self.isSilent) socket.write(chunk);
            },
            close: () => {
              if (!self.isSilent) socket.end();
            },
            error: () => undefined,
          },
        });
        socket.data = { to };
        to.then((other) => sockets.add(other)).catch(() => socket.end());
      },
      data: (socket, chunk) => {
        if (self.isSilent) return;
        const pieces = self.change?.(chunk) ?? [chunk];
        socket.data.to
          .then((other) => {
            for (const piece of pieces) other.write(piece);
          })
          .catch(() => undefined);
      },
      close: (socket) => {
        socket.data.to.then((other) => other.end()).catch(() => undefined);
      },
      error: () => undefined,
    },
  });
  const self: Middle = {
    port: listener.port,
    change: undefined,
    isSilent: false,
    [Symbol.asyncDispose]: () => {
      listener.stop(true);
      for (const socket of sockets) socket.terminate();
      return Promise.resolve();
    },
  };
  return self;
}
