// `ayder schedules`: lists, sets, shows, runs, pauses and deletes the schedules of a topic.

import { FatalError } from "../../../base/lib/fatal.ts";
import { timeInZone } from "../../../base/lib/text/time-text.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Given } from "../parse.ts";
import {
  needed,
  type Plan,
  printOutcome,
  printRows,
  queryOf,
  type Session,
  sendForJson,
} from "./plan.ts";
import { durationOption } from "./topics.ts";

/** Builds the request of `ayder schedules`, and the function that runs the command. */
export function schedules({ values, words }: Given<"schedules">): Plan {
  const [action = "", topic = "", given, value] = words;
  if (value !== undefined && action !== "put")
    throw new FatalError("invalid_arguments", `Unexpected argument ${value}`);
  // `pause --until` reads like a pause that ends by itself.
  if (values.until !== undefined && action !== "put")
    throw new FatalError("invalid_arguments", `--until ${values.until}: is only for put`);
  const all = `/broker/topics/${encodeURIComponent(topic)}/schedules`;
  if (action === "list") return list(`list the schedules of ${topic}`, all, given);
  const name = needed("schedules", "<name>", given);
  // A URL resolves the name `..`, and the request would then delete the topic.
  if (name === "." || name === "..")
    throw new FatalError("invalid_arguments", `<name> ${name}: is not allowed`);
  const path = `${all}/${encodeURIComponent(name)}`;
  const what = `the schedule ${name} of ${topic}`;
  if (action === "get") return plan({ act: `show ${what}`, path }, printOne);
  if (action === "put") {
    const body = { ...timesOf(values), ...recordOf(values), value: value ?? "" };
    return plan({ act: `set ${what}`, method: "PUT", path, body }, printOne);
  }
  if (action === "pause" || action === "resume") {
    const skips = action === "resume" && values["skip-missed"];
    const request = {
      act: `${action} ${what}`,
      method: "POST",
      path: `${path}/${action}`,
    } as const;
    return plan(skips ? { ...request, body: { skip_missed: true } } : request, printOne);
  }
  if (action === "run")
    return plan<Wire.ScheduleRun>(
      { act: `run ${what}`, method: "POST", path: `${path}/run` },
      (session, reply) =>
        printOutcome(session, reply, `Wrote the record ${reply.partition}:${reply.offset}`),
    );
  return plan<Wire.ScheduleDeleted>(
    { act: `delete ${what}`, method: "DELETE", path },
    (session, reply) =>
      printOutcome(session, reply, reply.deleted ? `Deleted ${what}` : "No such schedule"),
  );
}

type Values = Given<"schedules">["values"];

const plan = <Reply extends object>(
  request: Plan["request"],
  print: (session: Session, reply: Reply) => void,
): Plan => ({
  request,
  run: async (session) => print(session, await sendForJson(session, request)),
});

function timesOf({ cron, "time-zone": zone, every, at, until, missed }: Values): object {
  if ([cron, every, at].filter((text) => text !== undefined).length !== 1)
    throw new FatalError("invalid_arguments", "Give one of --cron, --every and --at");
  const times = { at_ms: timeOption("at", at, zone), until_ms: timeOption("until", until, zone) };
  // The node takes a zone only with a cron expression, and refuses one that nothing uses.
  const isSpent = cron === undefined && (at ?? until) !== undefined;
  return {
    cron,
    time_zone: isSpent ? undefined : zone,
    every_ms: durationOption("every", every),
    ...times,
    missed,
  };
}

function timeOption(name: string, text: string | undefined, zone = "UTC"): number | undefined {
  if (text === undefined) return undefined;
  let ms: number | undefined;
  try {
    // Also a zone that this time does not need must exist.
    Temporal.Now.zonedDateTimeISO(zone);
    ms = timeInZone(text, zone);
  } catch (cause) {
    const message = `--time-zone ${zone}: must be a zone like Europe/Berlin`;
    throw new FatalError("invalid_arguments", message, { cause });
  }
  if (ms === undefined)
    throw new FatalError(
      "invalid_arguments",
      `--${name} ${text}: must be a time like 2030-06-01T12:00Z`,
    );
  return ms;
}

function recordOf({ key, partition, headers }: Values): object {
  try {
    return { key, partition, headers: headers === undefined ? undefined : JSON.parse(headers) };
  } catch (cause) {
    throw new FatalError("invalid_arguments", `--headers ${headers}: must be JSON`, { cause });
  }
}

const list = (act: string, path: string, prefix: string | undefined): Plan => ({
  request: { act, path: path + queryOf({ prefix }) },
  run: async (session) => {
    const rows: Wire.Schedule[] = [];
    let after: string | undefined;
    do {
      const page = await sendForJson<Wire.WholeSchedulePage>(session, {
        act,
        path: path + queryOf({ prefix, after }),
      });
      rows.push(...page.schedules);
      // A topic can have a million timers, and only a table needs all of them at once.
      if (session.isJson) printSchedules(session, rows.splice(0));
      after = page.next_after ?? undefined;
    } while (after !== undefined);
    printSchedules(session, rows);
  },
});

const printOne = (session: Session, reply: Wire.Schedule): void => printSchedules(session, [reply]);

const printSchedules = (session: Session, rows: readonly Wire.Schedule[]): void =>
  printRows(session, rows, ["NAME", "WHEN", "NEXT", "LAST", "REFUSED"], (row) => [
    row.name,
    whenOf(row) + (row.until_ms === undefined ? "" : ` until ${timeText(row.until_ms)}`),
    row.paused ? "paused" : timeText(row.next_ms[0]),
    timeText(row.last_ms),
    row.refused ?? "-",
  ]);

function whenOf({ cron, time_zone: zone = "UTC", every_ms: everyMs }: Wire.Schedule): string {
  if (cron !== undefined) return `${cron} (${zone})`;
  return everyMs === undefined ? "once" : `every ${everyMs / 1000} s`;
}

const timeText = (ms: number | null | undefined): string =>
  typeof ms === "number" ? new Date(ms).toISOString().replace(".000", "") : "-";
