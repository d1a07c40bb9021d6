// A schedule in the fields that set it again: for replies, and for the report of a repair.

import { decodeText } from "../lib/codecs/bytes.ts";
import { headerListOf, isText, listedHeaders } from "./header-list.ts";
import type { PlainRecord } from "./produce.ts";
import { RECORD_HAS_NULL_HEADERS } from "./record.ts";
import type { ScheduleRow } from "./schedule.ts";
import { shownBytes } from "./shown-bytes.ts";

/** When and where a schedule fires. */
export const shownDefinition = ({
  timing,
  untilMs,
  isPaused,
  missed,
  partition,
}: ScheduleRow): object => ({
  ...(timing.kind === "cron" && { cron: timing.cron, time_zone: timing.timeZone }),
  ...(timing.kind === "every" && { every_ms: timing.everyMs }),
  ...(timing.kind === "at" && { at_ms: timing.atMs }),
  until_ms: untilMs,
  ...(isPaused === true && { paused: true }),
  missed,
  ...(partition >= 0 && { partition }),
});

/** The record of a schedule. */
export function shownRecord({ key, headers: bytes, value, traits }: PlainRecord): object {
  const flags = traits?.hasNullHeaders === true ? RECORD_HAS_NULL_HEADERS : 0;
  const list = bytes && headerListOf({ bytes, headersStart: 0, headersEnd: bytes.length, flags });
  const texts = list
    ?.filter(isText)
    .map(({ name, value }) => [name, value as Uint8Array].map(decodeText));
  const headers = Object.fromEntries(texts ?? []);
  const isExact = Object.keys(headers).length === list?.length;
  return {
    ...(key && shownBytes("key", key)),
    ...(list && (isExact ? { headers } : { header_list: listedHeaders(list) })),
    ...(traits?.isNull === true ? { value_b64: null } : shownBytes("value", value)),
  };
}
