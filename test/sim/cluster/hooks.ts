// Simulated senders of webhooks, whose events arrive several times: at once, late, and at any node. Each answer is checked
// against `hook-ledger.ts`, which judges the records.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { Received } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client } from "./clients.ts";
import { digestOf, HOOKED_TOPICS, HookLedger } from "./hook-ledger.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterPlan } from "./plan.ts";
import type { ClusterWorld } from "./world.ts";

/** Ends in a run only by a step of the clocks. */
const LONG_MS = 14 * 86_400_000;
const PERIODS_MS = [1, 100, 400, 1500, 3000];
/** Time within which a cluster without faults must have forgotten the events with a short period. */
const FORGETTING_MS_MAX = 120_000;

/** What a sender repeats. */
interface Sent {
  readonly topic: string;
  readonly event: string;
  readonly rememberMs: number;
}

/** Changes a plan so that events meet their limit and wrong clocks. */
export function withHooks(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const pick = (...values: number[]): number => values[prng.below(values.length)] as number;
  const { faults, tuning } = plan;
  const limits = { hookEventsMax: pick(5, 30, 1000, 1000), hookEventsSweptMax: pick(1, 5, 1000) };
  return {
    ...plan,
    faults: { ...faults, clock: faults.clock || prng.chance(0.3) },
    tuning: { ...tuning, broker: { ...tuning.broker, ...limits } },
  };
}

/** Chooses, sends and checks the events of webhooks. */
export class HookCalls {
  readonly ledger = new HookLedger();
  /** Refusals by their code, and kinds of repeats. */
  readonly counts: Record<string, number> = {};
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #sent: Sent[] = [];

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    const { hookEventsMax = 0 } = world.plan.tuning.broker ?? {};
    world.ledger.onEntry.push((index, state, header, bytes) => {
      this.ledger.take(header, bytes, state);
      const { size } = this.ledger.remembered;
      claim(size <= hookEventsMax, `Entry ${index} makes ${size} events of ${hookEventsMax}`);
    });
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  begin(client: Client): void {
    const { clients, ledger, nodes } = this.#world;
    const name = this.#pick(HOOKED_TOPICS);
    const topic = ledger.state.byName(name);
    const draw = this.#prng.below(100);
    if (this.#prng.chance(0.2)) client.target = this.#pick(nodes);
    if (topic === undefined || draw < 3)
      clients.ask<unknown>(client, {
        what: `${topic ? "delete" : "create"} ${name}`,
        isRepeatable: true,
        ask: ({ broker }) =>
          topic
            ? broker?.deletions.deleteTopic(topic)
            : broker?.createTopic({ name, partitions: 2 }),
      });
    else
      this.#send(
        client,
        Array.from({ length: this.#pick([1, 3, 8]) }, () => this.#event(name)),
      );
  }

  /** Draws a new event for a topic, or one that was sent before. */
  #event(topic: string): Sent {
    if (this.#sent.length > 0 && this.#prng.chance(0.55))
      return this.#pick(this.#sent.slice(-this.#pick([1, 10, 100])));
    // Both topics get events of the same names.
    const event = `e${this.#sent.filter((one) => one.topic === topic).length}`;
    const rememberMs = this.#prng.chance(0.08) ? LONG_MS : this.#pick(PERIODS_MS);
    const sent = { topic, event, rememberMs };
    this.#sent.push(sent);
    return sent;
  }

  /** Sends events in one turn, until the first is answered. Some come with a second copy, to the same node or another. */
  #send(client: Client, events: readonly Sent[], answered?: () => void): void {
    const world = this.#world;
    world.clients.ask(client, {
      what: `hooks ${events.map(({ topic, event }) => `${topic}/${event}`).join(" ")}`,
      isRepeatable: true,
      judge: () => answered?.(),
      ask: (node) =>
        events.map((sent) => {
          const answer = this.#deliver(node, sent);
          const other = this.#pick([node, ...world.nodes]);
          if (this.#prng.chance(0.3) && !other.isPaused)
            world.guard(other, () => void this.#deliver(other, sent));
          return answer;
        })[0],
    });
  }

  #deliver(node: ClusterNode, { topic, event, rememberMs }: Sent): Promise<Received> | undefined {
    const { broker, replica } = node;
    if (broker === undefined || replica === undefined) return undefined;
    const copy = { event, rememberMs, isRefused: false, isStored: false };
    const number = this.ledger.copies.push(copy) - 1;
    const value = encodeText(`${number}`.padEnd(this.#pick([0, 200, 2500]), "."));
    const key = this.#prng.chance(0.3) ? encodeText(event) : undefined;
    const topicId = broker.topic(topic)?.id ?? 0;
    const { appliedIndex } = replica;
    const { term } = replica.raft;
    const wasStored = this.ledger.recordsOf(topicId, event).length > 0;
    const record = { key, headers: undefined, value };
    // Every other event has the same content as others, and only its delivery id tells it apart.
    const isDelivery = /[13579]$/.test(event);
    const identity = isDelivery
      ? { digest: digestOf(event.slice(-1)), delivery: digestOf(event) }
      : { digest: digestOf(event) };
    const answer = broker.hooks.receive({
      topic,
      ...identity,
      checksum: number % 3,
      rememberMs,
      record,
    });
    this.#world.later(node, answer, (result) => {
      const what = `Copy ${number} of ${event} at ${node.id}`;
      if (!result.ok) {
        const { code } = result.error;
        this.#count(code);
        copy.isRefused = code !== "timeout";
        claim(!(copy.isRefused && copy.isStored), `${what} is stored, and refused with ${code}`);
        return;
      }
      const { partition, offset, isRepeat } = result.value;
      const said = `${what} is said to be at ${offset} of ${topicId}/${partition}`;
      const stored = this.ledger
        .recordsOf(topicId, event)
        .find((one) => one.partition === partition && one.offset === offset);
      claim(stored !== undefined, `${said}, and is not committed there`);
      claim(stored.forgottenAt > appliedIndex, `${said}, which the node has forgotten`);
      claim(isRepeat === (stored.copy !== copy), `${said}, with isRepeat ${isRepeat}`);
      if (isRepeat) this.#count(term > stored.term ? "nextLeader" : wasStored ? "late" : "atOnce");
    });
    return answer;
  }

  /** Checks that the healed cluster forgets each event whose period ends, and still answers repeats of the others. */
  finish(): void {
    const world = this.#world;
    const { ledger } = this;
    const overdue = (): string[] =>
      [...ledger.remembered]
        .filter(({ copy, untilMs }) => copy.rememberMs < LONG_MS || untilMs <= ledger.timeMs)
        .map(({ copy }) => copy.event);
    world.until(
      () => overdue().length === 0,
      FORGETTING_MS_MAX,
      () => `Still remembered: ${overdue()}`,
    );
    const left = new Set(this.#sent.filter(({ rememberMs }) => rememberMs === LONG_MS));
    const begin = (client: Client): void => {
      const [sent] = left;
      if (sent === undefined) client.nextMs = world.now + FORGETTING_MS_MAX;
      else if (this.#isRemembered(sent)) this.#send(client, [sent], () => left.delete(sent));
      else left.delete(sent);
    };
    world.clients.reopen({ count: 1, pauseMs: 0, begin });
    world.until(() => left.size === 0, FORGETTING_MS_MAX, "A repeat gets no answer");
    world.close();
  }

  #isRemembered({ topic, event }: Sent): boolean {
    const topicId = this.#world.ledger.state.byName(topic)?.id ?? 0;
    return this.ledger.recordsOf(topicId, event).some((one) => this.ledger.remembered.has(one));
  }
}
