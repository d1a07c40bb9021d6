// Certificates between nodes are replaced while the nodes are connected. No message is lost, and an invalid
// certificate is detected immediately.

import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { readTlsMaterial } from "../../../../src/adapters/peers/tls.ts";
import { PeerPositions } from "../../../../src/engine/replica/membership/positions.ts";
import { helloOf } from "../../../suites/transport.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";
import {
  introducePair,
  type PeerNode,
  peerNode,
  untilTrue,
} from "../../../support/peers/peer-nodes.ts";

const former = await makeAuthority(["one", "other"]);
const next = await makeAuthority(["one", "other"]);
afterAll(() => {
  former.clean();
  next.clean();
});
const TIMES = { renewMs: 50 };
const node = (id: string): PeerNode => peerNode(id, { tls: former.pathsOf(id), times: TIMES });
const authorityOf = ({ directory }: { readonly directory: string }): string =>
  readFileSync(join(directory, "ca.pem"), "utf8");
const both = authorityOf(former) + authorityOf(next);
const connectsOf = ({ transport }: PeerNode): number => transport.stats.peers[0]?.connects ?? 0;
const saidBy = ({ lines }: PeerNode, reason: string): boolean =>
  lines.some((line) => line.reason === reason);

test("a CA and its certificates can be replaced step by step, and every message arrives", async () => {
  await using one = node("one");
  await using other = node("other");
  await introducePair(one, other);

  let sent = 0;
  const send = (): void => {
    expect(one.transport.send("other", "bulk", [new Uint8Array([sent])])).toBe(true);
    sent += 1;
  };
  const steps = [
    (id: string) => ({ ...readTlsMaterial(former.pathsOf(id)), ca: both }),
    (id: string) => ({ ...readTlsMaterial(next.pathsOf(id)), ca: both }),
    (id: string) => readTlsMaterial(next.pathsOf(id)),
  ];
  for (const materialOf of steps)
    for (const changed of [one, other]) {
      const before = connectsOf(changed);
      changed.transport.renewTls(materialOf(changed.listener.id));
      send();
      await untilTrue("it has a new connection", () => connectsOf(changed) > before);
      send();
      await untilTrue("all has arrived", () => other.listener.messages.length === sent);
    }

  expect(other.listener.messages.map(([byte]) => byte)).toEqual([...Array(sent).keys()]);
  expect([...one.lines, ...other.lines].filter(({ event }) => event === "peer_refused")).toEqual(
    [],
  );
});

test("a certificate that the peer refuses does not end the current connection, and is used as soon as the peer accepts it", async () => {
  await using one = node("one");
  await using other = node("other");
  await introducePair(one, other);

  one.transport.renewTls({ ...readTlsMaterial(next.pathsOf("one")), ca: both });
  await untilTrue("the other refuses it", () => saidBy(other, "wrong_certificate"));
  expect(one.transport.link("other").isConnected).toBe(true);
  expect(one.transport.send("other", "bulk", [new Uint8Array(1)])).toBe(true);
  await untilTrue("what is sent arrives", () => other.listener.messages.length === 1);

  const before = connectsOf(one);
  other.transport.renewTls({ ...readTlsMaterial(former.pathsOf("other")), ca: both });
  await untilTrue("it is used by itself", () => connectsOf(one) > before);
});

test("a log that grows during a renewal is not mistaken for an old copy, but a restart with a shorter log is detected", async () => {
  await using one = node("one");
  await using other = node("other");
  await introducePair(one, other);
  /** For each connection to `other`: whether the peer seems to run on an old copy of its data. Each test message holds the peer's log index. */
  const verdicts = (): boolean[] => {
    const positions = new PeerPositions({ members: [] }, []);
    return other.listener.deliveries.flatMap((delivery) => {
      if (delivery.kind === "message") positions.reached(delivery.from, delivery.bytes[0] ?? 0);
      return delivery.kind === "connected" ? [positions.met(delivery.from) !== undefined] : [];
    });
  };
  // The new connection's handshake states log index 5. Before the handshake completes, the old connection reports index 6.
  one.transport.introduce(helloOf("one"), () => {
    one.transport.send("other", "urgent", [Uint8Array.of(6)]);
    return { lastIndex: 5 };
  });
  one.transport.renewTls(readTlsMaterial(former.pathsOf("one")));
  await untilTrue("the connection is renewed", () => verdicts().length === 2);
  expect(other.listener.messages).toHaveLength(1);
  expect(verdicts()).toEqual([false, false]);

  await one.transport.close();
  await using restarted = node("one");
  await introducePair(restarted, other);
  await untilTrue("the restarted node has connected", () => verdicts().length === 3);
  expect(verdicts()).toEqual([false, false, true]);
});
