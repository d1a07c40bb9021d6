// The handshake between two nodes: which connections each side accepts. The tests use no sockets.

import { describe, expect, test } from "bun:test";
import { version } from "../../../../package.json";
import {
  DiallerHandshake,
  type HandshakeInput,
  type HandshakeStep,
  ListenerHandshake,
  OLDEST_PEER,
} from "../../../../src/adapters/peers/handshake.ts";
import { encodeWord, type Word, WordReader } from "../../../../src/adapters/peers/hello.ts";
import { ClusterKey } from "../../../../src/adapters/peers/keys.ts";
import { helloOf } from "../../../suites/transport.ts";
import { RELEASES } from "../../../support/process/releases.ts";

const key = new ClusterKey("a secret");

const inputOf = (id: string, changes: Partial<HandshakeInput> = {}): HandshakeInput => ({
  me: helloOf(id),
  versions: { minimum: 1, maximum: 1 },
  nonce: crypto.getRandomValues(new Uint8Array(32)),
  key,
  names: undefined,
  isExpected: () => true,
  ...changes,
});

function wordOf(bytes: Uint8Array): { word: Word; body: Uint8Array } {
  const reader = new WordReader();
  expect(reader.receive(bytes)).toBe(true);
  const next = reader.next();
  if (next === undefined || next === "malformed") throw new Error(`Cannot read a word: ${next}`);
  return next;
}

/** Runs the handshake between two nodes until it ends. @returns the last result of each side. */
function exchange(
  dialler: DiallerHandshake,
  listener: ListenerHandshake,
): { dialler: HandshakeStep | undefined; listener: HandshakeStep | undefined } {
  let bytes: Uint8Array | undefined = dialler.start();
  let said: HandshakeStep | undefined;
  let heard: HandshakeStep | undefined;
  for (let turn = 0; bytes !== undefined && turn < 8; turn++) {
    const { word, body } = wordOf(bytes);
    const step: HandshakeStep = (turn % 2 === 0 ? listener : dialler).receive(word, body);
    if (turn % 2 === 0) heard = step;
    else said = step;
    bytes = step.bytes;
  }
  return { dialler: said, listener: heard };
}

const meet = (one: Partial<HandshakeInput>, other: Partial<HandshakeInput>, to = "listener") =>
  exchange(
    new DiallerHandshake(inputOf("dialler", one), to),
    new ListenerHandshake(inputOf("listener", other)),
  );

test("both sides learn the identity of the other, and frames of each side have their own key", () => {
  const { dialler, listener } = meet({}, {});

  expect(dialler).toMatchObject({ kind: "done", peer: helloOf("listener") });
  expect(listener).toMatchObject({ kind: "done", peer: helloOf("dialler") });
  if (dialler?.kind !== "done" || listener?.kind !== "done") throw new Error("No session");
  const frame = new Uint8Array(30).fill(3);
  const tag = dialler.session!.dialler.tagOf(frame);
  const [header, payload] = [frame.subarray(0, 24), frame.subarray(24)];
  expect(listener.session!.dialler.isTag(tag, header, payload)).toBe(true);
  expect(listener.session!.listener.isTag(tag, header, payload)).toBe(false);
});

test("every connection has its own keys", () => {
  const frame = new Uint8Array(30);
  const tags = [meet({}, {}), meet({}, {})].map(({ dialler }) =>
    dialler?.kind === "done" ? dialler.session!.dialler.tagOf(frame).toString() : "",
  );

  expect(tags[0]).not.toBe(tags[1]);
});

test("with TLS, neither proofs of the secret nor authentication tags are used", () => {
  const { dialler, listener } = meet(
    { key: undefined, names: ["listener"] },
    { key: undefined, names: ["dialler", "also this"] },
  );

  expect(dialler).toMatchObject({ kind: "done", session: undefined });
  expect(listener).toMatchObject({ kind: "done", session: undefined });
});

test.each([
  ["0.8.0", 8, true],
  ["0.10.0", 7, true],
  [undefined, 0, true],
  ["0.9.0", 8, true],
  ["0.10.0", 8, false],
  ["0.11.0-rc.1", 12, false],
  ["1.0.0", 20, false],
  // A node that has no cluster yet.
  [undefined, 8, false],
])("a peer of %s with level %d is too old: %p", (version, featureLevel, isTooOld) => {
  const old = (id) => ({ me: { ...helloOf(id), version, featureLevel } });
  const detail = expect.stringMatching(/roll all nodes to 0.10.0 .* or stop all nodes/);
  const expected = isTooOld ? { reason: "other_version", detail } : { kind: "done" };

  expect(meet(old("dialler"), {}).listener).toMatchObject(expected);
  const dialler = new DiallerHandshake(inputOf("dialler"), "listener");
  const hello = { ...old("listener").me, ...range(1, 1), to: "dialler", nonce: new Uint8Array(32) };
  const { word, body } = wordOf(encodeWord({ kind: "hello", hello }));
  expect(dialler.receive(word, body)).toMatchObject(isTooOld ? expected : { kind: "reply" });
});

test("the oldest peer is the previous minor release", () => {
  const [major, minor] = version.split(".");
  const earlier = RELEASES.findLast((one) => !one.version.startsWith(`${major}.${minor}.`));
  // After a release, the program keeps its version while it becomes the next patch or the next minor release.
  const isReleased = RELEASES.some((one) => one.version === version);
  const allowed = [earlier.version, ...(isReleased ? [version] : [])];
  expect(allowed.map((one) => one.replace(/\d+$/, "0"))).toContain(OLDEST_PEER);
});

const range = (minimum: number, maximum: number) => ({ versions: { minimum, maximum } });
const inCluster = (id: string, clusterId: string) => ({ me: helloOf(id, clusterId) });

describe.each([
  ["neighbouring versions", range(1, 2), range(2, 3), undefined],
  ["an older dialler and a newer listener", range(1, 1), range(2, 3), "other_version"],
  ["a newer dialler and an older listener", range(3, 4), range(1, 2), "other_version"],
  ["one cluster", inCluster("dialler", "aa"), inCluster("listener", "aa"), undefined],
  ["a dialler without a cluster", inCluster("dialler", ""), inCluster("listener", "bb"), undefined],
  [
    "a listener without a cluster",
    inCluster("dialler", "aa"),
    inCluster("listener", ""),
    undefined,
  ],
  ["two clusters", inCluster("dialler", "aa"), inCluster("listener", "bb"), "other_cluster"],
  ["a node that is not on the list", {}, { isExpected: () => false }, "unknown_node"],
  ["another secret", { key: new ClusterKey("b") }, {}, "wrong_secret"],
  ["no secret", { key: new ClusterKey(undefined) }, {}, "wrong_secret"],
  [
    "a certificate of another node",
    { key: undefined, names: ["listener"] },
    { key: undefined, names: ["third"] },
    "wrong_certificate",
  ],
  [
    "a listener with TLS and a dialler without",
    {},
    { key: undefined, names: ["dialler"] },
    "wrong_secret",
  ],
] as const)("%s", (_what, one, other, reason) => {
  test(reason ?? "is accepted", () => {
    const { listener, dialler } = meet(
      one as Partial<HandshakeInput>,
      other as Partial<HandshakeInput>,
    );

    if (reason === undefined) expect([listener?.kind, dialler?.kind]).toEqual(["done", "done"]);
    else
      expect([listener, dialler]).toContainEqual(
        expect.objectContaining({ kind: "refused", reason }),
      );
  });
});

test("a listener refuses a connection that is meant for another node", () => {
  expect(meet({}, {}, "third").listener).toMatchObject({ kind: "refused", reason: "other_node" });
});

test("the dialler refuses a reply of another node", () => {
  const dialler = new DiallerHandshake(
    inputOf("dialler", { isExpected: ({ nodeId }) => nodeId === "listener" }),
    "listener",
  );
  const { word, body } = wordOf(
    encodeWord({
      kind: "hello",
      hello: {
        ...helloOf("third"),
        to: "dialler",
        versions: { minimum: 1, maximum: 1 },
        nonce: new Uint8Array(32),
      },
    }),
  );

  expect(dialler.receive(word, body)).toMatchObject({ kind: "refused", reason: "other_node" });
});

test("a listener sends no proof before the dialler has sent a valid one", () => {
  const listener = new ListenerHandshake(inputOf("listener"));
  const { word, body } = wordOf(new DiallerHandshake(inputOf("dialler"), "listener").start());

  const step = listener.receive(word, body);

  expect(step.kind).toBe("reply");
  expect(wordOf(step.bytes!).word.kind).toBe("hello");
});

test("during a change of the secret, a listener accepts both secrets and replies with the same one", () => {
  const changed = new ClusterKey("new", "old");
  for (const [dials, listens, kind] of [
    [new ClusterKey("old"), changed, "done"],
    [new ClusterKey("new"), changed, "done"],
    [changed, new ClusterKey("old"), "refused"],
    [changed, new ClusterKey("old", "new"), "done"],
    [new ClusterKey("other"), changed, "refused"],
  ] as const) {
    const dialler = new DiallerHandshake({ ...inputOf("dialler"), key: dials }, "listener");
    const listener = new ListenerHandshake({ ...inputOf("listener"), key: listens });
    const deliver = (to: { receive: ListenerHandshake["receive"] }, bytes: Uint8Array) => {
      const { word, body } = wordOf(bytes);
      return to.receive(word, body);
    };
    const hello = deliver(listener, dialler.start());
    const proof = deliver(dialler, hello.bytes as Uint8Array);
    const accept = deliver(listener, proof.bytes as Uint8Array);

    expect(accept.kind).toBe(kind);
    if (accept.kind === "done")
      expect(deliver(dialler, accept.bytes as Uint8Array).kind).toBe("done");
  }
});

test("a proof cannot be reused for another connection", () => {
  const dialler = new DiallerHandshake(inputOf("dialler"), "listener");
  const deliver = (listener: ListenerHandshake, bytes: Uint8Array): HandshakeStep => {
    const { word, body } = wordOf(bytes);
    return listener.receive(word, body);
  };
  const first = new ListenerHandshake(inputOf("listener"));
  const hello = deliver(first, dialler.start());
  const { word, body } = wordOf(hello.bytes!);
  const proof = dialler.receive(word, body).bytes!;
  const second = new ListenerHandshake(inputOf("listener"));
  deliver(second, dialler.start());

  expect(deliver(first, proof).kind).toBe("done");
  expect(deliver(second, proof)).toMatchObject({ kind: "refused", reason: "wrong_secret" });
});

test.each([
  ["an invalid node id", { nodeId: "a b" }],
  ["an empty node id", { nodeId: "" }],
  ["a cluster id with a line end", { clusterId: "a\nb" }],
  ["an address with a line end", { httpUrl: "http://a\r\nx: y" }],
  ["an address of another scheme", { httpUrl: "file:///etc" }],
  ["a long address", { httpUrl: `http://${"a".repeat(600)}` }],
])("a hello with %s is malformed", (_what, changes) => {
  const hello = {
    ...helloOf("dialler"),
    to: "listener",
    versions: { minimum: 1, maximum: 1 },
    nonce: new Uint8Array(32),
    ...changes,
  };
  const reader = new WordReader();
  reader.receive(encodeWord({ kind: "hello", hello }));

  expect(reader.next()).toBe("malformed");
});

test("additional fields of later versions are ignored", () => {
  const hello = encodeWord({
    kind: "hello",
    hello: {
      ...helloOf("dialler"),
      to: "listener",
      versions: { minimum: 1, maximum: 2 },
      nonce: new Uint8Array(32),
    },
  });
  const longer = new Uint8Array(hello.length + 20);
  longer.set(hello);
  const view = new DataView(longer.buffer);
  view.setUint32(8, hello.length - 16 + 20, true);
  view.setUint32(12, Bun.hash.crc32(longer.subarray(16)), true);

  expect(wordOf(longer).word.kind).toBe("hello");
});
