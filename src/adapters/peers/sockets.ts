// Opens and accepts peer connections, with TLS and without. Identifies the peer as far as TLS allows, and starts the
// handshake. The transport is notified when a connection opens, receives messages or closes.

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import type { Socket, TCPSocketListener } from "bun";
import { FatalError } from "../../base/lib/fatal.ts";
import { isNewcomer, type PeerAddress, type PeerHello } from "../../engine/replica/mod.ts";
import { DiallerHandshake, type HandshakeInput, ListenerHandshake, VERSIONS } from "./handshake.ts";
import { NONCE_BYTES } from "./hello.ts";
import { ClusterKey } from "./keys.ts";
import { Link, type LinkEvents } from "./link.ts";
import { isOfAuthority, namesIn, readTlsMaterial, type TlsMaterial, type TlsPaths } from "./tls.ts";

/** This node's address and credentials for peer connections. */
export interface SocketsOptions {
  /** The address on which to listen for peers. Port 0 selects a free port. */
  readonly host: string;
  readonly port: number;
  readonly tls: TlsPaths | undefined;
  /** The shared secret by which nodes authenticate each other without TLS; undefined for no authentication. */
  readonly secret: string | undefined;
  /** A second shared secret that is accepted from peers, while the cluster's secret is being rotated. */
  readonly otherSecret?: string | undefined;
}

/** The callbacks through which the peer sockets report to the transport. */
export interface SocketsOwner {
  readonly events: LinkEvents;
  /** This node's identity for the peer handshake; undefined while the node accepts no handshake. */
  readonly me: () => PeerHello | undefined;
  readonly isPeer: (nodeId: string) => boolean;
  /** Whether this node has an open connection on which it sends to the peer. */
  readonly isConnected: (nodeId: string) => boolean;
  /** Called for each accepted connection, with its remote address, before the handshake has identified the peer. */
  readonly stranger: (link: Link, address: string) => void;
}

/** The socket on which this node listens for peers, and the sockets of its connections to them. */
export class Sockets {
  readonly #owner: SocketsOwner;
  readonly #key: ClusterKey | undefined;
  #tls: TlsMaterial | undefined;
  #listener: TCPSocketListener<Link>;
  readonly #host: string;
  /** IP addresses of the peers' hosts, as of the last DNS lookup. */
  readonly #addresses = new Map<string, readonly string[]>();

  /** Starts to listen for peers. Throws `FatalError` when the address is in use or a TLS file cannot be used. */
  constructor({ host, port, tls, secret, otherSecret }: SocketsOptions, owner: SocketsOwner) {
    this.#owner = owner;
    this.#host = host;
    this.#tls = tls === undefined ? undefined : readTlsMaterial(tls);
    this.#key = tls === undefined ? new ClusterKey(secret, otherSecret) : undefined;
    this.#listener = this.#listen(port);
  }

  /**
   * Uses new TLS certificates for every peer connection that begins from now on. Bun 1.4.5 cannot change the certificates of a
   * listening socket, so a new socket replaces it. For 0.2 ms nothing listens on the port: a peer that dials in that time dials
   * again. Open connections are not affected. Throws `FatalError` when another process has taken the port.
   */
  renewTls(tls: TlsMaterial): void {
    const { port } = this.#listener;
    this.#listener.stop();
    this.#tls = tls;
    this.#listener = this.#listen(port);
  }

  /** The port on which this node listens for peers. */
  get port(): number {
    return this.#listener.port;
  }

  /** Whether an IP address belongs to the host of a peer. */
  isPeerAddress(address: string): boolean {
    return this.#addresses
      .entries()
      .some(([nodeId, addresses]) => this.#owner.isPeer(nodeId) && addresses.includes(address));
  }

  /** Stops accepting connections from peers. */
  stop(): void {
    this.#listener.stop();
  }

  /** Opens a connection to a peer. @param attempt Selects one of the host's IP addresses, so that all are tried in turn. */
  dial(address: PeerAddress, attempt: number): Link {
    const link = new Link("dialler", address.nodeId, this.#owner.events, performance.now());
    this.#connect(link, address, attempt).catch((error: unknown) => {
      link.closed(codeOf(error));
    });
    return link;
  }

  #listen(port: number): TCPSocketListener<Link> {
    const host = this.#host;
    const tls = this.#tls;
    try {
      return Bun.listen<Link>({
        hostname: host,
        port,
        ...(tls !== undefined && { tls: { ...tls, requestCert: true, rejectUnauthorized: true } }),
        socket: {
          ...this.#handlers,
          open: (socket) => {
            const link = new Link("listener", undefined, this.#owner.events, performance.now());
            socket.data = link;
            link.attach(socket);
            this.#owner.stranger(link, socket.remoteAddress);
            if (tls === undefined) this.#greetStranger(link, undefined);
          },
          handshake: (socket, _isDone, error) => {
            // Check `socket.authorized`: the success argument of Bun's TLS handshake callback is true
            // even for a certificate of an unknown authority.
            if (!socket.authorized) refuseCertificate(socket.data, codeOf(error));
            else this.#greetStranger(socket.data, namesIn(socket.getPeerCertificate()));
          },
        },
      });
    } catch (error) {
      const code = codeOf(error);
      const reason = code === "EADDRINUSE" ? "address_in_use" : "invalid_configuration";
      const why = error instanceof Error ? error.message : String(error);
      throw new FatalError(reason, `Cannot listen for peers on ${host} port ${port}: ${why}`, {
        cause: error,
      });
    }
  }

  #greetStranger(link: Link, names: readonly string[] | undefined): void {
    const me = this.#owner.me();
    if (me === undefined) {
      link.end({ reason: "let_go" });
      return;
    }
    const input = this.#handshakeInput(
      me,
      names,
      (other) => this.#owner.isPeer(other.nodeId) || isNewcomer(me, other),
    );
    link.greet(new ListenerHandshake(input), undefined);
  }

  async #connect(link: Link, { nodeId, host, port }: PeerAddress, attempt: number): Promise<void> {
    // The peer's host name is resolved again at each connection attempt, since its address may have changed.
    const addresses = isIP(host) === 0 ? await lookup(host, { all: true }) : [{ address: host }];
    this.#addresses.set(
      nodeId,
      addresses.map(({ address }) => address),
    );
    const hostname = addresses[attempt % addresses.length]?.address ?? host;
    if (link.isEnded) return;
    const tls = this.#tls;
    await Bun.connect<Link>({
      hostname,
      port,
      data: link,
      // The `handshake` handler checks the certificate before anything is sent. TLS's own check ignores the common name if
      // there are alternative names.
      ...(tls !== undefined && { tls: { ...tls, serverName: nodeId, rejectUnauthorized: false } }),
      socket: {
        ...this.#handlers,
        open: (socket) => {
          link.attach(socket);
          if (tls === undefined) this.#greetPeer(link, undefined);
        },
        handshake: (socket, _isDone, error) => {
          const code = codeOf(error) ?? codeOf(socket.getAuthorizationError());
          if (isOfAuthority(socket.authorized, code)) {
            this.#greetPeer(link, namesIn(socket.getPeerCertificate()));
          } else refuseCertificate(link, code);
        },
        connectError: (_socket, error) => link.closed(codeOf(error)),
      },
    });
  }

  #greetPeer(link: Link, names: readonly string[] | undefined): void {
    const me = this.#owner.me();
    const { target } = link;
    if (me === undefined || target === undefined || link.isEnded) return;
    if (names !== undefined && !names.includes(target)) {
      refuseCertificate(link, `names ${names.join(" ")}`);
      return;
    }
    const hello = { ...me, isRenewal: this.#owner.isConnected(target) };
    const input = this.#handshakeInput(hello, names, ({ nodeId }) => nodeId === target);
    const handshake = new DiallerHandshake(input, target);
    link.greet(handshake, handshake.start());
  }

  #handshakeInput(
    me: PeerHello,
    names: readonly string[] | undefined,
    isExpected: HandshakeInput["isExpected"],
  ): HandshakeInput {
    const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
    return { me, versions: VERSIONS, nonce, key: this.#key, names, isExpected };
  }

  /** Socket event handlers for both outgoing and incoming peer connections. */
  readonly #handlers = {
    data: (socket: Socket<Link>, chunk: Uint8Array): void =>
      socket.data.receive(chunk, performance.now()),
    drain: (socket: Socket<Link>): void => socket.data.drained(),
    close: (socket: Socket<Link>, error: unknown): void => socket.data.closed(codeOf(error)),
    error: (socket: Socket<Link>, error: unknown): void => socket.data.closed(codeOf(error)),
  };
}

const refuseCertificate = (link: Link, detail: string | undefined): void =>
  link.end({ reason: "wrong_certificate", detail, claimed: link.target });

/** Extracts the code of a socket or TLS error, for log messages. */
function codeOf(error: unknown): string | undefined {
  if (error === undefined || error === null) return undefined;
  const { code, message } = error as { readonly code?: unknown; readonly message?: unknown };
  return String(code ?? message ?? error);
}
