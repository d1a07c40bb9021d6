// Named tasks on three work queues, one for each priority. The node knows nothing of them.

import { unless } from "../errors.ts";
import type { Job } from "../job.ts";
import { checkMs, optionCheck, refuse } from "../options.ts";
import type { OutboxConnection } from "../outbox.ts";
import type { WorkTopics } from "../queue-set.ts";
import {
  type ScheduleSettings,
  type Transaction,
  WRITE_OPTIONS,
  type WriteOptions,
} from "../transaction.ts";
import type { JobHandler, Policy, WorkOptions } from "../work-options.ts";
import type { Worker } from "../worker.ts";
import { type Definition, definitionOf, type TaskHandler, type TaskOptions } from "./definition.ts";
import { Handle, type Shared, type TaskHandle } from "./handle.ts";
import { runInline } from "./inline.ts";
import {
  type Client,
  checkName,
  PRIORITIES,
  type Priority,
  placeIn,
  recordOf,
  stemOf,
} from "./record.ts";
import { Results } from "./results.ts";
import { Runner } from "./runner.ts";
import { setUp } from "./setup.ts";

/** How a set of tasks works. */
export interface TasksOptions {
  /** For tests: `send` runs the task at once, without a node and without pauses. */
  readonly inline?: boolean | undefined;
}

/** How a task is sent. */
export interface SendOptions extends WriteOptions {
  /** Sends with one id and priority that wait together run once, with the newest arguments. */
  readonly id?: string | undefined;
  /** Default: `normal`. */
  readonly priority?: Priority | undefined;
  readonly delayMs?: number | undefined;
  /** It does not run before this time. A number is in milliseconds since 1970. */
  readonly at?: Date | number | undefined;
}

/** Makes a send part of something else. It then has no handle. */
export type SendWithin = Omit<SendOptions, keyof WriteOptions> &
  (Pick<Within, "txn"> | Pick<Within, "outbox">);

interface Within {
  readonly txn: Transaction;
  /** The application's PostgreSQL connection, in its open transaction. */
  readonly outbox: OutboxConnection;
}

/** How `tasks.work` works. */
export interface TaskWorkOptions extends Omit<WorkOptions, "queue"> {
  /** For how long it postpones a task that it does not know, before that is dead. Default: an hour. */
  readonly unknownMs?: number | undefined;
}

/** A running worker of tasks. */
export type TaskWorker = Pick<Worker, "done" | "isAlive" | "stop" | "rest">;

// biome-ignore lint/suspicious/noExplicitAny: a handler without annotations may take any argument apart.
type Untyped = Record<string, any>;
type Recurrence = Pick<ScheduleSettings, "cron" | "timeZone" | "everyMs" | "until" | "missed">;
type Prioritized = Pick<SendOptions, "priority">;
/** A task without arguments needs none. */
type Given<Args, Options> = [object] extends [Args]
  ? [args?: Args, options?: Options]
  : [args: Args, options?: Options];

/** A task that is defined. */
export interface Task<Args = object, Result = unknown> {
  readonly name: string;
  send(args: Args, options: SendWithin): Promise<undefined>;
  send(...given: Given<Args, SendOptions>): Promise<TaskHandle<Result>>;
  /** Sends the task once `delayMs` have passed without another call with this id. */
  debounce(id: string, delayMs: number, ...given: Given<Args, Prioritized>): Promise<void>;
  /** Sends the task again and again, with this id. The same call again changes nothing. */
  schedule(id: string, when: Recurrence, ...given: Given<Args, Prioritized>): Promise<void>;
  /** Ends a schedule or a debounce. Resolves to whether there was one. */
  unschedule(id: string, options?: Prioritized): Promise<boolean>;
}

type Work = (
  topics: WorkTopics,
  handler: JobHandler,
  options: WorkOptions,
  policy: Policy,
) => Worker;

const checkTasks = optionCheck<TasksOptions>("tasks", { inline: 1 });
const checkSend = optionCheck<SendOptions & Within>("send", {
  ...WRITE_OPTIONS,
  id: 1,
  priority: 1,
  delayMs: 1,
  at: 1,
  txn: 1,
  outbox: 1,
});

/** A set of tasks that share their queues and workers. */
export class Tasks {
  readonly #shared: Shared;
  readonly #work: Work;
  readonly #definitions = new Map<string, Definition>();
  /** In inline mode, the handles by their strings. */
  readonly #inline: Map<string, TaskHandle> | undefined;
  #ready: Promise<unknown> | undefined;
  #sent = 0;

  constructor(ayder: Client, set: string, work: Work, options: TasksOptions = {}) {
    checkTasks(options, refuse);
    if (typeof set !== "string" || !/^[\w.-]{1,200}$/.test(set))
      throw new TypeError("The name of a set of tasks must have only letters, digits, _, . and -");
    this.#shared = { ayder, set, results: new Results(ayder, set) };
    this.#work = work;
    this.#inline = options.inline === true ? new Map() : undefined;
  }

  /** Creates the topics and queues that are missing, which needs `admin`. The first send or worker does that by itself. */
  setup(): Promise<void> {
    return this.#inline ? Promise.resolve() : setUp(this.#shared.ayder, this.#shared.set);
  }

  /** A sender may have only `produce`. */
  #prepared(): Promise<unknown> {
    this.#ready ??= this.setup()
      .catch(unless("forbidden"))
      .catch((error: unknown) => {
        this.#ready = undefined;
        throw error;
      });
    return this.#ready;
  }

  /** Tells this program's workers how to run a task. */
  define<Args extends object = Untyped, Result = unknown>(
    name: string,
    handler: TaskHandler<Args, Result>,
    options: TaskOptions<Args> = {},
  ): Task<Args, Awaited<Result>> {
    checkName(name);
    if (this.#definitions.has(name)) throw new TypeError(`The task ${name} is defined already`);
    this.#definitions.set(name, definitionOf(handler, options));
    const { ayder, set } = this.#shared;
    const task = {
      name,
      send: (args?: object, more?: SendOptions) => this.send(name, args, more),
      debounce: async (id: string, delayMs: number, args?: object, more?: Prioritized) => {
        checkMs("delayMs", delayMs);
        if (this.#inline) await this.send(name, args, { ...more, id });
        else
          await this.#schedule(
            `/${name}/${id}`,
            name,
            id,
            { at: Date.now() + delayMs },
            args,
            more,
          );
      },
      schedule: (id: string, when: Recurrence, args?: object, more?: Prioritized) =>
        this.#schedule(`${name}/${id}`, name, id, when, args, more),
      unschedule: async (id: string, { priority = "normal" }: Prioritized = {}) => {
        const timers = this.#inline ? [] : [`${name}/${id}`, `/${name}/${id}`];
        const ending = timers.map((timer) => ayder.schedules.delete(`${set}.${priority}`, timer));
        return (await Promise.all(ending)).includes(true);
      },
    };
    return task as unknown as Task<Args, Awaited<Result>>;
  }

  /** @param timer Its name. That of a debounce begins with a slash, so that it replaces no schedule. */
  async #schedule(
    timer: string,
    name: string,
    id: string,
    when: ScheduleSettings,
    args: object | undefined,
    { priority = "normal" }: Prioritized = {},
  ): Promise<void> {
    const { ayder, set } = this.#shared;
    const record = recordOf(name, args, id ?? "", priority);
    if (this.#inline) return;
    await this.#prepared();
    await ayder.schedules.put(`${set}.${priority}`, timer, { ...when, ...record });
  }

  /** Sends a task, which this program need not define. Resolves when it is durable. Concurrent sends share a request. */
  send(name: string, args: object, options: SendWithin): Promise<undefined>;
  send<Result = unknown>(
    name: string,
    args?: object,
    options?: SendOptions,
  ): Promise<TaskHandle<Result>>;
  async send(
    name: string,
    args?: object,
    options: SendOptions & Partial<Within> = {},
  ): Promise<TaskHandle | undefined> {
    checkSend(options, refuse);
    const { ayder, set } = this.#shared;
    const { id, priority = "normal", delayMs, at, txn, outbox, ...write } = options;
    // A missing connection must not send the task outside its transaction.
    if ((txn ?? outbox) === undefined && ("txn" in options || "outbox" in options))
      throw new TypeError("txn or outbox is undefined: leave it out to send the task now");
    if ((txn ?? outbox) !== undefined && Object.values(write).some((one) => one !== undefined))
      throw new TypeError("A send with txn or outbox takes no idempotencyKey, signal or timeoutMs");
    const record = recordOf(name, args, id, priority);
    const [topic, { value, key }] = [`${set}.${priority}`, record];
    const parts = { key, headers: { ...record.headers, ...timeHeader(at, delayMs) }, delayMs };
    // It must be in the transaction when this call returns, awaited or not.
    if (txn !== undefined) {
      txn.produce(topic, value, parts);
      return void (await this.#prepared());
    }
    if (this.#inline) {
      const definition = this.#definitions.get(name);
      if (definition === undefined) throw new TypeError(`The task ${name} is not defined`);
      const text = `${set}/${stemOf({ priority, partition: 0, offset: 0, name, id })}${this.#sent++}`;
      const handle = await runInline(definition, { topic, id, record, text }, ayder.cluster.warn);
      this.#inline.set(text, handle);
      return handle;
    }
    if (outbox !== undefined) return void (await ayder.outbox.produce(outbox, topic, value, parts));
    await this.#prepared();
    const { partition, offset } = await ayder.produce(topic, value, { ...write, ...parts });
    return new Handle(this.#shared, { priority, partition, offset, name, id });
  }

  /** Rebuilds a handle from its string. */
  handle<Result = unknown>(text: string): TaskHandle<Result> {
    const inline = this.#inline?.get(text) as TaskHandle<Result> | undefined;
    return inline ?? new Handle(this.#shared, placeIn(this.#shared.set, text));
  }

  /** Runs the tasks that are defined, the highest priority first, and handles the dead ones. */
  work({ unknownMs = 3_600_000, ...options }: TaskWorkOptions = {}): TaskWorker {
    checkMs("unknownMs", unknownMs);
    if (this.#inline)
      throw new TypeError("Inline tasks run when they are sent, and have no worker");
    const { set } = this.#shared;
    const report = (error: unknown, job?: Job): void => worker.report(error, job);
    const runner = new Runner({
      ...this.#shared,
      definitions: this.#definitions,
      unknownMs,
      report,
    });
    const topics = ["dead", ...PRIORITIES].map((part) => `${set}.${part}`);
    const onSettled: WorkOptions["onSettled"] = (job, ...more) =>
      job.topic === topics[0] ? undefined : options.onSettled?.(job, ...more);
    const policy = Object.assign(runner, { prepare: () => this.setup() });
    const worker = this.#work(topics, runner.run, { ...options, onSettled, queue: false }, policy);
    return worker;
  }
}

function timeHeader(
  at: Date | number | undefined,
  delayMs: number | undefined,
): Record<string, string> {
  checkMs("delayMs", delayMs);
  if (at === undefined) return {};
  const atMs = new Date(at).getTime();
  if (at === null || Number.isNaN(atMs) || delayMs !== undefined)
    throw new TypeError(
      "at must be a valid Date or a number of milliseconds, and excludes delayMs",
    );
  return { "not-before-ms": `${Math.max(0, atMs)}` };
}
