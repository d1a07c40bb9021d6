// Sets where a group continues. A dry run shows what a choice would change before it is made.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Call } from "../../../../../client/mod.ts";
import { counted, recordsIn, zonedMoment } from "../../format.ts";
import { useLoaded } from "../../loading.ts";
import { named } from "../../names.ts";
import { ask, codeOf, type Fields, path, withJson, wordsOf } from "../../node.ts";
import { FormButton, type Values, valuesOf } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";

/** A group or a queue in its topic. */
export interface GroupName {
  readonly topic: string;
  readonly group: string;
}

/** The path of a group or a queue in the API. */
export const groupPath = ({ topic, group }: GroupName): string =>
  path`/broker/groups/${topic}/${group}`;

/** A choice that is a number is milliseconds from now. */
const TARGETS: Readonly<Record<string, string>> = {
  earliest: "the first record",
  latest: "the next new record",
  "-900000": "the records of the last 15 minutes",
  "-86400000": "the records of the last 24 hours",
  time: "the records from a time on",
  offset: "an offset",
};

function targetOf({ to = "earliest", time = "", offset = "" }: Values): unknown {
  if (to === "earliest" || to === "latest") return to;
  if (to === "offset" && offset !== "") return { offset: Number(offset) };
  if (to === "time" && time !== "") return { time_ms: new Date(time).getTime() };
  if (Number(to) < 0) return { time_ms: Date.now() + Number(to) };
  throw new Error(`Enter the ${to}`);
}

function resetCall(name: GroupName, values: Values, more: object = {}): Call {
  const { partition } = values;
  return withJson(`${groupPath(name)}/reset`, {
    to: targetOf(values),
    ...(partition && { partition: Number(partition) }),
    ...more,
  });
}

/** Counts the offsets that a reset would move over, by its dry run and by one that goes to the first record. */
export async function effectOf(
  name: GroupName,
  values: Values,
  signal?: AbortSignal,
): Promise<{ readonly again: number; readonly skipped: number }> {
  const run = (chosen: Values) => ask({ ...resetCall(name, chosen, { dry_run: true }), signal });
  const [{ partitions }, first] = [await run(values), await run({ ...values, to: "earliest" })];
  let [again, skipped] = [0, 0];
  for (const [i, { committed_offset: to, previous_offset: from }] of partitions.entries()) {
    // Records that retention has deleted are neither skipped nor read again.
    const floor = first.partitions[i].committed_offset ?? -1;
    const moved = (to ?? -1) - Math.max(from ?? -1, floor);
    if (moved > 0) skipped += moved;
    else again -= moved;
  }
  return { again, skipped };
}

async function effectInWords(
  name: GroupName,
  values: Values,
  signal?: AbortSignal,
): Promise<string> {
  const { again, skipped } = await effectOf(name, values, signal);
  return `The group reads ${recordsIn(again)} again and skips ${recordsIn(skipped)}.`;
}

function targetInWords({ to = "", time = "", offset }: Values): string | undefined {
  if (to === "time") return `the records from ${zonedMoment(new Date(time).getTime())} on`;
  return to === "offset" ? `offset ${offset}` : TARGETS[to];
}

async function warningOf(name: GroupName, values: Values): Promise<string> {
  const { partition } = values;
  const where = partition ? `partition ${partition}` : "all partitions";
  const effect = await effectInWords(name, values);
  return `In ${where} of ${named(name.topic)}, ${named(name.group)} continues with ${targetInWords(values)}. ${effect} Its present offsets are lost. Stop its consumers first.`;
}

const wasReset = ({ partitions }: Fields): string =>
  `Reset in ${counted(partitions.length, "partition")}`;

function ResetFields(name: GroupName): VNode {
  const [values, setValues] = useState<Values>({});
  const dryRun = (signal: AbortSignal): Promise<string> => effectInWords(name, values, signal);
  const { data, error } = useLoaded(JSON.stringify(values), dryRun, Infinity);
  return (
    <div
      class="reset"
      onInput={({ currentTarget }) => setValues(valuesOf(currentTarget.closest("form")))}
    >
      <Field label="Continues with" name="to" value="earliest" options={TARGETS} />
      {values["to"] === "time" && (
        <Field label="Time" name="time" type="datetime-local" isRequired />
      )}
      {values["to"] === "offset" && <Field label="Offset" name="offset" type="number" isRequired />}
      <Field key="partition" label="Partition" name="partition" type="number" placeholder="all" />
      <p class="area quiet" role="status">
        {error === undefined ? (data ?? "Counting…") : wordsOf(error)}
      </p>
    </div>
  );
}

/** The button that resets a group. */
export const ResetGroup = (name: GroupName): VNode => (
  <FormButton
    opener="Reset offsets"
    label="Reset group"
    needs="consume"
    warning={(values) => warningOf(name, values)}
    call={(values) => resetCall(name, values)}
    done={wasReset}
  >
    <ResetFields {...name} />
  </FormButton>
);

const nameOf = ({ topic = "", group = "" }: Values): GroupName => ({ topic, group });

/** `if_new` spares only a group that has committed, so a look comes first for one that has only read. */
async function create(name: GroupName, call: Call): Promise<Fields> {
  const found = await ask({ path: `${groupPath(name)}?members=1` }).catch((error: unknown) => {
    if (codeOf(error) !== "not_found") throw error;
  });
  const reply = found === undefined ? await ask(call) : undefined;
  if (reply?.partitions.length > 0) return reply;
  const kind = found?.mode ?? "group";
  throw new Error(`The topic ${named(name.topic)} has a ${kind} ${named(name.group)} already`);
}

/** The button that creates a group, which the API does with a reset. */
export const NewGroup = (): VNode => (
  <FormButton
    opener="New group"
    label="Create group"
    needs="consume"
    isPrimary
    call={(values) => resetCall(nameOf(values), values, { if_new: true })}
    send={(call, values) => create(nameOf(values), call)}
    done={() => "The group is created"}
  >
    <Field label="Topic" name="topic" isRequired />
    <Field label="Group" name="group" isRequired />
    <Field
      label="Begins with"
      name="to"
      value="earliest"
      options={Object.fromEntries(Object.entries(TARGETS).slice(0, -2))}
    />
  </FormButton>
);
