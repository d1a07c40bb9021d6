// Team A of a seed with two teams. It takes the names that the drawn requests of team B use, and lets B know all its ids.
// Its sessions, leases and transaction outlast the seed, so whatever changes in them is B's doing.

import { deepStrictEqual } from "node:assert";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { DESCRIBE_TRANSACTIONS } from "../../../src/server/kafka/admin/transactions.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../src/server/kafka/groups/consumers.ts";
import { DESCRIBE_GROUPS, LIST_GROUPS } from "../../../src/server/kafka/groups/directory.ts";
import { OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { commit, joining, member } from "../../suites/shares/scene.ts";
import { KafkaClient } from "../../support/kafka.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import type { Clients } from "./clients.ts";
import type { Listeners } from "./node.ts";
import { SHARED_TOPIC, type Teams, TEAM_TOPIC as TOPIC } from "./team-rights.ts";
import { gather, type Values } from "./values.ts";

const LONG_MS = 900_000;

const cannot =
  (what: string) =>
  (cause: unknown): never => {
    throw new Error(`Team A cannot ${what}`, { cause });
  };

/** A client on a simulated connection. */
export function connect(node: Listeners, token = "A"): KafkaClient {
  const socket = Object.assign(new EventEmitter(), {
    setNoDelay: () => socket,
    write: (bytes: Uint8Array) => connection.receive(Buffer.from(bytes)),
    destroy: () => connection.ended(),
  });
  const connection = node.connect({
    receive: (frames) => socket.emit("data", frames),
    closed: () => socket.emit("close"),
  });
  connection.session.logIn(Buffer.from(`\0\0${token}`));
  return new KafkaClient(socket as unknown as Socket);
}

/**
 * Gives team A records, groups, a lease and an open transaction. Returns a function that throws if any of it has changed, or if
 * the team cannot go on. @param leader Returns the listeners of the leader.
 */
export async function settleTeam(
  teams: Teams,
  values: Values,
  clients: Clients,
  leader: () => Listeners,
) {
  const http = async (method: string, path: string, more: object = {}) => {
    const json = await clients.call(leader(), { method, path, token: "A", ...more });
    if (json === undefined || "error" in (json as object))
      throw new Error(`Team A's ${method} ${path} gets ${JSON.stringify(json)}`);
    // biome-ignore lint/suspicious/noExplicitAny: the JSON of a reply
    return json as any;
  };
  const isFine = (what: string, ...errors: number[]): void =>
    deepStrictEqual(
      errors,
      errors.map(() => 0),
      `Team A's ${what} gets the errors ${errors}`,
    );
  const [group, webGroup] = values.pick([
    ["g", "q"],
    ["g", "q"],
    ["q", "g"],
  ]) as [string, string];
  const id = values.pick(["k", "x"]);
  const web = { topic: `${TOPIC}.web`, group: webGroup };
  const jobs = { topic: `${TOPIC}.jobs`, group: "q" };

  for (const name of [TOPIC, web.topic, jobs.topic]) {
    await http("POST", "/broker/topics", { body: { name, partitions: 2 } });
    await http("POST", "/broker/txn", {
      body: { produce: [{ topic: name, partition: 0, value: 1 }] },
    });
  }
  await http("PUT", "/broker/groups/:topic/:group", {
    params: jobs,
    body: { mode: "queue", from: "earliest" },
  });
  const leased = await http("POST", "/broker/lease", { body: { ...jobs, lease_ms: LONG_MS } });
  const consume = () =>
    http("GET", "/broker/consume/:topic/:group", {
      params: web,
      query: { member: "m1", session_ms: LONG_MS },
    });
  const { generation } = await consume();

  let kafka = connect(leader());
  const seat = await join(values, () => kafka, group).catch(cannot("join its group"));
  const sender = seat.self;
  isFine("commit", await commit(kafka, sender, TOPIC, { metadata: Buffer.from("note") }, 9));
  const producer = await transactor(() => kafka, id, {
    timeoutMs: LONG_MS,
    isVersionTwo: true,
  }).catch(cannot("get its transactional id"));
  isFine("transaction", await producer.open(TOPIC), await producer.send(0, "open", 0, TOPIC));
  isFine("pending position", await producer.move(1, undefined, TOPIC));

  // Only `groups` keeps team B from a group that reads nothing but the shared topic.
  const sharing = [webGroup, "s"].find((name) => teams.groups?.includes(name) === false);
  const sharer =
    sharing === undefined
      ? undefined
      : await member(kafka, joining(sharing, [SHARED_TOPIC])).catch(cannot("share a topic"));
  if (sharer) isFine("shared commit", await commit(kafka, sharer.self, SHARED_TOPIC));
  const groups = sharing === undefined ? [group] : [group, sharing];
  // Users also see each other's groups and positions in the shared topic.
  const isOwn = (name: string): boolean => teams.rights === undefined || groups.includes(name);
  const positionsOf = async (name: string) =>
    (await kafka.ask(OFFSET_FETCH, { groups: [{ group: name, topics: null }] }, 8)).groups.map(
      ({ error, topics }) => [
        error,
        topics.filter((topic) => topic.name !== SHARED_TOPIC || name === sharing),
      ],
    );

  const view = async () => ({
    groups: (await kafka.ask(LIST_GROUPS, {})).groups
      .filter((one) => isOwn(one.group))
      .toSorted((x, y) => x.group.localeCompare(y.group)),
    group: (await kafka.ask(DESCRIBE_GROUPS, { groups })).groups,
    positions: await Promise.all(groups.map(positionsOf)),
    transaction: (await kafka.ask(DESCRIBE_TRANSACTIONS, { ids: [id] })).transactions,
    records: await Promise.all(
      [TOPIC, web.topic, jobs.topic].map((name) => kafka.fetch(name, 0, 0)),
    ),
  });
  const before = await view();
  for (let i = 0; i < 6; i++)
    for (const known of [sender, producer.sender]) values.remember(gather(new Map(), known));
  if (teams.rights !== undefined)
    for (let i = 0; i < 6; i++)
      values.remember(gather(new Map(), { group, ...sharer?.self, topic: SHARED_TOPIC }));

  return async (): Promise<void> => {
    kafka = connect(leader());
    const after = await view();
    for (const part of Object.keys(before) as (keyof typeof before)[])
      deepStrictEqual(after[part], before[part], `Team B has changed team A's ${part}`);
    isFine("last requests", await seat.beat(), await producer.end(true));
    if (sharer) isFine("shared heartbeat", await sharer.beat(kafka));
    await http("POST", "/broker/commit", {
      body: { ...web, partition: 0, offset: 0, member: "m1", generation },
    });
    await http("POST", "/broker/txn", {
      body: { settle: [{ ...jobs, ack: [leased.messages[0].lease] }] },
    });
    await consume();
    deepStrictEqual((await kafka.fetch(TOPIC, 0, 0)).records.length, 2);
  };
}

/** Joins a group as a consumer of either protocol, or as a worker without topics. */
async function join(values: Values, kafka: () => KafkaClient, group: string) {
  const kind = values.pick(["consumer", "consumer", "connect", "epochs"]);
  if (kind !== "epochs") {
    const topics = kind === "consumer" ? [TOPIC] : [];
    const { self, beat } = await member(kafka(), joining(group, topics, { protocolType: kind }));
    return { self, beat: () => beat(kafka()) };
  }
  const request = { group, memberId: "m1", rebalanceMs: LONG_MS, names: [TOPIC], owned: [] };
  const { error, epoch } = await kafka().ask(CONSUMER_GROUP_HEARTBEAT, request);
  deepStrictEqual(error, 0, `Team A's join gets the error ${error}`);
  const beat = async () =>
    (await kafka().ask(CONSUMER_GROUP_HEARTBEAT, { group, memberId: "m1", epoch })).error;
  return { self: { group, memberId: "m1", generation: epoch }, beat };
}
