// `ayder groups`: lists, shows, resets and deletes consumer groups.

import { FatalError } from "../../../base/lib/fatal.ts";
import { likelyUnit } from "../../../base/lib/text/time-number.ts";
import { pastTimeIn, resolveTime, timeInDigits } from "../../../base/lib/text/time-text.ts";
import { wordIn } from "../../../base/lib/text/words.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Given } from "../parse.ts";
import { ageText } from "../terminal.ts";
import { allGroups, groupPath, groupsRequest } from "./lookups.ts";
import { needed, type Plan, printOutcome, printRows, sendForJson } from "./plan.ts";
import { printQueue } from "./queue.ts";

const shown = (offset: number | null): string => (offset === null ? "-" : String(offset));
/** Formats a consumer group's lag in time. Work queues do not report such a lag. */
const ageOf = (ms: number | undefined): string =>
  ms === 0 || ms === undefined ? "-" : ageText(ms);

/** Builds the request of `ayder groups`, and the function that runs the command. */
export function groups({ values, words }: Given<"groups">): Plan {
  const [action = "list", topicName, groupName] = words;
  if (action === "list") return list(topicName);
  const topic = needed("groups", "<topic>", topicName);
  const group = needed("groups", "<group>", groupName);
  const path = groupPath(topic, group);
  const what = `the group ${group} of ${topic}`;
  if (action === "show") return show({ act: `show ${what}`, path });
  if (action === "reset") {
    const to = targetOf(needed("groups", "--to WHERE", values.to));
    const { partition, "dry-run": isDryRun } = values;
    const body = { to, ...(partition !== undefined && { partition }), dry_run: isDryRun };
    return reset(
      { act: `reset ${what}`, path: `${path}/reset`, method: "POST", body },
      Number(values.to),
    );
  }
  const isDryRun = values["dry-run"];
  const request = { act: `delete ${what}`, method: isDryRun ? "GET" : "DELETE", path } as const;
  return {
    request,
    run: async (session) => {
      const reply = await sendForJson(session, request);
      if (isDryRun) printOutcome(session, { ok: true, dry_run: true }, `Would delete ${what}`);
      else printOutcome(session, reply, `Deleted ${what}`);
    },
  };
}

/** Converts the position to which a consumer group is reset into the form of the HTTP API. */
function targetOf(text: string): string | object {
  const word = wordIn(["earliest", "latest"], text);
  if (word !== undefined) return word;
  if (/^[0-9]+$/.test(text)) return { offset: Number(text) };
  const time = pastTimeIn(text);
  if (time !== undefined) return { time_ms: resolveTime(time, Date.now()) };
  const timeMs = spelledTimeIn(text);
  if (!Number.isNaN(timeMs)) return { time_ms: timeMs };
  throw new FatalError(
    "invalid_arguments",
    `--to ${text}: must be earliest, latest, an offset, a time with the year first like 2025-06-01T12:00Z, or a time before now like 15m`,
  );
}

const MONTH_OR_YEAR_FIRST = /\b(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)|^\d{4}\/\d/i;
const ZONE = /\b(?:UTC?|GMT|[ECMP][SD]T)\b|:\d\d(?: [AP]M)? ?(?:Z|[+-]\d)/i;

/** Reads a time in which day and month cannot be confused, such as the output of `date`; NaN for any other text. Without a zone it is UTC. */
function spelledTimeIn(text: string): number {
  if (!MONTH_OR_YEAR_FIRST.test(text) || !/\b\d{4}\b/.test(text)) return Number.NaN;
  return Date.parse(ZONE.test(text) ? text : `${text} UTC`);
}

function list(topic: string | undefined): Plan {
  const act = "list the groups";
  return {
    request: groupsRequest(act, topic),
    run: async (session) => {
      const found = await allGroups(session, act, topic);
      printRows(session, found, ["TOPIC", "GROUP", "BEHIND", "OLDEST"], (row) => [
        row.topic,
        row.group,
        row.lag,
        ageOf("lag_ms" in row ? row.lag_ms : undefined),
      ]);
    },
  };
}

const show = (request: Plan["request"]): Plan => ({
  request,
  run: async (session) => {
    const reply = await sendForJson<Wire.GroupOrQueue>(session, request);
    if (reply.mode === "queue") return printQueue(session, reply);
    const head = ["PARTITION", "COMMITTED", "NEXT", "BEHIND", "OLDEST"];
    printRows(session, reply.partitions, head, (row) => [
      row.partition,
      shown(row.committed_offset),
      row.next_offset,
      row.lag,
      ageOf(row.lag_ms),
    ]);
  },
});

/** @param offset The offset to which the group is reset; NaN for any other target. */
const reset = (request: Plan["request"], offset: number): Plan => ({
  request,
  run: async (session) => {
    if ((likelyUnit(offset) ?? timeInDigits(offset)) !== undefined)
      session.output.complain(
        `--to ${offset} is read as an offset: write a time like 2025-06-01T12:00Z`,
      );
    const { partitions, dry_run: isDryRun } = await sendForJson<Wire.GroupReset>(session, request);
    printRows(
      session,
      partitions,
      ["PARTITION", "COMMITTED BEFORE", isDryRun === true ? "WOULD BE" : "NOW"],
      (row) => [row.partition, shown(row.previous_offset), shown(row.committed_offset)],
    );
  },
});
