// Groups of Kafka's consumer protocol with random clients of both protocols, lost answers and changes of leader; and the assignors.

import { expect, test } from "bun:test";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { ASSIGNORS, type Subscriber } from "../../../../src/engine/broker/groups/assignors.ts";
import { candidateOf } from "../../../../src/engine/broker/groups/classic-member.ts";
import type { Caller } from "../../../../src/engine/broker/groups/classic-protocol.ts";
import {
  decodeHolding,
  encodeHolding,
  mayCommit,
  NO_HOLDING,
  namedPartitions,
  numberedPartitions,
} from "../../../../src/engine/broker/groups/consumer-member.ts";
import {
  assignedPartitions,
  assignedTopics,
  encodeAssignment,
} from "../../../../src/engine/broker/groups/consumer-protocol.ts";
import { ConsumerRoster } from "../../../../src/engine/broker/groups/consumer-roster.ts";
import { GroupTotals } from "../../../../src/engine/broker/groups/group-totals.ts";
import { KafkaCoordinator } from "../../../../src/engine/broker/groups/kafka-coordinator.ts";
import {
  byTopic,
  type Catalog,
  NO_PARTITIONS,
  type PartitionSet,
  partitionSetOf,
} from "../../../../src/engine/broker/groups/partition-sets.ts";
import { isPattern, searchTopics } from "../../../../src/engine/broker/groups/topic-patterns.ts";
import { BROKER_TUNING } from "../../../../src/engine/broker/tuning.ts";
import { subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";

const LONG_MS = 1e9;
const SEEDS = seeds(runs(150));

const uniform = (members: readonly Subscriber[]) =>
  ASSIGNORS.uniform(members, BROKER_TUNING.assignStepsMax);

class Client {
  memberId = "";
  epoch = 0;
  isClassic = false;
  isRunning = false;
  owned: PartitionSet = NO_PARTITIONS;
  /** The assignment that it has learned and not yet carried out. */
  next: PartitionSet | undefined;
  mustReport = true;
  /** By partition: the epoch with which it got it, and the one in which it last gave it up. */
  readonly gotIn = new Map<number, number>();
  readonly lostIn = new Map<number, number>();
  phase: "join" | "waiting" | "sync" | "stable" = "join";
  /** The members to which it assigns partitions, if it leads a classic group. */
  led: readonly string[] = [];

  get caller(): Caller {
    return { group: "g", memberId: this.memberId, instanceId: undefined, generation: this.epoch };
  }
}

class World {
  readonly topics = [
    { id: 1, name: "a", partitions: 5 },
    { id: 2, name: "b", partitions: 2 },
  ];
  readonly catalog: Catalog = {
    byName: (name) => this.topics.find((topic) => topic.name === name),
    byId: (id) => this.topics.find((topic) => topic.id === id),
    after: (id) => this.topics.filter((topic) => topic.id > id),
  };
  readonly clients = Array.from({ length: 4 }, () => new Client());
  coordinator = this.#create();
  nowMs = 0;
  #ids = 0;

  #create(): KafkaCoordinator {
    const tuning = { ...BROKER_TUNING, firstRebalanceMs: 0 };
    const host = {
      changed: () => undefined,
      shares: new Shares(),
      hasPositions: () => true,
      catalog: this.catalog,
    };
    return new KafkaCoordinator(tuning, host);
  }

  changeLeader(): void {
    const image = this.coordinator.group("g")?.image();
    this.coordinator.end();
    expect(this.coordinator.totals.counts()).toMatchObject({ members: 0, bytes: 0 });
    this.coordinator = this.#create();
    if (image)
      this.coordinator.restore({ ...image, topicId: 0, group: "g", isWhole: true }, this.nowMs);
  }

  toggle(client: Client, isClassic: boolean): void {
    if (client.phase === "waiting") return;
    if (client.isRunning) this.coordinator.group("g")?.leave(client.caller, this.nowMs);
    const memberId = isClassic ? "" : `m${++this.#ids}`;
    Object.assign(client, new Client(), { isRunning: !client.isRunning, isClassic, memberId });
  }

  step(client: Client, isLost: boolean): void {
    this.nowMs += 50;
    this.coordinator.tick(this.nowMs);
    if (!client.isRunning) return;
    if (client.isClassic) this.#stepClassic(client);
    else this.#beat(client, isLost);
    const all = this.clients.flatMap(({ owned }) => [...owned]);
    expect(new Set(all).size).toBe(all.length);
    if (!client.isClassic) this.#judgeCommits(client);
  }

  /** An earlier epoch is valid for a partition that the client has owned since, and stale for one that it has given up since. */
  #judgeCommits({ caller, epoch, owned, gotIn, lostIn }: Client): void {
    const group = this.coordinator.group("g");
    if (group?.type !== "consumer") return;
    const isValid = (key: number, generation: number) =>
      group.commitError(
        { ...caller, generation },
        namedPartitions(new Set([key]), this.catalog),
      ) === undefined;
    expect([...owned].filter((key) => !isValid(key, gotIn.get(key)!))).toEqual([]);
    expect([...lostIn].filter(([key, last]) => last < epoch && isValid(key, last))).toEqual([]);
  }

  /** As librdkafka's consumer: it reports its partitions only after a change or an error. */
  #beat(client: Client, isLost: boolean): void {
    if (client.next !== undefined) {
      client.mustReport ||= client.next.symmetricDifference(client.owned).size > 0;
      for (const key of client.next.difference(client.owned)) client.gotIn.set(key, client.epoch);
      for (const key of client.owned.difference(client.next)) client.lostIn.set(key, client.epoch);
      [client.owned, client.next] = [client.next, undefined];
      return;
    }
    const all = {
      rebalanceMs: LONG_MS,
      names: ["a"],
      pattern: "b.*",
      owned: byTopic(client.owned),
    };
    const beat = {
      ...client.caller,
      epoch: client.epoch,
      clientId: "c",
      clientHost: "h",
      sessionMs: LONG_MS,
    };
    const answer = this.coordinator.beat(
      { ...beat, ...(client.mustReport && all) },
      { hasRoom: true, scope: ALL_TOPICS, isTaken: () => false },
      this.nowMs,
    );
    if (!answer.ok) throw new Error(`${client.memberId} got ${answer.error}`);
    client.mustReport = isLost;
    if (isLost) return;
    client.epoch = answer.value.epoch;
    client.next = answer.value.assignment && partitionSetOf(answer.value.assignment);
  }

  /** An eager consumer, which gives everything up before it joins. */
  #stepClassic(client: Client): void {
    const { phase, caller } = client;
    const group = this.coordinator.group("g");
    if (phase === "stable" && group?.heartbeat(caller, this.nowMs) !== undefined)
      client.phase = "join";
    if (phase === "join") this.#join(client);
    if (phase !== "sync") return;
    client.phase = "waiting";
    const assignments = client.led.map((memberId, i) => ({
      memberId,
      assignment: encodeAssignment(
        this.topics.map(({ name, partitions }) => ({
          topic: name,
          partitions: [...Array(partitions).keys()].filter((one) => one % client.led.length === i),
        })),
      ),
    }));
    const request = { ...caller, protocolType: undefined, protocol: undefined, assignments };
    group?.sync(request, this.nowMs, (synced) => {
      client.phase = synced.ok ? "stable" : "join";
      if (synced.ok)
        client.owned = numberedPartitions(
          assignedTopics(synced.value.assignment) ?? [],
          this.catalog,
        );
    });
  }

  #join(client: Client): void {
    [client.phase, client.owned] = ["waiting", NO_PARTITIONS];
    const candidate = candidateOf({
      ...client.caller,
      ...{ freshId: `k${++this.#ids}`, mustRepeat: false, canSkipAssignment: false },
      ...{ clientId: "c", clientHost: "h", sessionMs: LONG_MS, rebalanceMs: LONG_MS },
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: subscriptionOf(["a", "b"]) }],
    });
    this.coordinator.join(candidate, true, this.nowMs, (joined) => {
      client.phase = joined.ok ? "sync" : "join";
      if (!joined.ok) return;
      [client.memberId, client.epoch] = [joined.value.memberId, joined.value.generation];
      client.led = joined.value.members.map(({ memberId }) => memberId);
    });
  }
}

test.each(SEEDS)(
  "seed %d: no partition has two owners, nobody is fenced, only commits of lost partitions are stale, and the group settles",
  (seed) => {
    const prng = new Prng(seed);
    const world = new World();
    for (let step = 0; step < 300; step++) {
      const client = world.clients[prng.below(4)]!;
      if (prng.chance(0.1)) world.toggle(client, prng.chance((seed % 3) / 3));
      else if (prng.chance(0.05)) world.changeLeader();
      else if (prng.chance(0.01)) world.topics[0]!.partitions += 1;
      else world.step(client, prng.chance(0.3));
    }
    for (let round = 0; round < 50; round++)
      for (const client of world.clients) world.step(client, false);
    const running = world.clients.filter(({ isRunning }) => isRunning);
    if (running.length === 0) return;
    const isClassic = running.every((client) => client.isClassic);
    expect(world.coordinator.group("g")).toMatchObject({
      state: "Stable",
      type: isClassic ? "classic" : "consumer",
    });
    if (isClassic) return;
    const sizes = running.map(({ owned }) => owned.size);
    expect(sizes.reduce((sum, size) => sum + size)).toBe(world.topics[0]!.partitions + 2);
    expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThanOrEqual(1);
  },
);

test("a holding that version 0.4.0 has rewritten has one epoch for all partitions", () => {
  const assigned = partitionSetOf([[1, [0, 1]]]);
  const keptSince = new Map([...assigned].map((key) => [key, 2]));
  const row = encodeHolding({ ...NO_HOLDING, epoch: 5, keptEpoch: 4, assigned, keptSince });
  const stored = JSON.parse(Buffer.from(row.subarray(1)).toString());
  const json = JSON.stringify({ ...stored, assigned: byTopic(partitionSetOf(stored.assigned)) });
  const rewritten = Uint8Array.of(255, ...Buffer.from(json));
  const validEpochs = (one: Uint8Array) =>
    [1, 2, 3, 4, 5, 6].filter((epoch) => mayCommit(decodeHolding(one), epoch, assigned));
  expect([validEpochs(row), validEpochs(rewritten)]).toEqual([
    [2, 3, 4, 5],
    [4, 5],
  ]);
});

test("the epochs of partitions never take a holding over its limit", () => {
  const tuning = { ...BROKER_TUNING, memberBytesMax: 2000 };
  const account = new GroupTotals(new Shares(), Infinity).accountOf(ALL_TOPICS);
  const roster = new ConsumerRoster(tuning, account, () => undefined);
  const client = { instanceId: undefined, clientId: "", clientHost: "", sessionMs: 1 };
  const member = roster.seat("a", {
    ...client,
    rebalanceMs: 1,
    names: [],
    pattern: "",
    matched: [],
  });
  const target = partitionSetOf([[1, [...Array(150).keys()]]]);
  expect(roster.fits(target)).toBe(true);
  roster.hold(member, { epoch: 1e9, keptEpoch: 1e9, assigned: target, target });
  roster.hold(member, { assigned: new Set([...target].slice(1)) });
  expect(member.holdingRow.length).toBeLessThanOrEqual(tuning.memberBytesMax);
});

test("the assignors give each partition to one of its subscribers, and uniform leaves nothing to even out", () => {
  for (const seed of SEEDS) {
    const prng = new Prng(seed);
    const all = [1, 2, 3, 4].map((id) => ({ id, name: `t${id}`, partitions: 1 + prng.below(12) }));
    const members = Array.from({ length: 1 + prng.below(6) }, (_, i) => ({
      name: `m${i}`,
      topics: all.filter(() => prng.chance(0.6)),
      target: NO_PARTITIONS,
    }));
    const keysOf = (topics: typeof all) =>
      partitionSetOf(topics.map(({ id, partitions }) => [id, [...Array(partitions).keys()]]));
    for (const assign of [uniform, ASSIGNORS.range]) {
      const targets = assign(members);
      const wanted = keysOf(members.flatMap(({ topics }) => topics));
      expect(targets.flatMap((target) => [...target]).sort(), `seed ${seed}`).toEqual(
        [...wanted].sort(),
      );
      expect(targets.every((target, i) => target.isSubsetOf(keysOf(members[i]!.topics)))).toBe(
        true,
      );
    }
    const targets = uniform(members);
    for (const full of targets)
      for (const [i, { size }] of targets.entries())
        if (size + 2 <= full.size)
          expect(full.isDisjointFrom(keysOf(members[i]!.topics))).toBe(true);
    expect(uniform(members.map((one, i) => ({ ...one, target: targets[i]! })))).toEqual(targets);
  }
});

test("uniform moves only the share of a new member, and range cuts equal topics alike", () => {
  const topics = [1, 2].map((id) => ({ id, name: `t${id}`, partitions: 6 }));
  const members = ["c", "a", "b"].map((name) => ({ name, topics, target: NO_PARTITIONS }));
  const before = uniform(members.slice(0, 2));
  const after = uniform(members.map((one, i) => ({ ...one, target: before[i] ?? one.target })));
  expect(before.map((target, i) => target.intersection(after[i]!).size)).toEqual([4, 4]);
  const ranges = ASSIGNORS.range(members).map((target) =>
    byTopic(target).map(([, part]) => part.join()),
  );
  expect(ranges).toEqual([
    ["4,5", "4,5"],
    ["0,1", "0,1"],
    ["2,3", "2,3"],
  ]);
});

test("uniform halves 76,800 partitions beside 998 members that can take none of them", () => {
  const large = Array.from({ length: 300 }, (_, id) => ({ id, name: `t${id}`, partitions: 256 }));
  const small = [{ id: 300, name: "small", partitions: 256 }];
  const members = Array.from({ length: 1000 }, (_, i) => ({
    name: `m${i}`,
    topics: i < 998 ? small : large,
    target: NO_PARTITIONS,
  }));
  const before = uniform(members.slice(0, -1));
  const after = uniform(members.map((one, i) => ({ ...one, target: before[i] ?? one.target })));
  expect(after.slice(0, 998)).toEqual(before.slice(0, 998));
  expect(after.slice(998).map(({ size }) => size)).toEqual([38_400, 38_400]);
});

test("uniform spreads each topic, and assigns everything even without work left to even out", () => {
  const topics = [1, 2].map((id) => ({ id, name: `t${id}`, partitions: 12 }));
  const counts = (lists: (typeof topics)[], stepsMax: number) =>
    ASSIGNORS.uniform(
      lists.map((topics, i) => ({ name: `m${i}`, topics, target: NO_PARTITIONS })),
      stepsMax,
    ).map((target) => byTopic(target).map(([, { length }]) => length));
  expect(counts([topics, topics], 0).flat()).toEqual([6, 6, 6, 6]);
  const chain = [topics.slice(0, 1), topics, topics.slice(1)];
  expect(counts(chain, 0)).toEqual([[6], [6, 3], [9]]);
  expect(
    counts(chain, 20_000)
      .flat(2)
      .reduce((sum, count) => sum + count),
  ).toBe(24);
  expect(counts(chain, 20_000)[0]?.[0]).toBeGreaterThan(6);
});

function join(world: World, memberId: string, subscription: object) {
  const client = { instanceId: undefined, clientId: "", clientHost: "", sessionMs: LONG_MS };
  const beat = { group: "g", memberId, epoch: 0, ...client, ...subscription };
  expect(
    world.coordinator.beat(
      beat,
      { hasRoom: true, scope: ALL_TOPICS, isTaken: () => false },
      world.nowMs,
    ).ok,
  ).toBe(true);
}

/** Sends a full heartbeat with a member's present epoch, and returns the member's holding after it. */
function report(world: World, memberId: string, owned: PartitionSet, fields: object = {}) {
  const holding = () => {
    const group = world.coordinator.group("g");
    const members = group?.type === "consumer" ? group.details().members : [];
    return members.find((one) => one.memberId === memberId)?.holding ?? NO_HOLDING;
  };
  const all = { epoch: holding().epoch, names: ["a"], rebalanceMs: LONG_MS, owned: byTopic(owned) };
  join(world, memberId, { ...all, ...fields });
  return holding();
}

test.each([undefined, "i"])(
  "a member that joins again (instance id %p) is doubted like a new one when it repeats its empty report",
  (instanceId) => {
    const world = new World();
    const { assigned } = report(world, "a", NO_PARTITIONS, { instanceId });
    report(world, "a", assigned, { instanceId });
    if (instanceId) report(world, "a", assigned, { instanceId, epoch: -2 });
    const returned = instanceId ? "a2" : "a";
    report(world, returned, NO_PARTITIONS, { instanceId, epoch: 0 });
    report(world, "b", NO_PARTITIONS);
    report(world, returned, NO_PARTITIONS, { instanceId, owned: undefined });
    expect(report(world, returned, NO_PARTITIONS, { instanceId }).revoking.size).toBe(2);
    expect(report(world, "b", NO_PARTITIONS).assigned.size).toBe(0);
  },
);

test("an older epoch commits only partitions that the member has owned since", () => {
  const world = new World();
  const first = report(world, "a", NO_PARTITIONS);
  report(world, "b", NO_PARTITIONS);
  const { assigned: kept, revoking: lost } = report(world, "a", first.assigned);
  report(world, "a", kept);
  report(world, "c", NO_PARTITIONS, { names: ["b"] });
  expect(report(world, "a", kept).epoch).toBe(4);
  const validEpochs = (partitions: PartitionSet) => {
    const group = world.coordinator.group("g");
    const named = namedPartitions(partitions, world.catalog);
    const caller = { group: "g", memberId: "a", instanceId: undefined };
    return [2, 3, 4, 5].filter(
      (generation) =>
        group?.type === "consumer" && !group.commitError({ ...caller, generation }, named),
    );
  };
  const verdicts = () => [kept, lost, first.assigned, NO_PARTITIONS].map(validEpochs);
  expect(verdicts()).toEqual([[2, 3, 4], [4], [4], [3, 4]]);
  report(world, "b", NO_PARTITIONS, { epoch: -1 });
  expect(report(world, "a", kept).assigned).toEqual(first.assigned);
  const afterReturn = [[2, 3, 4, 5], [5], [5], [3, 4, 5]];
  expect(verdicts()).toEqual(afterReturn);
  world.changeLeader();
  expect(verdicts()).toEqual(afterReturn);
});

test("a search goes on between heartbeats, with one step at a time for all groups and members", () => {
  const world = new World();
  const pattern = "(a?){400}b.*";
  // Each of these names takes a whole step.
  const names = Array.from({ length: 12 }, (_, i) => `${i}`.padStart(249, i % 6 === 5 ? "b" : "c"));
  world.topics.push(...names.map((name, i) => ({ id: 3 + i, name, partitions: 1 })));
  const joinAll = () => {
    for (const group of ["g", "h"])
      for (const memberId of ["a", "b", "c"])
        join(world, memberId, { group, pattern, rebalanceMs: LONG_MS });
  };
  const readersAfter = (pauses: number) => {
    for (let i = 0; i < pauses; i++) {
      world.nowMs += BROKER_TUNING.patternPauseMs;
      world.coordinator.tick(world.nowMs);
    }
    return ["g", "h"].map((group) => world.coordinator.group(group)?.readers(names[11]!));
  };
  joinAll();
  expect(readersAfter(20)).toEqual([0, 0]);
  expect(readersAfter(1)).toEqual([3, 0]);
  expect(readersAfter(1)).toEqual([3, 3]);
  world.changeLeader();
  joinAll();
  // Only the first group is restored. It keeps its matches while it searches again.
  expect(readersAfter(2)).toEqual([3, 0]);
  expect(readersAfter(20)).toEqual([3, 3]);
});

test("a heartbeat shares a limited number of matches, and the other members find their own", () => {
  const world = new World();
  for (let i = 0; i < 100; i++) join(world, `m${i}`, { pattern: "t.*" });
  for (let i = 0; i < 100; i++)
    world.topics.push({ id: 3 + i, name: `${i}`.padStart(249, "t"), partitions: 1 });
  const readers = () => world.coordinator.group("g")?.readers("99".padStart(249, "t"));
  join(world, "m0", { pattern: "t.*" });
  expect(readers()).toBeWithin(2, 51);
  for (let i = 0; i < 100; i++) join(world, `m${i}`, { pattern: "t.*" });
  expect(readers()).toBe(100);
});

test("a new topic goes to all members of a large pattern, although they find it one by one", () => {
  const world = new World();
  const create = (name: string, partitions: number) =>
    world.topics.push({ id: world.topics.length + 1, name, partitions });
  const beatAll = () => {
    for (let i = 0; i < 120; i++, world.nowMs += 100)
      join(world, `m${i % 40}`, { pattern: "t.*", owned: [] });
  };
  for (let i = 0; i < 80; i++) create(`${i}`.padStart(249, "t"), 1);
  beatAll();
  create("t-new", 120);
  beatAll();
  const members = world.coordinator.group("g")?.members() ?? [];
  expect(members.map(({ assignment }) => assignedPartitions(assignment, "t-new").length)).toEqual(
    Array(40).fill(3),
  );
});

test("uniform moves only the share of a new member among differing subscriptions", () => {
  const topics = [48, 24, 12].map((partitions, id) => ({ id, name: "abc"[id]!, partitions }));
  let [members, moved]: [Subscriber[], number] = [[], 0];
  for (const names of ["ac", "abc", "a", "abc"]) {
    const own = topics.filter(({ name }) => names.includes(name));
    members.push({ name: `m${members.length}`, topics: own, target: NO_PARTITIONS });
    const targets = uniform(members);
    moved = members.reduce((sum, { target }, i) => sum + target.difference(targets[i]!).size, 0);
    members = members.map((one, i) => ({ ...one, target: targets[i]! }));
  }
  expect([moved, ...members.map(({ target }) => target.size)]).toEqual([21, 21, 21, 21, 21]);
});

test("names of missing topics count for the pause between two assignments", () => {
  const world = new World();
  const names = Array.from({ length: 1000 }, (_, i) => `missing-${i}`);
  for (const memberId of ["a", "b"]) join(world, memberId, { names });
  expect(world.coordinator.group("g")?.state).toBe("Assigning");
  world.nowMs += names.length / BROKER_TUNING.assignedItemsPerMs;
  for (const memberId of ["a", "b"]) join(world, memberId, { names });
  expect(world.coordinator.group("g")?.state).toBe("Stable");
});

test("a pattern matches whole names, never backtracks, and is limited in size and in the work of one search", () => {
  const { patternSizeMax, patternStepsMax } = BROKER_TUNING;
  const isValid = (pattern: string) => isPattern(pattern, patternSizeMax);
  const search = (pattern: string, topics: ReturnType<typeof named>) =>
    searchTopics(pattern, topics, patternStepsMax);
  const named = (names: readonly string[]) =>
    names.map((name, id) => ({ id, name, partitions: 1 }));
  expect(search("a.|c", named(["ab", "abc", "c"])).found.map(({ name }) => name)).toEqual([
    "ab",
    "c",
  ]);
  const long = named(Array(1000).fill("a".repeat(249)));
  expect(search("(a+)+b", long.slice(0, 1))).toEqual({ found: [], tested: 1 });
  expect(search("(a?){400}b", long).tested).toBeLessThan(5);
  expect(isValid("id-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")).toBe(true);
  for (const pattern of [
    "(",
    "(?=a)",
    "(a)\\1",
    "(abcdef){1000}",
    "a{1000}".repeat(5),
    "\\pL",
    "é",
  ])
    expect(isValid(pattern), pattern).toBe(false);
});
