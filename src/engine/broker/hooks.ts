// Stores the verified events of webhooks on the leader, each once. A record and the memory of its event share one log entry.
// The memory ends at its time or with its topic, and never to make room: at the limit, new events are refused.

import { decodeLatin1 } from "../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { encodeCommand, putCommand } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { type PlainRecord, requestFor } from "../../base/model/produce.ts";
import type { SharedLimit, Shares } from "../../base/model/shares.ts";
import { Batcher, type Pending, type Replica } from "../replica/mod.ts";
import { type EventLocation, eventKept, noSuchTopic, type Topic } from "../topics/mod.ts";
import { nextPartition } from "./produce.ts";
import type { RecordRules } from "./record-rules.ts";
import type { BrokerTuning } from "./tuning.ts";

/** An event whose signature is verified. */
export interface HookEvent {
  readonly topic: string;
  /** What all copies of the event have in common: `HOOK_KEY_FIXED_BYTES` of a digest. */
  readonly digest: Uint8Array;
  /** A digest of `digest` and the sender's delivery id, which tells events with equal content apart. */
  readonly delivery?: Uint8Array | undefined;
  /** Of the body, to tell whether a repeat differs. */
  readonly checksum?: number;
  readonly rememberMs: number;
  readonly record: PlainRecord;
}

/** Where an event is stored, and whether an earlier request has stored it, perhaps with a body that differs. */
export type Received = Result<
  EventLocation & { readonly isRepeat: boolean; readonly differs?: true },
  Refusal
>;

/** An event in the log entry at `index`. */
type Logged = EventLocation & { readonly index: number; readonly checksum: number };

const nameOf = (topic: Topic, key: Uint8Array): string => `${topic.id} ${decodeLatin1(key)}`;

const repeatOf = ({ partition, offset, checksum }: Omit<Logged, "index">, own: number) => ({
  partition,
  offset,
  isRepeat: true,
  ...(checksum !== 0 && checksum !== own && { differs: true as const }),
});

/** Receives the events of webhooks, and forgets them at their time. */
export class HookReceiver {
  readonly #replica: Replica;
  readonly #rules: RecordRules;
  readonly #shares: Shares;
  readonly #tuning: BrokerTuning;
  readonly #limit: SharedLimit;
  readonly #unapplied: Pending<Logged>;
  /** The entry with the last removals. The next step waits for it, because it reads applied state. */
  readonly #step: Pending<true>;
  /** The deliveries stored in this period, by digest. Their ids are not signed, so one captured request could fill the memory. */
  readonly #copies = new Map<string, number>();
  #period = 0;

  constructor(replica: Replica, rules: RecordRules, shares: Shares, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#rules = rules;
    this.#shares = shares;
    this.#tuning = tuning;
    this.#unapplied = replica.leadership.pending();
    this.#step = replica.leadership.pending();
    const { state } = replica;
    const ownerOf = (topicId: number) => shares.ownerOfName(state.byId(topicId)?.name ?? "");
    this.#limit = shares.limit({
      name: "hook_events",
      max: tuning.hookEventsMax,
      setting: "RF_HOOK_EVENTS_MAX",
      total: () => this.usage.events + this.#unapplied.size,
      parts: () => Array.from(state.hookEvents, ([id, { size }]) => [ownerOf(id), size]),
    });
  }

  /** The remembered events, their limit and their memory. */
  get usage(): { readonly events: number; readonly eventsMax: number; readonly bytes: number } {
    const usage = { events: 0, eventsMax: this.#tuning.hookEventsMax, bytes: 0 };
    for (const { size, memoryBytes } of this.#replica.state.hookEvents.values()) {
      usage.events += size;
      usage.bytes += memoryBytes;
    }
    return usage;
  }

  /** Stores an event, unless it is a repeat. Either way, resolves when its record is committed. */
  receive(event: HookEvent): Promise<Received> {
    const { callbacks, gate, state } = this.#replica;
    const refusal = gate.retryRefusal;
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    const topic = state.byName(event.topic);
    if (topic === undefined || topic.isBeingDeleted)
      return Promise.resolve(fail(noSuchTopic(event.topic)));
    const key = event.delivery ?? event.digest;
    const checksum = event.checksum ?? 0;
    // An event that is remembered without a delivery id may have had this one.
    for (const known of new Set([key, event.digest])) {
      // An expired event counts until its removal is applied, so that no removal can follow the event's next command.
      const applied = state.hookEvents.get(topic.id)?.find(known);
      if (applied !== undefined) return Promise.resolve(succeed(repeatOf(applied, checksum)));
      const earlier = this.#unapplied.get(nameOf(topic, known));
      if (earlier !== undefined) return callbacks.wait(earlier.index, repeatOf(earlier, checksum));
    }
    const logged = this.#log(topic, key, checksum, event);
    if (!logged.ok) return Promise.resolve(logged);
    const { index, partition, offset } = logged.value;
    return callbacks.wait(index, { partition, offset, isRepeat: false });
  }

  /** Counts a delivery, or refuses it if its content came too often. */
  #countCopy(name: string): Refusal | undefined {
    const { hookBodiesMax, hookCopiesMax, hookCopiesMs } = this.#tuning;
    const period = Math.floor(this.#replica.time.now() / hookCopiesMs);
    if (period !== this.#period || this.#copies.size > hookBodiesMax) this.#copies.clear();
    this.#period = period;
    const copies = (this.#copies.get(name) ?? 0) + 1;
    this.#copies.set(name, copies);
    if (copies <= hookCopiesMax) return undefined;
    const seconds = Math.ceil(hookCopiesMs / 1000);
    const message = `The same content came under more than ${hookCopiesMax} delivery ids in ${seconds} s`;
    return refuse("rate_limited", message, { retry_after: seconds });
  }

  #log(topic: Topic, key: Uint8Array, checksum: number, event: HookEvent): Result<Logged, Refusal> {
    const { batcher, gate, writes } = this.#replica;
    const partition = nextPartition(topic, event.record.key);
    const request = requestFor(topic.id, partition, event.record);
    const sample = eventKept(topic.id, key, { partition, offset: 0 }, 0, checksum);
    const bytes = Batcher.dataBytes(request) + encodeCommand(sample).length;
    const refusal =
      this.#refusalOf(topic) ??
      this.#rules.refusal(topic, request) ??
      gate.diskRefusal ??
      gate.sizeRefusal(bytes) ??
      (key === event.delivery ? this.#countCopy(nameOf(topic, event.digest)) : undefined);
    if (refusal !== undefined) return fail(refusal);
    return writes.together(bytes, () => {
      const offset = this.#rules.append(topic, partition, request);
      const logged = { partition, offset, checksum, index: writes.openIndex };
      const kept = eventKept(topic.id, key, logged, writes.entryMs + event.rememberMs, checksum);
      batcher.addCommand((writer) => putCommand(writer, kept));
      this.#unapplied.set(nameOf(topic, key), logged, logged.index);
      return succeed(logged);
    });
  }

  #refusalOf({ name, mode }: Topic): Refusal | undefined {
    if (mode !== "sealed")
      return refuse(
        "invalid_parameter",
        `Topic ${name} is kept in memory only: a hook needs a durable topic`,
      );
    const owner = this.#shares.ownerOfName(name);
    if (this.#limit.fits(owner)) return undefined;
    const { memory_limit_bytes } = this.#limit.refused(owner).fields;
    // The sender has no token, so it learns nothing of other scopes.
    const message = `Hooks remember ${this.#tuning.hookEventsMax} events, the limit of RF_HOOK_EVENTS_MAX`;
    return memory_limit_bytes === undefined
      ? refuse("overloaded", message, { retry_after: 60 })
      : refuse("overloaded", "The node's memory is full", { retry_after: 60, memory_limit_bytes });
  }

  /** Writes the removals of some expired events. */
  tick(): void {
    const { gate, state, time, writes } = this.#replica;
    if (state.hookEvents.size === 0 || gate.refusal !== undefined || this.#step.size > 0) return;
    const rowsMax = Math.ceil(this.#tuning.hookEventsSweptMax / state.hookEvents.size);
    const removals = [...state.hookEvents.values()].flatMap((events) =>
      events.expired(time.now(), rowsMax),
    );
    if (removals.length === 0) return;
    for (const removal of removals) writes.add(removal);
    this.#step.set("", true, writes.openIndex);
  }
}
