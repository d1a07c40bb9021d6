// Defines `ayder task`: its help text, actions and options.

import type { CommandSpec } from "../option.ts";
import { CLIENT_OPTIONS } from "./options.ts";

/** The definition of `ayder task`. */
export const TASK_COMMAND = {
  summary: "List, send, retry and cancel tasks, and pause or empty a set of them.",
  details: [
    "A task is named by its address, like normal:17, which jobs prints, or by the string of its handle.",
    "show prints the counts of a set. For one task it prints the arguments, the progress, and the result or the stack trace.",
    "jobs lists the tasks in one state. A finished task without a stored outcome is ended. With --causes it groups the dead ones by name and error.",
    "send takes the task's name and one JSON object, or - for standard input. It creates a set that is missing. With --wait it prints the result, and exits with 1 if there is none.",
    "retry runs dead tasks again: one, those that the options choose, or all. Tasks that die meanwhile stay dead. Of many, so do those whose id has a later send.",
    "cancel takes one task. With --name and --id it takes all sends, debounces and schedules of that id.",
    "empty drops the waiting, delayed and debounced tasks. On a terminal it asks first. Later sends and recurring schedules stay.",
    "--curl prints the requests to the queues, and none for timers and stored outcomes. Its retry includes superseded tasks.",
  ].join("\n\n"),
  arguments: [
    {
      name: "action",
      summary: "What to do.",
      choices: ["list", "show", "send", "jobs", "retry", "cancel", "pause", "resume", "empty"],
    },
    { name: "set", summary: "The set of tasks. Only list needs none.", isOptional: true },
    {
      name: "task",
      summary: "The task's address, or for send its name.",
      actions: ["show", "send", "retry", "cancel"],
      isOptional: true,
    },
    { name: "arguments", summary: "One JSON object.", actions: ["send"], isOptional: true },
  ],
  options: {
    state: {
      summary: "The state of the tasks. Default: waiting.",
      actions: ["jobs"],
      value: "STATE",
      choices: ["waiting", "running", "scheduled", "dead", "finished"],
      yieldsTo: "dead",
    },
    dead: { summary: "The same as --state dead.", actions: ["jobs"] },
    causes: {
      summary: "One line for each name and cause of the dead tasks.",
      actions: ["jobs"],
      overrules: ["state", "id"],
    },
    name: {
      summary: "Only tasks with this name.",
      actions: ["jobs", "retry", "cancel"],
      value: "NAME",
    },
    id: {
      summary: "The id of the task.",
      actions: ["send", "jobs", "retry", "cancel"],
      value: "ID",
    },
    cause: {
      summary: "Only dead tasks with this cause, as --causes prints it.",
      actions: ["jobs", "retry"],
      value: "TEXT",
    },
    priority: {
      summary: "The priority. Default: all, and for send normal.",
      actions: ["send", "jobs", "retry"],
      value: "PRIORITY",
      choices: ["high", "normal", "low"],
    },
    limit: {
      summary: "End after this many lines. Default: 100.",
      actions: ["jobs"],
      value: "N",
      range: [1, Number.MAX_SAFE_INTEGER],
    },
    delay: {
      summary: "The task does not run before this time has passed, like 5m.",
      actions: ["send"],
      value: "TIME",
    },
    wait: { summary: "Wait for the result, and print it.", actions: ["send"] },
    timeout: {
      summary: "Stop waiting after this time, like 30s. The task goes on.",
      actions: ["send"],
      value: "TIME",
      needs: "wait",
    },
    "include-superseded": {
      summary: "Also run dead tasks whose id has a later send, whose work they may undo.",
      actions: ["retry"],
    },
    yes: { summary: "Do not ask.", actions: ["empty"] },
    ...CLIENT_OPTIONS,
  },
  examples: [
    `ayder task send mail welcome '{"user":17}' --id u17`,
    "ayder task list",
    "ayder task jobs mail --name welcome",
    "ayder task show mail normal:0",
    "ayder task jobs mail --causes",
    "ayder task retry mail --name welcome",
    "ayder task cancel mail normal:0",
    "ayder task pause mail",
  ],
} as const satisfies CommandSpec;
