// The words, badges and links that the views of tasks share.

import type { VNode } from "preact";
import {
  type ListedTask,
  PRIORITIES,
  refText,
  type SetSummary,
  type TaskRef,
} from "../../../../../client/board/mod.ts";
import { href } from "../../address.ts";
import { Badge, type Tone } from "../../parts/layout.tsx";

const TONES: Readonly<Partial<Record<string, Tone>>> = {
  waiting: "info",
  running: "good",
  cancelling: "warn",
  scheduled: "warn",
  dead: "bad",
  failed: "bad",
  done: "good",
};

/** Why a task is scheduled. */
export const WAITS: Readonly<Record<string, string>> = {
  delay: "Sent with a delay",
  backoff: "Last attempt failed",
  key: "Behind a send with its id",
};

/** What the state `ended` means, and how to learn more. */
export const ENDED =
  "A task shows “succeeded” only while its result is kept: define it with resultTtlMs (result_ttl in Python). Otherwise it shows “ended”, like one that was merged, cancelled or dropped.";

/** The colour of a state. */
export const toneOf = (state: string): Tone | undefined => TONES[state];

/** A state as the name of a tab or a column. */
export const titleOf = (state: string): string => state.charAt(0).toUpperCase() + state.slice(1);

/** The name of a task, or what stands for it. */
export const nameOf = ({ name }: { readonly name: string }): string => name || "(no name)";

/** The link to a task's page. */
export const taskHref = (set: string, ref: TaskRef): string =>
  `${href(["tasks", set])}/${refText(ref)}`;

/** The bytes that `Preview` and `ValueView` take. */
export const encoded = (text: string): Uint8Array => new TextEncoder().encode(text);

/** The badge of a task. */
export const TaskState = ({ state }: Pick<ListedTask, "state">): VNode => (
  <Badge tone={toneOf(state)}>{state === "done" ? "succeeded" : state}</Badge>
);

/** The badges of a set. */
export const SetState = ({ blocked, paused, hasWorker, waiting }: SetSummary): VNode => (
  <span class="badges">
    {blocked.length > 0 && <Badge tone="bad">blocked</Badge>}
    {paused.length > 0 && (
      <Badge tone="info">
        {paused.length < PRIORITIES.length && `${paused.join(", ")} `}paused
      </Badge>
    )}
    <Badge tone={hasWorker ? "good" : waiting > 0 ? "bad" : undefined}>
      {hasWorker ? "has workers" : "no worker"}
    </Badge>
  </span>
);
