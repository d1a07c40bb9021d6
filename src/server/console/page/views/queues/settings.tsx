// Creates a work queue, and changes the settings of one.

import { type ComponentProps, createContext, type VNode } from "preact";
import { useContext, useRef, useState } from "preact/hooks";
import { setOfQueue } from "../../../../../client/board/mod.ts";
import type { Call } from "../../../../../client/mod.ts";
import type { QueueInfo, QueuePage } from "../../../../http/schemas/reply-types.ts";
import { go } from "../../address.ts";
import { counted } from "../../format.ts";
import { named } from "../../names.ts";
import { ask, type Fields, queryOf } from "../../node.ts";
import { Form, FormButton, type Values } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Card } from "../../parts/layout.tsx";
import { type GroupName, groupPath } from "../groups/reset.tsx";
import { DEFAULTS, LABELS, lettersOf, setCall, textsOf } from "./setting-texts.ts";

/** The texts of a form: those of the queue, and over them those that the user has edited. */
interface Draft {
  readonly stored: Values;
  readonly edits: Values;
  readonly setEdits: (change: (edits: Values) => Values) => void;
}

const DraftContext = createContext<Draft>({ stored: {}, edits: {}, setEdits: () => undefined });

function useDraft(stored: Values): Draft {
  const [edits, setEdits] = useState<Values>({});
  return { stored, edits, setEdits };
}

/** A field that follows the queue until it is edited. */
function Setting(props: ComponentProps<typeof Field>): VNode {
  const { stored, edits, setEdits } = useContext(DraftContext);
  const { name } = props;
  const followed = useRef(stored[name]);
  if (!(name in edits)) followed.current = stored[name];
  return (
    <Field
      key={followed.current}
      {...props}
      value={edits[name] ?? stored[name]}
      onChange={(text) => setEdits((others) => ({ ...others, [name]: text }))}
    />
  );
}

/** The set whose tasks a queue hands out, if any. */
export function setServedBy(queue: QueueInfo): string | undefined {
  const set = setOfQueue(queue);
  return queue.dead_letter === `${set}.dead` ? set : undefined;
}

/** What these settings would cost a queue. */
function lossesOf(queue: QueueInfo, values: Values): string | undefined {
  const { copies, retain, coalesce, header } = values;
  const before = queue.dead_letter;
  const after = copies === undefined ? before : lettersOf(queue.topic, values);
  const losses = [
    before !== null &&
      after !== before &&
      `The dead jobs in ${named(before)} can no longer be retried. The queue has ${counted(queue.dead, "dead job")}.`,
    before !== null &&
      after === null &&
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

const FailureFields = ({ texts }: { readonly texts: Values }): VNode => (
  <>
    <Setting
      label="Attempts"
      name="attempts"
      type="number"
      placeholder={DEFAULTS.attempts}
      hint="After that many, a job is given up."
    />
    <Setting
      label="Backoff in seconds"
      name="backoff"
      placeholder={DEFAULTS.backoff}
      hint="The pauses between attempts. The last one repeats."
    />
    <Setting
      label="Dead jobs"
      name="copies"
      options={{ true: "are copied to a topic", false: "stay in the queue" }}
      hint="The queue itself keeps them only while their records exist."
    />
    {texts["copies"] === "true" && (
      <Setting
        label="Dead-letter topic"
        name="letters"
        placeholder="the topic's name with .dead"
        hint="It is created if necessary."
      />
    )}
  </>
);

/** The fields of a new queue and of an existing one, without those that would have no effect. */
function SettingFields({ isOfSet = false }: { readonly isOfSet?: boolean }): VNode {
  const { stored, edits } = useContext(DraftContext);
  const texts = { ...stored, ...edits };
  const isByKey = texts["order"] === "key";
  return (
    <>
      <Setting
        label="Lease in seconds"
        name="lease"
        placeholder={DEFAULTS.lease}
        hint="The time that a worker has for a job."
      />
      {!isOfSet && <FailureFields texts={texts} />}
      <Setting
        label="Jobs at a time"
        name="leased"
        type="number"
        placeholder="unlimited"
        hint="The most that all workers together have."
      />
      {isByKey && (
        <Setting
          label="Coalescing"
          name="coalesce"
          options={{ false: "every job runs", true: "the newest due job of a key runs" }}
        />
      )}
      {isByKey && texts["coalesce"] === "true" && (
        <Setting
          label="Merge by header"
          name="header"
          placeholder="none"
          hint="Only jobs whose key begins with this header's value and a slash are merged."
        />
      )}
    </>
  );
}

/** The settings of a queue as a form. */
export function Settings({ queue }: { readonly queue: QueueInfo }): VNode {
  const draft = useDraft(textsOf(queue));
  const { stored, edits, setEdits } = draft;
  const isOfSet = setServedBy(queue) !== undefined;
  return (
    <Card title="Settings" call={{ path: groupPath(queue) }}>
      <p class="quiet">
        {queue.order === "key"
          ? "A job waits for the earlier jobs with its key."
          : "Jobs do not wait for each other."}{" "}
        That is fixed when a queue is created.
        {isOfSet && " The definition of each task sets its attempts and its backoff."}
      </p>
      <DraftContext value={draft}>
        <Form
          label="Save settings"
          needs="admin"
          labels={LABELS}
          warning={(values) => lossesOf(queue, values)}
          call={(values) => setCall(queue, values, edits)}
          send={(call) => change(call, queue)}
          done={() => {
            setEdits((now) => editsSince(edits, now));
            return "The settings are saved";
          }}
        >
          <SettingFields isOfSet={isOfSet} />
          <Setting
            label="Time limit in seconds"
            name="timeout"
            placeholder="none"
            hint="Ends an attempt, however often its lease is extended."
          />
          <Setting
            label="Rate in jobs"
            name="max"
            type="number"
            placeholder="unlimited"
            hint="The most that all workers together get in a period."
          />
          {(edits["max"] ?? stored["max"]) && (
            <Setting
              label="Period in seconds"
              name="per"
              placeholder={DEFAULTS.per}
              hint="The time in which the rate is counted."
            />
          )}
          <Setting
            label="Unfinished jobs"
            hint="What the retention of the topic does with them."
            name="retain"
            options={{ false: "may be deleted", true: "are kept" }}
          />
        </Form>
      </DraftContext>
    </Card>
  );
}

/** What the user has typed while a request was under way. */
const editsSince = (sent: Values, now: Values): Values =>
  Object.fromEntries(Object.entries(now).filter(([name, text]) => text !== sent[name]));

const NEW_TEXTS: Values = { copies: "true", coalesce: "false", order: "none", from: "earliest" };

const nameOf = ({ topic = "", group = "" }: Values): GroupName => ({ topic, group });

async function exists({ topic, group }: GroupName): Promise<boolean> {
  const { queues }: QueuePage = await ask({ path: `/broker/queues${queryOf({ topic, group })}` });
  return queues.length > 0;
}

/** The same call would change a queue that exists. */
async function create(call: Call, values: Values): Promise<Fields> {
  const { topic, group } = nameOf(values);
  if (!(await exists({ topic, group }))) return ask(call);
  throw new Error(`The topic ${named(topic)} already has a queue named ${named(group)}`);
}

/** The same call would create a deleted queue again, and its finished jobs would run once more. */
async function change(call: Call, queue: GroupName): Promise<Fields> {
  if (await exists(queue)) return ask(call);
  throw new Error(`The queue ${named(queue.group)} has been deleted`);
}

/** The button that creates a queue. */
export function NewQueue(): VNode {
  const draft = useDraft(NEW_TEXTS);
  return (
    <DraftContext value={draft}>
      <FormButton
        opener="New queue"
        onOpen={() => draft.setEdits(() => ({}))}
        label="Create queue"
        needs="admin"
        isPrimary
        labels={LABELS}
        call={(values) => setCall(nameOf(values), values, draft.edits)}
        send={create}
        done={(reply, values) => {
          go(["queues", nameOf(values).topic, nameOf(values).group]);
          return reply.created
            ? "The queue is created"
            : "The queue existed already, and has these settings now";
        }}
      >
        <Setting
          label="Topic"
          name="topic"
          isRequired
          hint="An existing topic, whose messages are the jobs."
        />
        <Setting label="Name" name="group" isRequired />
        <Setting
          label="Order"
          name="order"
          options={{ none: "any order", key: "one job of a key at a time" }}
        />
        <Setting
          label="Begins with"
          name="from"
          options={{ earliest: "the first message", latest: "the next new message" }}
        />
        <SettingFields />
      </FormButton>
    </DraftContext>
  );
}
