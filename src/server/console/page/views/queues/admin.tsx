// Administers a queue: shows its limits, pauses and resumes it or a key, and discards or cancels jobs.

import type { VNode } from "preact";
import type { Call } from "../../../../../client/mod.ts";
import { href } from "../../address.ts";
import { counted, inWords, whole } from "../../format.ts";
import { named } from "../../names.ts";
import { ask, type Fields, withJson } from "../../node.ts";
import { Action, FormButton } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Card } from "../../parts/layout.tsx";
import { bytesOf, Preview } from "../../parts/value.tsx";
import { useMay } from "../../rights.ts";
import { groupPath } from "../groups/reset.tsx";
import { jobsIn } from "./counts.ts";

/** The most jobs that one redrive or one discard takes. */
export const JOBS_MAX = 10_000;
/** Ends a discard whose queue is filled as fast as it is emptied. */
const ROUNDS_MAX = 1000;

const adminCall = (queue: Fields, verb: string, body: object): Call =>
  withJson(`${groupPath(queue)}/${verb}`, body);

const discarded = ({ discarded: count, cancelled, leased, more }: Fields): string =>
  [
    ...(count > 0 || !cancelled ? [`${counted(count, "job is", "jobs are")} discarded`] : []),
    ...(cancelled > 0 ? [`${counted(cancelled, "job is", "jobs are")} cancelled`] : []),
    ...(leased > 0 ? [`${whole(leased)} with a worker stayed`] : []),
    ...(more ? ["discard again for the rest"] : []),
  ].join("; ");

/** Repeats a discard while jobs are left, and adds up the replies. */
async function discardAll(call: Call): Promise<Fields> {
  let sum: Fields = { discarded: 0, cancelled: 0, more: true };
  for (let round = 0; sum.more && round < ROUNDS_MAX; round++) {
    const reply = await ask(call);
    const cancelled = sum.cancelled + (reply.cancelled ?? 0);
    sum = { ...reply, discarded: sum.discarded + reply.discarded, cancelled };
  }
  return sum;
}

const STAY = "The messages stay in their topic.";
const TOLD = "A worker learns it when it next extends the lease";

/** What a discard does to the jobs in each of its states. */
const FATES = {
  waiting: "discarded, and will never reach a worker",
  leased: `cancelled, and will not run again. ${TOLD}`,
  dead: "discarded, and can never be retried",
  unsettled: `discarded or cancelled, and will not run again. ${TOLD}`,
} as const;

/** The states of the lists that each state of a discard covers. */
const COVERED = {
  waiting: ["ready", "delayed"],
  leased: ["leased"],
  dead: ["dead"],
  unsettled: ["ready", "delayed", "leased"],
} as const;

/** Whether the token covers a queue's dead letters, as it must to retry or discard dead jobs. */
export const useMayTakeDead = ({ dead_letter: letters }: Fields): boolean =>
  useMay("write", { name: letters ?? undefined });

interface Place {
  readonly partition: number;
  readonly offset: number;
}

/** Chooses one letter of a queue. The place of its job would not do: a new topic of the same name uses it again. */
export const letterCall = (verb: string, queue: Fields, letter: Place): Call =>
  withJson(`/broker/${verb}`, {
    from: queue.dead_letter,
    topic: queue.topic,
    group: queue.group,
    ...letter,
  });

/** Discards or cancels one job, or the jobs of a key, after a question. */
export function Discard({
  queue,
  state: shown,
  which,
}: {
  readonly queue: Fields;
  readonly state: "ready" | "delayed" | "leased" | "dead";
  readonly which: { readonly key: string } | (Place & { readonly letter?: Place | undefined });
}): VNode | null {
  const mayTakeDead = useMayTakeDead(queue);
  if (shown === "dead" && !mayTakeDead) return null;
  const state = shown === "leased" || shown === "dead" ? shown : "waiting";
  const warning =
    "key" in which
      ? async (): Promise<string> =>
          `All ${state} jobs with the key ${named(which.key)} are ${FATES[state]}. That is now ${await jobsIn(queue, COVERED[state], which.key)}. ${STAY}`
      : `The ${state} job ${which.partition}:${which.offset} is ${FATES[state]}. ${STAY}`;
  return (
    <Action
      label={`${state === "leased" ? "Cancel" : "Discard"} ${"key" in which ? "key" : "job"}`}
      needs="write"
      warning={warning}
      call={() =>
        "letter" in which && which.letter !== undefined
          ? letterCall("discard-dead", queue, which.letter)
          : adminCall(queue, "discard", { state, ...which, limit: JOBS_MAX })
      }
      send={discardAll}
      done={(reply) =>
        state === "leased" && !reply.cancelled ? "No such job is leased any more" : discarded(reply)
      }
    />
  );
}

const EMPTIED = {
  waiting: "ready and delayed jobs",
  unsettled: "ready, delayed and leased jobs",
  dead: "dead jobs",
} as const;

function EmptyQueue({ queue }: { readonly queue: Fields }): VNode {
  const { dead, ...living } = EMPTIED;
  const options = useMayTakeDead(queue) ? { ...living, dead } : living;
  return (
    <FormButton
      opener="Empty queue"
      label="Discard all"
      needs="write"
      warning={async (values) => {
        const state = values["state"] as keyof typeof EMPTIED;
        return `All ${EMPTIED[state]} of ${named(queue.group)} are ${FATES[state]}. That is now ${await jobsIn(queue, COVERED[state])}. ${STAY}`;
      }}
      call={({ state }) => adminCall(queue, "discard", { state, all: true, limit: JOBS_MAX })}
      send={discardAll}
      done={discarded}
    >
      <Field label="Which jobs" name="state" value="waiting" options={options} />
    </FormButton>
  );
}

const PauseKey = ({ queue }: { readonly queue: Fields }): VNode => (
  <FormButton
    opener="Pause a key"
    label="Pause key"
    needs="write"
    call={({ key }) => adminCall(queue, "pause", { key })}
    done={(_, { key }) => `The key ${named(key)} is paused`}
  >
    <Field label="Key" name="key" isRequired hint="Its jobs wait, and those of other keys go on." />
  </FormButton>
);

const PausedKey = ({ queue, name }: { readonly queue: Fields; readonly name: Fields }): VNode => (
  <li>
    {name.key === undefined ? <Preview bytes={bytesOf(name.key_b64)} /> : <code>{name.key}</code>}
    <Action
      label="Resume key"
      needs="write"
      call={() => adminCall(queue, "resume", name)}
      done={() => "The key is resumed"}
    />
  </li>
);

/** The card. @param state The badge of the queue's state. */
export function QueueAdmin({
  queue,
  state,
}: {
  readonly queue: Fields;
  readonly state: VNode;
}): VNode {
  const { topic, group, paused, paused_keys: keys = [], timeout_ms: timeoutMs, rate } = queue;
  const settings = href(["queues", topic, group], { tab: "settings" });
  const actions = (
    <>
      <EmptyQueue queue={queue} />
      {queue.order === "key" && <PauseKey queue={queue} />}
      <Action
        label={paused ? "Resume queue" : "Pause queue"}
        needs="write"
        isPrimary={paused}
        call={() => adminCall(queue, paused ? "resume" : "pause", {})}
        done={(reply) => (reply.paused ? "The queue is paused" : "The queue is resumed")}
      />
    </>
  );
  return (
    <Card title={<>Status {state}</>} actions={actions}>
      <dl class="queue-admin">
        <dt>Time limit</dt>
        <dd>
          <a href={settings}>{timeoutMs ? `${inWords(timeoutMs)} for an attempt` : "none"}</a>
        </dd>
        <dt>Rate</dt>
        <dd>
          <a href={settings}>
            {rate ? `${counted(rate.max, "job")} in ${inWords(rate.per_ms)}` : "unlimited"}
          </a>
        </dd>
        <dt>At a time</dt>
        <dd>
          <a href={settings}>{queue.max_leased ? counted(queue.max_leased, "job") : "unlimited"}</a>
        </dd>
        {queue.coalesce && (
          <>
            <dt>Coalescing</dt>
            <dd>
              <a href={settings}>
                only the newest due job of a key runs
                {queue.coalesce_header &&
                  `, if the key begins with its header ${queue.coalesce_header}`}
              </a>
            </dd>
          </>
        )}
        {keys.length > 0 && (
          <>
            <dt>Paused keys</dt>
            <dd>
              <ul aria-label="Paused keys">
                {keys.map((name: Fields) => (
                  <PausedKey key={JSON.stringify(name)} queue={queue} name={name} />
                ))}
              </ul>
            </dd>
          </>
        )}
      </dl>
    </Card>
  );
}
