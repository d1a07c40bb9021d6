// Requests that create, change and delete topics, consumer groups and retention rules. Their replies must match the
// stored state, also after a restart.

import { describe, expect, test } from "bun:test";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };

/** Writes until the node has saved a full snapshot of its state, then crashes and restarts the node. */
function viaBase(node: SimNode, topic: number): SimNode {
  for (let i = 0; i < 30; i++) node.produce(topic, new Uint8Array(8000));
  node.rest();
  expect(node.replica.log.counts.merges).toBeGreaterThan(0);
  return node.crashed(SMALL);
}

const shape = (name: string, partitions: number) =>
  ({ name, partitions, mode: "sealed", ttlMs: 0, maxBytes: 0 }) as const;

describe("a topic", () => {
  test("is created once, and a repeated request does not change it", () => {
    const node = SimNode.ready(simDisk());
    const create = (settings: object) =>
      node.good(node.broker.createTopic({ ...shape("t", 3), ...settings }));
    const { topicId, created } = create({});
    const same = { topicId, partitions: 3, created: false, differs: [] };

    expect(created).toBe(true);
    expect(create({})).toEqual(same);
    expect(create({ partitions: undefined, mode: undefined, ttlMs: undefined })).toEqual(same);
    expect(create({ partitions: 2 })).toEqual({ ...same, differs: ["partitions"] });
    expect(create({ mode: "rocket", ttlMs: 5, maxBytes: 0 })).toEqual({
      ...same,
      differs: ["mode", "retention.ttl_ms"],
    });
    expect(node.broker.topic("t")).toMatchObject({ partitions: 3, mode: "sealed" });
    expect(node.broker.retention(topicId)).toEqual({ ttlMs: 0, maxBytes: 0 });
  });

  test("refuses a strict request with other settings", () => {
    const node = SimNode.ready(simDisk());
    const { topicId } = node.good(node.broker.createTopic(shape("t", 3)));
    const create = (settings: object) =>
      node.broker.createTopic({ ...shape("t", 3), isStrict: true, ...settings });

    expect(node.good(create({}))).toMatchObject({ topicId, created: false });
    for (const other of [{ partitions: 2 }, { partitions: 4 }, { mode: "rocket" }, { ttlMs: 9 }])
      expect(node.refusal(create(other))).toBe("topic_exists");
    expect(node.broker.topic("t")?.partitions).toBe(3);
  });

  test("can get more partitions during writes, and keeps its records and its partitions after restarts", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t", 2);
    node.produce(topic, "before", { partition: 1 });
    const during = node.send(topic, "during", { partition: 1 });
    const grown = node.good(node.broker.createTopic(shape("t", 5)));
    expect(grown).toEqual({ topicId: topic, partitions: 5, created: false, differs: [] });
    expect(node.outcome(during)).toMatchObject({ firstOffset: 1 });
    expect(node.produce(topic, "new", { partition: 4 })).toBe(0);
    expect(node.replica.state.partitionCount).toBe(5);

    const restarts = [
      (running: SimNode) => running.restarted(SMALL),
      (running: SimNode) => running.crashed(SMALL),
      (running: SimNode) => viaBase(running, topic),
    ];
    for (const again of restarts) {
      node = again(node);
      expect(node.broker.topic("t")?.partitions).toBe(5);
      expect(node.texts(topic, 1)).toEqual(["before", "during"]);
      expect(node.texts(topic, 4)).toEqual(["new"]);
      expect(node.replica.state.partitionCount).toBe(5);
    }
    node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
    expect(node.replica.state.partitionCount).toBe(0);
  });

  test.each([
    ["", 1],
    ["a b", 1],
    ["x".repeat(250), 1],
    ["t", 0],
    ["t", 257],
    ["t", 1.5],
  ])("with the name %p and %p partitions is refused", (name, partitions) => {
    const node = SimNode.ready(simDisk());

    expect(node.refusal(node.broker.createTopic(shape(name, partitions)))).toBe(
      "invalid_parameter",
    );
  });

  test("that is created again after its deletion has a new id and no old records, groups or idempotency keys", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const other = node.topic("other");
    const old = node.topic("t");
    node.produce(old, "old", { idempotencyKey: "k" });
    const commit = { topic: "t", group: "g", partition: 0, offset: 0 };
    node.good(commitOne(node.broker, commit));
    expect(node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!))).toEqual({
      deletedRecords: 1,
    });
    const fresh = node.topic("t");
    node = viaBase(node, other);

    expect(fresh).toBeGreaterThan(old);
    expect(node.texts(fresh)).toEqual([]);
    expect(node.broker.committedOffset(fresh, 0, "g")).toBeUndefined();
    expect(node.produce(fresh, "new", { idempotencyKey: "k" })).toBe(0);
    expect(node.refusedProduce(old, "x")).toBe("topic_not_found");
  });

  test("accepts no more records once its deletion has begun", () => {
    const node = SimNode.ready(simDisk());
    const topic = node.topic("t");
    const before = node.send(topic, "before");
    const deletion = node.broker.deletions.deleteTopic(node.broker.topic("t")!);

    expect(node.refusedProduce(topic, "late")).toBe("topic_not_found");
    expect(node.outcome(before)).toMatchObject({ firstOffset: 0 });
    expect(node.good(deletion)).toEqual({ deletedRecords: 1 });
    expect(node.refusal(node.broker.deletions.deleteTopic({ id: topic, name: "t" }))).toBe(
      "topic_not_found",
    );
  });

  test("ids are not reused, even if the newest topic was deleted", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const other = node.topic("other");
    const last = node.topic("last");
    node.good(node.broker.deletions.deleteTopic(node.broker.topic("last")!));
    node = viaBase(node, other);

    expect(node.topic("next")).toBeGreaterThan(last);
  });
});

describe("a committed offset", () => {
  test("never decreases, even if two commits arrive in the wrong order, or after a restart", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    for (let i = 0; i < 10; i++) node.produce(topic, "x");
    const commit = (offset: number) =>
      commitOne(node.broker, { topic: "t", group: "g", partition: 0, offset });
    const both = [commit(8), commit(3)];
    for (const answer of both) node.good(answer);
    node.good(commit(5));
    expect(node.broker.committedOffset(topic, 0, "g")).toBe(8);
    node = viaBase(node, topic);

    expect(node.broker.committedOffset(topic, 0, "g")).toBe(8);
  });

  test("is returned by every commit, also while another commit is in progress", () => {
    const node = SimNode.ready(simDisk());
    const topic = node.topic("t");
    for (let i = 0; i < 10; i++) node.produce(topic, "x");
    const commit = (offset: number) =>
      commitOne(node.broker, { topic: "t", group: "g", partition: 0, offset });
    const answers = [commit(5), commit(3), commit(5), commit(8)];

    expect(answers.map((answer) => node.good(answer))).toEqual([
      { committedOffset: 5, isIgnored: false },
      { committedOffset: 5, isIgnored: true },
      { committedOffset: 5, isIgnored: false },
      { committedOffset: 8, isIgnored: false },
    ]);
  });

  test("is limited to the last record, and stays undefined in an empty partition", () => {
    const node = SimNode.ready(simDisk());
    const topic = node.topic("t");
    const commit = (offset: number, name = "t") =>
      commitOne(node.broker, { topic: name, group: "g", partition: 0, offset });
    const nothing = { committedOffset: undefined, isIgnored: false };

    expect(node.good(commit(7))).toEqual(nothing);
    expect(node.good(commit(7, "none"))).toEqual(nothing);
    node.send(topic, "under way");
    expect(node.good(commit(7))).toEqual({ committedOffset: 0, isIgnored: false });
    node.produce(topic, "next");
    expect(node.broker.committedOffset(topic, 0, "g")).toBe(0);
  });

  test("is refused for an unknown partition, an invalid group name or a negative number", () => {
    const node = SimNode.ready(simDisk());
    node.produce(node.topic("t"), "x");
    const commit = (topic: string, partition: number, offset: number, group = "g") =>
      node.refusal(commitOne(node.broker, { topic, group, partition, offset }));

    expect(commit("t", 0, -1)).toBe("invalid_parameter");
    expect(commit("t", 0, 0, "a\nb")).toBe("invalid_parameter");
    expect(commit("t", 1, 0)).toBe("partition_not_found");
  });
});

describe("a delete-before request", () => {
  test("beyond the end deletes all records, but none that are written later", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    for (const text of ["a", "b", "c"]) node.produce(topic, text);
    const request = { topic: "t", partition: 0, beforeOffset: 1000 };

    expect(node.good(node.broker.deletions.deleteBefore(request))).toEqual({
      deletedCount: 3,
      freedBytes: 9,
    });
    node.produce(topic, "d");
    expect(node.texts(topic)).toEqual(["d"]);
    node = node.crashed(SMALL);
    expect(node.texts(topic)).toEqual(["d"]);
    expect(node.broker.records.range(topic, 0)).toEqual({
      startOffset: 3,
      nextOffset: 4,
      bytes: 3,
    });
  });

  test("never restores records, and returns the number of newly deleted ones", () => {
    const node = SimNode.ready(simDisk());
    const topic = node.topic("t");
    for (let i = 0; i < 10; i++) node.produce(topic, "x");
    const before = (beforeOffset: number) =>
      node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset }))
        .deletedCount;

    expect([before(4), before(2), before(6), before(0)]).toEqual([4, 0, 2, 0]);
    expect(node.broker.records.range(topic, 0).startOffset).toBe(6);
  });
});

describe("a retention rule", () => {
  const set = (
    node: SimNode,
    topic: string,
    change: { ttlMs?: number; maxBytes?: number; partition?: number },
  ): void => {
    node.good(
      node.broker.controls.setRetention({
        topic,
        partition: change.partition,
        ttlMs: change.ttlMs,
        maxBytes: change.maxBytes,
      }),
    );
  };
  const ruleOf = (node: SimNode, name: string, partition = 0) => {
    const topic = node.replica.state.byName(name);
    if (topic === undefined) throw new Error(`There is no topic ${name}`);
    return node.replica.state.ruleOf(topic, partition);
  };

  test("for all topics also applies to topics that are created later", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const early = node.topic("early");
    set(node, "*", { ttlMs: 5000 });
    node.topic("late");
    node = viaBase(node, early);
    node.topic("latest");

    for (const name of ["early", "late", "latest"])
      expect(ruleOf(node, name)).toEqual({ ttlMs: 5000, maxBytes: 0 });
  });

  test("can change one limit and keep the other, and a limit that was removed stays removed after a restart", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    set(node, "t", { ttlMs: 1e12, maxBytes: 1e12 });
    set(node, "t", { ttlMs: 2e12 });
    expect(ruleOf(node, "t")).toEqual({ ttlMs: 2e12, maxBytes: 1e12 });
    set(node, "t", { ttlMs: 0 });
    node = viaBase(node, topic);

    expect(ruleOf(node, "t")).toEqual({ ttlMs: 0, maxBytes: 1e12 });
  });

  test("of a partition has priority over that of its topic, and this one over that for all topics, for each limit separately", () => {
    const node = SimNode.ready(simDisk());
    node.topic("t", 2);
    set(node, "*", { ttlMs: 10, maxBytes: 100 });
    set(node, "t", { ttlMs: 20 });
    set(node, "t", { maxBytes: 300, partition: 1 });

    expect(ruleOf(node, "t", 0)).toEqual({ ttlMs: 20, maxBytes: 100 });
    expect(ruleOf(node, "t", 1)).toEqual({ ttlMs: 20, maxBytes: 300 });
    set(node, "t", { maxBytes: 0, partition: 1 });
    expect(ruleOf(node, "t", 1)).toEqual({ ttlMs: 20, maxBytes: 100 });
  });

  test("for an unknown topic or partition, or for a partition of all topics, is refused", () => {
    const node = SimNode.ready(simDisk());
    node.topic("t");
    const refusal = (topic: string, partition?: number) =>
      node.refusal(
        node.broker.controls.setRetention({ topic, partition, ttlMs: 1, maxBytes: undefined }),
      );

    expect(refusal("none")).toBe("topic_not_found");
    expect(refusal("t", 1)).toBe("partition_not_found");
    expect(refusal("*", 0)).toBe("invalid_parameter");
  });

  test("by age deletes whole chunks, including the newest one, regardless of how long the process has been running", () => {
    let node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    for (let i = 0; i < 5; i++) node.produce(topic, `old ${i}`);
    node.rest();
    node.clock.pass(100_000);
    // The monotonic clock of a new process starts near 0.
    node.clock.monotonic = 5;
    node = node.restarted(SMALL);
    for (let i = 0; i < 3; i++) node.produce(topic, `new ${i}`);
    const pass = (maxAgeMs: number, maxBytes = 0): string[] => {
      node.good(node.broker.deletions.collect({ maxAgeMs, maxBytes }));
      return node.texts(topic);
    };

    expect(pass(Number.MAX_SAFE_INTEGER)).toHaveLength(8);
    expect(pass(1e14)).toHaveLength(8);
    expect(pass(200_000)).toHaveLength(8);
    expect(pass(50_000)).toEqual(["new 0", "new 1", "new 2"]);
    node.clock.pass(1e9);
    expect(pass(1)).toEqual([]);
    node.produce(topic, "later");
    expect(node.texts(topic)).toEqual(["later"]);
  });

  test("by age also deletes the last records of an idle partition in time, even if another rule was set before", () => {
    const node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    const { retentionPass } = node.broker;
    let nowMs = 0;
    const passSeconds = (seconds: number): number => {
      for (let i = 0; i < seconds; i++) {
        node.clock.pass(1000);
        nowMs += 1000;
        retentionPass.tick(nowMs);
        node.rest();
      }
      return node.texts(topic).length;
    };
    const body = new TextEncoder().encode("abc");
    const ranges = new Int32Array([0, 1, 1, 2, 2, 3]);
    node.outcome(node.send(topic, body, { ranges, count: 3 }));
    set(node, "t", { maxBytes: 1 });
    expect(passSeconds(3)).toBe(3);
    set(node, "t", { ttlMs: 10_000 });
    expect(passSeconds(4)).toBe(3);
    expect(passSeconds(5)).toBe(0);
  });

  test("by size keeps at most that many bytes, but always the newest chunk", () => {
    const node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    for (let i = 0; i < 40; i++) node.produce(topic, new Uint8Array(4000));
    const total = node.broker.records.range(topic, 0).bytes;
    const pass = (maxBytes: number): number => {
      node.good(node.broker.deletions.collect({ maxAgeMs: 0, maxBytes }));
      return node.broker.records.range(topic, 0).bytes;
    };

    expect(pass(total)).toBe(total);
    expect(pass(total - 1)).toBe(total - total / 40);
    expect(pass(20_000)).toBe((total / 40) * 4);
    expect(pass(1)).toBe(total / 40);
    expect(node.values(topic)).toHaveLength(1);
  });

  test("by size is applied whenever the log starts a new file, even within the same second", () => {
    const node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    const { retentionPass } = node.broker;
    const add = (): void => {
      node.produce(topic, new Uint8Array(4000));
      retentionPass.tick(0);
      node.rest();
    };
    set(node, "t", { maxBytes: 10_000 });
    retentionPass.tick(0);
    const files = node.replica.log.counts.segments;
    for (let i = 0; i < 5; i++) add();
    expect(node.broker.records.range(topic, 0).bytes).toBeGreaterThan(10_000);
    while (node.replica.log.counts.segments === files) add();

    expect(node.broker.records.range(topic, 0).bytes).toBeLessThanOrEqual(10_000);
  });

  test("for a topic is applied once per second without a request", () => {
    const node = SimNode.ready(simDisk(), SMALL);
    const topic = node.topic("t");
    for (let i = 0; i < 5; i++) node.produce(topic, `${i}`);
    set(node, "t", { ttlMs: 1000 });
    node.broker.retentionPass.tick(0);
    node.rest();
    node.clock.pass(5000);
    node.broker.retentionPass.tick(999);
    node.rest();
    expect(node.texts(topic)).toHaveLength(5);
    node.broker.retentionPass.tick(1000);
    node.rest();

    expect(node.texts(topic)).toEqual([]);
  });
});

test("after a clean stop, the next start restores exactly the same state", () => {
  let node = SimNode.ready(simDisk(), SMALL);
  const topics = [node.topic("a", 2), node.topic("b")];
  for (let i = 0; i < 60; i++) {
    node.produce(topics[i % 2] ?? 0, new Uint8Array(3000 + i), { idempotencyKey: `k${i}` });
  }
  node.good(commitOne(node.broker, { topic: "a", group: "g", partition: 0, offset: 7 }));
  node.good(node.broker.deletions.deleteBefore({ topic: "b", partition: 0, beforeOffset: 5 }));
  const stateOf = (): unknown =>
    [...node.replica.state.topics()].map((topic) => [
      topic.name,
      [...topic.startOffset],
      [...topic.nextOffset],
      [...topic.bytesTotal],
      [...topic.bytesBelow],
      [...node.broker.groups(topic.id)],
    ]);
  node.rest();
  node.replica.stop();
  node.rest();
  const before = stateOf();
  const keys = node.replica.state.keys.size;
  node.replica.log.close();
  node = node.restarted(SMALL);

  expect(stateOf()).toEqual(before);
  expect(node.replica.state.keys.size).toBe(keys);
});

describe("the limit", () => {
  test("of consumer groups: a topic with too many groups gets no new one, while its groups and other topics keep working", () => {
    const node = SimNode.ready(simDisk());
    const topic = node.topic("t");
    node.produce(node.topic("other"), "x");
    for (let i = 0; i < 3; i++) node.produce(topic, `${i}`);
    const commit = (group: string, offset: number, name = "t") =>
      commitOne(node.broker, { topic: name, group, partition: 0, offset });
    // One topic can use half of the node's limit on consumer groups, so that the other half remains for other topics.
    for (let i = 0; i < 500; i++) node.good(commit(`g${i}`, 0));

    expect(node.refusal(commit("one-more", 0))).toBe("limit_exceeded");
    node.good(commit("g0", 2));
    expect(node.broker.committedOffset(topic, 0, "g0")).toBe(2);
    node.good(commit("new", 0, "other"));
    node.good(node.broker.deleteGroup({ topic: "t", group: "g1" }));
    node.good(node.broker.deleteGroup({ topic: "t", group: "g2" }));
    node.good(commit("one-more", 0));
  });

  test("of waiting requests: further requests are refused, and all accepted ones are answered", async () => {
    const node = SimNode.ready(simDisk());
    const asked = Array.from({ length: 1200 }, (_, i) =>
      node.broker.createTopic(shape(`t${i % 3}`, 1)),
    );
    for (let i = 0; i < 50; i++) {
      node.rest();
      await Promise.resolve();
    }
    const answers = await Promise.all(asked);

    const refused = answers.filter((answer) => !answer.ok);
    // The broker takes a thousand administrative requests, and refuses the rest.
    expect(refused.length).toBe(200);
    expect(answers.slice(0, 1000).every((answer) => answer.ok)).toBe(true);
    expect(node.replica.state.topicCount).toBe(3);
  });
});

test("delete-before can end after a gap, but not within it", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  for (const text of ["lost", "lost"]) node.produce(topic, text);
  let searches = 0;
  node.replica.log.segments.of = () => {
    if (++searches > 100) throw new Error("The search is repeated without end");
    return [];
  };

  const upTo = (beforeOffset: number) =>
    node.wait(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset }));

  expect(upTo(1)).toMatchObject({ error: { code: "records_damaged", fields: { next_offset: 2 } } });
  expect(upTo(2)).toMatchObject({ value: { deletedCount: 2, freedBytes: 12 } });
});

test("a topic beyond the limit is refused with an error that does not ask for a retry", () => {
  const node = SimNode.ready(simDisk(), { brokerLimits: { topicsMax: 1 } });
  node.good(node.broker.createTopic(shape("a", 1)));

  expect(node.wait(node.broker.createTopic(shape("b", 1)))).toMatchObject({
    error: { code: "limit_exceeded", fields: { limit: "topics", max: 1 } },
  });
});

test.each([".", "..", "a/b", ""])("no topic is named %j, which no URL could reach", (name) => {
  const node = SimNode.ready(simDisk());

  expect(node.refusal(node.broker.createTopic(shape(name, 1)))).toBe("invalid_parameter");
});
