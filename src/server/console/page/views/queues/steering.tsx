// Steers a queue: shows its time limit and its rate, pauses and resumes it or a key, and discards jobs.

import type { VNode } from "preact";
import type { Call } from "../../../../../client/client/mod.ts";
import { href } from "../../address.ts";
import { counted, inWords, whole } from "../../format.ts";
import { named } from "../../names.ts";
import { type Fields, withJson } from "../../node.ts";
import { Action, FormButton } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Card } from "../../parts/layout.tsx";
import { bytesOf, Preview } from "../../parts/value.tsx";
import { groupPath } from "../groups/reset.tsx";

/** The most jobs that one redrive or one discard takes. */
export const JOBS_MAX = 10_000;

const steer = (queue: Fields, verb: string, body: object): Call =>
  withJson(`${groupPath(queue)}/${verb}`, body);

const discarded = ({ discarded: count, leased, more }: Fields): string =>
  [
    `${counted(count, "job is", "jobs are")} discarded`,
    ...(leased > 0 ? [`${whole(leased)} with a worker stayed`] : []),
    ...(more ? ["discard again for the rest"] : []),
  ].join("; ");

/** Discards one job, or the jobs of a key, after a question. */
export function Discard({
  queue,
  isDead,
  which,
}: {
  readonly queue: Fields;
  readonly isDead: boolean;
  readonly which:
    | { readonly key: string }
    | { readonly partition: number; readonly offset: number };
}): VNode {
  const state = isDead ? "dead" : "waiting";
  const jobs =
    "key" in which
      ? `All ${state} jobs with the key ${named(which.key)} are`
      : `The ${state} job ${which.partition}:${which.offset} is`;
  return (
    <Action
      label={"key" in which ? "Discard key" : "Discard job"}
      needs="write"
      warning={`${jobs} discarded, and ${isDead ? "can never be retried" : "will never reach a worker"}. The messages stay in their topic.`}
      call={() => steer(queue, "discard", { state, ...which, limit: JOBS_MAX })}
      done={discarded}
    />
  );
}

const PauseKey = ({ queue }: { readonly queue: Fields }): VNode => (
  <FormButton
    opener="Pause a key"
    label="Pause key"
    needs="write"
    call={({ key }) => steer(queue, "pause", { key })}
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
      call={() => steer(queue, "resume", name)}
      done={() => "The key is resumed"}
    />
  </li>
);

/** The card. @param state The badge of the queue's state. */
export function Steering({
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
      {queue.order === "key" && <PauseKey queue={queue} />}
      <Action
        label={paused ? "Resume queue" : "Pause queue"}
        needs="write"
        isPrimary={paused}
        call={() => steer(queue, paused ? "resume" : "pause", {})}
        done={(reply) => (reply.paused ? "The queue is paused" : "The queue is resumed")}
      />
    </>
  );
  return (
    <Card title={<>Steering {state}</>} actions={actions}>
      <dl class="steering">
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
