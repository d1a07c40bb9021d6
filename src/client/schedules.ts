// Sets, describes and cancels the schedules and named timers of topics.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { unless } from "./errors.ts";
import { bytesOf, Content, fromBase64, toBase64 } from "./messages.ts";
import { CALL_OPTIONS, checkCall, optionCheck } from "./options.ts";
import { queryOf, segmentOf } from "./paths.ts";
import {
  type ScheduleSettings,
  WRITE_OPTIONS,
  type WriteOptions,
  wireSchedule,
} from "./transaction.ts";
import { randomName } from "./waiting.ts";

/** A schedule, as the cluster has it. Times are in milliseconds since 1970. */
export interface Schedule {
  readonly topic: string;
  readonly name: string;
  readonly cron: string | undefined;
  readonly timeZone: string | undefined;
  readonly everyMs: number | undefined;
  readonly atMs: number | undefined;
  readonly untilMs: number | undefined;
  readonly paused: boolean;
  readonly missed: "last" | "all";
  /** A timer that has fired keeps nothing of its record. */
  readonly value: Content;
  readonly keyBytes: Uint8Array | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly partition: number | undefined;
  /** Up to three next due times. Empty for a timer that has fired, and a schedule that has ended. */
  readonly nextMs: readonly number[];
  /** The due time of the last firing. */
  readonly lastMs: number | undefined;
  /** The error code with which a firing that is due is being refused. */
  readonly refused: string | undefined;
}

/** Which schedules to list. */
export interface ScheduleListOptions extends CallOptions {
  /** The beginning of their names. */
  readonly prefix?: string | undefined;
}

const checkList = optionCheck<ScheduleListOptions>("schedules.list", {
  prefix: 1,
  signal: 1,
  timeoutMs: 1,
});

type ResumeOptions = CallOptions & { readonly skipMissed?: boolean | undefined };

const checkResume = optionCheck<ResumeOptions>("schedules.resume", {
  skipMissed: 1,
  ...CALL_OPTIONS,
});
const checkRun = optionCheck<WriteOptions>("schedules.run", WRITE_OPTIONS);

/** The schedules of a cluster. */
export class Schedules {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Sets a schedule, and creates its topic if that is missing. The same call again changes nothing, and has `changed: false`. */
  async put(
    topic: string,
    name: string,
    settings: ScheduleSettings,
    options?: CallOptions,
  ): Promise<Pick<Schedule, "nextMs" | "lastMs"> & { readonly changed: boolean }> {
    checkCall(options);
    const cluster = this.#cluster;
    const call = Object.assign(cluster.limits(options), { isRepeatable: true });
    const [path, body] = [pathOf(topic, name), JSON.stringify(wireSchedule(settings))];
    const set = () => cluster.heeding<Wire.ScheduleSet>({ ...call, method: "PUT", path, body });
    const create = () =>
      cluster
        .text({ ...call, path: "/broker/topics", body: JSON.stringify({ name: topic }) })
        .catch(unless("topic_exists"));
    const wire = await set().catch(async (error: unknown) => {
      unless("topic_not_found")(error);
      await create();
      return set();
    });
    return { changed: wire.changed, nextMs: wire.next_ms, lastMs: wire.last_ms ?? undefined };
  }

  /** Describes a schedule; undefined if the topic has none of this name. */
  async get(topic: string, name: string, options?: CallOptions): Promise<Schedule | undefined> {
    checkCall(options);
    const wire = await this.#cluster
      .json<Wire.WholeSchedule>({ ...options, path: pathOf(topic, name) })
      .catch(unless("schedule_not_found"));
    return wire && scheduleOf(wire);
  }

  /** Yields the schedules of a topic, sorted by name. The deadline is that of each page. */
  async *list(topic: string, given: ScheduleListOptions = {}): AsyncGenerator<Schedule, void> {
    checkList(given);
    const { prefix, ...options } = given;
    let after: string | undefined;
    do {
      const page = await this.#cluster.json<Wire.WholeSchedulePage>({
        ...options,
        path: `/broker/topics/${segmentOf(topic)}/schedules${queryOf({ prefix, after })}`,
      });
      yield* page.schedules.map(scheduleOf);
      after = page.next_after ?? undefined;
    } while (after !== undefined);
  }

  /** Cancels a schedule. Resolves to whether it existed, which is false if an attempt without a reply had deleted it. */
  async delete(topic: string, name: string, options?: CallOptions): Promise<boolean> {
    checkCall(options);
    const call = { ...options, method: "DELETE", path: pathOf(topic, name), isRepeatable: true };
    return (await this.#cluster.json<Wire.ScheduleDeleted>(call)).deleted;
  }

  /**
   * Deletes a timer, and says whether it had fired; for a recurring schedule, whether its name had. It is also "missing" if an
   * attempt without a reply had deleted it.
   */
  async cancel(
    topic: string,
    name: string,
    options?: CallOptions,
  ): Promise<"cancelled" | "fired" | "missing"> {
    checkCall(options);
    const call = { ...options, method: "DELETE", path: pathOf(topic, name), isRepeatable: true };
    const wire = await this.#cluster.json<Wire.ScheduleDeleted>(call);
    if (!wire.deleted) return "missing";
    return wire.fired ? "fired" : "cancelled";
  }

  /** Keeps a schedule from firing until `resume`, also if it is set again. Rejects for one that has fired or ended. */
  async pause(topic: string, name: string, options?: CallOptions): Promise<void> {
    checkCall(options);
    const path = `${pathOf(topic, name)}/pause`;
    await this.#cluster.text({ ...options, method: "POST", path, isRepeatable: true });
  }

  /** Ends a pause. Of the due times in it, the last or all fire now, as `missed` says, or none with `skipMissed`. */
  async resume(topic: string, name: string, given?: ResumeOptions): Promise<void> {
    checkResume(given);
    const { skipMissed, ...options } = given ?? {};
    const path = `${pathOf(topic, name)}/resume`;
    const body = skipMissed ? '{"skip_missed":true}' : undefined;
    await this.#cluster.text({ ...options, method: "POST", path, body, isRepeatable: true });
  }

  /** Writes the record of a schedule now. Its due times stay as they are. */
  async run(
    topic: string,
    name: string,
    given: WriteOptions = {},
  ): Promise<{ readonly partition: number; readonly offset: number }> {
    checkRun(given);
    const { idempotencyKey = randomName(), ...options } = given;
    const { partition, offset } = await this.#cluster.json<Wire.ScheduleRun>({
      ...options,
      method: "POST",
      path: `${pathOf(topic, name)}/run`,
      // `fetch` refuses a header with a line break, or a character beyond Latin-1.
      headers: { "idempotency-key": encodeURI(idempotencyKey) },
      isRepeatable: true,
    });
    return { partition, offset };
  }
}

const pathOf = (topic: string, name: string): string =>
  `/broker/topics/${segmentOf(topic)}/schedules/${segmentOf(name)}`;

const scheduleOf = (wire: Wire.WholeSchedule): Schedule => ({
  topic: wire.topic,
  name: wire.name,
  cron: wire.cron,
  timeZone: wire.time_zone,
  everyMs: wire.every_ms,
  atMs: wire.at_ms,
  untilMs: wire.until_ms,
  paused: wire.paused === true,
  missed: wire.missed,
  value: new Content(wire.value_b64 ?? toBase64(bytesOf(wire.value ?? ""))),
  keyBytes: keyOf(wire),
  headers: wire.headers ?? {},
  partition: wire.partition,
  nextMs: wire.next_ms,
  lastMs: wire.last_ms ?? undefined,
  refused: wire.refused,
});

function keyOf({ key, key_b64: base64 }: Wire.WholeSchedule): Uint8Array | undefined {
  if (base64 !== undefined) return fromBase64(base64);
  return key === undefined ? undefined : bytesOf(key);
}
