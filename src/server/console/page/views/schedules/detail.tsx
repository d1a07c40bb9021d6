// One schedule in full: its due times, and the record that it writes.

import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import type { Schedule, WholeSchedule } from "../../../../http/schemas/reply-types.ts";
import { zonedMoment } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { Shown } from "../../parts/layout.tsx";
import { bytesOf, Preview, ValueView } from "../../parts/value.tsx";
import { schedulePath } from "./create.tsx";

/** The node sends bytes as text where it can. */
const bytesIn = (text: string | undefined, base64: string | null = null): Uint8Array | null =>
  text === undefined ? bytesOf(base64) : new TextEncoder().encode(text);

function Facts({ schedule }: { readonly schedule: WholeSchedule }): VNode {
  const { next_ms: next, last_ms: last, value: text, value_b64: base64, headers = {} } = schedule;
  const key = bytesIn(schedule.key, schedule.key_b64);
  const value = useMemo(() => bytesIn(text, base64), [text, base64]);
  const hasRecord = text !== undefined || base64 !== undefined;
  const facts: Readonly<Record<string, ComponentChildren>> = {
    Due: next.map(zonedMoment).join("\n"),
    "Last due": last !== null && zonedMoment(last),
    Key: hasRecord && (key ? <Preview bytes={key} /> : <span class="quiet">none</span>),
    Partition: schedule.partition?.toString(),
    Headers: Object.entries(headers)
      .map((pair) => pair.join(": "))
      .join("\n"),
  };
  return (
    <div class="job">
      <dl>
        {Object.entries(facts).flatMap(([name, fact]) =>
          fact ? [<dt key={name}>{name}</dt>, <dd key={`${name} is`}>{fact}</dd>] : [],
        )}
      </dl>
      {hasRecord ? (
        <ValueView bytes={value} />
      ) : (
        <p class="quiet">It has no record left to write.</p>
      )}
    </div>
  );
}

/** The list of all topics has no records, so the schedule is read by itself. */
export const Detail = ({ topic, name }: Schedule): VNode => (
  <Shown of={useReply<WholeSchedule>(schedulePath(topic, name))}>
    {(schedule) => <Facts schedule={schedule} />}
  </Shown>
);
