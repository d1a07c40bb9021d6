// Remembers the last "Run now" of each schedule in the browser's tab. To the node, it is a record and no firing.

import type { VNode } from "preact";
import type { Schedule } from "../../../../http/schemas/reply-types.ts";
import { href } from "../../address.ts";
import { zonedMoment } from "../../format.ts";

/** The record of a run, and its time. */
export interface Run {
  readonly partition: number;
  readonly offset: number;
  readonly timeMs: number;
}

const itemOf = ({ topic, name }: Schedule): string => `ayder.run/${topic}/${name}`;

/** Keeps a run that has just ended. */
export function keepRun(schedule: Schedule, { partition, offset }: Omit<Run, "timeMs">): void {
  const run: Run = { partition, offset, timeMs: Date.now() };
  sessionStorage.setItem(itemOf(schedule), JSON.stringify(run));
}

/** The last run of a schedule. */
export const runOf = (schedule: Schedule): Run | undefined =>
  JSON.parse(sessionStorage.getItem(itemOf(schedule)) ?? "null") ?? undefined;

/** A line about a run, with a link to its record. */
export const RunNote = ({
  topic,
  partition,
  offset,
  timeMs,
}: Run & { readonly topic: string }): VNode => (
  <p class="quiet">
    Run by hand at {zonedMoment(timeMs)}:{" "}
    <a href={href(["topics", topic], { partition, offset })}>
      record {partition}:{offset}
    </a>
  </p>
);
