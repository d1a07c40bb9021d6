// Simulated members of Kafka's consumer protocol, which join, leave and miss answers. No partition has two owners, no leader
// fences a member, and a change of leader alone raises no epoch.

import { type Beaten, EPOCH } from "../../../src/engine/broker/groups/consumer-member.ts";
import {
  byTopic,
  NO_PARTITIONS,
  type PartitionSet,
  partitionSetOf,
} from "../../../src/engine/broker/groups/partition-sets.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import { Course } from "./course.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

const GROUP = "epochs";
const LEAVE_CHANCE = 0.08;
const LOSS_CHANCE = 0.15;

interface Member {
  readonly memberId: string;
  readonly assignor: "uniform" | "range";
  epoch: number;
  owned: PartitionSet;
  /** Counts its requests. It takes only the answer to the last one. */
  asked: number;
}

/** Sends and checks the heartbeats of these members. */
export class EpochMembers {
  /** How often a stable group went on with a later leader, and how many partitions members gave up. */
  readonly counts = { wentOn: 0, revoked: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #stores: (broker: Broker) => boolean;
  readonly #members: Member[] = [];
  /** The epoch of the stable group. */
  readonly #course = new Course<number>();
  #topics = "";
  #ids = 0;

  /** @param stores Whether a leader stores what it answers. */
  constructor(world: ClusterWorld, prng: Prng, stores: (broker: Broker) => boolean) {
    this.#world = world;
    this.#prng = prng;
    this.#stores = stores;
    for (let i = 0; i < 3; i++) this.#members.push(this.#fresh());
  }

  #fresh(): Member {
    const assignor = this.#prng.chance(0.5) ? "uniform" : "range";
    return {
      memberId: `e${++this.#ids}`,
      assignor,
      epoch: EPOCH.join,
      owned: NO_PARTITIONS,
      asked: 0,
    };
  }

  /** Lets some members send a heartbeat to a leader. */
  call(node: ClusterNode, broker: Broker): void {
    const topics = Array.from(
      broker.topics(),
      ({ id, partitions }) => `${id} ${partitions}`,
    ).join();
    if (topics !== this.#topics) this.#course.change(broker);
    this.#topics = topics;
    for (const member of [...this.#members])
      if (this.#prng.chance(0.7)) this.#beat(node, broker, member);
  }

  #beat(node: ClusterNode, broker: Broker, member: Member): void {
    if (member.epoch > 0 && this.#prng.chance(LEAVE_CHANCE))
      Object.assign(member, { epoch: EPOCH.leave, owned: NO_PARTITIONS });
    const { memberId, epoch, assignor } = member;
    if (epoch <= 0) this.#course.change(broker);
    const asked = ++member.asked;
    const answer = broker.kafkaGroups.beat(
      {
        ...{ group: GROUP, memberId, instanceId: undefined, epoch, assignor },
        ...{
          clientId: "c",
          clientHost: "h",
          sessionMs: 1e9,
          rebalanceMs: 1e9,
          names: [],
          pattern: ".*",
        },
        owned: byTopic(member.owned),
      },
      { scope: "", topics: "" },
    );
    const promise = this.#checkEpoch(node, broker);
    this.#world.later(node, answer, (result) => {
      if (!this.#stores(broker) || (!result.ok && result.error === "notCoordinator")) return;
      if (result.ok) promise();
      this.#world.clients.served.add("epochs");
      if (asked !== member.asked || this.#prng.chance(LOSS_CHANCE)) return;
      if (epoch === EPOCH.leave) this.#members[this.#members.indexOf(member)] = this.#fresh();
      else if (result.ok) this.#take(member, result.value);
      else claim(false, `${node.id} answers ${memberId} in epoch ${epoch}: ${result.error}`);
    });
  }

  /** Returns the function to call once the group is known to be stored as it is now. */
  #checkEpoch(node: ClusterNode, broker: Broker): () => void {
    const group = broker.kafkaGroups.group(GROUP);
    const epoch = group?.generation ?? 0;
    const [promised, isInherited] = this.#course.at(broker);
    if (promised !== undefined) {
      claim(epoch === promised, `${node.id} has epoch ${epoch} for a stable group of ${promised}`);
      this.counts.wentOn += Number(isInherited);
      return () => undefined;
    }
    const promise = this.#course.change(broker);
    // Each member's pattern finds a new topic with its own heartbeat.
    const readable = [...broker.topics()].filter(({ mode }) => mode !== "rocket");
    const hasAll = group
      ?.members()
      .every(
        ({ topics }) =>
          topics?.size === readable.length && readable.every(({ name }) => topics.has(name)),
      );
    return group?.state === "Stable" && hasAll ? () => promise(epoch) : () => undefined;
  }

  #take(member: Member, { epoch, assignment }: Beaten): void {
    claim(epoch >= member.epoch, `${member.memberId} goes from epoch ${member.epoch} to ${epoch}`);
    const owned = assignment === undefined ? member.owned : partitionSetOf(assignment);
    this.counts.revoked += member.owned.difference(owned).size;
    Object.assign(member, { epoch, owned });
    for (const other of this.#members)
      claim(
        other === member || other.owned.isDisjointFrom(owned),
        `${member.memberId} gets a partition of ${other.memberId}`,
      );
  }
}
