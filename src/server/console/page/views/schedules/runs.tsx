// Notes the last "Run now" of each schedule while it is listed. To the node, it is a record and no firing.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Schedule } from "../../../../http/schemas/reply-types.ts";
import { href } from "../../address.ts";
import { zonedMoment } from "../../format.ts";

/** The record of a run, and its time. */
interface Run {
  readonly partition: number;
  readonly offset: number;
  readonly timeMs: number;
}

/** The runs by hand of the listed schedules. */
export interface Runs {
  of(schedule: Schedule): Run | undefined;
  /** Notes a run that has just ended. */
  add(schedule: Schedule, record: Omit<Run, "timeMs">): void;
}

/** What tells a schedule from those of all topics. */
export const idOf = ({ topic, name }: Schedule): string => `${topic}/${name}`;

/** A run ends with its row, because a later schedule of that name is another one. */
export function useRuns(listed: readonly Schedule[] | undefined): Runs {
  const [runs, setRuns] = useState<ReadonlyMap<string, Run>>(new Map());
  useEffect(() => {
    const ids = listed?.map(idOf);
    if (ids) setRuns((all) => new Map([...all].filter(([id]) => ids.includes(id))));
  }, [listed]);
  return {
    of: (schedule) => runs.get(idOf(schedule)),
    add: (schedule, { partition, offset }) =>
      setRuns((all) => new Map(all).set(idOf(schedule), { partition, offset, timeMs: Date.now() })),
  };
}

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
