// `ayder queue`: lists, creates, shows and steers work queues, sends dead letters back, and runs a command or sends a webhook for each message.

import { durationMs } from "../../../base/lib/duration.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { JobCommands } from "./job-commands.ts";
import { allGroups, groupPath, groupsRequest, noteMissingTopic } from "./lookups.ts";
import {
  type Fields,
  needed,
  type Plan,
  printOutcome,
  printRows,
  type Session,
  sendForJson,
} from "./plan.ts";
import { pusher } from "./push.ts";
import { runWorker } from "./worker.ts";

/** Builds the request of `ayder queue`, and the function that runs the command. */
export function queue(given: Given<"queue">): Plan {
  const [action = "", name, group = "", ...command] = given.words;
  if (command.length > 0 && action !== "work")
    throw new FatalError("invalid_arguments", `Unexpected argument ${command[0]}`);
  if (action === "list") return list(name, group);
  const topic = needed("queue", "<topic>", name);
  if (action === "redrive") return redrive(given);
  if (group === "") throw new FatalError("invalid_arguments", "<group> is missing");
  const path = groupPath(topic, group);
  const what = `the queue ${group} of ${topic}`;
  if (action === "create") return create(given, { act: `create ${what}`, path });
  if (action === "show") return show({ act: `show ${what}`, path });
  const steering = { act: `${action} ${what}`, method: "POST", path: `${path}/${action}` } as const;
  if (action === "pause" || action === "resume") return pause(given, steering);
  if (action === "discard") return discard(given, steering);
  if (action === "work" && command.length === 0)
    throw new FatalError("invalid_arguments", "<command> is missing");
  const start = (session: Session) =>
    action === "push" ? pusher(given, session) : new JobCommands(command);
  const { jobs, "until-empty": endsWhenEmpty } = given.values;
  const body = { topic, group, limit: 1, wait_ms: endsWhenEmpty ? 0 : 20_000 };
  return {
    request: { act: `work for ${what}`, method: "POST", path: "/broker/lease", body },
    run: (session) => runWorker(session, { topic, group, start, jobs, endsWhenEmpty }),
  };
}

function timeOf(flag: string, text: string): number {
  const ms = durationMs(text);
  if (ms !== undefined) return ms;
  throw new FatalError("invalid_arguments", `${flag} ${text}: must be a time like 30s`);
}

function rateOf(text: string): { max: number; per_ms: number } {
  const [, max, count, unit] = /^(\d+)\/(\d*)(.+)$/.exec(text) ?? [];
  const perMs = durationMs(`${count || 1}${unit}`);
  if (max !== undefined && perMs !== undefined) return { max: Number(max), per_ms: perMs };
  throw new FatalError("invalid_arguments", `--rate ${text}: must be a rate like 20/1s, or none`);
}

function placeOf(flag: string, text: string | undefined): { partition?: number; offset?: number } {
  if (text === undefined) return {};
  const [, partition, offset] = /^(\d+):(\d+)$/.exec(text) ?? [];
  if (offset !== undefined) return { partition: Number(partition), offset: Number(offset) };
  throw new FatalError("invalid_arguments", `${flag} ${text}: must be PARTITION:OFFSET`);
}

function create(
  { values }: Given<"queue">,
  request: { readonly act: string; readonly path: string },
): Plan {
  const { lease, "time-limit": limit, rate } = values;
  const body = {
    mode: "queue",
    ...(lease !== undefined && { lease_ms: timeOf("--lease", lease) }),
    ...(limit !== undefined && {
      timeout_ms: limit === "none" ? null : timeOf("--time-limit", limit),
    }),
    ...(rate !== undefined && { rate: rate === "none" ? null : rateOf(rate) }),
    ...(values.attempts !== undefined && { max_attempts: values.attempts }),
    ...(values["dead-letter"] !== undefined && { dead_letter: values["dead-letter"] }),
    ...(values["by-key"] && { order: "key" }),
    ...(values.retain && { retain: true }),
  };
  const put = { ...request, method: "PUT", body } as const;
  return {
    request: put,
    run: async (session) => {
      const reply = await sendForJson(session, put);
      printOutcome(session, reply, reply["created"] === true ? "Created" : "Changed");
    },
  };
}

/** @param only The name of the queues to list; empty for all. */
function list(topic: string | undefined, only: string): Plan {
  const act = "list the queues";
  return {
    request: groupsRequest(act, topic),
    run: async (session) => {
      const rows: Fields[] = [];
      for (const { topic: of, group, mode } of await allGroups(session, act, topic)) {
        if (mode !== "queue" || (only !== "" && group !== only)) continue;
        try {
          const reply = await sendForJson(session, { act, path: groupPath(of, group) });
          rows.push({ topic: of, group, ...reply });
        } catch (error) {
          // The queue or its topic may have been deleted since the list was read.
          const code = error instanceof NodeUnavailable && error.refusal["error"];
          if (code !== "not_found" && code !== "topic_not_found") throw error;
        }
      }
      const head = ["TOPIC", "QUEUE", "READY", "LEASED", "DELAYED", "DEAD", "PAUSED"];
      printRows(session, rows, head, (row) => [
        String(row["topic"]),
        String(row["group"]),
        ...["ready", "leased", "delayed", "dead"].map((state) => Number(row[state])),
        pausedOf(row),
      ]);
    },
  };
}

const show = (request: Plan["request"]): Plan => ({
  request,
  run: async (session) => printQueue(session, await sendForJson(session, request)),
});

/** Prints the message counts of a work queue. */
export function printQueue(session: Session, reply: Fields): void {
  const head = [
    "READY",
    "LEASED",
    "DELAYED",
    "DEAD",
    "WORKERS WAITING",
    "TROUBLE",
    "LOST",
    "PAUSED",
  ];
  printRows(session, [reply], head, (row) => [
    Number(row["ready"]),
    Number(row["leased"]),
    Number(row["delayed"]),
    Number(row["dead"]),
    Number(row["waiting_workers"]),
    String(row["trouble"] ?? "-"),
    Number(row["lost"] ?? 0),
    pausedOf(row),
  ]);
}

function pausedOf(reply: Fields): string {
  const { length } = (reply["paused_keys"] ?? []) as unknown[];
  const keys = length === 1 ? "1 key" : `${length} keys`;
  return [reply["paused"] === true ? "queue" : [], length > 0 ? keys : []].flat().join(", ") || "-";
}

function pause({ values: { key, job, dead } }: Given<"queue">, steering: Plan["request"]): Plan {
  if (job !== undefined || dead)
    throw new FatalError("invalid_arguments", "--job and --dead are only for discard");
  const request = { ...steering, body: { key } };
  return {
    request,
    run: async (session) => {
      const reply = await sendForJson(session, request);
      printOutcome(session, reply, `Paused: ${pausedOf(reply).replace("-", "nothing")}`);
    },
  };
}

function discard({ values: { key, job, dead } }: Given<"queue">, steering: Plan["request"]): Plan {
  if ((key ?? job) === undefined)
    throw new FatalError("invalid_arguments", "--key or --job is missing");
  const body = { state: dead ? "dead" : "waiting", key, ...placeOf("--job", job), limit: 10_000 };
  const request = { ...steering, body };
  return {
    request,
    run: async (session) => {
      const replies = await untilNoMore(session, request);
      const sum = {
        ok: true,
        discarded: sumOf(replies, "discarded"),
        leased: sumOf(replies.slice(-1), "leased"),
      };
      const leased = sum.leased > 0 ? `, ${sum.leased} left with their workers` : "";
      printOutcome(session, sum, `${sum.discarded} jobs discarded${leased}`);
    },
  };
}

async function untilNoMore(session: Session, request: Plan["request"]): Promise<Fields[]> {
  const replies: Fields[] = [];
  do replies.push(await sendForJson(session, request));
  while (replies.at(-1)?.["more"] === true);
  return replies;
}

const sumOf = (replies: readonly Fields[], name: string): number =>
  replies.reduce((sum, reply) => sum + Number(reply[name] ?? 0), 0);

function redrive({ words: [, topic, group], values }: Given<"queue">): Plan {
  const { origin, key, letter } = values;
  const place = placeOf("--letter", letter);
  const request = {
    act: `send the messages of ${topic} back`,
    method: "POST",
    path: "/broker/redrive",
    body: { from: topic, limit: 10_000, topic: origin, group, key, ...place },
  } as const;
  return {
    request,
    run: async (session) => {
      const replies = await untilNoMore(session, request);
      const [redriven, copied] = [sumOf(replies, "redriven"), sumOf(replies, "copied")];
      const sum = { ok: true, redriven, copied, skipped: sumOf(replies, "skipped") };
      const skipped = sum.skipped > 0 ? `, ${sum.skipped} skipped` : "";
      printOutcome(session, sum, `${sum.redriven} messages sent back${skipped}`);
      if (origin !== undefined && redriven === 0) await noteMissingTopic(session, origin);
    },
  };
}
