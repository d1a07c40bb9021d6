// TCP relays between the peers of a loopback cluster, which cut single links while clients still reach every node.

import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import type { Cluster, ClusterNode } from "./cluster.ts";

/** `refusing` closes a link's connections, also new ones. `silence` keeps them open, and passes nothing. */
export type Cut = "refusing" | "silence";

const linkOf = (dialler: string, dialled: string): string => `${dialler},${dialled}`;
const hiddenHost = ({ raftHost }: ClusterNode): string =>
  raftHost.replace(/\d+$/, (last) => `${Number(last) + 100}`);

/** The links of a cluster without TLS between its nodes. */
export class PeerLinks implements Disposable {
  readonly #cuts = new Map<string, Cut>();
  /** For each connection, a function that applies the state of its link. */
  readonly #connections = new Set<() => void>();
  readonly #stack = new DisposableStack();

  /** Starts the nodes behind relays, which take their addresses. */
  static async start(cluster: Cluster): Promise<PeerLinks> {
    const links = new PeerLinks();
    for (const node of cluster.nodes) {
      const peers = cluster.nodes.filter((other) => other !== node).map(({ id }) => id);
      const server = createServer((near) =>
        near
          .on("error", () => undefined)
          .once("data", (hello: Buffer) => {
            // The handshake names the node that dials.
            const link = linkOf(peers.find((id) => hello.includes(id)) ?? "", node.id);
            near.pause().unshift(hello);
            links.#relay(link, near, connect(node.raftPort, hiddenHost(node)));
          }),
      );
      await once(server.listen(node.raftPort, node.raftHost), "listening");
      links.#stack.defer(() => void server.close());
      links.startNode(node);
    }
    return links;
  }

  /** Starts a node behind its relay. */
  startNode(node: ClusterNode): void {
    node.start({ RF_HA_BIND: `${hiddenHost(node)}:${node.raftPort}` });
  }

  /** Cuts the links between a node and some others, in both directions. */
  cut(node: ClusterNode, others: readonly ClusterNode[], how: Cut): void {
    for (const other of others) {
      this.cutOneWay(node, other, how);
      this.cutOneWay(other, node, how);
    }
  }

  /** Cuts only the connection on which one node sends to another. */
  cutOneWay(from: ClusterNode, to: ClusterNode, how: Cut): void {
    this.#cuts.set(linkOf(from.id, to.id), how);
    for (const apply of this.#connections) apply();
  }

  heal(): void {
    this.#cuts.clear();
    for (const apply of this.#connections) apply();
  }

  #relay(link: string, near: Socket, far: Socket): void {
    const close = (): void => {
      this.#connections.delete(apply);
      near.destroy();
      far.destroy();
    };
    const apply = (): void => {
      const cut = this.#cuts.get(link);
      if (cut === "silence") for (const socket of [near, far]) socket.pause();
      else if (cut === "refusing" || near.destroyed || far.destroyed) close();
      else for (const socket of [near, far]) socket.resume();
    };
    near.on("data", (bytes) => far.write(bytes));
    far.on("data", (bytes) => near.write(bytes)).on("error", () => undefined);
    for (const socket of [near, far]) socket.setNoDelay().on("close", apply);
    this.#connections.add(apply);
    this.#stack.defer(close);
    apply();
  }

  [Symbol.dispose](): void {
    this.#stack.dispose();
  }
}
