// Named tasks on three work queues, one for each priority. The node knows nothing of them.
//
// `Tasks` is the public face of a set, and maps each call to the node's plain features:
//
// - `send` appends a record to the topic `SET.PRIORITY`. An id becomes a part of the record's key,
//   so the queue merges the sends of one id that wait together.
// - `debounce` and `schedule` store a schedule, which appends that record later.
// - `throttle` appends a delayed record, in a transaction that also creates an expiring key. While
//   that key exists, further calls are refused.
// - `work` starts a `Worker` with a `Runner`. Listing, retrying and cancelling are in `board/`.
//
// The first call creates the set's topics and queues if they are missing (`setup.ts`). In inline
// mode no node is used, and `send` runs the handler at once. DESIGN.md in this folder has the
// design.

import * as board from "../board/api.ts";
import { cancelId } from "../board/cancel.ts";
import { emptySet } from "../board/empty.ts";
import type { Tab } from "../board/search.ts";
import type { Limits } from "../cluster.ts";
import { unless } from "../errors.ts";
import { checkMs, optionCheck } from "../options.ts";
import type { OutboxConnection } from "../outbox.ts";
import type { Tracing } from "../tracing.ts";
import {
  type ScheduleSettings,
  store,
  Transaction,
  WRITE_OPTIONS,
  type WriteOptions,
} from "../transaction.ts";
import {
  attemptsHeader,
  type Definition,
  definitionOf,
  type TaskHandler,
  type TaskOptions,
} from "./definition.ts";
import { FOR_COMMAND } from "./elsewhere.ts";
import { Handle, type TaskHandle } from "./handle.ts";
import { around, type TaskHook, type TaskRun, type TaskSend } from "./hooks.ts";
import { runInline } from "./inline.ts";
import {
  type Client,
  checkName,
  GROUP,
  idOf,
  PRIORITIES,
  type Priority,
  placeIn,
  recordOf,
  stemOf,
  type TaskId,
  type TaskState,
  throttleKeyOf,
  timersOf,
} from "./record.ts";
import { Results } from "./results.ts";
import { type CommandPort, portOf, type TaskWorker, type TaskWorkOptions } from "./serving.ts";
import { countsOf, eachTopic, type Shared, stateOfId, type TaskCounts } from "./set-state.ts";
import { setUp, setUpOnce } from "./setup.ts";
import { delayCheck } from "./warnings.ts";

/** How a set of tasks works. */
export interface TasksOptions {
  /** For tests: `send` runs the task at once, without a node and without pauses. */
  readonly inline?: boolean | undefined;
}

/** How a task is sent. */
export interface SendOptions extends WriteOptions {
  /** Sends with one id and priority that wait together run once, with the newest arguments. */
  readonly id?: TaskId | undefined;
  /** Default: `normal`. */
  readonly priority?: Priority | undefined;
  /** In place of those of the task's definition. */
  readonly attempts?: number | undefined;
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

// The declarations of users' libraries name these types by this file.
export type { TaskWorker, TaskWorkOptions };

// biome-ignore lint/suspicious/noExplicitAny: a handler without annotations may take any argument apart.
type Untyped = Record<string, any>;
type Recurrence = Pick<ScheduleSettings, "cron" | "timeZone" | "everyMs" | "until" | "missed">;
type Prioritized = Pick<SendOptions, "priority" | "attempts">;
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
  debounce(id: TaskId, delayMs: number, ...given: Given<Args, Prioritized>): Promise<void>;
  /** Runs the task once, `ms` after the first call and with its arguments. Resolves to false for the calls in between. */
  throttle(id: TaskId, ms: number, ...given: Given<Args, Prioritized>): Promise<boolean>;
  /** As `tasks.cancel` and `tasks.state`. */
  cancel(id: TaskId): Promise<boolean>;
  state(id: TaskId): Promise<TaskState>;
  /** Sends the task again and again, with this id. The same call again changes nothing. */
  schedule(id: TaskId, when: Recurrence, ...given: Given<Args, Prioritized>): Promise<void>;
  /** Ends a schedule or a debounce, by default in all priorities. Resolves to whether there was one. */
  unschedule(id: TaskId, options?: Pick<SendOptions, "priority">): Promise<boolean>;
}

type TaskRecord = ReturnType<typeof recordOf>;
type Sending = Omit<TaskSend, "headers" | "args"> &
  Pick<SendOptions, "attempts"> & { readonly args: object | undefined };

const NO_TASKS: TaskCounts = { waiting: 0, running: 0, scheduled: 0, dead: 0, isPaused: false };

/** A token may cover only one priority, and the topic of another may be deleted. */
const unlessOutOfReach = unless("forbidden", "topic_not_found");

const checkTasks = optionCheck<TasksOptions>("tasks", { inline: 1 });
const checkTimer = optionCheck<Prioritized>("A timer of a task", { priority: 1, attempts: 1 });
const checkSend = optionCheck<SendOptions & Within>("send", {
  ...WRITE_OPTIONS,
  id: 1,
  priority: 1,
  attempts: 1,
  delayMs: 1,
  at: 1,
  txn: 1,
  outbox: 1,
});

/** A set of tasks that share their queues and workers. */
export class Tasks {
  readonly #shared: Shared;
  readonly #tracing: Tracing | undefined;
  readonly #sendHooks: TaskHook<TaskSend>[] = [];
  readonly #runHooks: TaskHook<TaskRun>[] = [];
  readonly #checkDelay: ReturnType<typeof delayCheck>;
  readonly #definitions = new Map<string, Definition>();
  /** In inline mode, the handles by their strings. */
  readonly #inline: Map<string, TaskHandle> | undefined;
  readonly #prepared: ReturnType<typeof setUpOnce>;
  readonly #port: CommandPort;
  #sent = 0;

  constructor(
    ayder: Client,
    set: string,
    tracing: Tracing | undefined,
    options: TasksOptions = {},
  ) {
    checkTasks(options);
    if (typeof set !== "string" || !/^[\w.-]{1,200}$/.test(set))
      throw new TypeError("The name of a set of tasks must have only letters, digits, _, . and -");
    this.#shared = { ayder, set, results: new Results(ayder, set) };
    this.#tracing = tracing;
    this.#checkDelay = delayCheck(ayder.cluster);
    this.#inline = options.inline === true ? new Map() : undefined;
    this.#prepared = this.#inline ? () => Promise.resolve() : setUpOnce(ayder, set);
    this.#port = portOf({
      ...this.#shared,
      definitions: this.#definitions,
      hooks: this.#runHooks,
      tracing,
      isInline: this.#inline !== undefined,
    });
    Object.defineProperty(this, FOR_COMMAND, { value: this.#port });
  }

  /** Adds a hook around each send, throttle and debounce. */
  aroundSend(hook: TaskHook<TaskSend>): void {
    this.#sendHooks.push(hook);
  }

  /** Adds a hook around each handler and `onDead`, in the process that runs it. */
  aroundRun(hook: TaskHook<TaskRun>): void {
    this.#runHooks.push(hook);
  }

  /** Creates the topics and queues that are missing, which needs `admin`. The first send or worker does that by itself. */
  setup(): Promise<void> {
    return this.#inline ? Promise.resolve() : setUp(this.#shared.ayder, this.#shared.set);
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
    const sending = (id: TaskId, args?: object, more: Prioritized = {}): Sending => {
      checkTimer(more);
      const { priority = "normal", attempts } = more;
      return { name, id: idOf<never>(id ?? ""), args, priority, attempts };
    };
    const task = {
      name,
      send: (args?: object, more?: SendOptions) => this.send(name, args, more),
      debounce: async (id: TaskId, delayMs: number, args?: object, more?: Prioritized) => {
        checkMs("delayMs", delayMs);
        if (this.#inline) return void (await this.send(name, args, { ...more, id }));
        const send = sending(id, args, more);
        await this.#hooked(send, (record) =>
          this.#schedule("debounce", send, { ...record, at: Date.now() + delayMs }),
        );
      },
      throttle: async (id: TaskId, ms: number, args?: object, more?: Prioritized) =>
        this.#throttle(sending(id, args, more), ms),
      schedule: async (id: TaskId, when: Recurrence, args?: object, more?: Prioritized) => {
        const send = sending(id, args, more);
        await this.#schedule("schedule", send, { ...when, ...this.#recordOf(send) });
      },
      unschedule: async (id: TaskId, options: Prioritized = {}) => {
        checkTimer(options);
        const { priority } = options;
        const timers = this.#inline ? [] : Object.values(timersOf(name, `${id}`));
        const ending = (priority === undefined ? PRIORITIES : [priority]).flatMap((one) =>
          timers.map((timer) => {
            const deleting = ayder.schedules.delete(`${set}.${one}`, timer);
            return one === (priority ?? "normal") ? deleting : deleting.catch(unlessOutOfReach);
          }),
        );
        return (await Promise.all(ending)).includes(true);
      },
      cancel: (id: TaskId) => this.cancel(name, id),
      state: (id: TaskId) => this.state(name, id),
    };
    return task as unknown as Task<Args, Awaited<Result>>;
  }

  #recordOf({ name, args, id, priority, attempts }: Sending): TaskRecord {
    const record = recordOf(name, args, id, priority);
    if (attempts !== undefined) Object.assign(record.headers, attemptsHeader(attempts));
    return record;
  }

  /** Writes the record of a send, inside the hooks and with their headers. */
  #hooked<T>(given: Sending, write: (record: TaskRecord) => Promise<T>): Promise<T> {
    const record = this.#recordOf(given);
    if (this.#sendHooks.length === 0) return write(record);
    const { name, id, args = {}, priority } = given;
    const send = { name, id, args, priority, headers: {} };
    return around(this.#sendHooks, send, () =>
      write({ ...record, headers: { ...send.headers, ...record.headers } }),
    );
  }

  async #schedule(
    kind: "debounce" | "schedule",
    { name, id = "", priority }: Sending,
    settings: ScheduleSettings,
  ): Promise<void> {
    const { ayder, set } = this.#shared;
    if (this.#inline) return;
    const limits = ayder.cluster.limits();
    await this.#prepared(limits);
    const timer = timersOf(name, id)[kind];
    if (kind === "schedule") {
      const txn = new Transaction();
      for (const other of PRIORITIES) txn.unschedule(`${set}.${other}`, timer);
      txn.schedule(`${set}.${priority}`, timer, settings);
      if (await store(ayder.cluster, txn, limits).catch(unlessOutOfReach)) return;
    }
    await ayder.schedules.put(`${set}.${priority}`, timer, settings, limits);
  }

  async #throttle(send: Sending, ms: number): Promise<boolean> {
    checkMs("ms", ms ?? Number.NaN);
    const [
      { name, id = "", args, priority },
      {
        ayder: { cluster },
        set,
      },
    ] = [send, this.#shared];
    if (this.#inline)
      return Boolean(await this.send(name, args, { id, priority, attempts: send.attempts }));
    const [topic, delayMs] = [`${set}.${priority}`, Math.max(1, Math.ceil(ms))];
    return this.#hooked(send, async ({ value, ...record }) => {
      const key = throttleKeyOf(set, name, id);
      const txn = new Transaction(this.#tracing?.stamp());
      txn
        .expect(key, 0)
        .put(key, "1", { ttlMs: delayMs })
        .produce(topic, value, { ...record, delayMs });
      const limits = cluster.limits();
      await this.#prepared(limits);
      const stored = await store(cluster, txn, limits).catch(unless("cas_mismatch"));
      await this.#checkDelay(topic, delayMs, limits);
      return stored !== undefined;
    });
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
    checkSend(options);
    const { ayder, set } = this.#shared;
    const {
      id: givenId,
      priority = "normal",
      attempts,
      delayMs,
      at,
      txn,
      outbox,
      ...write
    } = options;
    const id = idOf<undefined>(givenId);
    // A missing connection must not send the task outside its transaction.
    if ((txn ?? outbox) === undefined && ("txn" in options || "outbox" in options))
      throw new TypeError("txn or outbox is undefined: leave it out to send the task now");
    if ((txn ?? outbox) !== undefined && Object.values(write).some((one) => one !== undefined))
      throw new TypeError("A send with txn or outbox takes no idempotencyKey, signal or timeoutMs");
    const [topic, time] = [`${set}.${priority}`, timeHeader(at, delayMs)];
    const limits = ayder.cluster.limits(write);
    const handle = await this.#hooked({ name, id, args, priority, attempts }, async (record) => {
      const { value, key } = record;
      const parts = { key, headers: { ...record.headers, ...time }, delayMs };
      // It must be in the transaction when this call returns, awaited or not.
      if (txn !== undefined) {
        txn.produce(topic, value, parts);
        return void (await this.#prepared(limits));
      }
      if (this.#inline) {
        const definition = this.#definitions.get(name);
        if (definition === undefined) throw new TypeError(`The task ${name} is not defined`);
        const text = `${set}/${stemOf({ priority, partition: 0, offset: 0, name, id })}${this.#sent++}`;
        const ran = await runInline(definition, { topic, id, record, text }, this.#runHooks);
        this.#inline.set(text, ran);
        return ran;
      }
      if (outbox !== undefined)
        return void (await ayder.outbox.produce(outbox, topic, value, parts));
      await this.#prepared(limits);
      const { seen } = this.#shared.results;
      const { partition, offset, duplicate } = await ayder.produce(topic, value, {
        ...write,
        ...limits,
        ...parts,
      });
      return new Handle(
        this.#shared,
        { priority, partition, offset, name, id },
        duplicate || id !== undefined ? undefined : seen,
      );
    });
    if (this.#inline) return handle;
    const checking = this.#checkDelay(
      topic,
      delayMs ?? Number(time["not-before-ms"] ?? 0) - Date.now(),
      limits,
    );
    // An open transaction of the application must not wait for the node.
    if (checking && handle) await checking;
    return handle;
  }

  /** Ends the timers and the unfinished sends of an id, in all priorities. Resolves to whether there was any. */
  cancel(name: string, id: TaskId): Promise<boolean> {
    return this.#administer(false, (shared) => cancelId(shared, name, checkedId(name, id)));
  }

  /** The state of an id's unfinished sends and timers, in all priorities; or else its newest stored outcome. */
  state(name: string, id: TaskId): Promise<TaskState> {
    const isIts = (text: string): boolean => {
      const place = placeIn(this.#shared.set, text);
      return place.name === name && place.id === `${id}`;
    };
    const inline = [...(this.#inline ?? [])].findLast(([text]) => isIts(text));
    return (
      inline?.[1].state() ??
      this.#administer("ended", (shared) => stateOfId(shared, name, checkedId(name, id)))
    );
  }

  counts(): Promise<TaskCounts> {
    return this.#administer(NO_TASKS, countsOf);
  }

  /** No worker gets a further task until `resume`. */
  async pause(): Promise<void> {
    await this.#administer([], (shared, limits) =>
      eachTopic(shared, (topic) => shared.ayder.queues.pause(topic, GROUP, limits)),
    );
  }

  async resume(): Promise<void> {
    await this.#administer([], (shared, limits) =>
      eachTopic(shared, (topic) => shared.ayder.queues.resume(topic, GROUP, limits)),
    );
  }

  /** Drops the waiting, delayed and debounced tasks, and resolves to their number. Schedules stay. */
  empty(): Promise<number> {
    return this.#administer(0, ({ ayder, set }) => emptySet(ayder, set));
  }

  /** All that is known of a task; undefined if retention has deleted it. */
  get(address: board.TaskAddress): Promise<board.TaskInfo | undefined> {
    return this.#administer(undefined, (shared) => board.get(shared, address));
  }

  /** A page of the tasks in one state: dead and finished ones newest first, the others oldest first. */
  list(state: Tab, options: board.TaskListOptions = {}): Promise<board.TaskPage> {
    return this.#administer<board.TaskPage>({ tasks: [], after: undefined }, (shared) =>
      board.list(shared, state, options),
    );
  }

  /** How many tasks `list` has. Unlike `counts`, it reads them all. */
  count(state: Tab, choice: board.TaskChoice = {}): Promise<number> {
    return this.#administer(0, (shared) => board.count(shared, state, choice));
  }

  /** Runs one dead task again, or many; `{}` chooses all. Of many, those whose id has a later send stay dead. */
  retry(which: board.TaskAddress | board.TaskRetryOptions): Promise<board.TasksRetried> {
    return this.#administer({ retried: 0, superseded: 0 }, (shared) => board.retry(shared, which));
  }

  /** Like `retry({})`, but resolves to the number of tasks that run again, and warns of the others. */
  async retryDead(): Promise<number> {
    const { retried, superseded } = await this.retry({});
    if (superseded > 0)
      this.#shared.ayder.cluster.warn(
        `${superseded} tasks of ${this.#shared.set} stay dead, because a later send of the same id may have replaced them: retry({ includeSuperseded: true }) runs them`,
      );
    return retried;
  }

  /** Discards one dead task for good, or many; `{}` chooses all. Resolves to their number. */
  discardDead(which: board.TaskAddress | board.TaskChoice): Promise<number> {
    return this.#administer(0, (shared) => board.discard(shared, which));
  }

  /** @param inline The answer in inline mode, where no task ever waits. */
  async #administer<T>(inline: T, act: (shared: Shared, limits: Limits) => Promise<T>): Promise<T> {
    const limits = this.#shared.ayder.cluster.limits();
    await this.#prepared(limits);
    return this.#inline ? inline : act(this.#shared, limits);
  }

  /** Rebuilds a handle from its string. */
  handle<Result = unknown>(text: string): TaskHandle<Result> {
    const inline = this.#inline?.get(text) as TaskHandle<Result> | undefined;
    return inline ?? new Handle(this.#shared, placeIn(this.#shared.set, text));
  }

  /** Runs the tasks that are defined, the highest priority first, and handles the dead ones. */
  work(options: TaskWorkOptions = {}): TaskWorker {
    return this.#port.work(options);
  }
}

/** Throws `TypeError` for a name or an id that no task can have. */
function checkedId(name: string, given: TaskId): string {
  const id = idOf<never>(given ?? "");
  recordOf(name, undefined, id, "normal");
  return id;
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
