// Tests the removal of empty namespaces: it gives their budget back, and clients lose neither a `cas`, an idempotency key nor
// a change that they watch.

import { expect, test } from "bun:test";
import { decodeText, encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { StateHash } from "../../../../src/engine/broker/state-hash.ts";
import { Prng } from "../../../support/prng.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

/** With these settings, no empty namespace is kept. */
const EAGER: SimNodeOptions = { tuning: { broker: { tombstonesMin: 0 } } };
let waiters = 1e9;

function send(node: SimNode, path: string, value?: string, idempotencyKey?: string): number {
  const [namespace = "", key = ""] = path.split("/");
  waiters += 1;
  const refused = node.broker.writeKey(waiters, {
    namespace,
    key: encodeText(key),
    value: value === undefined ? undefined : encodeText(value),
    expectedCas: -1,
    ttlMs: 0,
    idempotencyKey: idempotencyKey === undefined ? undefined : encodeText(idempotencyKey),
    ack: "configured",
  });
  if (refused !== undefined) node.outcomes.set(waiters, { refused });
  return waiters;
}

/** Puts or deletes a key. Returns its `cas`, or the code of the refusal. */
function write(...args: Parameters<typeof send>): number | string {
  const outcome = args[0].outcome(send(...args));
  return "refused" in outcome ? outcome.refused.code : outcome.firstOffset;
}

const untilNoneLeft = (node: SimNode): void =>
  node.until(() => node.replica.kv.namespaceCount === 0);

/** The changes of a namespace from a log index on, page by page. */
function watched(node: SimNode, namespace: string, from: number): string[] {
  const seen: string[] = [];
  for (let next = from; next <= node.replica.appliedIndex; ) {
    const { changes, nextIndex } = node.wait(node.broker.keyChanges.read(namespace, next));
    expect(nextIndex).toBeGreaterThan(next);
    seen.push(...changes.map(({ key, cas }) => `${decodeText(key)} ${cas}`));
    next = nextIndex;
  }
  return seen;
}

test("jobs that each put and delete a key in a namespace of their own never fill the store", () => {
  const options = { brokerLimits: { bytesMax: 1 << 16 } };
  const node = SimNode.ready(simDisk(), options);
  for (let job = 0; job < 400; job++) {
    expect(write(node, `job-${job}/lock`, "1")).toBeNumber();
    write(node, `job-${job}/lock`);
    if (job % 20 === 0) node.rest();
  }
  node.rest();

  const again = node.restarted(options);
  expect(again.broker.stateHash().hash).toBe(node.broker.stateHash().hash);
  expect(write(again, "all/k", "x".repeat((1 << 16) - 49))).toBeNumber();
  again.until(() => again.replica.kv.namespaceCount === 1);
  expect(again.replica.kv.tombstoneCount).toBe(0);
});

test("a repeated request gets its first answer after its namespace was removed", () => {
  const node = SimNode.ready(simDisk(), EAGER);
  expect(write(node, "a/k", "1", "put")).toBe(1);
  expect(write(node, "a/k", undefined, "delete")).toBe(2);
  expect(write(node, "never/k", undefined, "delete")).toBe(0);
  expect(node.replica.kv.namespace("never")).toBeUndefined();
  untilNoneLeft(node);

  expect(write(node, "a/k", "1", "put")).toBe(1);
  expect(write(node, "a/k", "2", "put")).toBe("idempotency_key_reused");
  expect(node.replica.kv.liveCount).toBe(0);
  expect(write(node, "b/k", "1", "put")).toBe(3);
});

test("a state hash in steps describes its moment, although namespaces are removed meanwhile", () => {
  const node = SimNode.ready(simDisk(), EAGER);
  const steps = ["a", "b", "c"].flatMap((namespace) =>
    ["x", "y"].map((key) => ({ namespace, key, value: "1", ttlMs: 0 })),
  );
  node.outcome(node.sendKeys(steps));
  const wanted = node.broker.stateHash().hash;
  const hashes = [0, 1, 2, 3].map((count) => {
    const hash = new StateHash(node.replica.state, node.replica.kv, 2);
    for (let i = 0; i < count; i++) expect(hash.step()).toBeUndefined();
    return hash;
  });

  node.outcome(node.sendKeys(steps.map((step) => ({ ...step, value: undefined }))));
  untilNoneLeft(node);
  write(node, "b/x", "2");

  for (const hash of hashes) {
    let text = hash.step();
    while (text === undefined) text = hash.step();
    expect(text).toBe(wanted);
  }
});

test("a node stores more than its own limit, says so, refuses growth and accepts deletions", () => {
  const first = SimNode.ready(simDisk());
  for (const key of ["a", "b"]) write(first, `n/${key}`, "x".repeat(1000));

  const node = first.restarted({ brokerLimits: { bytesMax: 1500 } });

  expect(node.broker.keyValues.budget.isOver).toBe(true);
  expect(write(node, "n/c", "")).toBe("overloaded");
  expect(write(node, "n/a")).toBe(2);
  expect(node.broker.keyValues.budget.isOver).toBe(false);
});

test.each([1, 2, 3, 4, 5, 6])(
  "no `cas` repeats, watches miss nothing and restarts keep the state while namespaces come and go (seed %d)",
  (seed) => {
    const prng = new Prng(seed);
    const options: SimNodeOptions = {
      limits: { segmentBytes: 1 << 18, slabBytes: 1 << 13, tailBytes: 1 << 15 },
      tuning: {
        broker: { tombstonesMin: 0, keyChangesBytes: 512, changeRangesMax: 4, watchHoldMs: 0 },
      },
    };
    let node = SimNode.ready(simDisk(seed), options);
    const highest = new Map<string, number>();
    const history: { namespace: string; change: string; after: number }[] = [];
    for (let round = 0; round < 400; round++) {
      const [namespace, key] = [`n${prng.below(5)}`, `k${prng.below(2)}`];
      const path = `${namespace}/${key}`;
      const after = node.replica.appliedIndex;
      // The request meets the removals of this tick before they are applied.
      node.clock.pass(prng.below(200));
      node.replica.tick();
      const cas = Number(write(node, path, prng.below(3) === 0 ? "v".repeat(9000) : undefined));
      if (cas !== 0) {
        expect(cas).toBeGreaterThan(highest.get(path) ?? 0);
        highest.set(path, cas);
        history.push({ namespace, change: `${key} ${cas}`, after });
      }
      if (round % 40 !== 39) continue;
      node.rest();
      const { hash } = node.broker.stateHash();
      expect(node.replica.kv.irregularChanges).toBe(0);
      if (prng.below(2) === 0) node = node.restarted(options);
      expect(node.broker.stateHash().hash).toBe(hash);
      const kept = history.filter((one) => one.after >= node.replica.log.firstIndex);
      const since = kept.slice(prng.below(kept.length));
      expect(watched(node, namespace, (since[0]?.after ?? 0) + 1)).toEqual(
        since.filter((one) => one.namespace === namespace).map(({ change }) => change),
      );
    }
    expect(node.replica.kv.lastNamespaceId).toBeGreaterThan(10);
    expect(node.disk.files.list().some((name) => name.endsWith(".base"))).toBe(true);
  },
);
