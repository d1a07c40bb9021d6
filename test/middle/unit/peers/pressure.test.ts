// Backpressure: if a node does not process its messages, its memory use stays limited and its peers have to wait. No
// message is lost, and the connection stays open.

import { afterAll, expect, test } from "bun:test";
import { makeAuthority } from "../../../support/certificates/authority.ts";
import { introducePair, peerNode, untilTrue } from "../../../support/peers/peer-nodes.ts";

const MIB = 1 << 20;
const MESSAGES = 64;

const authority = await makeAuthority(["one", "other"]);
afterAll(authority.clean);

test.each([
  ["a secret", undefined],
  ["TLS", authority.pathsOf],
] as const)(
  "with %s, more than 16 MiB of unprocessed messages stop the sender",
  async (_what, pathsOf) => {
    // The node does not read for longer than the timeout for silent peers. That must not close the peer connection.
    const times = { aliveMs: 10, silenceMs: 50 };
    await using one = peerNode("one", { tls: pathsOf?.("one"), times });
    await using other = peerNode("other", { tls: pathsOf?.("other"), times });
    await introducePair(one, other);
    const { transport } = other;
    let isPolling = false;
    let received = 0;
    const take = (): void => {
      for (const delivery of transport.poll()) {
        if (delivery.kind === "message") received += 1;
        else other.listener.deliveries.push(delivery);
      }
    };
    transport.onWake = () => {
      if (isPolling) take();
    };

    const message = new Uint8Array(MIB);
    let sent = 0;
    const send = (): void => {
      while (sent < MESSAGES && one.transport.send("other", "bulk", [message])) sent += 1;
    };
    const held = (): number => transport.stats.peers[0]?.messagesReceived ?? 0;
    let quietSince = performance.now();
    await untilTrue("the sender is held back", () => {
      const before = sent;
      send();
      if (sent > before) quietSince = performance.now();
      return held() > 15 && performance.now() - quietSince > 200;
    });
    expect(held()).toBeLessThan(20);
    expect(sent).toBeLessThan(MESSAGES);

    isPolling = true;
    take();
    await untilTrue("everything is there", () => {
      send();
      return received === MESSAGES;
    });
    expect(other.listener.kinds("one")).toEqual(["connected"]);
  },
);

test("nodes that listen on a host name can connect by this name", async () => {
  await using one = peerNode("one", { host: "localhost" });
  await using other = peerNode("other", { host: "localhost" });
  for (const [node, peer] of [
    [one, other],
    [other, one],
  ] as const) {
    const { id } = peer.listener;
    node.transport.setPeers([{ nodeId: id, host: "localhost", port: peer.transport.port }]);
  }

  await untilTrue(
    "both are connected",
    () => one.transport.link("other").isConnected && other.transport.link("one").isConnected,
  );
});
