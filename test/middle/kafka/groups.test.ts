// Kafka's group requests on a running node, and how its groups meet those of HTTP.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join as joinPath } from "node:path";
import { DELETE_RECORDS } from "../../../src/server/kafka/admin/records.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../../src/server/kafka/groups/directory.ts";
import {
  FIND_COORDINATOR,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from "../../../src/server/kafka/groups/membership.ts";
import {
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from "../../../src/server/kafka/groups/offsets.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { assignmentOf, subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { run } from "../../support/process/backup.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

/** The fields of HTTP replies that these tests read. */
interface Body {
  readonly error?: string;
  readonly messages?: readonly { readonly offset: number }[];
  readonly [name: string]: unknown;
}

/** Starts a node with the topics `t` and `u` of two partitions, and connects to it. */
async function start(dataDir = testDirectory(), env: Record<string, string> = {}) {
  const node = await startNode({ dataDir, env: { ...KAFKA_ENV, ...env } });
  const port = await kafkaPort(node);
  for (const topic of ["t", "u"]) await createTopic(node.url, topic, 2);
  const client = await KafkaClient.connect(port);
  const http = async (path: string, method = "GET", body?: object): Promise<Body> =>
    (await (
      await call(node.url, path, { method, body: body ? JSON.stringify(body) : null })
    ).json()) as Body;
  return { ...node, port, client, http };
}

const joining = (group: string, topics: readonly string[], memberId = "") => ({
  group,
  memberId,
  sessionMs: 120_000,
  // A group's first rebalance waits no longer than this.
  rebalanceMs: 1,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: subscriptionOf(topics) }],
});

/** Makes the client the only member of a group, with both partitions of `t`. */
async function join(client: KafkaClient, group: string) {
  const { error, generation, memberId } = await client.ask(JOIN_GROUP, joining(group, ["t"]), 3);
  expect(error).toBe(CODE.none);
  const member = { group, generation, memberId };
  const assignments = [{ memberId, assignment: assignmentOf({ t: [1, 0] }) }];
  expect((await client.ask(SYNC_GROUP, { ...member, assignments })).error).toBe(CODE.none);
  return member;
}

type Committer = {
  readonly group: string;
  readonly generation?: number;
  readonly memberId?: string;
};

async function commit(
  client: KafkaClient,
  who: Committer,
  nextOffset: number,
  { name = "t", metadata = Buffer.alloc(0), leaderEpoch = -1 } = {},
): Promise<number> {
  const partitions = [{ partition: 0, nextOffset, metadata, leaderEpoch }];
  const { topics } = await client.ask(OFFSET_COMMIT, { ...who, topics: [{ name, partitions }] });
  return only(only(topics).partitions).error;
}

async function fetchPosition(client: KafkaClient, group: string, name = "t") {
  const { groups } = await client.ask(OFFSET_FETCH, {
    groups: [{ group, topics: [{ name, partitions: [0] }] }],
  });
  return only(only(only(groups).topics).partitions);
}

const listed = async (client: KafkaClient, states: readonly string[] = []): Promise<string[]> =>
  (await client.ask(LIST_GROUPS, { states })).groups.map(({ group }) => group).sort();

const records = (count: number) => Array.from({ length: count }, (_, i) => ({ value: `${i}` }));

test("a group moves from Kafka to HTTP and back, and continues at the right record", async () => {
  await using node = await start();
  const { client, http } = node;
  await client.produce("t", 0, records(10));
  const member = await join(client, "g");
  expect(await commit(client, member, 4, { metadata: Buffer.from("note") })).toBe(CODE.none);
  expect(await http("/broker/groups/t/g/members")).toMatchObject({
    generation: 1,
    members: [
      {
        member: member.memberId,
        partitions: [0, 1],
        kafka: { client_id: "test", host: "127.0.0.1", instance_id: null },
      },
    ],
  });
  const counts = [
    "ayder_kafka_groups",
    "ayder_kafka_group_members",
    "ayder_kafka_rebalances_total",
  ];
  expect(await metrics(node.url, counts)).toEqual([1, 1, 1]);
  const place = { topic: "t", group: "g", partition: 0, offset: 7 };
  const refused = await Promise.all([
    http("/broker/consume/t/g?member=w"),
    http("/broker/commit", "POST", place),
    http("/broker/txn", "POST", { commit: [place] }),
    http("/broker/groups/t/g/reset", "POST", { to: "earliest" }),
    http("/broker/groups/t/g", "DELETE"),
  ]);
  expect(refused.map(({ error }) => error)).toEqual(Array(5).fill("wrong_group_mode"));
  expect((await client.ask(LEAVE_GROUP, member, 0)).error).toBe(CODE.none);

  const page = await http("/broker/consume/t/g?member=w&limit=3&session_ms=120000");
  expect(page.messages?.[0]?.offset).toBe(4);
  const committed = await http("/broker/commit", "POST", {
    ...place,
    offset: 6,
    member: "w",
    generation: page["generation"],
  });
  expect(committed.error).toBeUndefined();
  expect((await client.ask(JOIN_GROUP, joining("g", ["t"]))).error).toBe(
    CODE.inconsistentGroupProtocol,
  );
  expect(await commit(client, { group: "g" }, 0)).toBe(CODE.inconsistentGroupProtocol);
  await http("/broker/groups/t/g/members/w", "DELETE");

  await join(client, "g");
  const { nextOffset, metadata } = await fetchPosition(client, "g");
  expect([nextOffset, metadata?.length]).toEqual([7, 0]);
  expect((await client.fetch("t", 0, nextOffset)).records[0]?.value?.toString()).toBe("7");
});

test("two members rebalance, in the oldest and the newest versions", async () => {
  await using node = await start();
  const { client } = node;
  await waitUntil(
    "the node is listed",
    async () => (await client.ask(FIND_COORDINATOR, { key: "g" }, 0)).port === node.port,
  );
  const transaction = await client.ask(FIND_COORDINATOR, { keyType: 1, keys: ["x"] });
  expect(only(transaction.coordinators)).toMatchObject({ error: CODE.none, port: node.port });

  using other = await KafkaClient.connect(node.port);
  const first = await join(client, "g");
  const promised = await other.ask(JOIN_GROUP, joining("g", ["t"]));
  expect(promised.error).toBe(CODE.memberIdRequired);
  const second = other.ask(JOIN_GROUP, {
    ...joining("g", ["t"], promised.memberId),
    rebalanceMs: 120_000,
  });
  await waitUntil(
    "a rebalance begins",
    async () => (await client.ask(HEARTBEAT, first, 0)).error === CODE.rebalanceInProgress,
  );
  expect(await listed(client, ["preparingrebalance"])).toEqual(["g"]);
  const leading = await client.ask(JOIN_GROUP, joining("g", ["t"], first.memberId), 0);
  expect(leading).toMatchObject({ generation: 2, leaderId: first.memberId, protocol: "range" });
  expect(await second).toMatchObject({ generation: 2, leaderId: first.memberId, members: [] });

  const shared = other.ask(SYNC_GROUP, { group: "g", generation: 2, memberId: promised.memberId });
  const assignments = [first, promised].map(({ memberId }, i) => ({
    memberId,
    assignment: assignmentOf({ t: [i] }),
  }));
  await client.ask(SYNC_GROUP, { ...first, generation: 2, assignments }, 0);
  expect((await shared).assignment.toHex()).toBe(assignmentOf({ t: [1] }).toHex());
  expect(await commit(client, first, 1)).toBe(CODE.illegalGeneration);
  const { groups } = await client.ask(DESCRIBE_GROUPS, { groups: ["g", "unknown"] });
  expect(groups).toMatchObject([
    {
      state: "Stable",
      protocol: "range",
      members: [{ clientHost: "/127.0.0.1" }, { clientId: "test" }],
    },
    { error: CODE.none, state: "Dead" },
  ]);
});

test("positions are deleted only where no member reads, and a work queue has none", async () => {
  await using node = await start();
  const { client, http } = node;
  const member = await join(client, "g");
  for (const name of ["t", "u"]) await commit(client, member, 1, { name });
  const topics = ["t", "u", "unknown"].map((name) => ({ name, partitions: [{ partition: 0 }] }));
  const deleted = await client.ask(OFFSET_DELETE, { group: "g", topics });
  expect(deleted.topics.map(({ partitions }) => only(partitions).error)).toEqual([
    CODE.groupSubscribedToTopic,
    CODE.none,
    CODE.unknownTopicOrPartition,
  ]);
  expect((await fetchPosition(client, "g", "u")).nextOffset).toBe(-1);
  const remove = async () =>
    only((await client.ask(DELETE_GROUPS, { groups: ["g"] })).groups).error;
  expect(await remove()).toBe(CODE.nonEmptyGroup);
  expect((await http("/broker/groups/t/h", "PUT", { mode: "queue" })).error).toBeUndefined();
  await client.ask(LEAVE_GROUP, { group: "g", members: [member] });
  expect([await remove(), await remove()]).toEqual([CODE.none, CODE.groupIdNotFound]);
  expect((await http("/broker/groups/t/g")).error).toBe("not_found");

  expect((await client.ask(JOIN_GROUP, joining("h", ["t"]))).error).toBe(
    CODE.inconsistentGroupProtocol,
  );
  expect(await commit(client, { group: "h" }, 1)).toBe(CODE.inconsistentGroupProtocol);
  await join(client, "i");
  expect((await http("/broker/groups/t/i", "PUT", { mode: "queue" })).error).toBe(
    "wrong_group_mode",
  );
});

test("a group may have any characters in its name, and HTTP reaches it", async () => {
  await using node = await start();
  const { client, http } = node;
  await client.produce("t", 0, records(3));
  const names = [
    "a/b c?%#",
    "line\nbreak",
    "nul\0",
    "nul",
    "\u200b",
    "😀".repeat(255),
    "x".repeat(1020),
  ];
  for (const group of names) {
    expect(await commit(client, { group }, 1)).toBe(CODE.none);
    const encoded = encodeURIComponent(group);
    expect((await http(`/broker/consume/t/${encoded}/0`)).messages?.[0]?.offset).toBe(1);
    await http("/broker/commit", "POST", { topic: "t", group, partition: 0, offset: 1 });
    expect((await fetchPosition(client, group)).nextOffset).toBe(2);
    expect(await http(`/broker/groups/t/${encoded}`)).toMatchObject({ group, lag: 1 });
    expect((await http(`/broker/groups/t?after=${encoded}`)).error).toBeUndefined();
  }
  expect(await listed(client)).toEqual(names.toSorted());
  expect(await metrics(node.url, ["ayder_group_lag_records"])).toEqual([names.length]);
  for (const group of names) await http(`/broker/groups/t/${encodeURIComponent(group)}`, "DELETE");
  expect(await listed(client)).toEqual([]);
  expect(await commit(client, { group: "x".repeat(1021) }, 1)).toBe(CODE.invalidGroupId);
});

test("a group with an empty name keeps offsets, is listed page by page, and can be deleted", async () => {
  await using node = await start();
  const { client, http } = node;
  for (const group of ["", "g"]) expect(await commit(client, { group }, 1)).toBe(CODE.none);
  expect((await fetchPosition(client, "")).nextOffset).toBe(1);
  expect(await listed(client)).toEqual(["", "g"]);
  for (const path of ["/broker/groups/t?limit=1", "/broker/groups?limit=1"]) {
    const seen: string[] = [];
    for (let after: unknown = ""; after !== null && seen.length < 3; ) {
      const page = await http(`${path}&after=${encodeURIComponent(String(after))}`);
      seen.push(...(page["groups"] as { group: string }[]).map(({ group }) => group));
      after = page["next_after"];
    }
    expect(seen).toEqual(["", "g"]);
  }
  await client.ask(DELETE_GROUPS, { groups: [""] });
  expect(await listed(client)).toEqual(["g"]);
});

test("a member's commit for an unknown group gets an error that its version knows", async () => {
  await using node = await start();
  const topics = [{ name: "t", partitions: [{ partition: 0, nextOffset: 1 }] }];
  const request = { group: "g", generation: 1, memberId: "m", topics };
  const errorIn = async (version: number) =>
    only(only((await node.client.ask(OFFSET_COMMIT, request, version)).topics).partitions).error;
  expect([await errorIn(8), await errorIn(9)]).toEqual([
    CODE.unknownMemberId,
    CODE.groupIdNotFound,
  ]);
});

test("positions survive kill -9 and a backup exactly as they were sent", async () => {
  const directory = testDirectory();
  const [dataDir, restoredDir, backup] = ["data", "restored", "backup"].map((name) =>
    joinPath(directory, name),
  ) as [string, string, string];
  const note = {
    metadata: Buffer.from(Array.from({ length: 4096 }, (_, i) => i % 256)),
    leaderEpoch: 7,
  };
  const expectKept = async ({ client, http }: Awaited<ReturnType<typeof start>>): Promise<void> => {
    const { metadata, ...position } = await fetchPosition(client, "g");
    expect(position).toMatchObject({ nextOffset: 2 ** 40, leaderEpoch: 7 });
    expect(metadata?.toHex()).toBe(note.metadata.toHex());
    const all = await client.ask(OFFSET_FETCH, { group: "g", topics: null }, 2);
    expect(all.topics.map(({ name, partitions }) => [name, only(partitions).nextOffset])).toEqual([
      ["t", 2 ** 40],
      ["u", 0],
    ]);
    expect(await http("/broker/groups/t/g")).toMatchObject({
      lag: 0,
      partitions: [{ committed_offset: 2 }, { committed_offset: null }],
    });
  };
  await using first = await start(dataDir);
  await first.client.produce("t", 0, records(3));
  await commit(first.client, { group: "g" }, 2 ** 40, note);
  for (const nextOffset of [5, 0])
    await commit(first.client, { group: "g" }, nextOffset, { name: "u" });
  await commit(first.client, { group: "a\tb" }, 1);
  await first.kill("SIGKILL");

  await using second = await start(dataDir);
  await expectKept(second);
  expect((await run("backup", second.url, backup)).code).toBe(0);
  expect((await run("restore", backup, restoredDir)).code).toBe(0);
  await using third = await start(restoredDir);
  await expectKept(third);

  const copy = await runCommand(["restore", backup, third.url, "--topic", "t", "--as", "copy"]);
  expect(copy).toMatchObject({
    code: 0,
    err: expect.stringContaining('Left out the group "a\\tb"'),
  });
  expect((await fetchPosition(third.client, "g", "copy")).nextOffset).toBe(3);
});

test("a narrow token uses only the groups and positions of its topics", async () => {
  await using node = await start(undefined, {
    RF_BEARER_TOKENS: "dev,narrow-token@write=u,reader-token@read",
  });
  const { client } = node;
  using narrow = await KafkaClient.connect(node.port, { token: "narrow-token" });
  using reader = await KafkaClient.connect(node.port, { token: "reader-token" });
  await commit(client, await join(client, "theirs"), 1);
  await commit(client, { group: "shared" }, 1);
  const denied = CODE.groupAuthorizationFailed;
  const joinError = async (who: KafkaClient, group: string, topic: string) =>
    (await who.ask(JOIN_GROUP, joining(group, [topic]), 3)).error;
  expect(await joinError(narrow, "mine", "t")).toBe(denied);
  expect(await joinError(reader, "mine", "u")).toBe(denied);
  expect(await joinError(narrow, "mine", "u")).toBe(CODE.none);
  expect(await listed(narrow)).toEqual(["mine"]);
  expect(await listed(reader)).toEqual(["mine", "shared", "theirs"]);
  expect(only((await narrow.ask(DESCRIBE_GROUPS, { groups: ["theirs"] })).groups)).toMatchObject({
    state: "Dead",
    members: [],
  });
  const left = await narrow.ask(LEAVE_GROUP, { group: "theirs", members: [{ instanceId: "i" }] });
  expect(only(left.members).error).toBe(CODE.unknownMemberId);

  expect(await commit(narrow, { group: "shared" }, 2)).toBe(CODE.topicAuthorizationFailed);
  expect(await commit(narrow, { group: "shared" }, 2, { name: "u" })).toBe(CODE.none);
  expect(await commit(reader, { group: "shared" }, 2)).toBe(denied);
  expect(await fetchPosition(narrow, "shared")).toMatchObject({
    error: CODE.topicAuthorizationFailed,
    nextOffset: -1,
  });
  expect((await fetchPosition(reader, "shared")).nextOffset).toBe(1);
  const all = await narrow.ask(OFFSET_FETCH, { group: "shared", topics: null }, 7);
  expect(all.topics.map(({ name }) => name)).toEqual(["u"]);
  expect(only((await narrow.ask(DELETE_GROUPS, { groups: ["shared"] })).groups).error).toBe(denied);
});

test("a commit of -2 stores the start offset, also in a transaction", async () => {
  await using node = await start(testDirectory());
  const { client } = node;
  const producer = await transactor(() => client, "t");
  const plain = (offset: number) => commit(client, { group: "t" }, offset);
  const transacted = async (offset: number) => (await producer.move(offset)) || producer.end(true);
  await client.produce("t", 0, Array(9).fill({ value: "v" }));

  for (const first of [0, 3]) {
    const topics = [{ name: "t", partitions: [{ index: 0, offset: first }] }];
    await client.ask(DELETE_RECORDS, { topics, timeoutMs: 60_000 });
    for (const move of [plain, transacted])
      for (const offset of [-1, -2, -3]) {
        expect([await plain(7), await move(offset)]).toEqual([CODE.none, CODE.none]);
        expect(await fetchPosition(client, "t")).toMatchObject({
          nextOffset: offset === -2 ? first : -1,
        });
      }
  }
});

test("with RF_GROUP_INITIAL_DELAY_MS=0, a new group waits for no second member", async () => {
  await using node = await start(testDirectory(), { RF_GROUP_INITIAL_DELAY_MS: "0" });
  using second = await KafkaClient.connect(node.port);
  const request = { ...joining("g", ["t"]), rebalanceMs: 120_000 };

  const first = await Promise.any(
    [node.client, second].map((one) => one.ask(JOIN_GROUP, request, 3)),
  );

  expect([first.generation, first.members.length]).toEqual([1, 1]);
});
