// The buttons that change tasks. Each runs a verb of the client library, which can take many requests.

import type { VNode } from "preact";
import { useContext, useRef, useState } from "preact/hooks";
import {
  type Causes,
  cancelTask,
  discardDead,
  discardedText,
  GROUP,
  type ListedTask,
  PRIORITIES,
  type Priority,
  planEmptying,
  refText,
  retriedText,
  retryCauses,
  retryTask,
  type SetSummary,
} from "../../../../../client/board/mod.ts";
import { counted, whole } from "../../format.ts";
import { refreshAll } from "../../loading.ts";
import { named } from "../../names.ts";
import { ayder, wordsOf } from "../../node.ts";
import { Question, tell } from "../../parts/action.tsx";
import { may, RightsContext } from "../../rights.ts";

/** What a click has decided. It stays as it is while the page changes behind its question. */
interface Planned {
  readonly warning?: string;
  /** Resolves to what the user is told. */
  readonly run: () => Promise<string>;
}

interface VerbProps {
  readonly label: string;
  /** The words of the button that confirms. */
  readonly confirmation?: string;
  readonly set: string;
  /** The topics of the set on which it needs `write`. */
  readonly parts: readonly string[];
  readonly variant?: "primary" | "danger" | undefined;
  readonly plan: () => Planned | Promise<Planned>;
}

type Asked = {
  readonly label: string;
  readonly warning: string;
  readonly answer: (isSure: boolean) => void;
};
let ask: (question: Asked) => void = () => undefined;

/** The place of the verbs' questions. The row that has asked may be gone before the answer. */
export function Questions(): VNode | null {
  const [asked, setAsked] = useState<Asked>();
  ask = setAsked;
  if (asked === undefined) return null;
  const answer = (isSure: boolean): void => {
    setAsked(undefined);
    asked.answer(isSure);
  };
  return <Question {...asked} refusal="Back" answer={answer} />;
}

function Verb({ label, confirmation = label, set, parts, variant, plan }: VerbProps): VNode | null {
  const rights = useContext(RightsContext);
  const [isBusy, setBusy] = useState(false);
  const running = useRef(false);
  const click = async (): Promise<void> => {
    if (running.current) return;
    running.current = true;
    setBusy(true);
    try {
      const { warning, run } = await plan();
      if (
        !warning ||
        (await new Promise<boolean>((answer) => ask({ label: confirmation, warning, answer })))
      )
        tell(await run().finally(refreshAll));
    } catch (error) {
      tell(wordsOf(error), true);
    }
    running.current = false;
    setBusy(false);
  };
  if (!parts.every((part) => may(rights, "write", { name: `${set}.${part}`, group: GROUP })))
    return null;
  return (
    <button type="button" class={variant} aria-disabled={isBusy} onClick={() => void click()}>
      {label}
    </button>
  );
}

/** Runs a dead task again, or cancels an unfinished one. */
export function TaskActions({
  set,
  task,
}: {
  readonly set: string;
  readonly task: ListedTask;
}): VNode | null {
  const { letter, priority, state } = task;
  if (letter !== undefined) {
    const run = () => retryTask(ayder, set, letter).then(retriedText);
    return <Verb label="Run again" set={set} parts={[priority, "dead"]} plan={() => ({ run })} />;
  }
  if (!["waiting", "running", "scheduled"].includes(state)) return null;
  const fate =
    state === "running"
      ? "Its worker learns it when it next extends the lease, and its transaction is refused."
      : "It will not run.";
  const plan = (): Planned => ({
    warning: `This cancels 1 task, ${named(task.name)} at ${refText(task)}. ${fate}${task.id === undefined ? "" : " Other sends with its id stay."}`,
    run: async () =>
      (await cancelTask(ayder, set, task)) ? "The task is cancelled" : "The task had ended already",
  });
  return (
    <Verb
      label="Cancel"
      confirmation="Cancel task"
      variant="danger"
      set={set}
      parts={[priority]}
      plan={plan}
    />
  );
}

const deadText = ({ name, cause, count }: Causes["all"]): string =>
  `${counted(count, "dead task")}${name ? ` named ${named(name)}` : ""}${cause ? ` with the cause ${named(cause)}` : ""}`;

interface DiscardProps {
  readonly set: string;
  readonly tasks: Causes["all"] | NonNullable<ListedTask["letter"]>;
  readonly priority: Priority | undefined;
  readonly label: string;
}

/** Discards one dead task, or those that a search has counted. */
export function Discard({ set, tasks, priority, label }: DiscardProps): VNode {
  const onCount = (done: number): void =>
    tell(`${whole(done)} are discarded so far. Keep this page open.`);
  const plan = (): Planned => ({
    warning:
      "count" in tasks
        ? `This discards ${deadText(tasks)} for good. Tasks that have died since this count stay.`
        : "This discards 1 dead task for good.",
    run: async () => discardedText(await discardDead(ayder, set, tasks, onCount)),
  });
  const parts = [...(priority ? [priority] : PRIORITIES), "dead"];
  return (
    <Verb
      label={label}
      confirmation="Discard for good"
      variant="danger"
      set={set}
      parts={parts}
      plan={plan}
    />
  );
}

/** Runs the dead tasks again that a search has counted. */
export function RetryMany({
  set,
  tasks,
  label,
}: {
  readonly set: string;
  readonly tasks: Causes["all"];
  readonly label: string;
}): VNode {
  const { count, priority } = tasks;
  const onCount = (done: number): void =>
    tell(`${whole(done)} of ${whole(count)} are back so far. Keep this page open.`);
  const plan = (): Planned => ({
    warning: `This runs ${deadText(tasks)} again, from the first attempt. Tasks that have died since this count stay dead. So do those whose id has a later send: run them one by one.`,
    run: () => retryCauses(ayder, set, tasks, { onCount }).then(retriedText),
  });
  const parts = [...(priority ? [priority] : PRIORITIES), "dead"];
  return (
    <Verb
      label={label}
      confirmation={`Run ${counted(count, "task")} again`}
      set={set}
      parts={parts}
      plan={plan}
    />
  );
}

/** Pauses, resumes and empties a set. */
export function SetVerbs({ set, paused }: SetSummary): VNode {
  const common = { set, parts: PRIORITIES };
  const switching = (verb: "pause" | "resume", told: string) => (): Planned => ({
    run: () =>
      ayder
        .tasks(set)
        [verb]()
        .then(() => told),
  });
  const emptying = async (): Promise<Planned> => {
    const { count, run } = await planEmptying(ayder, set);
    if (count === 0) return { run: () => Promise.resolve("No task is waiting") };
    const onCount = (done: number): void =>
      tell(`${whole(done)} of ${whole(count)} are dropped so far. Keep this page open.`);
    return {
      warning: `This drops ${counted(count, "waiting, delayed or debounced task")} of ${named(set)} for good, and with them any earlier task that waits again by then, as after a failed attempt. Recurring schedules and all that is sent from now on stay.`,
      run: async () => `${counted(await run(onCount), "task is", "tasks are")} dropped`,
    };
  };
  return (
    <>
      {paused.length > 0 && (
        <Verb
          {...common}
          label="Resume"
          variant="primary"
          plan={switching("resume", "The set is resumed")}
        />
      )}
      {paused.length < PRIORITIES.length && (
        <Verb
          {...common}
          label="Pause"
          plan={switching("pause", "The set is paused. Running tasks go on")}
        />
      )}
      <Verb {...common} label="Empty" confirmation="Empty set" variant="danger" plan={emptying} />
    </>
  );
}
