// Entry point of the program: starts a node, a query process or a command.

import { scheduleAsBatch } from "./adapters/io/mod.ts";
import { QUERY_PROCESS_COMMAND, serveQueries } from "./query/runner/mod.ts";
import { parseCommand, runCommand } from "./tools/cli/mod.ts";
import { BUILD, input, serve, stateOf } from "./wiring/mod.ts";

const argv = process.argv.slice(2);
const command = parseCommand(argv);
if (argv[0] === QUERY_PROCESS_COMMAND) {
  scheduleAsBatch();
  await serveQueries();
} else if (command.ok && command.value.name === "serve" && !command.value.isHelp) {
  await serve(command.value.argv);
} else {
  process.exit(await runCommand(argv, input, { build: BUILD, stateOf }));
}
