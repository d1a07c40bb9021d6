// Simulated members of a consumer group. They read pages, and commit them at once, too late or never. No record may be
// committed by two members.

import { fail, succeed } from "../../../src/base/lib/result.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client, Clients } from "./clients.ts";
import type { LedgerTopic } from "./ledger.ts";
import { SteadyMembers } from "./steady-members.ts";
import type { ClusterWorld } from "./world.ts";

const GROUP = "shared";

/** The records of one partition that a member has read. */
interface Page {
  readonly topic: LedgerTopic;
  readonly partition: number;
  readonly member: string;
  readonly generation: number;
  readonly from: number;
  readonly to: number;
}

/** Sends and checks the requests of simulated members. */
export class ConsumerCalls {
  /** The pages whose commit was acknowledged. */
  readonly committed: Page[] = [];
  readonly steady: SteadyMembers;
  readonly #clients: Clients;
  readonly #prng: Prng;
  readonly #read: Page[] = [];

  constructor(world: ClusterWorld, clients: Clients, prng: Prng) {
    this.#clients = clients;
    this.#prng = prng;
    this.steady = new SteadyMembers(world, prng.fork("steady"));
  }

  begin(client: Client, topic: LedgerTopic): void {
    const at = this.#prng.chance(0.8) ? -1 : this.#prng.below(this.#read.length + 1);
    const [page] = this.#prng.chance(0.5) ? this.#read.splice(at, 1) : [];
    if (page === undefined) this.#consume(client, topic);
    else this.#commit(client, page);
  }

  #consume(client: Client, topic: LedgerTopic): void {
    const member = `m${this.#prng.below(3)}`;
    const sessionMs = 10 + this.#prng.below(300);
    const held = this.#prng.chance(0.2) ? [] : undefined;
    const isLeaving = this.#prng.chance(0.2);
    const joining = { topicId: topic.id, group: GROUP, member, sessionMs, held };
    this.#clients.ask(client, {
      what: `consume ${topic.id} as ${member}`,
      isRepeatable: true,
      ask: (node) => {
        const { broker } = node;
        if (broker === undefined) return undefined;
        if (broker.leaderGate() === undefined) this.steady.call(node, broker, topic);
        const seat = broker.groupMembers.join(joining);
        if (!seat.ok) return Promise.resolve(fail(seat.error));
        const share = broker.groupMembers.assignment(seat.value, joining, 0);
        const pages: Page[] = [];
        for (const [i, partition] of share?.partitions.entries() ?? []) {
          const from = (share?.committed[i] ?? -1) + 1;
          const to = Math.min(from + 2, broker.records.range(topic.id, partition).nextOffset - 1);
          const generation = share?.generation ?? 0;
          if (to >= from) pages.push({ topic, partition, member, generation, from, to });
        }
        const confirmed = broker.groupMembers.confirm(joining);
        if (isLeaving) void broker.groupMembers.leave({ topic: topic.name, group: GROUP, member });
        return (confirmed ?? Promise.resolve(succeed(undefined))).then((outcome) => {
          if (outcome.ok) this.#read.push(...pages);
          return outcome;
        });
      },
    });
  }

  #commit(client: Client, page: Page): void {
    const { topic, partition, member, generation, from, to } = page;
    const offsets = [{ partition, offset: to }];
    const request = { topic: topic.name, group: GROUP, member, generation, offsets };
    this.#clients.ask(client, {
      what: `commit ${topic.id}/${partition} ${from} to ${to} as ${member}`,
      isRepeatable: true,
      ask: ({ broker }) => broker?.groupChanges.commit(request),
      judge: ([outcome]) => {
        // A commit to a topic that is being deleted succeeds, and commits nothing.
        if (!topic.isAlive || outcome?.committedOffset === undefined) return;
        const other = this.committed.find(
          (one) =>
            one.topic === topic &&
            one.partition === partition &&
            one.member !== member &&
            one.from <= to &&
            from <= one.to,
        );
        claim(
          other === undefined,
          `${member} and ${other?.member} have both committed records ${from} to ${to} of ${topic.id}/${partition}`,
        );
        this.committed.push(page);
      },
    });
  }
}
