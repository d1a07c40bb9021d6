// Runs any CLI command other than the server.

import type { ConfigInput } from "../../base/config/mod.ts";
import { assert, assertNever } from "../../base/lib/assert.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { backup, verify } from "./backup.ts";
import { bench } from "./bench.ts";
import { certs } from "./certs.ts";
import { checkConfig } from "./check-config.ts";
import { claim } from "./commands/claim.ts";
import { cluster } from "./commands/cluster.ts";
import { erase } from "./commands/erase.ts";
import { groups } from "./commands/groups.ts";
import { keys } from "./commands/keys.ts";
import { type Plan, runPlan } from "./commands/plan.ts";
import { produce } from "./commands/produce.ts";
import { queue } from "./commands/queue.ts";
import { consume, tail } from "./commands/records.ts";
import { schedules } from "./commands/schedules.ts";
import { sql } from "./commands/sql.ts";
import { status } from "./commands/status.ts";
import { task } from "./commands/task.ts";
import { topics } from "./commands/topics.ts";
import { transactions } from "./commands/transactions.ts";
import { completionOf, isShell } from "./completion.ts";
import { docs } from "./docs.ts";
import { exportRecords } from "./export.ts";
import { reportFailure } from "./failure.ts";
import { withOwnToken } from "./generated-token.ts";
import { healthcheck } from "./healthcheck.ts";
import { helpOf, overview } from "./help.ts";
import { importFiles } from "./import/command.ts";
import { inspect } from "./inspect.ts";
import { commandOf, unknownCommand } from "./lookup.ts";
import {
  type Command,
  type Given,
  hasSwitch,
  parseArguments,
  parseCommand,
  partArguments,
} from "./parse.ts";
import { proveCommand } from "./prove.ts";
import { reload } from "./reload/command.ts";
import { repair } from "./repair.ts";
import { restore, type StateOf } from "./restore.ts";
import { sandbox } from "./sandbox.ts";
import { COMMANDS, type CommandName } from "./table.ts";
import { type Output, openOutput } from "./terminal.ts";
import { type Build, buildLines, describeBuild } from "./version.ts";
import { inSnakeCase } from "./wire.ts";

/** What `main.ts` passes to the CLI commands: the build's identity, and a function that opens a data directory. */
interface Services {
  readonly build: Build;
  readonly stateOf: StateOf;
}

/** Runs the command in `argv` and returns its exit status. Every error is reported in the same form. */
export async function runCommand(
  argv: readonly string[],
  input: Omit<ConfigInput, "argv">,
  services: Services,
): Promise<number> {
  const output = openOutput(input.env);
  try {
    const command = parseCommand(argv);
    if (!command.ok) throw new FatalError("invalid_arguments", command.error);
    return await run(command.value, input, services, output);
  } catch (error) {
    return reportFailure(error, hasSwitch(argv, "--json"), output);
  }
}

async function run(
  { name, argv, isHelp }: Command,
  input: Omit<ConfigInput, "argv">,
  services: Services,
  output: Output,
): Promise<number> {
  const { version } = services.build;
  if (isHelp) {
    output.print(name === "help" ? overview(output.style) : helpOf(name, output.style));
    return EXIT_CODES.ok;
  }
  const surroundings = { env: input.env, version };
  const given = <Name extends CommandName>(of: Name, words: readonly string[]): Given<Name> =>
    noted(givenTo(of, words, input), output);
  const client = <Read extends Parameters<typeof runPlan>[1] & Noted>(
    read: Read,
    planOf: (read: Read) => Plan,
  ): Promise<number> => runPlan(planOf(read), noted(read, output), output);
  switch (name) {
    case "serve":
      // Not reached: `main.ts` handles the `serve` command itself.
      return EXIT_CODES.unexpected;
    case "version":
      return versionCommand(given(name, argv), services, input, output);
    case "help":
      return help(given(name, argv), output);
    case "docs":
      return docs(given(name, argv), output);
    case "completion":
      return completion(given(name, argv), output);
    case "check-config":
    case "healthcheck": {
      const { own, settings } = partArguments(name, argv);
      const node = { ...input, argv: settings };
      return name === "check-config"
        ? checkConfig(given(name, own), node, output)
        : healthcheck(given(name, own), node, output);
    }
    case "inspect":
      return inspect(given(name, argv), output);
    case "repair":
      return repair(given(name, argv), output);
    case "export":
      return exportRecords(given(name, argv), input.env, output);
    case "prove":
      return proveCommand(given(name, argv), surroundings, output);
    case "sandbox":
      return sandbox(given(name, argv), surroundings, output);
    case "bench":
      return bench(given(name, argv), output);
    case "backup":
      return backup(given(name, argv), output);
    case "verify":
      return verify(given(name, argv), input.env, output);
    case "restore":
      return restore(given(name, argv), { ...input, stateOf: services.stateOf, output });
    case "certs":
      return certs(given(name, argv), output);
    case "topics":
      return client(givenTo(name, argv, input), topics);
    case "produce":
      return client(givenTo(name, argv, input), produce);
    case "import":
      return client(givenTo(name, argv, input), importFiles);
    case "reload":
      return client(givenTo(name, argv, input), reload);
    case "consume":
      return client(givenTo(name, argv, input), consume);
    case "tail":
      return client(givenTo(name, argv, input), tail);
    case "transactions":
      return client(givenTo(name, argv, input), transactions);
    case "claim":
      return client(givenTo(name, argv, input), claim);
    case "groups":
      return client(givenTo(name, argv, input), groups);
    case "kv":
      return client(givenTo(name, argv, input), keys);
    case "schedules":
      return client(givenTo(name, argv, input), schedules);
    case "task":
      return client(givenTo(name, argv, input), task);
    case "queue":
      return client(givenTo(name, argv, input), queue);
    case "sql":
      return client(givenTo(name, argv, input), sql);
    case "cluster":
      return client(givenTo(name, argv, input), cluster);
    case "erase":
      return client(givenTo(name, argv, input), erase);
    case "status":
      return client(givenTo(name, argv, input), status);
    default:
      return assertNever(name);
  }
}

type Noted = Pick<Given<CommandName>, "notes">;

/** Prints the notes about a command line, and returns it. */
function noted<Read extends Noted>(read: Read, output: Output): Read {
  for (const note of read.notes) output.complain(note);
  return read;
}

/** Parses the arguments of a CLI command. Throws an error that lists all their problems. */
function givenTo<Name extends CommandName>(
  name: Name,
  argv: readonly string[],
  input: Omit<ConfigInput, "argv">,
): Given<Name> {
  const read = parseArguments(name, argv, input.env);
  if (!read.ok) throw new FatalError("invalid_arguments", read.error);
  return withOwnToken(name, read.value, input);
}

async function versionCommand(
  { values }: Given<"version">,
  { build }: { readonly build: Build },
  input: Omit<ConfigInput, "argv">,
  { print }: Output,
): Promise<number> {
  const { version } = build;
  if (!values.verbose) {
    print(values.json ? JSON.stringify({ version }) : version);
    return EXIT_CODES.ok;
  }
  const details = await describeBuild(build, input);
  if (values.json) print(JSON.stringify(details));
  else for (const line of buildLines(details)) print(line);
  return EXIT_CODES.ok;
}

function help({ values, words: [word] }: Given<"help">, output: Output): number {
  const about = commandOf(word ?? "");
  if (word !== undefined && about === undefined)
    throw new FatalError("invalid_arguments", unknownCommand(word));
  const { style } = output;
  if (values.json)
    output.print(JSON.stringify(inSnakeCase(about === undefined ? COMMANDS : COMMANDS[about])));
  else output.print(about === undefined ? overview(style) : helpOf(about, style));
  return EXIT_CODES.ok;
}

function completion(
  { values, words: [shell = ""] }: Given<"completion">,
  { print }: Output,
): number {
  // The argument parser has already rejected unknown shells.
  assert(isShell(shell), `${shell} must be a shell with a completion script`);
  const script = completionOf(shell);
  print(values.json ? JSON.stringify({ shell, script }) : script);
  return EXIT_CODES.ok;
}
