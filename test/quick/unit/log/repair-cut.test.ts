// After a repair that cuts the log, nothing deletes by an outdated setting, and the report names all that is gone.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { withDueTime } from "../../../../src/base/model/due-time.ts";
import { textHeader } from "../../../../src/base/model/header-list.ts";
import { KEYED_TABLE, topicConfigured } from "../../../../src/base/model/keyed-commands.ts";
import { encodeRow } from "../../../../src/base/model/schedule.ts";
import { inspectLog } from "../../../../src/engine/log/mod.ts";
import { commandOf } from "../../../../src/tools/cli/repair-report.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { loseEntries } from "../../../support/sim/lost-entries.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const DAY_MS = 86_400_000;
const ALL = 0xff_ff;

function write(node, ...commands) {
  node.replica.writes.add(...commands);
  node.rest();
}

const rule = (topicId, partition, ttlMs, maxBytes = 0) => ({
  kind: "retentionSet",
  topicId,
  partition,
  ttlMs,
  maxBytes,
});
const setQueue = (node, group, settings) =>
  node.good(node.broker.queues.set({ topic: "t", group, settings, from: "earliest" }));
const newNode = () => SimNode.ready(simDisk(1, { writesOnce: false }));

/** Loses the entry that `lost` writes. `later` writes intact ones. Returns the report, and the node 40 days later. */
function cut(node, lost, later = () => undefined) {
  lost();
  const index = node.replica.appliedIndex;
  later();
  node.transactKeys(["end", "1"]);
  node.transactKeys(["end", "2"]);
  loseEntries(node.disk.files, new Set([index]));
  node.clock.pass(40 * DAY_MS);
  const report = repairOf(node.disk.files, { nowMs: node.clock.wallMs() });
  report.apply();
  const next = node.restarted({ brokerLimits: { groupIdleMsMax: 30 * DAY_MS } });
  runFor(next, 3000);
  return [report, next];
}

test.each([
  ["all topics", 0, ALL],
  ["a topic", 1, ALL],
  ["a partition", 1, 0],
])("a retention of %s whose end is the lost entry deletes nothing", (_, topicId, partition) => {
  const node = newNode();
  node.produce(node.topic("t"), "kept");
  write(node, rule(topicId, partition, DAY_MS));

  const [, next] = cut(node, () => write(node, rule(topicId, partition, 0)));

  expect(next.texts(1)).toEqual(["kept"]);
});

test("the commands have the newest intact values, and protect before they delete", () => {
  const node = newNode();
  const [id, table] = [node.topic("t", 2), node.topic("table")];
  write(node, rule(0, ALL, 1e7), rule(id, ALL, 2e7), rule(id, 1, 0, 5000));
  write(node, topicConfigured(table, '{"cleanup.policy":"compact","delete.retention.ms":"5"}'));

  const [report, next] = cut(
    node,
    () => node.produce(id, "lost"),
    () => {
      write(node, rule(id, ALL, Number.MAX_SAFE_INTEGER));
      setQueue(node, "my queue", { isRetaining: true, isOrderedByKey: true });
    },
  );

  expect(report.retentionSteps.map((step) => commandOf(step).replace(/^curl .* -d /, ""))).toEqual([
    "ayder queue create t 'my queue' --retain --by-key",
    `'{"topic":"t","partition":1,"ttl_ms":0,"max_bytes":5000}'`,
    "ayder topics set t --setting retention.ms=-1",
    "ayder topics set table --setting cleanup.policy=compact --setting min.compaction.lag.ms= --setting delete.retention.ms=5",
    `'{"topic":"*","ttl_ms":10000000,"max_bytes":0}'`,
  ]);
  expect(next.replica.state.byId(table).settings.named).toMatchObject({
    "cleanup.policy": "compact",
    "min.compaction.lag.ms": `${Number.MAX_SAFE_INTEGER}`,
  });
});

test("the commands are for the topics that existed last, also those that the reload must rename", () => {
  const node = newNode();
  write(node, rule(node.topic("t"), ALL, 1e6));

  const [{ retentionSteps }] = cut(
    node,
    () => node.topic("unnamed"),
    () => {
      node.produce(2, "saved");
      node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")));
      write(node, rule(node.topic("t"), ALL, 9e9));
    },
  );

  expect(retentionSteps.map(commandOf)).toEqual([
    "ayder topics set recovered-2 --setting retention.bytes=-1 --setting retention.ms=-1",
    "ayder topics set recovered-3 --setting retention.ms=9000000000",
  ]);
});

test("a lost deletion shows by the next topic of that name, and topics without a rule are named", () => {
  const node = newNode();
  write(
    node,
    rule(node.topic("t"), ALL, 1e6),
    rule(0, ALL, 2e6),
    rule(node.topic("own"), ALL, 3e6),
  );

  const [report] = cut(
    node,
    () => node.good(node.broker.deletions.deleteTopic(node.broker.topic("t"))),
    () => node.topic("t"),
  );

  expect(report).toMatchObject({
    undoneDeletions: [{ topic: "t" }],
    retentionSteps: [{ topic: "own" }, { topic: "*" }],
    governedTopics: ["recovered-3"],
  });
});

test("the report lists the intact settings, queues and schedules that are dropped, and no firing", () => {
  const node = newNode();
  const topicId = node.topic("t");
  const schedule = (name, lastMs, more = {}) => ({
    ...{
      kind: "keyedSet",
      table: KEYED_TABLE.schedule,
      topicId,
      partition: 0,
      key: encodeText(name),
    },
    value: encodeRow({
      ...{ timing: { kind: "every", everyMs: DAY_MS }, missed: "last", partition: -1 },
      ...{ record: { value: encodeText("x") }, dueMs: 2 ** 50, lastMs, late: 0, ...more },
    }),
  });
  write(node, schedule("fires", -1), schedule("ended", -1));
  setQueue(node, "old", {});

  const [{ dropped }] = cut(
    node,
    () => node.produce(topicId, "lost"),
    () => {
      write(node, rule(0, ALL, 1e7), topicConfigured(topicId, '{"max.message.bytes":"9"}'));
      write(
        node,
        schedule("fires", 5),
        schedule("new", -1),
        schedule("ended", 5, { untilMs: 9, record: undefined }),
      );
      node.good(node.broker.queues.delete("t", "old"));
      setQueue(node, "old", { attemptsMax: 9 });
    },
  );

  expect(dropped).toMatchObject([
    { kind: "settings", topic: "t", value: { "max.message.bytes": "9" } },
    { kind: "queue", name: "old", value: null },
    { kind: "queue", name: "old", value: { max_attempts: 9 } },
    { kind: "retention", topic: "*", value: { "retention.ms": "10000000" } },
    { kind: "schedule", name: "new", value: { every_ms: DAY_MS, value: "x" } },
    { kind: "schedule", name: "ended", value: null },
  ]);
});

test("the report lists a closing that is dropped", () => {
  const node = newNode();
  const topicId = node.topic("t");
  node.topic("closed");
  node.good(node.broker.closeTopic("closed"));

  const [{ dropped }] = cut(
    node,
    () => node.produce(topicId, "lost"),
    () => node.good(node.broker.closeTopic("t")),
  );

  expect(dropped).toMatchObject([{ kind: "closing", topic: "t" }]);
});

test.each([
  [0, [{ topic: "t", partition: 0, firstOffset: 1, nextOffset: 2 }], [2, null]],
  [1, [], [0, 0]],
])(
  "a lost record is named, or follows the last intact one, if partition %d goes on",
  (partition, lost, ends) => {
    const node = newNode();
    node.produce(node.topic("t", 2), "before");

    const [report] = cut(
      node,
      () => node.produce(1, "lost"),
      () => node.produce(1, "later", { partition }),
    );

    expect([report.lost, report.lastIntact.map(({ offset }) => offset)]).toEqual([lost, ends]);
  },
);

test("a group whose later commits are lost does not expire as idle", () => {
  const node = newNode();
  const group = encodeText("g");
  node.produce(node.topic("t"), "read");
  node.good(
    node.broker.groupChanges.reset({ topic: node.broker.topic("t"), group: "g", to: "latest" }),
  );

  const [, next] = cut(node, () => node.produce(1, "lost"));
  next.clock.pass(61_000);
  runFor(next, 500);

  expect(next.replica.state.groups.get(1, 0, group)).toBe(0);
});

test("inspect shows the term and the index of the last entry", () => {
  const node = newNode().restarted().restarted();
  node.topic("t");

  expect(inspectLog(node.disk.files)).toMatchObject({
    lastTerm: 3,
    lastIndex: node.replica.appliedIndex,
  });
});

test.each([
  ["a=1 delay-ms=50 b=2", "a=1 not-before-ms=1050 b=2"],
  [
    "not-before-ms=7 delay-ms=50 delay-ms=9",
    "not-before-ms=7 not-before-ms=1050 not-before-ms=1009",
  ],
  ["delay-ms=9007199254740991", "not-before-ms=9007199254740991"],
  ["delay-ms=1000000000000000", "not-before-ms=9007199254740991"],
  ["delay-ms=soon not-before-ms=7", "delay-ms=soon not-before-ms=7"],
])("a record with %s is loaded again with %s", (before, after) => {
  const headersOf = (text) => text.split(" ").map((pair) => textHeader(pair.split("=")));

  expect(withDueTime(headersOf(before), 1000)).toEqual(headersOf(after));
});
