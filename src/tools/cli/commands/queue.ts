// `ayder queue`: lists, creates, shows and administers work queues, and runs a command or sends a webhook for each message.

import { FatalError } from "../../../base/lib/fatal.ts";
import { durationMs } from "../../../base/lib/text/duration.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { sizeText } from "../terminal.ts";
import { JobCommands } from "./job-commands.ts";
import { allGroups, groupPath, groupsRequest } from "./lookups.ts";
import { needed, type Plan, printOutcome, printRows, type Session, sendForJson } from "./plan.ts";
import { pusher } from "./push.ts";
import { discard, listJobs, redrive, retry } from "./queue-jobs.ts";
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
  const adminRequest = {
    act: `${action} ${what}`,
    method: "POST",
    path: `${path}/${action}`,
  } as const;
  if (action === "pause" || action === "resume") return pause(given, adminRequest);
  if (action === "jobs") return listJobs(given, { what, path });
  if (action === "retry") return retry(given, { what, path });
  if (action === "discard" || action === "cancel") return discard(given, { what, path });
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

/** The milliseconds of an option. Throws a usage error. */
export function timeOf(flag: string, text: string): number {
  const ms = durationMs(text);
  if (ms !== undefined) return ms;
  throw new FatalError("invalid_arguments", `${flag} ${text}: must be a time like 30s`);
}

function rateOf(text: string): { max: number; per_ms: number } {
  const [, max, period = ""] = /^(\d+)\/(.+)$/.exec(text) ?? [];
  // `20/s` stands for `20/1s`.
  const perMs = durationMs(/^ ?[a-z]/i.test(period) ? `1${period}` : period);
  if (max !== undefined && perMs !== undefined) return { max: Number(max), per_ms: perMs };
  throw new FatalError("invalid_arguments", `--rate ${text}: must be a rate like 20/1s, or none`);
}

function countOf(flag: string, text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new FatalError("invalid_arguments", `${flag} ${text}: must be a number, or none`);
}

function create(
  { values }: Given<"queue">,
  request: { readonly act: string; readonly path: string },
): Plan {
  const { lease, "time-limit": limit, rate, coalesce, "max-leased": most } = values;
  for (const name of ["coalesce", "retain", "dead-letter"] as const)
    if (values[name] && values[`no-${name}`])
      throw new FatalError("invalid_arguments", `--${name} and --no-${name} contradict each other`);
  const body = {
    mode: "queue",
    ...(lease !== undefined && { lease_ms: timeOf("--lease", lease) }),
    ...(limit !== undefined && {
      timeout_ms: limit === "none" ? null : timeOf("--time-limit", limit),
    }),
    ...(rate !== undefined && { rate: rate === "none" ? null : rateOf(rate) }),
    ...(values.attempts !== undefined && { max_attempts: values.attempts }),
    ...(values["dead-letter"] !== undefined && { dead_letter: values["dead-letter"] }),
    ...(values["no-dead-letter"] && { dead_letter: null }),
    ...(values["by-key"] && { order: "key" }),
    ...((values.retain || values["no-retain"]) && { retain: values.retain }),
    ...((coalesce || values["no-coalesce"]) && { coalesce }),
    ...(most !== undefined && {
      max_leased: most === "none" ? null : countOf("--max-leased", most),
    }),
  };
  const put = { ...request, method: "PUT", body } as const;
  return {
    request: put,
    run: async (session) => {
      const reply = await sendForJson<Wire.QueueSet>(session, put);
      printOutcome(session, reply, reply.created ? "Created" : "Changed");
    },
  };
}

/** @param only The name of the queues to list; empty for all. */
function list(topic: string | undefined, only: string): Plan {
  const act = "list the queues";
  return {
    request: groupsRequest(act, topic),
    run: async (session) => {
      const rows: Wire.QueueInfo[] = [];
      for (const listed of await allGroups(session, act, topic)) {
        const { topic: of, group } = listed;
        if (!("mode" in listed) || (only !== "" && group !== only)) continue;
        try {
          const reply = await sendForJson<Wire.QueueInfo>(session, {
            act,
            path: groupPath(of, group),
          });
          // In JSON, the names come first.
          rows.push(Object.assign({ topic: of, group }, reply));
        } catch (error) {
          // The queue or its topic may have been deleted since the list was read.
          const code = error instanceof NodeUnavailable && error.refusal["error"];
          if (code !== "not_found" && code !== "topic_not_found") throw error;
        }
      }
      const head = ["TOPIC", "QUEUE", "READY", "LEASED", "DELAYED", "DEAD", "PAUSED"];
      printRows(session, rows, head, (row) => [
        row.topic,
        row.group,
        row.ready,
        row.leased,
        row.delayed,
        row.dead,
        pausedOf(row),
      ]);
    },
  };
}

const show = (request: Plan["request"]): Plan => ({
  request,
  run: async (session) => {
    const reply = await sendForJson<Wire.GroupOrQueue>(session, request);
    if (reply.mode === "queue") return printQueue(session, reply);
    const sentence = `${reply.group} is a consumer group, and no work queue: use ayder groups show`;
    printOutcome(session, reply, sentence);
  },
});

/** Prints the message counts of a work queue, and the job that stops retention. */
export function printQueue(session: Session, reply: Wire.QueueInfo): void {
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
    row.ready,
    row.leased,
    row.delayed,
    row.dead,
    row.waiting_workers,
    row.trouble ?? "-",
    row.lost ?? 0,
    pausedOf(row),
  ]);
  const job = reply.retaining_job;
  if (job === undefined || session.isJson) return;
  const [total, own] = [reply.retained_bytes, job.bytes].map(sizeText);
  const until = new Date(job.until_ms ?? Number.NaN).toJSON();
  session.output.print(
    `Keeps about ${total} on the disk beyond the retention, ${own} of it behind job ${job.partition}:${job.offset}, which is ${job.state}${until ? ` until ${until}` : ""}`,
  );
}

function pausedOf(reply: Wire.Pauses): string {
  const { length } = reply.paused_keys ?? [];
  const keys = length === 1 ? "1 key" : `${length} keys`;
  return [reply.paused ? "queue" : [], length > 0 ? keys : []].flat().join(", ") || "-";
}

function pause(
  { values: { key, job, dead } }: Given<"queue">,
  adminRequest: Plan["request"],
): Plan {
  if (job !== undefined || dead)
    throw new FatalError("invalid_arguments", "pause and resume take no --job or --dead");
  const request = { ...adminRequest, body: { key } };
  return {
    request,
    run: async (session) => {
      const reply = await sendForJson<Wire.Pauses>(session, request);
      printOutcome(session, reply, `Paused: ${pausedOf(reply).replace("-", "nothing")}`);
    },
  };
}
