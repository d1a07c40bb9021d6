// Simulated members of both protocols whose sessions outlast the simulation. Whatever a leader has told them holds with every
// later leader, until one of them asks for a change: a change of leader alone rebalances no group.

import { decodeText, encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { Caller } from "../../../src/engine/broker/groups/classic-protocol.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import { Course } from "./course.ts";
import { EpochMembers } from "./epoch-members.ts";
import type { LedgerTopic } from "./ledger.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

const GROUP = "steady";
const SESSION_MS = 1_800_000;
const REBALANCE_MS = 50;
const CHANGE_CHANCE = 0.15;

/** Sends and checks the requests of these members. */
export class SteadyMembers {
  /** How often a member went on with a later leader. */
  readonly wentOn = { kafka: 0, http: 0 };
  readonly epochs: EpochMembers;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #kafka = new Course<readonly Caller[]>();
  readonly #http = new Map<string, Course<{ topic: LedgerTopic; generation: number }>>();
  /** The assignment that members have learned in each generation. */
  readonly #assignments = new Map<number, string>();
  #ids = 0;
  /** A leader whose disk has no space at all answers without storing, so nothing is promised afterwards. */
  #wasOut = false;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.epochs = new EpochMembers(world, prng.fork("epochs"), (broker) => this.#stores(broker));
  }

  /** Lets the members of both groups call a leader. */
  call(node: ClusterNode, broker: Broker, topic: LedgerTopic): void {
    if (!this.#stores(broker)) return;
    this.#callKafka(node, broker);
    if (this.#world.plan.features.epochs) this.epochs.call(node, broker);
    this.#callHttp(node, broker, topic, `s${this.#prng.below(2)}`);
  }

  #stores({ replica }: Broker): boolean {
    this.#wasOut ||= replica.log.space.isOut;
    return !this.#wasOut;
  }

  #callKafka(node: ClusterNode, broker: Broker): void {
    const [callers, isInherited] = this.#kafka.at(broker);
    for (const caller of callers ?? []) {
      const error = broker.kafkaGroups.heartbeat(caller);
      claim(
        error === undefined,
        `${node.id} answers ${caller.memberId} of a stable group: ${error}`,
      );
      this.wentOn.kafka += Number(isInherited);
    }
    const state = broker.kafkaGroups.group(GROUP)?.state;
    if (state === "PreparingRebalance" && !this.#prng.chance(CHANGE_CHANCE)) return;
    if (callers !== undefined && !this.#prng.chance(CHANGE_CHANCE)) return;
    const promise = this.#kafka.change(broker);
    const members = broker.kafkaGroups.group(GROUP)?.members() ?? [];
    const staying = members.filter((member) => {
      if (this.#prng.chance(0.6)) return true;
      broker.kafkaGroups.leave(GROUP, member);
      return false;
    });
    // The new member comes first, so that the others find a rebalance.
    const ids = ["", ...staying.map(({ memberId }) => memberId)];
    const all = Promise.all(ids.map((memberId) => this.#join(broker, memberId)));
    this.#world.later(node, all, (joined) => {
      if (this.#stores(broker) && joined.every((caller) => caller !== undefined)) promise(joined);
    });
  }

  /** Joins a generation, and fetches the assignment. */
  async #join(broker: Broker, memberId: string): Promise<Caller | undefined> {
    const name = `k${++this.#ids}`;
    const joined = await broker.kafkaGroups.join(
      {
        group: GROUP,
        memberId,
        instanceId: undefined,
        freshId: name,
        mustRepeat: false,
        canSkipAssignment: false,
        clientId: "c",
        clientHost: "h",
        sessionMs: SESSION_MS,
        rebalanceMs: REBALANCE_MS,
        protocolType: "steady",
        // Large enough that a rebalance can take several entries.
        protocols: [{ name: "p", metadata: new Uint8Array(this.#prng.below(600)) }],
      },
      { scope: "", topics: "" },
    );
    if (!joined.ok) return undefined;
    const { generation, members } = joined.value;
    const caller = { ...joined.value, group: GROUP, instanceId: undefined };
    const assignments = members.map((one) => ({ ...one, assignment: encodeText(name) }));
    const synced = await broker.kafkaGroups.sync({ ...caller, assignments });
    if (!synced.ok || !this.#stores(broker)) return undefined;
    const assignment = decodeText(synced.value.assignment);
    const first = this.#assignments.getOrInsert(generation, assignment);
    claim(
      first === assignment,
      `generation ${generation} was assigned by ${first} and ${assignment}`,
    );
    return caller;
  }

  #callHttp(node: ClusterNode, broker: Broker, topic: LedgerTopic, member: string): void {
    const course = this.#http.getOrInsertComputed(member, () => new Course());
    const [page, isInherited] = course.at(broker);
    const isAlive = page !== undefined && broker.topic(page.topic.name)?.id === page.topic.id;
    if (isAlive) {
      const name = { topic: page.topic.name, group: GROUP, member };
      const refusal = broker.groupMembers.keep(name, page.generation);
      claim(refusal === undefined, `${node.id} answers member ${member}: ${refusal?.code}`);
      this.wentOn.http += Number(isInherited);
      if (!this.#prng.chance(CHANGE_CHANCE)) return;
    }
    const promise = course.change(broker);
    const joining = { topicId: topic.id, group: GROUP, member, sessionMs: SESSION_MS };
    const seat = broker.groupMembers.join(joining);
    const share = seat.ok ? broker.groupMembers.assignment(seat.value, joining, 0) : undefined;
    const confirmed = share && broker.groupMembers.confirm(joining);
    if (share === undefined) return;
    this.#world.later(node, confirmed, ({ ok }) => {
      if (ok && this.#stores(broker)) promise({ topic, generation: share.generation });
    });
  }
}
