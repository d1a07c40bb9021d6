// Defines `ayder queue`: its help text, actions and options.

import type { CommandSpec } from "../option.ts";
import { CA_OPTION, CLIENT_OPTIONS } from "./options.ts";

/** The definition of `ayder queue`. */
export const QUEUE_COMMAND = {
  summary:
    "List, create and control work queues, and run a command or send a webhook for each message.",
  details: [
    "work runs the command once per message, with the value on standard input. If the command succeeds, the message is done; otherwise the queue repeats it. The reason has the exit status and the last line of standard error, and the stack trace its last lines, up to 4,000 characters. A command that cannot start stops the worker, and costs no attempt. Ctrl-C or SIGTERM lets the running commands finish; a second one ends them and gives their messages back.",
    "The command gets AYDER_KEY, AYDER_PARTITION, AYDER_OFFSET and AYDER_ATTEMPT. AYDER_KEY_B64 has the key as base64; a key that is not UTF-8 or contains NUL is only there.",
    "push posts each message to the URL in --to, signed by Standard Webhooks: 2xx is done, 410 gives the message back and stops the command, and all else is repeated (ayder docs webhooks).",
    "jobs lists the jobs in one state, with their task if they have one, dead ones with their reason and the newest first. With --job it shows the state of one: ready, leased, delayed, dead or settled, with its whole reason and stack trace. A job that has moved to a dead-letter topic is settled.",
    "retry gives the dead jobs of a queue back to it: all, those with a --key, or one --job. A queue without a dead-letter topic keeps its dead jobs while their records exist.",
    "redrive gives the jobs of a dead-letter topic back to their queues; with a group, only those that died in a queue of that name.",
    "pause and resume stop and continue the delivery, of the queue or of one --key.",
    "discard drops the waiting jobs with a --key, or one --job, for good. With --all it empties the queue.",
    "cancel does the same with jobs that workers have. A worker learns it when it next extends the lease; work then ends the command.",
  ].join("\n\n"),
  arguments: [
    {
      name: "action",
      summary: "What to do.",
      choices: [
        "list",
        "create",
        "show",
        "work",
        "push",
        "jobs",
        "retry",
        "redrive",
        "pause",
        "resume",
        "discard",
        "cancel",
      ],
    },
    { name: "topic", summary: "The topic. Only list needs none.", isOptional: true },
    { name: "group", summary: "The group that is the queue.", isOptional: true },
    {
      name: "command",
      summary: "The command and its arguments.",
      actions: ["work"],
      isOptional: true,
      isList: true,
    },
  ],
  options: {
    retain: {
      summary: "Retention keeps the jobs that are not settled, as in a new queue.",
      actions: ["create"],
    },
    "no-retain": { summary: "Retention also deletes jobs that have not run.", actions: ["create"] },
    origin: {
      summary: "Only jobs that came from this topic.",
      actions: ["redrive"],
      value: "TOPIC",
    },
    key: {
      summary: "Only jobs with this key.",
      actions: ["jobs", "retry", "redrive", "pause", "resume", "discard", "cancel"],
      value: "KEY",
    },
    job: {
      summary: "Only the job at this place of the topic.",
      actions: ["jobs", "retry", "discard", "cancel"],
      value: "PARTITION:OFFSET",
    },
    all: { summary: "All jobs, in place of --key or --job.", actions: ["discard", "cancel"] },
    dead: { summary: "Dead jobs instead of waiting ones.", actions: ["jobs", "discard"] },
    leased: { summary: "Also cancel the jobs that workers have.", actions: ["discard"] },
    state: {
      summary: "The state of the jobs. Default: ready.",
      actions: ["jobs"],
      value: "STATE",
      choices: ["ready", "leased", "delayed", "dead"],
      yieldsTo: "dead",
    },
    limit: {
      summary: "End after this many jobs. Default: 100.",
      actions: ["jobs"],
      value: "N",
      range: [1, Number.MAX_SAFE_INTEGER],
    },
    letter: {
      summary: "Only the letter at this place of the dead-letter topic.",
      actions: ["redrive"],
      value: "PARTITION:OFFSET",
    },
    lease: {
      summary: "The time that a worker has for a message, like 30s.",
      actions: ["create"],
      value: "TIME",
    },
    "time-limit": {
      summary: "An attempt ends after this time, like 5m. none removes the limit.",
      actions: ["create"],
      value: "TIME",
    },
    rate: {
      summary: "At most N messages in this time, like 20/1s. none removes the limit.",
      actions: ["create"],
      value: "N/TIME",
    },
    attempts: {
      summary: "How often a message is tried.",
      actions: ["create"],
      value: "N",
      range: [1, 1000],
    },
    "dead-letter": {
      summary: "The topic for copies of the messages that are given up. Default: TOPIC.dead.",
      actions: ["create"],
      value: "TOPIC",
    },
    "no-dead-letter": {
      summary: "Keep dead jobs only while their records exist.",
      actions: ["create"],
    },
    "by-key": { summary: "Keep the order of messages with the same key.", actions: ["create"] },
    coalesce: {
      summary: "Of the due jobs of a key, run only the newest. It needs a queue with --by-key.",
      actions: ["create"],
    },
    "no-coalesce": { summary: "Run every job again.", actions: ["create"] },
    "max-leased": {
      summary: "At most N jobs run at a time, across all workers. none removes the limit.",
      actions: ["create"],
      value: "N",
    },
    jobs: {
      summary: "Messages at a time.",
      actions: ["work", "push"],
      value: "N",
      fallback: "1",
      range: [1, 1000],
    },
    "until-empty": { summary: "End when there is no message.", actions: ["work", "push"] },
    to: { summary: "The endpoint.", actions: ["push"], value: "URL" },
    "secret-file": {
      summary: "A file with the signing secrets, one per line. It wins over --secret.",
      actions: ["push"],
      value: "FILE",
      completes: "file",
    },
    secret: {
      summary: "The signing secret, whsec_ and base64, or several with commas.",
      actions: ["push"],
      value: "SECRET",
      variable: "AYDER_WEBHOOK_SECRET",
      yieldsTo: "secret-file",
    },
    timeout: {
      summary: "The time limit of a request. Default: 15s.",
      actions: ["push"],
      value: "TIME",
    },
    "to-ca": {
      ...CA_OPTION,
      summary: "The endpoint's CA certificates in PEM.",
      actions: ["push"],
    },
    ...CLIENT_OPTIONS,
  },
  examples: [
    "ayder queue create clicks mailer --lease 1m",
    "ayder queue work clicks mailer --until-empty -- wc -c",
    "AYDER_WEBHOOK_SECRET=whsec_c2VjcmV0 ayder queue push clicks mailer --to http://localhost:1109/hooks/copy --until-empty",
    "ayder queue create clicks mailer --time-limit 5m --rate 20/1s",
    "ayder queue jobs clicks mailer --dead",
    "ayder queue retry clicks mailer",
    "ayder queue pause clicks mailer",
    "ayder queue discard clicks mailer --key spam",
    "ayder queue discard clicks mailer --all",
    "ayder queue resume clicks mailer",
    "ayder queue show clicks mailer",
    "ayder queue list",
  ],
} as const satisfies CommandSpec;
