// Runs Kafka's group protocol with clients that act at random, crash and restart, and checks what it promises them.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { decodeText, encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { candidateOf } from "../../../../src/engine/broker/groups/classic-member.ts";
import type {
  Answer,
  Caller,
  Joined,
  Synced,
} from "../../../../src/engine/broker/groups/classic-protocol.ts";
import {
  assignedPartitions,
  subscribedTopics,
} from "../../../../src/engine/broker/groups/consumer-protocol.ts";
import { KafkaCoordinator } from "../../../../src/engine/broker/groups/kafka-coordinator.ts";
import { BROKER_TUNING } from "../../../../src/engine/broker/tuning.ts";
import { assignmentOf, subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { runs } from "../../../support/seeded.ts";

const CLIENTS = 5;
const SESSION_MS = 6000;
const REBALANCE_MS = 10_000;

/** A client as Kafka's are: it joins, syncs and sends heartbeats, one request at a time. Clients 0 and 1 are static. */
class Client {
  memberId = "";
  phase: "join" | "sync" | "stable" | "waiting" = "join";
  joined: Joined | undefined;
  assignment = "";
  topic = "a";
  readonly number: number;
  readonly instanceId: string | undefined;

  constructor(number: number) {
    this.number = number;
    this.instanceId = number < 2 ? `instance-${number}` : undefined;
  }

  get caller(): Caller {
    const { memberId, instanceId } = this;
    return { group: "g", memberId, instanceId, generation: this.joined?.generation ?? -1 };
  }
}

class World {
  readonly coordinator = new KafkaCoordinator(
    { ...BROKER_TUNING, emptyGroupMs: Infinity },
    {
      changed: () => undefined,
      shares: new Shares(),
      hasPositions: () => true,
      catalog: { byName: () => undefined, byId: () => undefined, after: () => [] },
    },
  );
  readonly clients = Array.from({ length: CLIENTS }, (_, number) => new Client(number));
  /** The protocol of each generation, as its first member has heard it. */
  readonly #protocols = new Map<number, string>();
  unanswered = 0;
  #nowMs = 0;
  #ids = 0;

  get group() {
    return this.coordinator.group("g");
  }

  pass(ms: number): void {
    this.#nowMs += ms;
    this.coordinator.tick(this.#nowMs);
  }

  changeLeader(): void {
    const image = this.group?.image();
    this.coordinator.end();
    expect(this.unanswered).toBe(0);
    expect(this.coordinator.totals.counts()).toMatchObject({ members: 0, bytes: 0 });
    if (image !== undefined)
      this.coordinator.restore({ ...image, topicId: 0, group: "g", isWhole: true }, this.#nowMs);
  }

  leave(client: Client): void {
    this.group?.leave(client.caller, this.#nowMs);
    this.clients[client.number] = new Client(client.number);
  }

  /** Sends a client's next request. */
  step(client: Client): void {
    if (client.phase === "join") this.#join(client);
    else if (client.phase === "waiting") return;
    else if (this.group === undefined) client.phase = "join";
    else if (client.phase === "sync") this.#sync(client);
    else if (this.group.heartbeat(client.caller, this.#nowMs) !== undefined) client.phase = "join";
  }

  /** Only members of the newest generation may commit, and not between its two rounds. */
  checkFences(): void {
    const { group } = this;
    const ids = group?.members().map(({ memberId }) => memberId) ?? [];
    expect(this.coordinator.totals.counts().members).toBeGreaterThanOrEqual(ids.length);
    const instances = group?.members().flatMap(({ instanceId }) => instanceId ?? []) ?? [];
    expect(new Set(instances).size).toBe(instances.length);
    for (const { caller } of this.clients) {
      if (group === undefined) return;
      const isCurrent = ids.includes(caller.memberId) && caller.generation === group.generation;
      if (!isCurrent || group.state === "CompletingRebalance")
        expect(group.commitError(caller, this.#nowMs)).toBeString();
    }
  }

  #answer<T>(client: Client, take: Answer<T>): Answer<T> {
    let isAnswered = false;
    this.unanswered += 1;
    client.phase = "waiting";
    return (answer) => {
      expect(isAnswered).toBe(false);
      isAnswered = true;
      this.unanswered -= 1;
      client.phase = "join";
      take(answer);
    };
  }

  #join(client: Client): void {
    const freshId = `member-${++this.#ids}`;
    const names = [["range", "sticky"], ["sticky", "range"], ["range"]][client.number % 3] ?? [];
    const candidate = candidateOf({
      ...client.caller,
      freshId,
      mustRepeat: client.number % 2 === 0,
      canSkipAssignment: client.number === 0,
      clientId: "c",
      clientHost: "127.0.0.1",
      sessionMs: SESSION_MS,
      rebalanceMs: REBALANCE_MS,
      protocolType: "consumer",
      protocols: names.map((name) => ({ name, metadata: subscriptionOf([client.topic]) })),
    });
    const answer = this.#answer<Joined>(client, (joined) => {
      if (!joined.ok) {
        if (joined.error === "memberIdRequired") client.memberId = freshId;
        if (joined.error === "unknownMemberId") client.memberId = "";
        return;
      }
      const { generation, protocol, memberId, leaderId, members } = joined.value;
      expect(names).toContain(protocol);
      expect(this.#protocols.getOrInsert(generation, protocol)).toBe(protocol);
      expect(members.length > 0).toBe(leaderId === memberId);
      Object.assign(client, { memberId, joined: joined.value, phase: "sync" });
    });
    this.coordinator.join(candidate, true, this.#nowMs, answer);
  }

  #sync(client: Client): void {
    const { caller } = client;
    const assignments = (client.joined?.members ?? []).map(
      ({ memberId, instanceId, metadata }) => ({
        memberId,
        assignment: encodeText(
          `${caller.generation} ${instanceId ?? memberId} ${subscribedTopics(metadata)}`,
        ),
      }),
    );
    const answer = this.#answer<Synced>(client, (synced) => {
      if (!synced.ok) return;
      client.assignment = decodeText(synced.value.assignment);
      client.phase = "stable";
      expect(client.assignment).toStartWith(
        `${caller.generation} ${caller.instanceId ?? caller.memberId} `,
      );
    });
    const request = { ...caller, protocolType: undefined, protocol: undefined, assignments };
    this.group?.sync(request, this.#nowMs, answer);
  }
}

const act = fc.record({
  kind: fc.oneof(
    { weight: 12, arbitrary: fc.constantFrom("step", "round", "round", "pass") },
    { weight: 3, arbitrary: fc.constantFrom("restart", "leave", "subscribe", "retry", "stall") },
    { weight: 1, arbitrary: fc.constantFrom("leader", "pass") },
  ),
  client: fc.nat({ max: CLIENTS - 1 }),
  ms: fc.nat({ max: 3500 }),
});

test("a Kafka group answers each request once, fences old members, and settles when its clients behave", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 120, size: "max" }), (acts) => {
      const world = new World();
      const round = (): void => {
        for (const client of world.clients) world.step(client);
      };
      for (const { kind, client: number, ms } of acts) {
        const client = world.clients[number] as Client;
        if (kind === "step") world.step(client);
        if (kind === "round") round();
        if (kind === "pass" || kind === "stall") world.pass(kind === "pass" ? ms : 4 * ms);
        if (kind === "restart") world.clients[number] = new Client(number);
        if (kind === "leave") world.leave(client);
        if (kind === "leader") world.changeLeader();
        // The client has lost its connection, and joins again while its last request may still wait.
        if (kind === "retry")
          world.clients[number] = Object.assign(new Client(number), client, { phase: "join" });
        if (kind === "subscribe" && client.phase === "stable")
          Object.assign(client, { topic: `t${ms}`, phase: "join" });
        world.checkFences();
      }

      for (let second = 0; second < 60; second++) {
        round();
        world.pass(1000);
      }
      expect(world.group?.state).toBe("Stable");
      expect(world.unanswered).toBe(0);
      expect(world.coordinator.totals.counts().members).toBe(CLIENTS);
      for (const { assignment, instanceId, memberId, topic } of world.clients)
        expect(assignment).toBe(`${world.group?.generation} ${instanceId ?? memberId} ${topic}`);

      world.pass(SESSION_MS);
      expect(world.group?.state).toBe("Empty");
      expect(world.coordinator.totals.counts()).toMatchObject({ members: 0, bytes: 0 });
      expect([...(world.group?.topics() ?? [])]).toEqual([]);
    }),
    { numRuns: runs(150) },
  );
});

test("the bytes of consumers are read back, and damaged ones are refused without an exception", () => {
  const topic = fc.stringMatching(/^[a-z.]{1,9}$/);
  const partitions = fc.uniqueArray(fc.nat({ max: 255 }));
  fc.assert(
    fc.property(topic, partitions, fc.nat(), fc.nat({ max: 255 }), (name, numbers, at, byte) => {
      const subscription = subscriptionOf(["A", name]);
      const assignment = assignmentOf({ A: [1], [name]: numbers });
      expect(subscribedTopics(subscription)).toEqual(["A", name]);
      expect(assignedPartitions(assignment, name)).toEqual(numbers.toSorted((a, b) => a - b));
      for (const bytes of [subscription, assignment]) {
        const where = at % bytes.length;
        for (const damaged of [bytes.with(where, byte), bytes.subarray(0, where)]) {
          expect(subscribedTopics(damaged)?.length ?? 0).toBeLessThanOrEqual(damaged.length);
          expect(assignedPartitions(damaged, name).length).toBeLessThanOrEqual(damaged.length);
        }
      }
    }),
  );
});
