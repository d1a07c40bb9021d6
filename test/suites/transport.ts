// Tests of the Transport port, derived from its docstrings. They run on the real transports over loopback and on the
// simulated one. Tests may use only fake transports that pass this suite.

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type {
  Delivery,
  PeerAddress,
  PeerHello,
  Transport,
} from "../../src/engine/replica/ports.ts";

/** The test environment for one implementation of the node-to-node `Transport` interface. */
export interface TransportWorld {
  /** Starts the transport of node `id`, or restarts it with the same address after it was closed. */
  readonly start: (id: string) => Transport;
  readonly address: (id: string) => PeerAddress;
  /** Runs the transports until the condition is true. Throws after a time limit. */
  readonly until: (holds: () => boolean) => Promise<void>;
  /** Number of failed connection attempts from one node to another. */
  readonly failures: (from: string, to: string) => number;
  /** Closes all transports and removes their files. */
  readonly clean: () => Promise<void>;
}

const MANY = 2000;

/** The handshake message that a test node sends first on a peer connection. */
export const helloOf = (nodeId: string, clusterId = ""): PeerHello => ({
  nodeId,
  clusterId,
  incarnation: "0123456789abcdef0123456789abcdef",
  httpUrl: `http://${nodeId}.example:7001`,
  featureLevel: 8,
  lastIndex: 0,
});

/** A test node that records everything its transport delivers. */
export class Listener {
  readonly id: string;
  readonly transport: Transport;
  readonly deliveries: Delivery[] = [];
  wakes = 0;
  /** Number of transport methods on the call stack, to detect a transport that calls `onWake` from inside one. */
  depth = 0;
  wakesInside = 0;

  constructor(id: string, transport: Transport) {
    this.id = id;
    this.transport = transport;
    transport.onWake = () => {
      this.wakes += 1;
      if (this.depth > 0) this.wakesInside += 1;
      else this.deliveries.push(...transport.poll());
    };
  }

  inside<T>(act: (transport: Transport) => T): T {
    this.depth += 1;
    const result = act(this.transport);
    this.depth -= 1;
    return result;
  }

  get messages(): Uint8Array[] {
    return this.deliveries.flatMap((one) => (one.kind === "message" ? [one.bytes] : []));
  }

  get texts(): string[] {
    return this.messages.map((bytes) => new TextDecoder().decode(bytes));
  }

  kinds(from: string): string[] {
    return this.deliveries.filter((one) => one.from.nodeId === from).map(({ kind }) => kind);
  }
}

/** Defines the tests that every implementation of the node-to-node `Transport` interface must pass. */
export function transportSuite(name: string, make: () => Promise<TransportWorld>): void {
  describe(`transport: ${name}`, () => {
    let world: TransportWorld;
    beforeEach(async () => {
      world = await make();
    });
    afterEach(async () => {
      await world.clean();
    });

    const listen = (id: string, clusterId = ""): Listener => {
      const listener = new Listener(id, world.start(id));
      listener.transport.introduce(helloOf(id, clusterId));
      return listener;
    };
    const addresses = (...ids: string[]): PeerAddress[] => ids.map((id) => world.address(id));
    const isLinked = (one: Listener, other: Listener): boolean =>
      one.transport.link(other.id).isConnected &&
      other.transport.link(one.id).isConnected &&
      one.kinds(other.id).at(-1) === "connected" &&
      other.kinds(one.id).at(-1) === "connected";
    const pair = async (oneCluster = "", otherCluster = ""): Promise<[Listener, Listener]> => {
      const one = listen("one", oneCluster);
      const other = listen("other", otherCluster);
      one.transport.setPeers(addresses("other"));
      other.transport.setPeers(addresses("one"));
      await world.until(() => isLinked(one, other));
      return [one, other];
    };
    const send = (
      from: Listener,
      to: string,
      priority: "urgent" | "bulk",
      ...parts: (string | Uint8Array)[]
    ): boolean =>
      from.inside((transport) =>
        transport.send(
          to,
          priority,
          parts.map((part) => bytesOf(part)),
        ),
      );

    test("two nodes connect and receive each other's greeting", async () => {
      const [one, other] = await pair("abc", "");

      expect(one.deliveries).toEqual([{ kind: "connected", from: helloOf("other") }]);
      expect(other.deliveries).toEqual([{ kind: "connected", from: helloOf("one", "abc") }]);
      expect(one.transport.link("other").hello).toEqual(helloOf("other"));
      expect(other.transport.link("one").hello).toEqual(helloOf("one", "abc"));
    });

    test("a message to an unreachable or unknown node is refused", () => {
      const one = listen("one");
      one.transport.setPeers(addresses("other"));

      expect(one.transport.link("other")).toMatchObject({
        isConnected: false,
        hello: undefined,
        unsentBytes: 0,
        bytesSent: 0,
        bytesReceived: 0,
      });
      expect(one.transport.link("nobody").isConnected).toBe(false);
      expect(send(one, "other", "bulk", "a")).toBe(false);
      expect(send(one, "nobody", "urgent", "a")).toBe(false);
    });

    test("send() joins the parts, and the caller may change them afterwards", async () => {
      const [one, other] = await pair();
      const part = bytesOf("first ");

      expect(send(one, "other", "bulk", part, "", "second")).toBe(true);
      part.fill(0);
      await world.until(() => other.messages.length === 1);

      expect(other.texts).toEqual(["first second"]);
      expect(one.transport.link("other").bytesSent).toBeGreaterThanOrEqual(12);
      expect(other.transport.link("one").bytesReceived).toBeGreaterThanOrEqual(12);
      expect(other.deliveries.at(-1)?.from).toEqual(helloOf("one"));
    });

    test.each(["urgent", "bulk"] as const)(
      "%s messages arrive once and in order",
      async (priority) => {
        const [one, other] = await pair();
        const sent: string[] = [];

        let isPending = false;
        await world.until(() => {
          // Send a few messages per event loop pass, and retry those that the transport refuses.
          for (let i = 0; i < 50 && sent.length < MANY && !isPending; i++) {
            const text = `${sent.length} ${"x".repeat((sent.length * 7919) % 900)}`;
            isPending = !send(one, "other", priority, text);
            if (!isPending) sent.push(text);
          }
          isPending = false;
          return other.messages.length === MANY;
        });

        expect(other.texts).toEqual(sent);
      },
    );

    test("empty messages and messages of many pieces arrive complete, in both directions", async () => {
      const [one, other] = await pair();
      const large = noise(5_000_001);

      expect(send(one, "other", "bulk")).toBe(true);
      expect(send(one, "other", "bulk", large.subarray(0, 3), large.subarray(3))).toBe(true);
      expect(send(other, "one", "urgent", large.subarray(0, 700_000))).toBe(true);
      await world.until(() => other.messages.length === 2 && one.messages.length === 1);

      expect(other.messages.map(({ length }) => length)).toEqual([0, large.length]);
      expect(Buffer.compare(other.messages[1]!, large)).toBe(0);
      expect(Buffer.compare(one.messages[0]!, large.subarray(0, 700_000))).toBe(0);
    });

    test("send() refuses messages above the limit, delivers accepted ones, and sends urgent ones first", async () => {
      const [one, other] = await pair();
      const piece = noise(1_000_000);

      let taken = 0;
      while (taken < 100 && send(one, "other", "bulk", piece)) taken += 1;
      const unsent = one.transport.link("other").unsentBytes;
      const isUrgentTaken = send(one, "other", "urgent", "now");
      await world.until(() => other.messages.length === taken + 1);

      expect(taken).toBeLessThan(100);
      expect(unsent).toBeGreaterThan(1_000_000);
      expect(unsent).toBeLessThan(2_200_000);
      expect(isUrgentTaken).toBe(true);
      expect(other.messages.filter(({ length }) => length === piece.length)).toHaveLength(taken);
      expect(other.messages.at(-1)).toHaveLength(piece.length);
      await world.until(() => one.transport.link("other").unsentBytes === 0);
    });

    test("send() refuses urgent messages while more than 1 MiB of them is unsent", async () => {
      const [one, other] = await pair();
      while (send(one, "other", "bulk", noise(1_000_000)));

      let taken = 0;
      while (taken < 1000 && send(one, "other", "urgent", noise(10_000))) taken += 1;

      expect(taken).toBeGreaterThan(80);
      expect(taken).toBeLessThan(1000);
      await world.until(() => one.transport.link("other").unsentBytes === 0);
      expect(other.kinds("one")).not.toContain("disconnected");
    });

    test("nodes of different clusters do not connect", async () => {
      const one = listen("one", "aa");
      const other = listen("other", "bb");
      one.transport.setPeers(addresses("other"));
      other.transport.setPeers(addresses("one"));
      await world.until(
        () => world.failures("one", "other") > 0 && world.failures("other", "one") > 0,
      );

      expect([...one.deliveries, ...other.deliveries]).toEqual([]);
      expect(one.transport.link("other").isConnected).toBe(false);
    });

    test("a node refuses connections from nodes that are not its peers", async () => {
      const one = listen("one");
      const other = listen("other");
      one.transport.setPeers(addresses("other"));
      await world.until(() => world.failures("one", "other") > 1);
      expect(other.deliveries).toEqual([]);
      expect(one.transport.link("other").isDenied).toBe(true);

      other.transport.setPeers(addresses("one"));
      await world.until(() => isLinked(one, other));
      expect(one.transport.link("other").isDenied).toBe(false);
    });

    test("a member by a newer membership knocks, and connects once it is a peer", async () => {
      const one = listen("one", "aa");
      const other = listen("other", "aa");
      const standing = { lastIndex: 5, epoch: 4, address: "[::1]:7000" };
      one.transport.introduce(helloOf("one", "aa"), () => standing);
      other.transport.introduce(helloOf("other", "aa"), () => ({ epoch: 3 }));
      one.transport.setPeers(addresses("other"));
      await world.until(() => {
        send(one, "other", "urgent", "too early");
        return other.deliveries.length > 1;
      });

      for (const delivery of other.deliveries)
        expect(delivery).toMatchObject({ kind: "knocked", from: { nodeId: "one", ...standing } });
      expect(one.transport.link("other").isDenied).toBe(false);
      other.transport.setPeers(addresses("one"));
      await world.until(() => isLinked(one, other));
    });

    test.each([
      ["the same membership", "aa", "aa", { epoch: 3, address: "one:7000" }],
      ["a newer membership that does not list it", "aa", "aa", { epoch: 4 }],
      ["a release that names no membership", "aa", "aa", {}],
      ["another cluster", "bb", "aa", { epoch: 4, address: "one:7000" }],
      ["no cluster", "", "aa", { epoch: 4, address: "one:7000" }],
      ["a listener without a cluster", "", "", { epoch: 4, address: "one:7000" }],
    ])("an unknown node with %s is refused", async (_, oneCluster, otherCluster, standing) => {
      const one = listen("one", oneCluster);
      const other = listen("other", otherCluster);
      one.transport.introduce(helloOf("one", oneCluster), () => standing);
      other.transport.introduce(helloOf("other", otherCluster), () => ({ epoch: 3 }));
      one.transport.setPeers(addresses("other"));
      await world.until(() => one.transport.link("other").isDenied);

      expect(other.deliveries).toEqual([]);
    });

    test("setPeers() closes the connections to removed peers", async () => {
      const [one, other] = await pair();
      send(one, "other", "bulk", "before");
      await world.until(() => other.messages.length === 1);

      one.inside((transport) => transport.setPeers([]));
      await world.until(
        () =>
          one.kinds("other").at(-1) === "disconnected" &&
          other.kinds("one").at(-1) === "disconnected" &&
          !other.transport.link("one").isConnected,
      );

      expect(one.transport.link("other").isConnected).toBe(false);
      expect(send(one, "other", "bulk", "after")).toBe(false);
      expect(other.kinds("one")).toEqual(["connected", "message", "disconnected"]);
      expect(one.wakesInside).toBe(0);
    });

    test("introduce() renews only connections with another greeting", async () => {
      const [one, other] = await pair();
      one.inside((transport) => transport.introduce(helloOf("one")));
      expect(send(one, "other", "bulk", "still there")).toBe(true);
      await world.until(() => other.messages.length === 1);

      one.inside((transport) => transport.introduce(helloOf("one", "formed")));
      await world.until(
        () =>
          other.transport.link("one").hello?.clusterId === "formed" &&
          one.kinds("other").length === 3 &&
          isLinked(one, other),
      );

      expect(other.kinds("one")).toEqual(["connected", "message", "disconnected", "connected"]);
      expect(other.deliveries.at(-1)?.from).toEqual(helloOf("one", "formed"));
      expect(one.kinds("other")).toEqual(["connected", "disconnected", "connected"]);
      expect(one.wakesInside).toBe(0);
    });

    test("a restarted node is connected again and does not receive earlier messages", async () => {
      const [one, other] = await pair();
      send(one, "other", "bulk", "before the restart");
      await world.until(() => other.messages.length === 1);

      await other.transport.close();
      await world.until(
        () =>
          !one.transport.link("other").isConnected && one.kinds("other").at(-1) === "disconnected",
      );
      const again = listen("other");
      again.transport.setPeers(addresses("one"));
      await world.until(() => isLinked(one, again));
      send(one, "other", "bulk", "after the restart");
      await world.until(() => again.messages.length === 1);

      expect(again.texts).toEqual(["after the restart"]);
      expect(again.kinds("one")).toEqual(["connected", "message"]);
      expect(one.kinds("other")).toEqual(["connected", "disconnected", "connected"]);
    });

    test("after close() there are no callbacks, and messages are neither sent nor delivered", async () => {
      const [one, other] = await pair();
      send(other, "one", "bulk", "too late");

      await one.inside((transport) => transport.close());
      const { wakes } = one;
      await world.until(() => other.kinds("one").at(-1) === "disconnected");

      expect(one.wakes).toBe(wakes);
      expect(one.transport.poll()).toEqual([]);
      expect(send(one, "other", "bulk", "too late")).toBe(false);
      expect(one.transport.link("other").isConnected).toBe(false);
    });

    test("messages between three nodes reach only their recipient", async () => {
      const ids = ["one", "other", "third"];
      const nodes = ids.map((id) => listen(id));
      for (const node of nodes)
        node.transport.setPeers(addresses(...ids.filter((id) => id !== node.id)));
      await world.until(() =>
        nodes.every((node) => nodes.every((peer) => peer === node || isLinked(node, peer))),
      );

      for (const from of nodes) {
        for (const to of nodes)
          if (to !== from) send(from, to.id, "urgent", `${from.id} to ${to.id}`);
      }
      await world.until(() => nodes.every((node) => node.messages.length === 2));

      for (const node of nodes) {
        const expected = ids.filter((id) => id !== node.id).map((id) => `${id} to ${node.id}`);
        expect(node.texts.sort()).toEqual(expected);
        expect(node.wakesInside).toBe(0);
      }
    });
  });
}

function bytesOf(part: string | Uint8Array): Uint8Array {
  return typeof part === "string" ? new TextEncoder().encode(part) : part;
}

/** Creates test bytes in which missing or reordered parts are noticeable. */
function noise(length: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(length / 4));
  for (let i = 0; i < words.length; i++) words[i] = Math.imul(i, 0x9e_37_79_b1);
  return new Uint8Array(words.buffer, 0, length);
}
