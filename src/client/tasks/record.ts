// How a task is written as a record, and where its outcome is stored. The Python client has the same forms.

import type { Cluster } from "../cluster.ts";
import { AyderError } from "../errors.ts";
import type { Keys } from "../keys.ts";
import { bytesOf, contentOf, keyIfText, type Message } from "../messages.ts";
import type { Outbox } from "../outbox.ts";
import type { Producer } from "../producer.ts";
import type { Queues } from "../queues.ts";
import { roundedIn } from "../rounding.ts";
import type { Schedules } from "../schedules.ts";
import type { Topics } from "../topics.ts";

/** The highest first. */
export const PRIORITIES = ["high", "normal", "low"] as const;
/** A worker takes a task only while none of a higher priority is ready. */
export type Priority = (typeof PRIORITIES)[number];
/** The name of every queue of tasks. */
export const GROUP = "tasks";
export const DAY_MS = 86_400_000;

const NAME_CHARS_MAX = 200;
const ID_BYTES_MAX = 256;
/** Name and id, percent-encoded, must fit into a key. */
const ENCODED_CHARS_MAX = 960;
const OFFSET_DIGITS = 16;
/** Begins the reason of a record that no worker can run. */
export const NO_TASK = "Not a task: ";

/** What tasks use of `Ayder`. */
export interface Client extends Pick<Producer, "produce"> {
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly keys: Keys;
  readonly queues: Queues;
  readonly schedules: Schedules;
  readonly outbox: Outbox;
}

/** Names one send of a task. */
export interface SendAddress {
  readonly priority: Priority;
  readonly partition: number;
  readonly offset: number;
  readonly name: string;
  readonly id: string | undefined;
}

/** How a task has ended. */
export type Outcome = Partial<LastAttempt> &
  (
    | { readonly result: unknown; readonly error?: undefined }
    | {
        readonly error: {
          readonly code: "task_failed" | "cancelled" | "result_unavailable";
          readonly message: string;
        };
        /** The lowest offset that a cancellation has taken, and whether that send had begun. */
        readonly from?: number;
        readonly begun?: boolean;
      }
  );

/** What an outcome says of the attempt that has led to it. An outcome that was stored before 0.8.0 has none of it. */
export interface LastAttempt {
  readonly started_ms: number;
  readonly ended_ms: number;
  readonly attempts: number;
}

/** `ended`: it is over, and no outcome is stored. */
export type TaskState = "waiting" | "running" | "done" | "failed" | "cancelled" | "ended";

const STATES = {
  task_failed: "failed",
  cancelled: "cancelled",
  result_unavailable: "done",
} as const;

/** The state of a task with an outcome. */
export const stateOf = ({ error }: Outcome): TaskState => (error ? STATES[error.code] : "done");

const isName = (name: unknown): name is string =>
  typeof name === "string" && name !== "" && name.length <= NAME_CHARS_MAX && !name.includes("/");
const isId = (id: unknown): id is string =>
  typeof id === "string" && id !== "" && bytesOf(id).length <= ID_BYTES_MAX;

/** Throws `TypeError` for a name that no task can have. */
export function checkName(name: string): void {
  if (!isName(name))
    throw new TypeError(`The name of a task must have 1 to ${NAME_CHARS_MAX} characters, and no /`);
}

/** An id as programs give it. */
export type TaskId = string | number | bigint;

/** The text of a numeric id. Anything else stays, for `recordOf` to judge. */
export const idOf = <Other>(id: TaskId | Other): string | Other =>
  typeof id === "bigint" || Number.isSafeInteger(id) ? `${id}` : (id as Other);

/** The names of an id's timers. That of a debounce begins with a slash, so that it replaces no schedule. */
export const timersOf = (name: string, id: string) => ({
  debounce: `/${name}/${id}`,
  schedule: `${name}/${id}`,
});

/** The key that exists while an id is throttled. */
export const throttleKeyOf = (set: string, name: string, id: string): string =>
  `${set}.results/t/${encodeURIComponent(name)}/${encodeURIComponent(id)}`;

/** The record of a send. Throws `TypeError` for a wrong part. */
export function recordOf(name: string, args: unknown, id: string | undefined, priority: Priority) {
  checkName(name);
  if (id !== undefined && !isId(id))
    throw new TypeError(`The id of a task must be a string of 1 to ${ID_BYTES_MAX} bytes`);
  const both = name + (id ?? "");
  if (/\p{Surrogate}/u.test(`${name} ${id}`) || encodeURIComponent(both).length > ENCODED_CHARS_MAX)
    throw new TypeError(
      `Name and id must be whole Unicode, and at most ${ENCODED_CHARS_MAX} characters when percent-encoded`,
    );
  if (!PRIORITIES.includes(priority))
    throw new TypeError(`priority must be one of ${PRIORITIES.join(", ")}`);
  const value = typeof args === "object" ? contentOf(args) : args === undefined && "{}";
  if (typeof value !== "string" || !value.startsWith("{"))
    throw new TypeError("The arguments of a task must be one object");
  return { value, key: id === undefined ? undefined : `${name}/${id}`, headers: { task: name } };
}

/** Why the arguments of a task cannot be handed to its handler: `JSON.parse` would round an integer. Otherwise undefined. */
export function roundingIn(json: string): string | undefined {
  const digits = roundedIn(json);
  return digits && `A number cannot hold the argument ${digits.slice(0, 40)}: send it as a string`;
}

/** The task in a record, or why it is none. */
export function taskIn(message: Message):
  | {
      readonly name: string;
      readonly id: string | undefined;
      readonly args: object;
      readonly json: string;
    }
  | string {
  const [name, key] = [message.headers["task"], keyIfText(message)];
  if (!isName(name)) return `${NO_TASK}it has no header "task" with a name`;
  const id = key?.startsWith(`${name}/`) ? key.slice(name.length + 1) : undefined;
  if (message.keyBytes !== undefined && !isId(id))
    return `${NO_TASK}its key is not ${name}/ID, with 1 to ${ID_BYTES_MAX} bytes in ID`;
  try {
    const json = message.text() || "{}";
    const args: unknown = JSON.parse(json);
    if (typeof args === "object" && args !== null && !Array.isArray(args))
      return { name, id, args, json };
  } catch {
    // The next line names the fault.
  }
  return `${NO_TASK}its value is no JSON object`;
}

/** What the keys of all sends with one id have in common. */
export const stemOf = ({ priority, partition, name, id = "" }: SendAddress): string =>
  `${priority}/${partition}/${encodeURIComponent(name)}/${encodeURIComponent(id)}/`;

/** The key of an outcome (`r`) or a progress (`p`) within its namespace. Keys of one stem sort by offset. */
export const keyOf = (kind: "r" | "p", place: SendAddress): string =>
  `${kind}/${stemOf(place)}${`${place.offset}`.padStart(OFFSET_DIGITS, "0")}`;

/** The key of the last error of an unfinished task. Sends of one id share it, since one can replace the other. */
export const errorKeyOf = (place: SendAddress): string =>
  `e/${stemOf(place)}${place.id === undefined ? place.offset : ""}`;

/** The reverse of `${set}/${stemOf(place)}${place.offset}`. */
export function placeIn(set: string, text: string): SendAddress {
  const [, its, priority, partition, name = "", id = "", offset] =
    /^([^/]+)\/(high|normal|low)\/(\d{1,3})\/([^/]+)\/([^/]*)\/(\d{1,16})$/.exec(text) ?? [];
  try {
    if (its === set)
      return {
        priority: priority as Priority,
        partition: Number(partition),
        offset: Number(offset),
        name: decodeURIComponent(name),
        id: decodeURIComponent(id) || undefined,
      };
  } catch {
    // The next line names the fault.
  }
  throw new TypeError(`${text} is no handle of the tasks ${set}`);
}

/** The result of a task, or its error thrown. */
export function resultOf(outcome: Outcome): unknown {
  if (outcome.error === undefined) return outcome.result;
  throw new AyderError(outcome.error.code, outcome.error.message);
}
