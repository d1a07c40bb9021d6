// The worst inputs for the algorithms of groups: assignors, patterns, subscriptions, and the views of large groups.

import {
  CONSUMER_GROUP_DESCRIBE,
  CONSUMER_GROUP_HEARTBEAT,
} from "../../src/server/kafka/groups/consumers.ts";
import { JOIN_GROUP, SYNC_GROUP } from "../../src/server/kafka/groups/membership.ts";
import { requestFrame } from "../../test/support/kafka.ts";
import { assignmentOf, subscriptionOf } from "../../test/support/kafka-consumer-bytes.ts";
import { kafka } from "./requests.ts";
import {
  createTopics,
  mustSucceed,
  type Request,
  range,
  type Subject,
  send,
  type Work,
} from "./subject.ts";

const names = (count: number): string[] => range(count, (i) => `t${i}`);
const JOINING = { group: "g", memberId: "last", epoch: 0, rebalanceMs: 300_000, owned: [] };
const CLASSIC = { group: "g", sessionMs: 300_000, rebalanceMs: 1000, protocolType: "consumer" };

/** Resolves to whether the member has got partitions. */
async function join({ kafka }: Subject, member: object): Promise<boolean> {
  const reply = await kafka.ask(CONSUMER_GROUP_HEARTBEAT, { ...JOINING, ...member });
  mustSucceed([reply]);
  return Boolean(reply.assignment?.topics.length);
}

/** A group whose topics are created after its members have joined, so that the next heartbeat assigns all partitions. */
const crowd = (
  name: string,
  [members, topics, partitions]: readonly [number, number, number],
  memberOf: (topics: string[], i: number) => object,
  next?: (subject: Subject) => Promise<unknown>,
): Request => ({
  name: `${name}: ${members} members, ${topics} topics of ${partitions}`,
  async prepare(subject) {
    const all = names(topics);
    const add = (i: number) => join(subject, { memberId: `m${i}`, ...memberOf(all, i) });
    for (let i = 1; i < members; i++) await add(i);
    await createTopics(subject, all, partitions);
    const assign = async (): Promise<void> => {
      while (!(await add(0))) await Bun.sleep(250);
    };
    if (next === undefined) return assign;
    await assign();
    for (let i = 0; i < members; i++) await add(i);
    return () => next(subject);
  },
});

const matching = (name: string, pattern: string): Request => ({
  name: `pattern: ${name}`,
  async prepare(subject) {
    await createTopics(
      subject,
      range(2000, (i) => `${i}`.padStart(249, "a")),
    );
    return () => join(subject, { pattern });
  },
});

const listing = (subject: Subject) => send(subject, "GET", "/broker/groups?members=1");

export const GROUPS: readonly Request[] = [
  {
    name: "uniform: a second reader of 5,120 partitions, beside 100 others",
    async prepare(subject): Promise<Work> {
      await createTopics(subject, [...names(20), "small"], 256);
      for (const memberId of names(100)) await join(subject, { memberId, names: ["small"] });
      await Bun.sleep(500);
      await join(subject, { memberId: "first", names: names(20) });
      // A group pauses after each assignment.
      await Bun.sleep(500);
      return () => join(subject, { names: names(20) });
    },
  },
  crowd("uniform, equal", [1000, 390, 256], (names) => ({ names })),
  crowd("uniform, few", [2, 9900, 10], (names) => ({ names })),
  crowd("uniform, nested", [1000, 1000, 99], (all, i) => ({ names: all.slice(i) })),
  crowd("uniform, random", [160, 9900, 10], (all, i) => ({
    names: all.filter((name) => Bun.hash.xxHash32(name, i) % 2 === 0),
  })),
  crowd("range", [80, 9900, 10], (names) => ({ names, assignor: "range" })),
  crowd(
    "ConsumerGroupDescribe",
    [80, 9900, 10],
    (names) => ({ names }),
    ({ kafka }) => kafka.exchange(requestFrame(CONSUMER_GROUP_DESCRIBE, { groups: ["g"] })),
  ),
  crowd("list of groups", [10, 1000, 10], (names) => ({ names }), listing),
  crowd(
    "list of members",
    [10, 9900, 10],
    (names) => ({ names }),
    (subject) => send(subject, "GET", "/broker/groups/t0/g/members"),
  ),
  {
    name: "one pattern of 1,000 members finds 9,900 topics",
    async prepare(subject) {
      for (const memberId of names(1000)) await join(subject, { memberId, pattern: "t.*" });
      await createTopics(subject, names(9900));
      const beat = { ...JOINING, memberId: "t0", pattern: "t.*" };
      return () => subject.kafka.ask(CONSUMER_GROUP_HEARTBEAT, beat);
    },
  },
  matching("optional letters", `${"a?".repeat(999)}b`),
  matching("nested groups", `${"(".repeat(400)}a${")*".repeat(400)}`),
  matching("many groups", "(.*)".repeat(500)),
  matching("classes in any case", `(?i)${"[\\0-\\777]?".repeat(199)}`),
  matching("negated classes in any case", `(?i)${"\\W?".repeat(660)}`),
  matching("alternatives", range(60, (i) => `${"a".repeat(i)}b`).join("|")),
  matching("anchored choices", `^${"[ab]?c?".repeat(140)}$`),
  kafka("ConsumerGroupHeartbeat: 99,000 names", () => ({ ...JOINING, names: names(99_000) })),
  kafka("ConsumerGroupHeartbeat: long names", () => ({
    ...JOINING,
    names: range(99_000, (i) => `${(i * 7919) % 99_000}`.padStart(160, "a")),
  })),
  kafka("JoinGroup: 349,000 topics", () => ({
    ...CLASSIC,
    protocols: [{ name: "range", metadata: subscriptionOf(range(349_000, () => "t")) }],
  })),
  {
    name: "list of groups: a classic assignment of 1 MB",
    async prepare(subject) {
      await createTopics(subject, names(100));
      const protocols = [{ name: "range", metadata: subscriptionOf(names(100)) }];
      const { memberId, generation } = await subject.kafka.ask(
        JOIN_GROUP,
        { ...CLASSIC, protocols },
        3,
      );
      const assignment = assignmentOf(Object.fromEntries(names(60_000).map((name) => [name, [0]])));
      const sync = { group: "g", memberId, generation, assignments: [{ memberId, assignment }] };
      mustSucceed([await subject.kafka.ask(SYNC_GROUP, sync, 3)]);
      return () => listing(subject);
    },
  },
];
