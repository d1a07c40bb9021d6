// The form that creates a schedule or a timer. It never replaces one.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { durationMs } from "../../../../../base/lib/text/duration.ts";
import type { Call } from "../../../../../client/mod.ts";
import type { Schedule } from "../../../../http/schemas/reply-types.ts";
import { zonedMoment } from "../../format.ts";
import { named } from "../../names.ts";
import { path, withJson } from "../../node.ts";
import { FormButton, type Values } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import type { Labels } from "../../refusals.ts";

/** The path of a schedule. */
export const schedulePath = (topic: string, name: string): string =>
  path`/broker/topics/${topic}/schedules/${name}`;

function timingOf({ kind, cron, zone, every = "", at = "" }: Values): object {
  if (kind === "cron") return { cron, time_zone: zone?.trim() || undefined };
  if (kind === "at") return { at_ms: new Date(at).getTime() };
  const everyMs = durationMs(every);
  if (everyMs === undefined)
    throw new Error(`${named(every)} is not a period like 30 s, 5 min or 12 h`);
  return { every_ms: everyMs };
}

function createCall(values: Values): Call {
  const { topic = "", name = "", key, value, missed } = values;
  const body = { ...timingOf(values), missed, key: key || undefined, value, if_absent: true };
  return withJson(schedulePath(topic, name), body, "PUT");
}

function created({ name, changed, next_ms: [next] }: Schedule & { changed: boolean }): string {
  if (!changed) return `The schedule ${named(name)} exists already, and stays as it is`;
  return `Created the schedule ${named(name)}${next === undefined ? "" : `, first due ${zonedMoment(next)}`}`;
}

const LABELS: Labels = {
  topic: "The topic",
  name: "The name",
  cron: "The expression",
  time_zone: "The time zone",
  every_ms: "The period",
  at_ms: "The time",
  key: "The key",
};
const KINDS = { cron: "by a cron expression", every: "with a period", at: "once" };
const MISSED = { last: "fire the last due time", all: "fire all due times" };

function Timing(): VNode {
  const [kind, setKind] = useState("cron");
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return (
    <>
      <Field label="Fires" name="kind" value="cron" options={KINDS} onChange={setKind} />
      {kind === "cron" && (
        <>
          <Field
            label="Cron expression"
            name="cron"
            placeholder="0 2 * * *"
            isRequired
            hint="Minute, hour, day, month, weekday."
          />
          <Field label="Time zone" name="zone" value={zone} placeholder="UTC" />
        </>
      )}
      {kind === "every" && (
        <Field label="Period" name="every" isRequired hint="Like 30 s, 5 min or 12 h." />
      )}
      {kind === "at" ? (
        <Field
          label="Time"
          name="at"
          type="datetime-local"
          isRequired
          hint={`In ${zone}. A past time fires at once.`}
        />
      ) : (
        <Field label="After an outage" name="missed" value="last" options={MISSED} />
      )}
    </>
  );
}

/** A button that opens the form. */
export const NewSchedule = ({ topic }: { readonly topic?: string | undefined }): VNode => (
  <FormButton
    opener="New schedule"
    label="Create schedule"
    needs="write"
    isPrimary={topic === undefined}
    call={createCall}
    labels={LABELS}
    done={created}
  >
    <Field label="Topic" name="topic" value={topic} isRequired />
    <Field label="Name" name="name" isRequired />
    <Timing />
    <Field label="Key" name="key" placeholder="none" />
    <Field label="Value" name="value" type="area" placeholder='{"report":"daily"}' />
  </FormButton>
);
