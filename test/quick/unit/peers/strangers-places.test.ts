// The limit for unauthenticated connections: a source that opens too many evicts only its own connections.

import { expect, test } from "bun:test";
import { Link, type LinkEvents } from "../../../../src/adapters/peers/link.ts";
import { Strangers, sourceOf } from "../../../../src/adapters/peers/strangers.ts";

const PEER = "10.0.0.2";

function crowd() {
  const strangers = new Strangers((address) => address === PEER);
  const events: LinkEvents = {
    opened: () => undefined,
    received: () => undefined,
    ended: (link) => strangers.delete(link),
  };
  const connect = (address: string): Link => {
    const link = new Link("listener", undefined, events, 0);
    strangers.add(link, address);
    return link;
  };
  return { strangers, connect };
}

test("a source that opens many connections replaces its own oldest ones", () => {
  const { strangers, connect } = crowd();
  const first = connect("10.0.0.9");
  const flood = Array.from({ length: 200 }, () => connect("192.0.2.1"));

  expect(first.isEnded).toBe(false);
  expect(strangers.size).toBe(64);
  expect(flood.filter(({ isEnded }) => !isEnded)).toHaveLength(63);
  expect(flood.at(-1)?.isEnded).toBe(false);
});

test("connections from the host of a peer are kept, even if there are many other sources", () => {
  const { strangers, connect } = crowd();
  const peer = [connect(PEER), connect(`::ffff:${PEER}`)];
  for (let i = 0; i < 1000; i++) connect(`192.0.${i >> 8}.${i & 255}`);

  expect(peer.map(({ isEnded }) => isEnded)).toEqual([false, false]);
  expect(strangers.size).toBe(64);
  expect(connect(PEER).isEnded).toBe(false);
});

test.each([
  ["192.0.2.1", "192.0.2.1"],
  ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2"],
  ["2001:db8:1:2::9", "2001:db8:1:2"],
  ["2001:db8::9", "2001:db8:0:0"],
  ["::1", "0:0:0:0"],
])("connections from %s are counted for the source %s", (address, source) => {
  expect(sourceOf(address)).toBe(source);
});
