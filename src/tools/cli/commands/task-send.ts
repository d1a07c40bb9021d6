// `ayder task send`: sends one task, and can wait for its result.

import { readFileSync } from "node:fs";
import { FatalError } from "../../../base/lib/fatal.ts";
import { listSets, type Priority, readTask, refText, sendText } from "../../../client/board/mod.ts";
import { AyderError } from "../../../client/mod.ts";
import type { Given } from "../parse.ts";
import { needed, type Plan, printOutcome, type Session, sendForJson } from "./plan.ts";
import { timeOf } from "./queue.ts";

const ENDS = ["task_failed", "cancelled", "result_unavailable", "timed_out"];

function checked(
  { words: [, , name, args = ""], values }: Given<"task">,
  set: string,
): ReturnType<typeof sendText> {
  try {
    return sendText(set, {
      name: needed("task", "The task's name", name),
      args: args === "-" ? new TextDecoder("utf-8", { fatal: true }).decode(readFileSync(0)) : args,
      id: values.id,
      priority: (values.priority ?? "normal") as Priority,
      delayMs: values.delay === undefined ? undefined : timeOf("--delay", values.delay),
    });
  } catch (error) {
    throw error instanceof TypeError ? new FatalError("invalid_arguments", error.message) : error;
  }
}

/** A sender may have no right but `produce`. */
async function prepare(
  { connection: { ayder }, output }: Session,
  set: string,
  waits: boolean,
): Promise<void> {
  try {
    const [details] = await listSets(ayder, set);
    if (details === undefined) await ayder.tasks(set).setup();
    // A script that only sends has nobody to tell.
    if (!waits && !output.isTerminal) return;
    if (details?.paused.length) output.complain(`The set ${set} is paused`);
    else if (!details?.hasWorker) output.complain(`The set ${set} has no worker at the moment`);
  } catch (error) {
    if (!(error instanceof AyderError && error.code === "forbidden")) throw error;
  }
}

/** The plan of `send`. */
export function send(given: Given<"task">, set: string): Plan {
  if (set.includes("/"))
    throw new FatalError("invalid_arguments", `${set} is no name of a set of tasks`);
  const [task, { wait, timeout }] = [checked(given, set), given.values];
  const timeoutMs = timeout === undefined ? undefined : timeOf("--timeout", timeout);
  const act = `send a task to ${set}`;
  const run = async (session: Session): Promise<void> => {
    const [{ connection }, { ayder }] = [session, session.connection];
    await sendForJson(session, { act, path: "/auth/token" });
    const sent = await connection.during(
      act,
      prepare(session, set, wait).then(() => task.send(ayder)),
    );
    const address = refText(sent);
    if (!wait)
      return printOutcome(
        session,
        { ok: true, task: address, handle: sent.handle },
        `Sent as ${address}`,
      );
    const waiting = ayder
      .tasks(set)
      .handle(sent.handle)
      .result({ timeoutMs })
      .then(
        // The stored text has the exact digits of large numbers.
        async (value) =>
          (await readTask(ayder, set, sent).catch(() => undefined))?.result ??
          JSON.stringify(value),
        (error: unknown) => {
          if (!(error instanceof AyderError && ENDS.includes(error.code))) throw error;
          throw new FatalError("check_failed", `Task ${address}: ${error.code}: ${error.message}`);
        },
      );
    session.output.print(
      await connection.during(`wait for the task ${address}, which is sent`, waiting),
    );
  };
  return { request: { act, method: "POST", ...task.call }, run };
}
