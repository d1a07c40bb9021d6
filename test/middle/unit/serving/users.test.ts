// Users on one node: their scopes, their short-lived tokens, their workers, and what the log says of them.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { holdersOf, loadConfig } from "../../../../src/base/config/mod.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { Ayder } from "../../../../src/client/mod.ts";
import { serveRelayed } from "../../../../src/server/kafka/admin/at-leader.ts";
import {
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
  WRITE_TXN_MARKERS,
} from "../../../../src/server/kafka/admin/transactions.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../../src/server/kafka/fetch.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../../src/server/kafka/groups/consumers.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../../../src/server/kafka/groups/directory.ts";
import { JOIN_GROUP } from "../../../../src/server/kafka/groups/membership.ts";
import { OFFSET_FETCH } from "../../../../src/server/kafka/groups/offsets.ts";
import { INIT_PRODUCER_ID } from "../../../../src/server/kafka/transactions.ts";
import { Audit, Authority } from "../../../../src/server/serving/mod.ts";
import { signToken } from "../../../../src/server/serving/signed-tokens.ts";
import { commit, joining, member, type Scene, startScene } from "../../../suites/shares/scene.ts";
import { only } from "../../../support/kafka.ts";
import { transactor } from "../../../support/kafka-transactor.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

setDefaultTimeout(120_000);
const secretOf = (name: string) => `${name}-has-a-long-secret`;
const USERS = {
  a: { consume: "in", admin: "a.*", read: "*" },
  b: { consume: "in", admin: "b.*", read: "*" },
  x: { consume: "in" },
  y: { consume: "in" },
  narrow: { consume: "in", produce: "a.t", groups: "own*" },
  watcher: { read: "*" },
  root: { admin: "*" },
};
const envOf = (users: object) => ({
  RF_BEARER_TOKENS: "dev,old@write=in",
  RF_USERS: JSON.stringify(
    Object.fromEntries(
      Object.entries(users).map(([name, user]) => [name, { secret: secretOf(name), ...user }]),
    ),
  ),
});
const holders = (users: object) =>
  holdersOf(loadConfig({ argv: [], env: envOf(users), readFile: () => undefined }).value.config);

async function start(): Promise<Scene> {
  const scene = await startScene({ env: envOf(USERS) });
  await scene.http("dev", "POST", "/broker/topics", { name: "in" });
  return scene;
}
const clients = (scene: Scene, ...names: string[]) =>
  Promise.all(names.map((name) => scene.kafka(secretOf(name))));
const listed = async (client) =>
  (await client.ask(LIST_GROUPS, {})).groups.map(({ group }) => group).sort();
const positions = async (client, group: string) =>
  (await client.ask(OFFSET_FETCH, { group, topics: null }, 7)).topics.map(({ name }) => name);
const deleted = async (client, group: string) =>
  only((await client.ask(DELETE_GROUPS, { groups: [group] })).groups).error;
const take = async (client, id: string) =>
  (await client.ask(INIT_PRODUCER_ID, { id, timeoutMs: 1000, producerId: -1, epoch: -1 })).error;

describe("scopes", () => {
  test.each([
    ["other topics", joining("app", ["b.t"])],
    ["an empty subscription", joining("app", [])],
    ["no topics", joining("app", [], { protocolType: "connect" })],
  ])("a shared input does not join two teams' groups: %s", async (_, ofB) => {
    await using scene = await start();
    const [a, b, watcher] = await clients(scene, "a", "b", "watcher");
    const [first, second] = [await member(a, joining("app", ["in"])), await member(b, ofB)];

    expect([await first.beat(), await second.beat()]).toEqual([0, 0]);
    expect(await listed(watcher)).toEqual(["app@scope:a.*", "app@scope:b.*"]);
    const shown = await watcher.ask(DESCRIBE_GROUPS, { groups: ["app@scope:a.*"] });
    expect(only(only(shown.groups).members).memberId).toBe(first.self.memberId);
  });

  test.each([
    ["b\\..*", 1],
    ["i.", 2],
  ])("the pattern %s gives a group of %d", async (pattern, size) => {
    await using scene = await start();
    const [a, b] = await clients(scene, "a", "b");
    const request = { group: "app", rebalanceMs: 60_000, owned: [] };
    await a.ask(CONSUMER_GROUP_HEARTBEAT, { ...request, memberId: "a", names: ["in"] });

    const joined = await b.ask(CONSUMER_GROUP_HEARTBEAT, { ...request, memberId: "b", pattern });

    const group = scene.node.serving.broker.kafkaGroups.group("app@scope:a.*");
    expect([joined.error, group?.members().length]).toEqual([0, size]);
  });

  test("two users share a group that reads the same topic, and its offsets are safe from both", async () => {
    await using scene = await start();
    const [x, y] = await clients(scene, "x", "y");
    const { self, beat } = await member(x, joining("app", ["in"]));
    expect(await commit(y, { group: "app" }, "in")).toBe(CODE.unknownMemberId);

    const second = y.ask(JOIN_GROUP, joining("app", ["in"]), 3);
    await waitUntil("a rebalance begins", async () => (await beat()) === CODE.rebalanceInProgress);
    const { members } = await x.ask(JOIN_GROUP, joining("app", ["in"], self), 3);

    expect([members.length, (await second).generation]).toEqual([2, 2]);
  });

  test("a member keeps its group when its token becomes a user, and across a restart", async () => {
    await using scene = await start();
    const { self, beat } = await member(await scene.kafka("old"), joining("app", ["in"]));
    const [x] = await clients(scene, "x");
    const own = await member(x, joining("own", ["in"]));

    await scene.restart();

    const [again] = await clients(scene, "x");
    expect([await beat(again), await own.beat(again)]).toEqual([0, 0]);
    expect(await commit(again, self, "in")).toBe(0);
  });

  test("a full name has the offsets of the topics that its user consumes", async () => {
    await using scene = await start();
    const [x, a, root] = await clients(scene, "x", "a", "root");
    await commit(x, { group: "app" }, "in");
    await commit(root, { group: "app" }, "b.t");

    expect(await positions(root, "app@scope:~x")).toEqual(["in"]);
    expect(await deleted(a, "app")).toBe(CODE.groupAuthorizationFailed);
    expect(await deleted(root, "app@scope:~x")).toBe(0);
    expect(await positions(root, "app")).toEqual(["b.t"]);
  });

  test("neither a shared input nor reading everything fences another user's producer", async () => {
    await using scene = await start();
    const [a, b, x, narrow, root] = await clients(scene, "a", "b", "x", "narrow", "root");
    const producer = await transactor(() => a, "own");
    await producer.open("a.t");

    for (const other of [b, x, narrow]) expect(await take(other, "own")).toBe(0);
    expect(await take(narrow, "app")).toBe(CODE.transactionalIdAuthorizationFailed);
    expect(await producer.send(0, "kept", 0, "a.t")).toBe(0);
    expect(await take(root, "own")).toBe(0);
    expect(await producer.end(true)).toBe(CODE.producerFenced);
  });

  test.each([
    [{ produce: "a.t" }, { produce: "a.t", write: "cache" }],
    [{ write: ["a.t", "more"] }, { write: "a.t" }],
    [{ write: "*" }, { produce: "a.t" }],
  ])("a user keeps its transactional ids when %j becomes %j", async (before, after) => {
    await using scene = await start();
    const use = (p: object) => scene.node.serving.useTokens(holders({ ...USERS, p }));
    use(before);
    const [b, p] = await clients(scene, "b", "p");
    // Another team has the plain name of one id.
    if (before.write !== "*") await take(b, "second");
    const [first, second] = [await transactor(() => p, "id"), await transactor(() => p, "second")];
    for (const one of [first, second]) await one.open("a.t");
    await transactor(() => p, "idle");

    use(after);

    expect([await first.send(0, "kept", 0, "a.t"), await first.end(true)]).toEqual([0, 0]);
    expect([await take(p, "second"), await take(p, "idle")]).toEqual([0, 0]);
    expect(await second.end(true)).toBe(CODE.producerFenced);
  });

  test("a renamed user with only produce fences its predecessor, and goes on as it", async () => {
    await using scene = await start();
    const use = (more: object) => scene.node.serving.useTokens(holders({ ...USERS, ...more }));
    use({ blue: { produce: "a.t" }, green: { produce: "a.t" } });
    const [blue, green] = await clients(scene, "blue", "green");
    let client = blue;
    const old = await transactor(() => client, "id");
    expect([await old.open("a.t"), await old.send(0, "one", 0, "a.t")]).toEqual([0, 0]);

    client = green;
    expect(await old.send(1, "two", 0, "a.t")).toBe(0);
    const next = await transactor(() => blue, "id");
    expect([await next.open("a.t"), await next.send(0, "three", 0, "a.t")]).toEqual([0, 0]);
    expect(await old.end(true)).toBe(CODE.producerFenced);
  });

  test("a replaced producer cannot start anew beside a successor with more topics", async () => {
    await using scene = await start();
    const more = { blue: { write: "a.t" }, green: { write: ["a.t", "b.t"] } };
    scene.node.serving.useTokens(holders({ ...USERS, ...more }));
    const [blue, green] = await clients(scene, "blue", "green");
    const { sender } = await transactor(() => blue, "id");
    const next = await transactor(() => green, "id");
    expect([await next.open("b.t"), await next.send(0, "v", 0, "b.t")]).toEqual([0, 0]);

    const { error } = await blue.ask(INIT_PRODUCER_ID, { ...sender, timeoutMs: 1000 }, 4);

    expect([error, await next.end(true)]).toEqual([CODE.transactionalIdAuthorizationFailed, 0]);
  });

  test.each([
    [{ consume: "in", produce: "in" }, 2],
    [{ consume: "in", write: "b.*" }, 1],
    [{ consume: "a.t", produce: "a.t", write: "b.*" }, 1],
  ])("the user %j beside a token's workers gets generation %d", async (p, generation) => {
    await using scene = await start();
    scene.node.serving.useTokens(holders({ ...USERS, p }));
    const [old, [user]] = [await scene.kafka("old"), await clients(scene, "p")];
    const worker = joining("workers", [], { protocolType: "connect" });
    const { self, beat } = await member(old, worker);

    const second = user.ask(JOIN_GROUP, worker, 3);
    if (generation === 2) {
      await waitUntil("a rebalance", async () => (await beat()) === CODE.rebalanceInProgress);
      await old.ask(JOIN_GROUP, { ...worker, memberId: self.memberId }, 3);
    }

    expect((await second).generation).toBe(generation);
  });

  test.each([
    [{ write: ["a.*", "more"] }, { write: "a.*" }],
    [{ consume: "in" }, { consume: "in", write: "b.*" }],
  ])("a group without topics stays with its user when %j becomes %j", async (before, after) => {
    await using scene = await start();
    const use = (p: object) => scene.node.serving.useTokens(holders({ ...USERS, p }));
    use(before);
    const [p, other, x] = await clients(scene, "p", "p", "x");
    const worker = joining("workers", [], { protocolType: "connect" });
    const { self, beat } = await member(p, worker);

    use(after);

    const second = other.ask(JOIN_GROUP, worker, 3);
    await waitUntil("a rebalance begins", async () => (await beat()) === CODE.rebalanceInProgress);
    const { members } = await p.ask(JOIN_GROUP, { ...worker, memberId: self.memberId }, 3);
    expect([members.length, (await second).generation]).toEqual([2, 2]);
    expect((await x.ask(JOIN_GROUP, worker, 3)).generation).toBe(1);
  });

  test("a user that moves to other topics leaves its old team the name of its id", async () => {
    await using scene = await start();
    const use = (u: object) => scene.node.serving.useTokens(holders({ ...USERS, u }));
    use({ write: "a.*" });
    const [x, u, a] = await clients(scene, "x", "u", "a");
    await take(x, "app");
    const moved = await transactor(() => u, "app");
    use({ write: "b.*" });
    await moved.open("b.t");

    const own = await transactor(() => a, "app");

    expect([await own.open("a.t"), await own.end(true), await moved.end(true)]).toEqual([0, 0, 0]);
    expect(await take(a, "app")).toBe(0);
    expect(await own.open("a.t")).toBe(CODE.producerFenced);
  });

  test("a user who sees another team's id of the same name describes its own", async () => {
    await using scene = await start();
    const twin = { write: "a.*", consume: "b.t" };
    scene.node.serving.useTokens(holders({ ...USERS, twin }));
    const [b, a, other] = await clients(scene, "b", "a", "twin");
    await take(b, "app");
    const { sender } = await transactor(() => a, "app");

    for (const client of [a, other]) {
      const { transactions } = await client.ask(DESCRIBE_TRANSACTIONS, { ids: ["app"] });
      expect(only(transactions).producerId).toBe(sender.producerId);
    }
    const { transactions } = await a.ask(LIST_TRANSACTIONS, {});
    expect(transactions.map(({ id }) => id).sort()).toEqual(["app", "app@scope:a.*"]);
  });

  test("a monitor sees all transactions, and admin on their topics aborts them", async () => {
    await using scene = await start();
    const tiny = { write: "a.*", admin: "tiny" };
    scene.node.serving.useTokens(holders({ ...USERS, tiny, w: { write: "a.t" } }));
    const [narrow, w, watcher, a, b, other] = await clients(
      scene,
      ...["narrow", "w", "watcher", "a", "b", "tiny"],
    );
    const producers = [await transactor(() => narrow, "own"), await transactor(() => w, "w")];
    for (const one of producers) {
      await one.open("a.t");
      await one.send(0, "open", 0, "a.t");
    }
    const abort = async (client, { sender }) => {
      const markers = [{ ...sender, topics: [{ name: "a.t", partitions: [0] }] }];
      const reply = await client.ask(WRITE_TXN_MARKERS, { markers });
      return only(only(only(reply.markers).topics).partitions).error;
    };

    const { transactions } = await watcher.ask(LIST_TRANSACTIONS, {});
    const described = await watcher.ask(DESCRIBE_TRANSACTIONS, { ids: ["own", "w"] });

    expect(transactions.map(({ id }) => id).sort()).toEqual(["own", "w"]);
    expect(described.transactions.map(({ state }) => state)).toEqual(["Ongoing", "Ongoing"]);
    for (const one of producers) {
      const errors = [await abort(b, one), await abort(other, one), await abort(a, one)];
      expect(errors).toEqual([CODE.clusterAuthorizationFailed, CODE.clusterAuthorizationFailed, 0]);
    }
  });

  test("the routes of transactions take the same rights as Kafka's requests", async () => {
    await using scene = await start();
    const others = { team: { admin: "b.*" }, named: { admin: "a.*", groups: "other" } };
    scene.node.serving.useTokens(holders({ ...USERS, ...others }));
    const [narrow] = await clients(scene, "narrow");
    const producer = await transactor(() => narrow, "own");
    await producer.open("a.t");
    await producer.send(0, "open", 0, "a.t");
    const path = "/admin/kafka/transactions";
    const seen = async (name: string) =>
      (await scene.http(secretOf(name), "GET", path)).json.transactions.length;
    const abort = async (name: string) =>
      (await scene.http(secretOf(name), "POST", `${path}/abort`, { transactional_id: "own" }))
        .status;

    expect(await Promise.all(["watcher", "narrow", "team", "x"].map(seen))).toEqual([1, 1, 0, 0]);
    const refused = await Promise.all(["watcher", "narrow", "team", "named"].map(abort));
    expect(refused).toEqual([403, 403, 403, 403]);
    expect([await abort("a"), await seen("watcher")]).toEqual([200, 0]);
  });

  test("a waiting fetch gets no record that is written after it has lost its right", async () => {
    await using scene = await start();
    const { serving } = scene.node;
    const topics = [{ name: "in", partitions: [{ index: 0, offset: 0, maxBytes: 999 }] }];
    const request = { waitMs: 30_000, minBytes: 1, maxBytes: 999, topics };
    const replies = (await clients(scene, "x", "y")).map((one) => one.ask(FETCH, request, 11));
    await waitUntil("both wait", () => serving.longPolls.polls === 2);

    serving.useTokens(holders({ ...USERS, x: { consume: "other" } }));
    await scene.http("dev", "POST", "/broker/topics/in/produce?partition=0", "late");

    const parts = (await Promise.all(replies)).map((one) => only(only(one.topics).partitions));
    expect(parts.map(({ error, records }) => [error, Boolean(records?.length)])).toEqual([
      [CODE.topicAuthorizationFailed, false],
      [0, true],
    ]);
  });

  test("only write joins the group whose offsets are those of a redrive", async () => {
    await using scene = await start();
    const [a] = await clients(scene, "a");
    const beat = { group: "redrive", memberId: "m", rebalanceMs: 9000, owned: [], names: ["in"] };

    const errors = [
      (await a.ask(JOIN_GROUP, joining("redrive", ["in"]), 3)).error,
      (await a.ask(CONSUMER_GROUP_HEARTBEAT, beat)).error,
    ];

    expect(errors).toEqual([CODE.groupAuthorizationFailed, CODE.topicAuthorizationFailed]);
  });

  test("the idempotency keys of transactions belong to the user's name", async () => {
    await using scene = await start();
    const body = { idempotency_key: "k", produce: [{ topic: "a.t", value: 1 }] };
    const isRepeat = async (token: string) =>
      (await scene.http(token, "POST", "/broker/txn", body)).json.duplicate === true;
    const first = [await isRepeat(secretOf("a")), await isRepeat(secretOf("narrow"))];

    scene.node.serving.useTokens(holders({ a: { secret: "rotated", write: ["a.t", "c"] } }));

    expect([...first, await isRepeat("rotated")]).toEqual([false, false, true]);
  });
});

describe("short-lived tokens", () => {
  const expiresMs = Date.now() + 3_600_000;
  const forged = (user: string, secret: string, access: string, topics: string) =>
    signToken({ access, topics, expiresMs, user }, secret);

  test("never permit more than their maker may do when they are used", () => {
    const authority = new Authority(holders(USERS));
    const maker = authority.ofSecret(secretOf("narrow"))!;
    const token = authority.sign(maker, { access: "consume", topics: "*", expiresMs }).value;
    const grant = authority.ofSecret(token)!;

    expect([grant.may("consume", "in"), grant.may("produce", "a.t")]).toEqual([true, false]);
    expect([grant.mayChange("own-1"), grant.mayChange("app")]).toEqual([true, false]);
    expect(authority.sign(grant, { access: "read", topics: "*", expiresMs }).ok).toBe(false);
    expect(authority.sign(maker, { access: "write", topics: "in", expiresMs }).ok).toBe(false);
    for (const [access, topics] of [
      ["write", "*"],
      ["consume", "i*"],
      ["full", "in"],
      ["read", "in+b.t"],
    ])
      expect(authority.ofSecret(forged("narrow", secretOf("narrow"), access, topics))).toBe(
        undefined,
      );
    expect(authority.ofSecret(forged("root", secretOf("narrow"), "read", "*"))).toBeUndefined();
    expect(new Authority(holders({ narrow: { read: "in" } })).ofSecret(token)).toBeUndefined();
  });

  test.each(["produce", "write"])("with %s are refused the id of their maker", async (access) => {
    await using scene = await start();
    const [a] = await clients(scene, "a");
    const wanted = { access, topics: "a.*", user: "a", expiresMs: Date.now() + 600_000 };
    const visitor = await scene.kafka(signToken(wanted, secretOf("a")));
    const producer = await transactor(() => a, "id");
    expect([await take(visitor, "own"), await take(a, "own"), await take(visitor, "own")]).toEqual([
      0,
      0,
      CODE.transactionalIdAuthorizationFailed,
    ]);

    expect(await take(visitor, "id")).toBe(CODE.transactionalIdAuthorizationFailed);
    expect([await producer.open("a.t"), await producer.send(0, "v", 0, "a.t")]).toEqual([0, 0]);
    expect(await producer.end(true)).toBe(0);
  });

  test("end a long poll when they expire", async () => {
    await using scene = await start();
    await scene.http("dev", "PUT", "/broker/groups/in/q", { mode: "queue" });
    const made = await scene.http("dev", "POST", "/auth/token", { access: "consume", ttl_s: 2 });
    const wait = { topic: "in", group: "q", wait_ms: 30_000 };

    const replies = await Promise.all([
      scene.http(made.json.token, "GET", "/broker/consume/in/g?wait_ms=30000"),
      scene.http(made.json.token, "POST", "/broker/lease", wait),
    ]);

    expect(replies.map(({ json }) => json.messages ?? json.error)).toEqual([[], []]);
    expect(Date.now() - made.json.expires_ms).toBeLessThan(20_000);
  });

  test("of different users have different idempotency keys", () => {
    const authority = new Authority(holders({ web: { write: "*" }, webshop: { write: "*" } }));
    const keyOf = (user: string, topics: string) =>
      authority.ofSecret(forged(user, secretOf(user), "produce", topics))!.ownKey("k");

    expect(keyOf("web", "shop*")).not.toBe(keyOf("webshop", "*"));
  });

  test("need a long secret, and end with it", () => {
    const user = { secret: ["short", secretOf("u")], write: "*" };
    const authority = new Authority(holders({ u: user }));
    const wanted = { access: "read", topics: "*", expiresMs } as const;
    const token = authority.sign(authority.ofSecret(secretOf("u"))!, wanted).value;

    expect(authority.sign(authority.ofSecret("short")!, wanted).error.message).toContain("16");
    expect(authority.sign(authority.ofUser("u")!, wanted).ok).toBe(false);
    expect(authority.ofSecret(forged("u", "short", "read", "*"))).toBeUndefined();
    expect(authority.ofSecret(token)?.mayAll("read")).toBe(false);
    expect(new Authority(holders({ u: { ...user, secret: "short" } })).ofSecret(token)).toBe(
      undefined,
    );
  });

  test.each(["dev", secretOf("a"), secretOf("narrow")])(
    "for producing do not fence their maker, and count for its share: %s",
    async (maker) => {
      await using scene = await start();
      const made = await scene.http(maker, "POST", "/auth/token", { access: "produce" });
      const [own, guest] = [await scene.kafka(maker), await scene.kafka(made.json.token)];
      const producer = await transactor(() => own, "own");
      await producer.open("a.t");

      await take(guest, "own");

      expect(await producer.end(true)).toBe(0);
      const { authority, shares } = scene.node.serving;
      expect(shares.ownerOf(authority.ofSecret(made.json.token)!.scope)).toBe(
        authority.ofSecret(maker)!.scope,
      );
    },
  );
});

test("the secrets of a user share its rate, also after a reload", () => {
  const user = { secret: ["one", "two"], read: "*", rate: "0:0:2" };
  const former = new Authority(holders({ u: user }));
  const next = new Authority(holders({ u: { ...user, secret: "three", write: "a" } }), former);

  const waits = [former.ofSecret("one"), former.ofSecret("two"), next.ofSecret("three")].map(
    (grant) => grant!.limiter!.take(0) > 0,
  );

  expect(waits).toEqual([false, false, true]);
});

test("a worker that may not set its queue up uses the one that exists", async () => {
  await using scene = await start();
  const warnings: string[] = [];
  const nodes = [scene.node.url];
  const ayder = new Ayder({ nodes, token: secretOf("x"), onWarning: (it) => warnings.push(it) });
  const queue = { maxAttempts: 1, deadLetter: "dead" };
  await expect(ayder.work("in", "q", () => undefined, { queue }).done).rejects.toThrow(
    "User x lacks the right admin",
  );
  const terms = { mode: "queue", max_attempts: 2, backoff_ms: [0], dead_letter: "dead" };
  expect((await scene.http("dev", "PUT", "/broker/groups/in/q", terms)).status).toBe(200);
  await scene.http("dev", "POST", "/broker/topics/in/produce", "job");

  const failing = () => Promise.reject(new Error("fails"));
  await ayder.work("in", "q", failing, { queue, untilEmpty: true, onError: () => undefined }).done;

  expect((await scene.http("dev", "GET", "/broker/groups/in/q")).json.dead).toBe(1);
  expect(warnings).toEqual([expect.stringContaining("which keeps max_attempts 2")]);
});

test("a consumer with only consume begins at the end", async () => {
  await using scene = await start();
  await scene.http("dev", "POST", "/broker/topics/in/produce?partition=0", "old");
  const ayder = new Ayder({ nodes: [scene.node.url], token: secretOf("x") });
  const seen: string[] = [];

  const consumer = ayder.consume("in", "g", ([it]) => void seen.push(it.text()), {
    from: "latest",
  });
  await waitUntil(
    "the group has begun",
    async () => (await scene.http("dev", "GET", "/broker/groups/in/g")).status === 200,
  );
  await scene.http("dev", "POST", "/broker/topics/in/produce?partition=0", "new");
  await waitUntil("a record arrives", () => seen.length > 0);
  await consumer.stop();

  expect(seen).toEqual(["new"]);
});

describe("the log", () => {
  function newLog() {
    const lines: Record<string, unknown>[] = [];
    const write = (line: string) => lines.push(JSON.parse(line));
    return { lines, logger: createLogger({ level: "info", component: "x", now: () => 0, write }) };
  }

  test("has each change by an administrator and each failed login, and no secret", async () => {
    const { lines, logger } = newLog();
    const node = await startHttpNode({ ...envOf(USERS), RF_HTTP_THREADS: "0" }, logger);
    const send = (token: string, method: string, path: string, body?: object) =>
      fetch(node.url + path, {
        method,
        headers: { authorization: `Bearer ${token}` },
        body: JSON.stringify(body),
      });
    await send(secretOf("a"), "POST", "/broker/topics", { name: "a.t" });
    await send(secretOf("a"), "POST", "/broker/topics", { name: "b.t" });
    await send(secretOf("a"), "POST", "/broker/topics/a.t/produce", {});
    await send(secretOf("nobody"), "POST", "/broker/topics/a.t/produce", {});
    await send("dev", "DELETE", "/broker/topics/a.t");
    await (await send(secretOf("root"), "GET", "/admin/backup")).bytes();
    // A follower passes on a DeleteTopics of version 0 for `a.t`, which is created first.
    await send(secretOf("root"), "POST", "/broker/topics/a.t/produce", {});
    const { rights } = node.serving.authority.ofUser("a")!;
    const body = Buffer.from("000000010003612e7400001000", "hex").toString("base64");
    await serveRelayed(node.serving, { key: 20, version: 0, body, rights });
    await node.stop();

    expect(lines.filter(({ component }) => component === "access")).toMatchObject([
      { event: "admin_change", user: "a", action: "createTopic", request: '{"name":"a.t"}' },
      { event: "login_failed", protocol: "http", address: "127.0.0.1" },
      { event: "admin_change", scope: "*", action: "deleteTopic", topic: "a.t" },
      { event: "admin_change", user: "root", action: "backup" },
      { event: "admin_change", user: "a", action: "DeleteTopics", topic: "a.t" },
    ]);
    expect(JSON.stringify(lines)).not.toContain("long-secret");
  });

  test("counts the lines that it omits, and one user's flood hides nothing of another", () => {
    const { lines, logger } = newLog();
    const due: (() => void)[] = [];
    const audit = new Audit(logger, { after: (_, ring) => void due.push(ring) });
    const authority = new Authority(holders(USERS));

    for (let i = 0; i < 5000; i++) audit.changed(authority.ofUser("a")!, "flood", {});
    audit.changed(authority.ofUser("b")!, "other", {});
    for (const ring of due) ring();

    expect(lines.length).toBeLessThan(1500);
    expect(lines.slice(-2)).toMatchObject([
      { user: "b" },
      { event: "lines_omitted", user: "a", lines: 5002 - lines.length },
    ]);
  });
});
