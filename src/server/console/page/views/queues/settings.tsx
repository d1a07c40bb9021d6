// Creates a work queue, and changes the settings of one.

import type { VNode } from "preact";
import type { Call } from "../../../../../client/client/mod.ts";
import { go } from "../../address.ts";
import { named } from "../../names.ts";
import { type Fields, withJson } from "../../node.ts";
import { Form, FormButton, type Values } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Card } from "../../parts/layout.tsx";
import { type GroupName, groupPath } from "../groups/reset.tsx";

function millisecondsOf(seconds: string): number {
  if (!(Number(seconds) >= 0)) throw new Error(`${seconds} is not a number of seconds`);
  return Math.round(1000 * Number(seconds));
}

/** An empty time limit or rate removes it. */
function limitsOf({ timeout, max, per }: Values): object {
  if (max && !per) throw new Error("A rate needs its period");
  return {
    ...(timeout !== undefined && { timeout_ms: timeout ? millisecondsOf(timeout) : null }),
    ...(max !== undefined && {
      rate: max ? { max: Number(max), per_ms: millisecondsOf(per ?? "") } : null,
    }),
  };
}

/** What these settings would cost a queue. */
function lossesOf(
  queue: Fields,
  { letters = "", retain, coalesce, header }: Values,
): string | undefined {
  const [before, after] = [queue.dead_letter, letters.trim()];
  const losses = [
    before !== null &&
      after !== before &&
      `The dead jobs in ${named(before)} can no longer be retried.`,
    before !== null &&
      after === "" &&
      `Jobs that are given up are then kept only while their records are in ${named(queue.topic)}.`,
    !queue.coalesce &&
      coalesce === "true" &&
      "A waiting job never runs if a newer one with its key is due.",
    queue.coalesce_header &&
      coalesce === "true" &&
      header?.trim() === "" &&
      "Jobs with one key are then merged whatever their headers are.",
    queue.retain &&
      retain === "false" &&
      `The retention of ${named(queue.topic)} deletes old jobs, also unfinished ones.`,
  ];
  return losses.filter(Boolean).join(" ") || undefined;
}

/** Other empty fields are left to the node, which keeps their values or takes its defaults. */
function setCall(queue: GroupName & Fields, values: Values): Call {
  const { lease, attempts, backoff, retain, order, from, coalesce, header, leased } = values;
  const letters = values["letters"]?.trim() || null;
  const body = {
    mode: "queue",
    ...(lease && { lease_ms: millisecondsOf(lease) }),
    ...(attempts && { max_attempts: Number(attempts) }),
    ...(backoff && { backoff_ms: backoff.match(/[^\s,]+/g)?.map(millisecondsOf) }),
    // Turning these off is a choice that the node remembers, so they are sent only if they were edited.
    ...(letters !== (queue.dead_letter ?? null) && { dead_letter: letters }),
    ...(retain && retain !== String(queue.retain) && { retain: retain === "true" }),
    ...limitsOf(values),
    coalesce: coalesce === "true",
    // A form without the field must leave the setting as it is.
    ...(header !== undefined && { coalesce_header: header.trim() || null }),
    max_leased: leased ? Number(leased) : null,
    order,
    from,
  };
  return withJson(groupPath(queue), body, "PUT");
}

const SettingFields = ({ queue }: { readonly queue?: Fields }): VNode => (
  <>
    <Field
      label="Lease in seconds"
      name="lease"
      value={queue && queue.lease_ms / 1000}
      placeholder="30"
      hint="The time that a worker has for a job."
    />
    <Field
      label="Attempts"
      name="attempts"
      type="number"
      value={queue?.max_attempts}
      placeholder="5"
      hint="After that many, a job is given up."
    />
    <Field
      label="Backoff in seconds"
      name="backoff"
      value={queue?.backoff_ms.map((ms: number) => ms / 1000).join(", ")}
      placeholder="1, 10, 60"
      hint="The pauses between attempts. The last one repeats."
    />
    <Field
      label="Dead-letter topic"
      name="letters"
      value={queue?.dead_letter ?? ""}
      placeholder={queue ? "none" : "the topic's name with .dead"}
      hint="Gets copies of the jobs that are given up, and is created if necessary. Without it, the queue keeps them while their records exist."
    />
    <Field
      label="Jobs at a time"
      name="leased"
      type="number"
      value={queue?.max_leased ?? ""}
      placeholder="unlimited"
      hint="The most that all workers together have."
    />
    {queue?.order !== "none" && (
      <>
        <Field
          label="Coalescing"
          name="coalesce"
          value={String(queue?.coalesce ?? false)}
          options={{ false: "every job runs", true: "the newest due job of a key runs" }}
          hint="Only for a queue that runs one job of a key at a time."
        />
        <Field
          label="Merge by header"
          name="header"
          value={queue?.coalesce_header ?? ""}
          placeholder="none"
          hint="Only jobs whose key begins with this header's value and a slash are merged."
        />
      </>
    )}
  </>
);

/** The settings of a queue as a form. */
export const Settings = ({ queue }: { readonly queue: Fields }): VNode => (
  <Card title="Settings" call={{ path: groupPath(queue) }}>
    <p class="quiet">
      {queue.order === "key"
        ? "A job waits for the earlier jobs with its key."
        : "Jobs do not wait for each other."}{" "}
      That is fixed when a queue is created.
    </p>
    <Form
      label="Save settings"
      needs="admin"
      warning={(values) => lossesOf(queue, values)}
      call={(values) => setCall(queue, values)}
      done={() => "The settings are saved"}
    >
      <SettingFields queue={queue} />
      <Field
        label="Time limit in seconds"
        name="timeout"
        value={queue.timeout_ms ? queue.timeout_ms / 1000 : ""}
        placeholder="none"
        hint="Ends an attempt, however often its lease is extended."
      />
      <Field
        label="Rate in jobs"
        name="max"
        type="number"
        value={queue.rate?.max}
        placeholder="unlimited"
        hint="The most that all workers together get in a period."
      />
      <Field
        label="Period in seconds"
        name="per"
        value={(queue.rate?.per_ms ?? 1000) / 1000}
        hint="The time in which the rate is counted."
      />
      <Field
        label="Unfinished jobs"
        hint="What the retention of the topic does with them."
        name="retain"
        value={String(queue.retain)}
        options={{ false: "may be deleted", true: "are kept" }}
      />
    </Form>
  </Card>
);

const nameOf = ({ topic = "", group = "" }: Values): GroupName => ({ topic, group });

/** The button that creates a queue. */
export const NewQueue = (): VNode => (
  <FormButton
    opener="New queue"
    label="Create queue"
    needs="admin"
    isPrimary
    call={(values) => setCall(nameOf(values), values)}
    done={(reply, values) => {
      go(["queues", nameOf(values).topic, nameOf(values).group]);
      return reply.created
        ? "The queue is created"
        : "The queue existed already, and has these settings now";
    }}
  >
    <Field
      label="Topic"
      name="topic"
      isRequired
      hint="An existing topic, whose messages are the jobs."
    />
    <Field label="Name" name="group" isRequired />
    <SettingFields />
    <Field
      label="Order"
      name="order"
      value="none"
      options={{ none: "any order", key: "one job of a key at a time" }}
    />
    <Field
      label="Begins with"
      name="from"
      value="earliest"
      options={{ earliest: "the first message", latest: "the next new message" }}
    />
  </FormButton>
);
