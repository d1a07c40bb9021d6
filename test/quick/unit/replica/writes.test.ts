// A change reaches the log whole or not at all, whoever catches its exception.

import { expect, spyOn, test } from "bun:test";
import { InvariantError } from "../../../../src/base/lib/assert.ts";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { CHUNK_COMMAND_BYTES, encodeCommand } from "../../../../src/base/model/command-codec.ts";
import { emptyEncodedBatch, requestFor } from "../../../../src/base/model/produce.ts";
import { Batcher } from "../../../../src/engine/replica/mod.ts";
import { clusterWithTopic } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const X = encodeText("x");
const RECORD = { key: undefined, headers: undefined, value: X };
const REQUEST = requestFor(1, 0, RECORD);
const named = (namespaceId: number, name: string) =>
  ({ kind: "namespaceCreated", namespaceId, name }) as const;
const COMMAND = encodeCommand(named(1, "n"));
const bug = (): never => {
  throw new TypeError("A bug");
};

function start(): SimNode {
  const node = SimNode.ready(simDisk());
  node.topic("t", 2);
  node.produce(1, "kept", { partition: 0 });
  node.rest();
  return node;
}

/** Checks that a failure stops the node, and that a restart finds the state from before it. */
function expectStop(node: SimNode, message: string, failing: () => void): void {
  const { hash } = node.broker.stateHash();
  const { replica } = node;
  failing();
  expect(() => node.send(1, "later")).toThrow(message);
  expect(() => replica.writes.propose([named(9, "later")])).toThrow(message);
  expect(() => replica.batcher.take()).toThrow(message);
  expect(() => replica.batcher.dropOpen()).toThrow(message);
  expect(() => replica.turn()).toThrow(InvariantError);
  expect(node.restarted().broker.stateHash().hash).toBe(hash);
}

const FILLS: [string, number, (batcher: Batcher) => void][] = [
  ["a command", COMMAND.length, (batcher) => batcher.addCommand((writer) => writer.raw(COMMAND))],
  ["a record", Batcher.dataBytes(REQUEST), (batcher) => batcher.addRecords(1, 0, 1, REQUEST)],
  [
    "records of two partitions",
    3 * Batcher.dataBytes(REQUEST) + CHUNK_COMMAND_BYTES,
    (batcher) => {
      batcher.addRecords(1, 0, 1, REQUEST);
      batcher.addRecords(1, 1, 0, REQUEST);
      batcher.addRecords(1, 0, 2, REQUEST);
    },
  ],
];

test.each(FILLS)("the reservation for %s is checked to the byte", (_, bytes, fill) => {
  const exact = start();
  const { hash } = exact.broker.stateHash();
  exact.replica.writes.together(bytes, () => fill(exact.replica.batcher));
  exact.rest();
  expect(exact.restarted().broker.stateHash().hash).not.toBe(hash);

  const node = start();
  const { batcher, writes } = node.replica;
  const swallowing = (): void => expect(() => fill(batcher)).toThrow(InvariantError);
  expectStop(node, "1 bytes beyond its reservation", () =>
    expect(() => writes.together(bytes - 1, swallowing)).toThrow("beyond its reservation"),
  );
});

test.each<[string, (node: SimNode) => unknown]>([
  ["throws", bug],
  ["begins another change", ({ replica }) => replica.writes.add(named(1, "n"))],
  ["ends the entry", ({ replica }) => replica.batcher.seal()],
  [
    "swallows an encoder's error",
    ({ replica }) => expect(() => replica.batcher.addCommand(bug)).toThrow(TypeError),
  ],
])("a change that %s stops the node", (_, act) => {
  const node = start();
  const { batcher, writes } = node.replica;
  const fill = (): void => {
    batcher.addRecords(1, 0, 1, REQUEST);
    act(node);
  };
  expectStop(node, "unfinished", () =>
    expect(() => writes.together(100, fill)).toThrow(InvariantError),
  );
});

const PLAIN = { idempotencyKey: undefined, ack: "configured" } as const;
test.each<[string, (node: SimNode) => unknown]>([
  ["a record", (node) => node.send(1, "lost")],
  [
    "a batch",
    ({ broker }) => {
      const records = [{ ...RECORD, ...PLAIN, partition: 0 }];
      broker.batches.produce(
        9,
        { ...PLAIN, topicId: 1, records, source: X, valueBytesMax: 9 },
        () => undefined,
      );
    },
  ],
  [
    "an encoded batch",
    ({ broker }) =>
      broker.encoded.produce(9, {
        ...emptyEncodedBatch(),
        topicId: 1,
        count: 1,
        body: new Uint8Array(2),
      }),
  ],
  [
    "a key",
    ({ broker }) =>
      broker.writeKey(9, { ...PLAIN, namespace: "n", key: X, value: X, expectedCas: -1, ttlMs: 0 }),
  ],
])("a caught exception in the write of %s stops the node", (_, act) => {
  const node = start();
  spyOn(node.replica.concerns, "add").mockImplementationOnce(bug);
  expectStop(node, "unfinished", () => expect(() => act(node)).toThrow(TypeError));
});

test("nothing is added to what an earlier change has left of its reservation", () => {
  const { batcher, writes } = start().replica;
  writes.together(1000, () => undefined);
  expect(() => batcher.addCommand((writer) => writer.raw(COMMAND))).toThrow("must reserve");
  expect(() => batcher.addRecords(1, 0, 1, REQUEST)).toThrow("must reserve");
});

test("add() keeps its commands in one entry, and returns the index of that entry", () => {
  const node = start();
  const { writes, callbacks, kv, appliedIndex } = node.replica;
  expect(() =>
    writes.add(named(1, "never"), { kind: "namespaceFloor", namespaceId: 1, floor: -1 }),
  ).toThrow();
  expect(writes.add(named(1, "a"))).toBe(appliedIndex + 1);
  const index = writes.add(named(2, "b"), named(3, "€".repeat(30_000)));
  expect(index).toBe(appliedIndex + 2);
  node.good(callbacks.wait(index - 1, undefined));
  expect(kv.lastNamespaceId).toBe(1);
  expect(node.good(callbacks.wait(index, "done"))).toBe("done");
  expect(kv.lastNamespaceId).toBe(3);
});

test("wait() tells that the outcome is unknown if the lead is lost after the entry was written", () => {
  const { cluster, leader } = clusterWithTopic();
  const { callbacks, writes } = leader.broker.replica;
  cluster.isolate(leader);
  const answer = cluster.wait(callbacks.wait(writes.add(named(1, "n")), "done"));
  expect(answer).toMatchObject({ ok: false, error: { fields: { outcome: "unknown" } } });
});
