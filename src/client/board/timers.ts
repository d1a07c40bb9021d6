// Lists the debounces and the recurring schedules of a set.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { queryOf } from "../paths.ts";
import { type Client, PRIORITIES, type SendAddress } from "../tasks/record.ts";
import { idIn } from "./listed.ts";
import type { Found, TaskFilter } from "./search.ts";

/** A schedule that sends a task. Without `cron` and `everyMs`, it does so once. */
export interface ListedTimer extends Pick<SendAddress, "priority" | "name" | "id"> {
  /** Its name among the schedules of its topic. */
  readonly schedule: string;
  readonly args: string;
  readonly cron: string | undefined;
  /** The zone of `cron`. */
  readonly timeZone: string | undefined;
  readonly everyMs: number | undefined;
  /** Undefined once it has ended. */
  readonly dueMs: number | undefined;
  readonly isPaused: boolean;
}

function timerOf(priority: SendAddress["priority"], wire: Wire.WholeSchedule): ListedTimer {
  const name = wire.headers?.["task"] ?? "";
  return {
    priority,
    name,
    id: idIn(name, wire.key),
    schedule: wire.name,
    args: wire.value ?? "",
    cron: wire.cron,
    timeZone: wire.time_zone,
    everyMs: wire.every_ms,
    dueMs: wire.next_ms[0],
    isPaused: wire.paused === true,
  };
}

/** Yields up to `limit` of them by priority and name, without the timers that have fired. It does not know how many are `left`. */
export async function* searchTimers(
  { cluster }: Client,
  set: string,
  filter: TaskFilter,
  limit: number,
): AsyncGenerator<Found<ListedTimer>, void> {
  const priorities = filter.priority ? [filter.priority] : PRIORITIES;
  const isWanted = ({ name, id, dueMs, cron, everyMs, isPaused }: ListedTimer): boolean =>
    Boolean(dueMs ?? cron ?? everyMs ?? isPaused) &&
    (filter.name ?? name) === name &&
    (filter.id ?? id) === id;
  // A position is the digit of a priority, and the name of the last schedule.
  let [after, room, searched]: [string | undefined, number, number] = [
    filter.after ?? "0",
    limit,
    0,
  ];
  while (after !== undefined && room > 0) {
    const at: number = Number(after[0]);
    const priority: SendAddress["priority"] = priorities[at] ?? "normal";
    const query: string = queryOf({ after: after.slice(1) || undefined, limit: 200 });
    const page: Wire.WholeSchedulePage = await cluster.json({
      path: `/broker/topics/${set}.${priority}/schedules${query}`,
      signal: filter.signal,
    });
    const wanted = page.schedules.map((wire) => timerOf(priority, wire)).filter(isWanted);
    const items = wanted.slice(0, room);
    const last: string | null | undefined =
      wanted.length > room ? items.at(-1)?.schedule : page.next_after;
    after = last ? `${at}${last}` : at + 1 < priorities.length ? `${at + 1}` : undefined;
    room -= items.length;
    searched += page.schedules.length;
    yield { items, searched, left: 0, after };
  }
}
