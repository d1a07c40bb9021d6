// A wrapper of a node-to-node transport through which a test can inspect, change, drop and forge incoming messages.

import type {
  Delivery,
  PeerAddress,
  PeerHello,
  PeerLink,
  Standing,
  Transport,
} from "../../../src/engine/replica/ports.ts";

export class TappedTransport implements Transport {
  readonly inner: Transport;
  /** Called for each incoming peer message. Returns the message that the node receives instead, or undefined to drop it. */
  tap: (delivery: Delivery) => Delivery | undefined = (delivery) => delivery;
  readonly #forged: Delivery[] = [];

  constructor(inner: Transport) {
    this.inner = inner;
  }

  get onWake(): () => void {
    return this.inner.onWake;
  }

  set onWake(wake: () => void) {
    this.inner.onWake = wake;
  }

  forge(delivery: Delivery): void {
    this.#forged.push(delivery);
    this.inner.onWake();
  }

  introduce(hello: PeerHello, standing?: () => Standing): void {
    this.inner.introduce(hello, standing);
  }

  setPeers(peers: readonly PeerAddress[]): void {
    this.inner.setPeers(peers);
  }

  link(nodeId: string): PeerLink {
    return this.inner.link(nodeId);
  }

  send(to: string, priority: "urgent" | "bulk", parts: readonly Uint8Array[]): boolean {
    return this.inner.send(to, priority, parts);
  }

  poll(): Delivery[] {
    const came = [...this.inner.poll(), ...this.#forged.splice(0)];
    return came.flatMap((delivery) => this.tap(delivery) ?? []);
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}
