// An operator who gives the topics of all other clients an expiry, closes them, and erases what is deleted. The judge reads the
// committed log.

import { viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { COMMAND, CommandCursor } from "../../../src/base/model/command-codec.ts";
import { FEATURE } from "../../../src/base/model/features.ts";
import { EMPTY_TRANSACTION } from "../../../src/base/model/transaction.ts";
import { Controls } from "../../../src/engine/broker/controls.ts";
import { onlyOutcome } from "../../../src/engine/broker/mod.ts";
import { ENTRY_HEADER_BYTES, ENTRY_KIND, type EntryHeader } from "../../../src/engine/log/mod.ts";
import { EXPIRY, type Topic, type TopicsState } from "../../../src/engine/topics/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client } from "./clients.ts";
import { HOOKED_TOPICS } from "./hook-ledger.ts";
import { TIMED_TOPICS } from "./schedule-ledger.ts";
import type { ClusterWorld } from "./world.ts";

/** Short, because a closed topic must make room for one that takes writes. */
const EXPIRIES_MS = [1, 50, 400, 1500];
const ENDING_MS_MAX = 120_000;

/** The log does not say who has deleted a topic. These are the ids that clients of the present run have asked for. */
let asked = new Set<number>();
const { deleteTopic } = Controls.prototype;
Controls.prototype.deleteTopic = function noted(topic) {
  asked.add(topic.id);
  return deleteTopic.call(this, topic);
};

/** A topic after the last committed entry. */
interface Known {
  expireAfterMs: number;
  /** The time of its last record, its closing or its last change of expiry. */
  changedMs: number;
  isClosed: boolean;
  isHeld: boolean;
}

const isHeld = ({ queues, schedules }: TopicsState, topic: Topic): boolean =>
  queues.hasAnyOf(topic.id) ||
  schedules.unfiredCountOf(topic.id) > 0 ||
  topic.ranges.values().some(({ open }) => open.size > 0);

export class Ends {
  readonly counts = { closed: 0, expired: 0, held: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #known = new Map<number, Known>();

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    asked = new Set();
    world.ledger.onEntry.push((_index, state, header, bytes) => {
      if (header.kind === ENTRY_KIND.commands) this.#judgeCommands(header, bytes);
      for (const topic of this.#topics()) this.#judgeTopic(header, state, topic);
    });
  }

  #topics(): Topic[] {
    const { ledger } = this.#world;
    const names = [...TIMED_TOPICS, ...HOOKED_TOPICS];
    return [...ledger.state.topics()].filter(
      ({ id, name }) => ledger.topics.has(id) || names.includes(name),
    );
  }

  #judgeCommands({ index, timestampMs, ...header }: EntryHeader, bytes: Uint8Array): void {
    const start = ENTRY_HEADER_BYTES + header.dataBytes;
    const commands = new CommandCursor();
    for (
      commands.reset(bytes, viewOf(bytes), start, start + header.commandBytes);
      commands.next();
    ) {
      if (commands.kind !== COMMAND.chunk && commands.kind !== COMMAND.topicDeleted) continue;
      const { topicId } = commands;
      const known = this.#known.get(topicId);
      if (known === undefined) continue;
      if (commands.kind === COMMAND.chunk) {
        claim(!known.isClosed, `Entry ${index} writes to the closed topic ${topicId}`);
        known.changedMs = timestampMs;
        continue;
      }
      this.#known.delete(topicId);
      if (asked.has(topicId)) continue;
      const { expireAfterMs, changedMs } = known;
      claim(
        expireAfterMs > 0 && timestampMs >= changedMs + expireAfterMs,
        `Topic ${topicId} expires early: at ${timestampMs}, not ${expireAfterMs} after ${changedMs}`,
      );
      claim(!known.isHeld, `Entry ${index} lets topic ${topicId} expire while it is held`);
      this.counts.expired += 1;
    }
  }

  #judgeTopic({ index, timestampMs }: EntryHeader, state: TopicsState, topic: Topic): void {
    const { expireAfterMs } = topic.settings;
    const isClosed = topic.end?.isClosed === true;
    const before = this.#known.get(topic.id);
    const isNewlyClosed = isClosed && before?.isClosed !== true;
    const isChanged = isNewlyClosed || before?.expireAfterMs !== expireAfterMs;
    const known = {
      expireAfterMs,
      changedMs: isChanged ? timestampMs : before.changedMs,
      isClosed,
      isHeld: isHeld(state, topic),
    };
    this.#known.set(topic.id, known);
    claim(isClosed || before?.isClosed !== true, `Entry ${index} opens ${topic.name} again`);
    claim(!(isClosed && known.isHeld), `Entry ${index} strands something in ${topic.name}`);
    claim(
      state.featureLevel >= FEATURE.topicEnds || (expireAfterMs === 0 && topic.end === undefined),
      `Entry ${index} gives ${topic.name} an end at feature level ${state.featureLevel}`,
    );
    if (isNewlyClosed) this.counts.closed += 1;
    if (isChanged && expireAfterMs > 0 && known.isHeld) this.counts.held += 1;
  }

  /** Whether a write should close its topic. */
  drawsClosing(topicId: number): boolean {
    const isExpiring = (this.#known.get(topicId)?.expireAfterMs ?? 0) > 0;
    return isExpiring && !this.#world.isHealed && this.#prng.chance(0.1);
  }

  begin(client: Client): void {
    const topics = this.#topics();
    const topic = topics[this.#prng.below(topics.length)];
    // The other clients need topics that live for a while.
    if (topic === undefined || this.#prng.chance(0.5)) return;
    if (this.#prng.chance(0.05)) this.#erase(client);
    else if (topic.settings.expireAfterMs === 0 || this.#prng.chance(0.2))
      this.#expire(client, topic, EXPIRIES_MS[this.#prng.below(EXPIRIES_MS.length)]);
    else if (this.#prng.chance(0.5)) this.#close(client, topic);
    else this.#closeInTransaction(client, topic);
  }

  #expire(client: Client, { name }: Topic, afterMs: number): void {
    const changes = { ok: true, value: new Map([[EXPIRY, `${afterMs}`]]) } as const;
    this.#world.clients.ask(client, {
      what: `expire ${name} after ${afterMs}`,
      isRepeatable: true,
      ask: ({ broker }) =>
        broker?.topicChanges.configure([{ name, changesOf: () => changes }]).then(onlyOutcome),
    });
  }

  /** It rewrites the files of one node, which must change nothing that the other judges see. */
  #erase(client: Client): void {
    const { clients, nodes } = this.#world;
    client.target = nodes[this.#prng.below(nodes.length)];
    clients.ask(client, {
      what: "erase",
      isRepeatable: true,
      ask: ({ replica }) =>
        replica?.isReady ? Promise.resolve({ ok: true, value: replica.erase() }) : undefined,
    });
  }

  #judgeClosed(id: number): void {
    claim(this.#known.get(id)?.isClosed !== false, `Topic ${id} is said to be closed, and is open`);
  }

  #close(client: Client, { id, name }: Topic): void {
    this.#world.clients.ask(client, {
      what: `close ${name}`,
      isRepeatable: true,
      // A later topic of that name may have no expiry.
      ask: ({ broker }) => broker?.closeTopic(broker.topic(name)?.id === id ? name : "missing"),
      judge: () => this.#judgeClosed(id),
    });
  }

  #closeInTransaction(client: Client, { id, name }: Topic): void {
    const { clients } = this.#world;
    const what = `close ${name} in a transaction`;
    const transact = ({ broker }, waiter: number) => {
      const close = [broker.topic(name)?.id === id ? name : "missing"];
      const transaction = { ...EMPTY_TRANSACTION, close, ack: "majority" };
      return broker.transactions.transact(waiter, transaction, () => undefined);
    };
    clients.start(client, {
      what,
      isRepeatable: true,
      end: () => undefined,
      send: (node, attempt, call) =>
        clients.keys.hand(
          { what, client, call, attempt, node },
          (waiter) => transact(node, waiter),
          () => this.#judgeClosed(id),
          () => undefined,
        ),
    });
  }

  /** Checks that a healed cluster deletes each topic that nothing holds, and then takes the expiry from the others. */
  finish(): void {
    const world = this.#world;
    const expiring = () => this.#topics().filter(({ settings }) => settings.expireAfterMs > 0);
    const due = () => expiring().filter((topic) => !isHeld(world.ledger.state, topic));
    world.until(
      () => due().length === 0,
      ENDING_MS_MAX,
      () => `Never expires: ${due().map(({ name }) => name)}`,
    );
    const begin = (client: Client): void => {
      const [topic] = expiring();
      if (topic === undefined) client.nextMs = world.now + ENDING_MS_MAX;
      else this.#expire(client, topic, 0);
    };
    world.clients.reopen({ count: 1, pauseMs: 0, begin });
    world.until(() => expiring().length === 0, ENDING_MS_MAX, "An expiry cannot be removed");
    // Schedules still fire, so the cluster cannot come to rest yet.
    world.clients.isClosing = true;
    world.until(() => world.clients.isIdle, ENDING_MS_MAX, "A client gets no answer");
  }
}
