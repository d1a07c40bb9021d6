// Tokens of different scopes use the same names for groups, members and transactional ids.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import {
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
} from "../../../../src/server/kafka/admin/transactions.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../../src/server/kafka/groups/consumers.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../../../src/server/kafka/groups/directory.ts";
import { JOIN_GROUP, LEAVE_GROUP } from "../../../../src/server/kafka/groups/membership.ts";
import { OFFSET_FETCH } from "../../../../src/server/kafka/groups/offsets.ts";
import { INIT_PRODUCER_ID } from "../../../../src/server/kafka/transactions.ts";
import { commit, joining, member, type Scene, startScene } from "../../../suites/shares/scene.ts";
import { type KafkaClient, only } from "../../../support/kafka.ts";
import { transactor } from "../../../support/kafka-transactor.ts";
import { waitUntil } from "../../../support/process/node.ts";

setDefaultTimeout(120_000);
const LONG = Array.from({ length: 40 }, (_, i) => `long.topic.${i}`).join("+");
const env = {
  RF_BEARER_TOKENS: `dev,a@write=a.*,a2@write=a.*+a.t,wide@write=a.*+c.*,exact@write=a.t,prefix@write=a.t*,b@write=b.*,c@write=c.*,bc@write=b.*+c.*,b-admin@admin=b.*,both@read=a.*+b.*,long@write=b.t+${LONG}`,
};

const clients = (scene: Scene, ...tokens: string[]) =>
  Promise.all(tokens.map(scene.kafka)) as Promise<
    [KafkaClient, KafkaClient, KafkaClient, KafkaClient]
  >;
const listed = async (client: KafkaClient) =>
  (await client.ask(LIST_GROUPS, {})).groups.map(({ group }) => group).sort();
const described = async (client: KafkaClient, group: string) => {
  const { error, members } = only((await client.ask(DESCRIBE_GROUPS, { groups: [group] })).groups);
  return error || members.map(({ memberId }) => memberId);
};
const positions = async (client: KafkaClient, group: string) =>
  (await client.ask(OFFSET_FETCH, { group, topics: null }, 7)).topics.map(({ name }) => name);
const connect = (group: string) => joining(group, [], { protocolType: "connect" });
const take = async (client: KafkaClient, id: string) =>
  (await client.ask(INIT_PRODUCER_ID, { id, timeoutMs: 1000, producerId: -1, epoch: -1 })).error;
const idsOf = async (client: KafkaClient) =>
  (await client.ask(LIST_TRANSACTIONS, {})).transactions.map(({ id }) => id).sort();

describe("groups", () => {
  test.each([
    ["consumers", joining("app", ["a.t"]), joining("app", ["b.t"])],
    ["an empty subscription", joining("app", ["a.t"]), joining("app", [])],
    ["workers without topics", connect("app"), connect("app")],
  ])("of two teams do not meet, also after a restart: %s", async (_, ofA, ofB) => {
    await using scene = await startScene({ env });
    const [a, b] = await clients(scene, "a", "b");
    const [second, first] = [await member(b, ofB), await member(a, ofA)];

    await scene.restart();

    const [newA, newB, admin] = await clients(scene, "a", "b", "b-admin");
    expect((await newB.ask(LEAVE_GROUP, first.self, 2)).error).toBe(CODE.unknownMemberId);
    expect(await first.beat(newB)).toBe(CODE.unknownMemberId);
    expect(await described(admin, "app")).toEqual([second.self.memberId]);
    expect(await described(admin, "app@scope:a.*")).toEqual([]);
    expect([await first.beat(newA), await second.beat(newB)]).toEqual([0, 0]);
    expect(await commit(newA, first.self, "a.t")).toBe(0);
    expect([await listed(newA), await listed(newB)]).toEqual([["app"], ["app"]]);
  });

  test("of the consumer protocol do not meet, although their members have the same id", async () => {
    await using scene = await startScene({ env });
    const [a, b] = await clients(scene, "a", "b");
    const request = { group: "app", memberId: "m", rebalanceMs: 60_000, owned: [], pattern: ".*" };
    const { epoch } = await a.ask(CONSUMER_GROUP_HEARTBEAT, request);

    expect((await b.ask(CONSUMER_GROUP_HEARTBEAT, request)).error).toBe(0);
    await b.ask(CONSUMER_GROUP_HEARTBEAT, { group: "app", memberId: "m", epoch: -1 });

    const again = await a.ask(CONSUMER_GROUP_HEARTBEAT, { group: "app", memberId: "m", epoch });
    expect([again.error, again.epoch]).toEqual([0, epoch]);
  });

  test.each([
    ["a", "a2"],
    ["a", "wide"],
    ["wide", "exact"],
    ["dev", "a"],
    ["a", "dev"],
  ])("are shared by the tokens %s and %s, which read the same topic", async (...tokens) => {
    await using scene = await startScene({ env });
    const [one, other] = await clients(scene, ...tokens);
    const { self, beat } = await member(one, joining("app", ["a.t"]));
    expect(await beat(other)).toBe(0);

    const second = other.ask(JOIN_GROUP, joining("app", ["a.t"]), 3);
    await waitUntil("a rebalance begins", async () => (await beat()) === CODE.rebalanceInProgress);
    const { members } = await one.ask(JOIN_GROUP, joining("app", ["a.t"], self), 3);

    expect([members.length, (await second).generation]).toEqual([2, 2]);
  });

  test("that two tokens have begun at once become one", async () => {
    await using scene = await startScene({ env });
    const [a, wide] = await clients(scene, "a", "wide");
    await scene.http("dev", "POST", "/broker/topics", { name: "c.t" });
    const first = await member(a, joining("app", ["a.t"]));
    const second = await member(wide, joining("app", ["c.t"]));

    const moved = await wide.ask(JOIN_GROUP, joining("app", ["a.t"], second.self), 3);

    expect(moved.error).toBe(CODE.unknownMemberId);
    expect(await described(wide, "app")).toEqual([first.self.memberId]);
  });

  test("of one name never read the same topic", async () => {
    await using scene = await startScene({ env });
    const [a, b, dev] = await clients(scene, "a", "b", "dev");
    await member(a, joining("app", ["a.t"]));
    await member(b, joining("app", ["b.t"]));

    const { error } = await dev.ask(JOIN_GROUP, joining("app", ["a.t", "b.t"]), 3);

    expect(error).toBe(CODE.inconsistentGroupProtocol);
    expect(await commit(dev, { group: "app" }, "b.t")).toBe(CODE.unknownMemberId);
    const overHttp = await scene.http("b", "GET", "/broker/consume/b.t/app?member=w");
    expect(overHttp.json.error).toBe("wrong_group_mode");
  });

  test("without topics refuse a narrower token, and one of an administrator lets other teams be", async () => {
    await using scene = await startScene({ env });
    const [a, exact, dev, b] = await clients(scene, "a", "exact", "dev", "b");
    await member(a, connect("workers"));
    await member(dev, joining("app", ["a.t"]));

    expect((await exact.ask(JOIN_GROUP, connect("workers"), 3)).error).toBe(30);
    expect(await described(exact, "workers")).toBe(30);
    await member(b, joining("app", ["b.t"]));
  });

  test("are told apart by a token that covers them all", async () => {
    await using scene = await startScene({ env });
    const [a, b, dev, both] = await clients(scene, "a", "long", "dev", "both");
    const first = await member(a, joining("app", ["a.t"]));
    expect(await listed(dev)).toEqual(["app"]);
    expect(await described(dev, "app")).toEqual([first.self.memberId]);
    const second = await member(b, joining("app", ["b.t"]));
    await commit(a, first.self, "a.t");
    await commit(b, second.self, "b.t");

    const [plain, ofB = "", ofA = ""] = await listed(dev);

    expect([plain, ofA]).toEqual(["app", "app@scope:a.*"]);
    expect(await described(both, ofA)).toEqual([first.self.memberId]);
    expect(await described(dev, ofB)).toEqual([second.self.memberId]);
    expect([await positions(dev, ofA), await positions(dev, ofB)]).toEqual([["a.t"], ["b.t"]]);
    await b.ask(LEAVE_GROUP, second.self, 2);
    const { groups } = await dev.ask(DELETE_GROUPS, { groups: ["app", ofB] });
    expect(groups.map(({ error }) => error)).toEqual([CODE.nonEmptyGroup, 0]);
    expect([await positions(dev, "app"), await first.beat()]).toEqual([["a.t"], 0]);
  });

  test("are deleted by a team's administrator from its own topics alone", async () => {
    await using scene = await startScene({ env });
    const [a, admin] = await clients(scene, "a", "b-admin");
    const { self } = await member(a, joining("app", ["a.t"]));
    await commit(a, self, "a.t");
    const remove = async () =>
      only((await admin.ask(DELETE_GROUPS, { groups: ["app"] })).groups).error;

    expect(await remove()).toBe(CODE.groupIdNotFound);
    expect([await commit(admin, { group: "app" }, "b.t"), await remove()]).toEqual([0, 0]);
    expect(await positions(a, "app")).toEqual(["a.t"]);
  });
});

test("a member that leaves for good is refused in its own topic only", async () => {
  await using scene = await startScene({ env });

  await scene.http("b", "DELETE", "/broker/groups/b.t/g/members/w?final=1");

  expect((await scene.http("a", "GET", "/broker/consume/a.t/g?member=w")).status).toBe(200);
  expect((await scene.http("b", "GET", "/broker/consume/b.t/g?member=w")).status).toBe(409);
});

describe("transactional ids", () => {
  test("of two teams do not meet, also after a restart, and an administrator tells them apart", async () => {
    await using scene = await startScene({ env });
    let [a, b, dev] = await clients(scene, "a", "b", "dev");
    expect(await take(a, "sink@scope:b.*")).toBe(0);
    const [first, second] = [await transactor(() => a, "sink"), await transactor(() => b, "sink")];
    for (const [one, topic] of [
      [first, "a.t"],
      [second, "b.t"],
    ] as const)
      expect([await one.open(topic), await one.send(0, "v", 0, topic)]).toEqual([0, 0]);

    await scene.restart();

    [a, b, dev] = await clients(scene, "a", "b", "dev");
    expect([await idsOf(a), await idsOf(b)]).toEqual([["sink", "sink@scope:b.*"], ["sink"]]);
    expect(await idsOf(dev)).toEqual(["sink", "sink@scope:b.*", "sink@scope:b.*@scope:a.*"]);
    const { transactions } = await b.ask(DESCRIBE_TRANSACTIONS, { ids: ["sink"] });
    expect(transactions).toMatchObject([{ id: "sink", topics: [{ name: "b.t" }] }]);
    expect([await take(b, "sink"), await second.end(true)]).toEqual([0, CODE.producerFenced]);
    a = await scene.kafka("a");
    expect(await first.end(true)).toBe(0);
    expect((await a.fetch("a.t", 0, 0)).records.length).toBe(1);
  });

  test.each([
    ["a", "a2", 0],
    ["a", "wide", 0],
    ["a", "dev", 0],
    ["exact", "prefix", 0],
    ["long", "long", 0],
    ["prefix", "exact", 53],
    ["wide", "a", 53],
    ["dev", "a", 53],
    ["long", "b", 53],
  ])("of the token %s give the token %s error %d", async (holder, taker, error) => {
    await using scene = await startScene({ env });
    const [one, other] = await clients(scene, holder, taker);
    const producer = await transactor(() => one, "sink");
    expect(await producer.open(holder === "long" ? "b.t" : "a.t")).toBe(0);

    expect(await take(other, "sink")).toBe(error);

    const isFenced = (await producer.end(true)) !== 0;
    expect(isFenced).toBe(error === 0);
  });

  test.each(["dev", "wide"])("that %s has only fenced are free for a team", async (token) => {
    await using scene = await startScene({ env });
    const [operator, a] = await clients(scene, token, "a");
    expect([await take(operator, "sink"), await take(a, "sink")]).toEqual([0, 0]);
    const producer = await transactor(() => a, "sink");
    expect(await producer.open("a.t")).toBe(0);

    expect([await take(operator, "sink"), await producer.end(true)]).toEqual([0, 90]);
    expect(await take(a, "sink")).toBe(0);
  });

  test("let a widened token end its transaction beside another producer", async () => {
    await using scene = await startScene({ env });
    const [a, wide, bc] = await clients(scene, "a", "wide", "bc");
    let client = a;
    const [first, second] = [
      await transactor(() => client, "sink"),
      await transactor(() => bc, "sink"),
    ];
    expect([await first.open("a.t"), await second.open("b.t")]).toEqual([0, 0]);

    client = wide;
    expect([await first.end(true), await second.end(true)]).toEqual([0, 0]);
  });

  test.each([
    ["sink", [90, 90]],
    ["sink@scope:a.*", [90, 0]],
    ["sink@scope:b.*", [0, 90]],
    ["sink@scope:typo.*", [0, 0]],
  ])("stay with their teams when an operator fences %s", async (name, errors) => {
    await using scene = await startScene({ env });
    const [a, b, dev] = await clients(scene, "a", "b", "dev");
    const [first, second] = [await transactor(() => a, "sink"), await transactor(() => b, "sink")];
    expect([await first.open("a.t"), await second.open("b.t"), await take(dev, name)]).toEqual([
      0, 0, 0,
    ]);
    expect([await first.end(true), await second.end(true)]).toEqual(errors);
    expect([await take(a, "sink"), await take(b, "sink")]).toEqual([0, 0]);
  });

  test("are fenced by their full name, but not taken beside an overlapping producer", async () => {
    await using scene = await startScene({ env });
    const [a, bc, wide] = await clients(scene, "a", "bc", "wide");
    const [first, second] = [await transactor(() => a, "sink"), await transactor(() => bc, "sink")];
    expect([await first.open("a.t"), await second.open("b.t")]).toEqual([0, 0]);

    expect([await take(wide, "sink"), await take(wide, "sink@scope:a.*")]).toEqual([53, 0]);
    expect([await first.end(true), await second.end(true)]).toEqual([90, 0]);
  });

  test("of overlapping tokens meet only at a topic, which the newer one gets", async () => {
    await using scene = await startScene({ env });
    await scene.http("dev", "POST", "/broker/topics", { name: "c.t" });
    const [wide, bc] = await clients(scene, "wide", "bc");
    const [older, newer] = [
      await transactor(() => wide, "sink"),
      await transactor(() => bc, "sink"),
    ];
    const write = async (one, topic: string, sequence = 0) =>
      (await one.open(topic)) || one.send(sequence, "v", 0, topic);

    expect([await write(older, "a.t"), await write(older, "c.t")]).toEqual([0, 0]);
    expect([await write(newer, "b.t"), await write(newer, "c.t")]).toEqual([0, 53]);
    expect([await older.end(true), await write(newer, "c.t"), await newer.end(true)]).toEqual([
      0, 0, 0,
    ]);
    expect([await write(older, "a.t", 1), await write(older, "c.t", 1)]).toEqual([0, 47]);
    expect(await older.end(true)).toBe(CODE.producerFenced);
  });
});
