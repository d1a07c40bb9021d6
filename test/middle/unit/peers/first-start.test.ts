// The nodes of a new cluster start at different times, and connect again when it has formed. Only a missing peer is a warning.

import { expect, test } from "bun:test";
import { helloOf } from "../../../suites/transport.ts";
import {
  introducePair,
  type PeerNode,
  peerNode,
  untilTrue,
} from "../../../support/peers/peer-nodes.ts";
import { freePorts } from "../../../support/process/network.ts";

const CLUSTER_ID = "00112233445566778899aabbccddeeff";

function awaitAbsent({ transport }: PeerNode): void {
  const [port = 0] = freePorts("127.0.0.1", 1);
  transport.setPeers([{ nodeId: "absent", host: "127.0.0.1", port }]);
}

const levelsOf = ({ lines }: PeerNode): string[] =>
  lines.filter(({ event }) => event === "peer_unreachable").map(({ level }) => level);

const endsOf = ({ listener }: PeerNode): boolean[] =>
  listener.deliveries.flatMap((one) =>
    one.kind === "disconnected" ? [one.isExpected === true] : [],
  );

test("a peer that never comes is a warning only after the time for a first start", async () => {
  await using node = peerNode("one", { times: { firstStartMs: 300 } });
  awaitAbsent(node);

  await untilTrue("it warns", () => levelsOf(node).includes("warn"));
  expect(levelsOf(node)).toEqual(["info", "warn"]);
});

test("a member of a cluster warns of an absent peer at once", async () => {
  await using node = peerNode("one");
  node.transport.introduce(helloOf("one", CLUSTER_ID));
  awaitAbsent(node);

  await untilTrue("it reports", () => levelsOf(node).length > 0);
  expect(levelsOf(node)).toEqual(["warn"]);
});

test("a peer that is lost before the cluster has formed is a warning", async () => {
  await using one = peerNode("one");
  await using other = peerNode("other");
  await introducePair(one, other);

  await other.transport.close();

  await untilTrue("it warns", () => levelsOf(one).includes("warn"));
});

test("the connections that end when nodes join are expected to, and that of a lost member is not", async () => {
  await using one = peerNode("one");
  await using other = peerNode("other");
  await introducePair(one, other);
  const hasMet = ({ listener }: PeerNode): boolean =>
    listener.deliveries.some(({ kind, from }) => kind === "connected" && from.clusterId !== "");

  one.transport.introduce(helloOf("one", CLUSTER_ID));
  await untilTrue("the founder is back", () => hasMet(other));
  other.transport.introduce(helloOf("other", CLUSTER_ID));
  await untilTrue("the other is back", () => hasMet(one));

  expect(new Set([...endsOf(one), ...endsOf(other)])).toEqual(new Set([true]));
  await other.transport.close();
  await untilTrue("the loss is reported", () => endsOf(one).includes(false));
});
