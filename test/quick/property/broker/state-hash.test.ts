// Tests that the hash of a node's state describes one moment, even if the state changes between the steps of its computation.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const OPTIONS: SimNodeOptions = {
  settings: { idempotencyTtlMs: 1e9, idempotencyKeysMax: 30 },
  tuning: {
    broker: { tombstonesMin: 0, tombstonesShare: 1e9, hashStepItems: 2 },
    topics: { keyPageBytes: 512 },
  },
};

/** Makes a random change to the node's state. */
function change(node: SimNode, prng: Prng, topics: Map<string, number>): void {
  const name = `t${prng.below(3)}`;
  const text = `${prng.below(12)}`;
  const topicId = topics.get(name) ?? node.topic(name, 2);
  topics.set(name, topicId);
  const kind = prng.below(12);
  if (kind === 0) {
    node.good(node.broker.deletions.deleteTopic(node.broker.topic(name)!));
    topics.delete(name);
  } else if (kind < 4) {
    node.outcome(node.send(topicId, "x", { idempotencyKey: `${prng.below(1e9)}` }));
  } else if (kind < 7) {
    const commit = { topic: name, group: `g${text}`, partition: 0, offset: prng.below(20) };
    node.good(commitOne(node.broker, commit));
  } else {
    const value = kind < 10 ? `v${prng.below(1e9)}` : undefined;
    const ttlMs = prng.below(4) === 0 ? 100 : 0;
    node.outcome(node.sendKeys([{ namespace: name, key: text, value, ttlMs }]));
  }
}

test("a hash that is computed in steps describes the state at its start", () => {
  for (const seed of seeds(runs(40))) {
    const prng = new Prng(seed);
    const node = SimNode.ready(simDisk(), OPTIONS);
    const topics = new Map<string, number>();
    for (let i = 0; i < 60; i++) change(node, prng, topics);
    const wanted = node.broker.stateHash();

    const { appliedIndex, hash } = node.broker.beginStateHash();
    let found: string | undefined;
    while (found === undefined) {
      for (let i = prng.below(4); i > 0; i--) change(node, prng, topics);
      found = hash.step();
    }

    expect({ seed, appliedIndex, hash: found }).toEqual({ seed, ...wanted });
    // Computing the state hash must leave no iterator over the key-value store open.
    expect(node.replica.kv.walks.size).toBe(0);
    expect(node.restarted(OPTIONS).broker.stateHash().hash).toBe(node.broker.stateHash().hash);
  }
});
