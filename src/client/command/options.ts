// The command line of `ayder-worker`.

import { parseArgs } from "node:util";

/** The text of `--help`. */
export const USAGE = `Usage: ayder-worker MODULE[:NAME]... [options]

Runs the set of tasks that MODULE exports as NAME (default: tasks).
With several sets, --concurrency and --processes count for each.

  --concurrency N         Tasks at a time, in one process. Default: 1.
  --processes N           Child processes, each with one task at a time.
  --max-tasks N           Replace a child after so many tasks.
  --max-memory SIZE       Replace a child that has more after a task: 512MiB.
  --grace SECONDS         Kill a child so long after its task was told to end. Default: 5.
  --stop-timeout SECONDS  After SIGTERM, give running tasks back after this time. Default: 25.
  --lease SECONDS         The length of a lease. Default: that of the queues.
  --health [HOST:]PORT    Answer 200 while the worker takes tasks, and otherwise 503.
  --until-empty           Stop when no task is ready or running.
`;

/** What the command line says. */
export type Options = NonNullable<ReturnType<typeof optionsOf>>;

const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
const FLAGS = {
  concurrency: text,
  processes: text,
  "max-tasks": text,
  "max-memory": text,
  grace: text,
  "stop-timeout": text,
  lease: text,
  health: text,
  "until-empty": flag,
  help: { ...flag, short: "h" },
};

/** Undefined for `--help`. Throws `TypeError` for a wrong command line. */
export function optionsOf(args: string[]) {
  const { values, positionals } = parseArgs({ args, options: FLAGS, allowPositionals: true });
  if (values.help) return undefined;
  if (positionals.length === 0) throw new TypeError("Name a module");
  const read = (
    name: keyof typeof FLAGS,
    form: RegExp,
    rule: string,
  ): RegExpExecArray | undefined => {
    const found = values[name] === undefined ? undefined : form.exec(`${values[name]}`);
    if (found === null) throw new TypeError(`--${name} must be ${rule}`);
    return found;
  };
  const count = (name: keyof typeof FLAGS): number | undefined =>
    read(name, /^[1-9]\d{0,8}$/, "a whole number, at least 1") && Number(values[name]);
  const ms = (name: keyof typeof FLAGS): number | undefined => {
    const seconds = read(name, /^(\d{1,6}(\.\d+)?)s?$/, "a number of seconds");
    return seconds && Math.ceil(1000 * Number(seconds[1]));
  };
  const processes = count("processes");
  if (processes && values.concurrency) throw new TypeError("--processes excludes --concurrency");
  for (const name of ["max-tasks", "max-memory", "grace"] as const)
    if (values[name] && !processes) throw new TypeError(`--${name} needs --processes`);
  const size = read("max-memory", /^(\d+(?:\.\d+)?) ?(?:([kmg])i?b?)?$/i, "a size, such as 512MiB");
  const health = read("health", /^(?:\[?(.*?)\]?:)?(\d{1,5})$/, "a port, or HOST:PORT");
  return {
    targets: positionals,
    processes,
    concurrency: count("concurrency"),
    tasksMax: count("max-tasks") ?? Infinity,
    bytesMax: size
      ? Number(size[1]) * 1024 ** " kmg".indexOf(size[2]?.toLowerCase() ?? "m")
      : Infinity,
    graceMs: ms("grace") ?? 5000,
    stopMs: ms("stop-timeout") ?? 25_000,
    leaseMs: ms("lease"),
    health: health && { host: health[1] || undefined, port: Number(health[2]) },
    untilEmpty: values["until-empty"],
  };
}
