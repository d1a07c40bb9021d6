// Stores the events of one ingest request, part after part. A part is submitted once the one before it is committed, so the
// stored events are always the first ones, and a retry with an idempotency key goes on where the first attempt has ended.

import { hash } from "node:crypto";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type Ack, emptyRequest, isRepeat, SYNCED } from "../../../base/model/produce.ts";
import { traitsOf } from "../../../base/model/record.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { TopicView } from "../../../engine/broker/mod.ts";
import { counted } from "../../monitor/mod.ts";
import { LARGE_BYTES, SLIGHT_BYTES } from "../../serving/mod.ts";
import { JSON_HEADERS, writeReply } from "../reply/replies.ts";
import { warningsMember } from "../reply/warnings.ts";
import type { HttpServices } from "../services.ts";
import { exportReply } from "./otlp/replies.ts";
import type { PartWrites, Stored } from "./part-writes.ts";
import { type Part, partsOf, type Rules, type Source } from "./parts.ts";

/** The most bytes of a part with several events. Other requests get their turn between two parts. */
const PART_BYTES_MAX = 4 << 20;
/** A key, headers or a resource are stored with each event. All that may be so many times the largest body. */
export const GROWTH_MAX = 16;
const NO_VALUE = traitsOf(true, false, -1);

/** An ingest request whose body has arrived. */
export interface Ingest extends Source {
  readonly scope: Scope;
  readonly request: Request;
  /** Who has sent it, for the operator. */
  readonly sender: string;
  /** -1: not given. */
  readonly partition: number;
  readonly idempotencyKey: Uint8Array | undefined;
  readonly failsOnError: boolean;
  /** Of OTLP: the unknown fields that may have held events. */
  readonly unknown?: number;
  readonly ack: Ack;
  readonly timeoutMs: number;
}

/** What a topic takes; with only a name, what a new one would. */
export function rulesOf(
  { broker, config }: HttpServices,
  name: string,
  topic: TopicView | undefined,
): Rules {
  const isRocket = (topic?.mode ?? config.rocket.defaultMode) === "rocket";
  const keptMax = isRocket ? config.rocket.partitionBytesMax / 2 : Infinity;
  const settings = broker.topicSettings(topic?.id ?? -1);
  return {
    // A few bytes of each record are its lengths.
    topic: {
      name,
      settings: { ...settings, batchBytesMax: Math.min(settings.batchBytesMax, keptMax - 16) },
    },
    valueBytesMax: config.messageBytesMax,
    partBytesMax: Math.min(PART_BYTES_MAX, config.bodyBytesMax, keptMax),
  };
}

/** Lets other requests run. */
export const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Reads on to the next part of a body, or to a pause. For a large body that is a step at the memory gate. */
function nextOf(
  { memoryGate }: HttpServices,
  { bytes, scope }: Ingest,
  parts: ReturnType<typeof partsOf>,
): Result<Part | undefined, Refusal> | Promise<Result<Part | undefined, Refusal>> {
  const next = () => succeed(parts.next().value);
  return bytes > LARGE_BYTES ? memoryGate.run("ingest", scope, SLIGHT_BYTES, next) : next();
}

/** Whether `check` could refuse a request. Each event takes at least two bytes of the body. */
export const needsCheck = (ingest: Ingest, bodyBytesMax: number): boolean =>
  ingest.failsOnError || (ingest.bytes / 2) * sharedBytes(ingest) > GROWTH_MAX * bodyBytesMax;

const sharedBytes = ({ key, headers }: Source): number =>
  (key?.length ?? 0) + (headers?.length ?? 0);

/** Reads events before any is stored, all if it `needsCheck`. Returns whether one can be, or why the whole request is refused. */
export async function check(
  services: HttpServices,
  ingest: Ingest,
  rules: Rules,
): Promise<Result<boolean, Refusal>> {
  const { bodyBytesMax } = services.config;
  let count = 0;
  for (const parts = partsOf(ingest, rules); ; ) {
    const next = await nextOf(services, ingest, parts);
    if (!next.ok) return next;
    const part = next.value;
    if (ingest.failsOnError && part?.refusal !== undefined) return fail(part.refusal);
    count += part?.count ?? 0;
    if (count * sharedBytes(ingest) > GROWTH_MAX * bodyBytesMax) {
      const message = `The key and headers are stored with each event, and would take more than ${GROWTH_MAX} times RF_BODY_BYTES_MAX`;
      return fail(refuse("payload_too_large", message));
    }
    if (part?.isLast === true) break;
    await turn();
    if (count > 0 && !needsCheck(ingest, bodyBytesMax)) break;
  }
  return succeed(count > 0);
}

/** One request on its way into a topic. */
export class Ingestion {
  readonly #services: HttpServices;
  readonly #writes: PartWrites;
  readonly #ingest: Ingest;
  readonly #rules: Rules;
  readonly #sums = { count: 0, skipped: 0, withoutKey: 0, withoutList: 0 };
  #refusal: Refusal | undefined;
  /** The outcomes of the parts so far, as if they were one. */
  #stored: Stored | undefined;

  constructor(services: HttpServices, writes: PartWrites, ingest: Ingest, rules: Rules) {
    this.#services = services;
    this.#writes = writes;
    this.#ingest = ingest;
    this.#rules = rules;
  }

  /**
   * @param topic Undefined if no event can be stored.
   * @param more Further members of the reply, each after a comma.
   */
  async run(topic: TopicView | undefined, more: string): Promise<Result<Response, Refusal>> {
    const { request } = this.#ingest;
    let number = 0;
    for (const parts = partsOf(this.#ingest, this.#rules); ; ) {
      const next = await nextOf(this.#services, this.#ingest, parts);
      if (!next.ok) return fail(this.#cutShort(next.error));
      const part = next.value;
      if (part?.isLast !== true) this.#services.keepOpen(request);
      if (part === undefined) {
        await turn();
        continue;
      }
      if (topic !== undefined && part.count > 0) {
        const stored = await this.#store(topic, part, number);
        if (!stored.ok) return fail(this.#cutShort(stored.error));
        this.#add(stored.value);
      }
      number += 1;
      this.#refusal ??= part.refusal;
      for (const name of ["count", "skipped", "withoutKey", "withoutList"] as const)
        this.#sums[name] += part[name];
      if (part.isLast) break;
      await turn();
      // Its sender will send it all again.
      if (request.signal.aborted)
        return fail(this.#cutShort(refuse("timeout", "The client has left")));
    }
    return this.#reply(more);
  }

  async #store(topic: TopicView, part: Part, number: number): Promise<Result<Stored, Refusal>> {
    const { traffic } = this.#services;
    const submit = (waiter: number): Refusal | undefined =>
      this.#submit(waiter, topic, part, number);
    const stored = await this.#writes.write(submit, this.#ingest.timeoutMs);
    if (!stored.ok || isRepeat(stored.value.duplicate)) return stored;
    const counts = traffic.of(topic.id);
    counts.recordsIn += part.count;
    for (let i = 0; i < 2 * part.count; i += 2)
      counts.bytesIn += (part.ranges[i + 1] as number) - (part.ranges[i] as number);
    return stored;
  }

  #submit(waiter: number, topic: TopicView, part: Part, number: number): Refusal | undefined {
    const gate = this.#services.writeGate();
    if (gate !== undefined) return gate;
    const { broker } = this.#services;
    const { headers, key, keyField, partition, ack } = this.#ingest;
    const { body, ranges, count } = part;
    // After a re-sync the id may be that of another topic.
    if (broker.topic(topic.name)?.id !== topic.id) return refuse("topic_not_found");
    const common = { topicId: topic.id, idempotencyKey: this.#keyOf(number), ack };
    const traits = body.length === 0 ? NO_VALUE : undefined;
    if (keyField === undefined) {
      // All parts go to one partition, so that the events keep their order.
      const place = { partition: this.#stored?.partition ?? partition, key };
      const records = { body, ranges, count, headers, traits, refusesReuse: true };
      return broker.produce(waiter, { ...emptyRequest(), ...common, ...place, ...records });
    }
    const records = part.keys.map((own, i) => {
      const value = body.subarray(ranges[2 * i], ranges[2 * i + 1]);
      return { partition, key: own, headers, value, traits, idempotencyKey: undefined };
    });
    const source = body.subarray(ranges[0], ranges[2 * count - 1]);
    const batch = { ...common, records, source, valueBytesMax: this.#rules.valueBytesMax };
    return broker.batches.produce(waiter, batch, () => undefined);
  }

  /** The idempotency key of a part. A leader with another size of parts repeats events, where it would otherwise lose some. */
  #keyOf(number: number): Uint8Array | undefined {
    const { idempotencyKey: key } = this.#ingest;
    const place = `ingest ${this.#rules.partBytesMax} ${number} `;
    return key && hash("sha256", Buffer.concat([Buffer.from(place), key]), "buffer");
  }

  #add(next: Stored): void {
    const before = this.#stored ?? next;
    const newest = isRepeat(next.duplicate) && !isRepeat(before.duplicate) ? before : next;
    const synced = before.synced === SYNCED.no ? SYNCED.no : newest.synced;
    this.#stored = { ...newest, synced, firstOffset: before.firstOffset };
  }

  /** Most refusals say that nothing is stored, and so let the request go to another leader. That ends with its first part. */
  #cutShort(refusal: Refusal): Refusal {
    if (this.#stored === undefined || refusal.code === "idempotency_key_reused") return refusal;
    const message = `The first ${counted(this.#sums.count, "event")} of the request are stored, and the rest may not be: ${refusal.message ?? refusal.code}`;
    return refuse("timeout", message, { outcome: "unknown" });
  }

  #reply(more: string): Result<Response, Refusal> {
    const { items, keyField, request, sender, signal, unknown = 0 } = this.#ingest;
    const { count, skipped, withoutKey, withoutList } = this.#sums;
    const { fields, message } = this.#refusal ?? {};
    const leftOut = `${counted(skipped, "event")} left out, first number ${fields?.["event"]}: ${message}`;
    const stored = this.#stored;
    // Also for a repeat: the first attempt may have timed out before it came here.
    if (skipped > 0)
      this.#services.refusals.skipped(
        this.#rules.topic.name,
        skipped,
        `From ${sender}: ${message}`,
      );
    if (skipped > 0 && count === 0) return fail(refuse("nothing_stored", leftOut, { skipped }));
    const warnings = [
      ...(skipped > 0 ? [leftOut] : []),
      ...(unknown > 0 ? [`${counted(unknown, "unknown field")} beside the events ignored`] : []),
      ...(withoutList > 0
        ? [`${counted(withoutList, "value")} without the list ${items}, each taken as one event`]
        : []),
      ...(withoutKey > 0 ? [`${counted(withoutKey, "event")} without the field ${keyField}`] : []),
    ];
    if (signal !== undefined)
      return succeed(exportReply(request, signal, skipped, warnings.join(". ")));
    const counts = `"count":${count},"skipped":${skipped}`;
    const rest = warningsMember(warnings);
    if (stored === undefined)
      return succeed(new Response(`{"ok":true,${counts}${rest}}\n`, JSON_HEADERS));
    const { firstOffset, partition, raftIndex, synced, duplicate } = stored;
    const place =
      keyField === undefined ? `,"partition":${partition},"first_offset":${firstOffset}` : "";
    return succeed(writeReply(counts + place, raftIndex, synced, duplicate, more + rest));
  }
}
