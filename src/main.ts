// Entry point of the program: starts a node, a query process or a command. Each loads only its own code, because every garbage
// collection visits all code that is loaded.

import { QUERY_PROCESS_COMMAND } from "./base/model/query-process.ts";

/** The options of the runtime for a node. */
const RUNTIME = {
  // The timer collects every second, in the middle of requests. `collector.ts` takes its place.
  BUN_GC_TIMER_DISABLE: "1",
};

async function serve(argv: readonly string[]): Promise<void> {
  (await import("./adapters/io/ffi-relaunch.ts")).relaunchWith(RUNTIME);
  await (await import("./wiring/serve.ts")).serve(argv);
}

const argv = process.argv.slice(2);
const [first = "serve"] = argv;
const mayAsk = argv.some((word) => /^(--help|-h|--version|-v)(=|$)/.test(word));
if (first === QUERY_PROCESS_COMMAND) {
  (await import("./adapters/io/batch-scheduling.ts")).scheduleAsBatch("process");
  const { confineTo } = await import("./adapters/io/ffi-landlock.ts");
  await (await import("./query/runner/child/serve.ts")).serveQueries(confineTo);
} else if (!mayAsk && (first === "serve" || first.startsWith("-"))) {
  await serve(first === "serve" ? argv.slice(1) : argv);
} else {
  const { parseCommand, runCommand } = await import("./tools/cli/mod.ts");
  const { BUILD, input, stateOf } = await import("./wiring/mod.ts");
  const command = parseCommand(argv);
  if (command.ok && command.value.name === "serve" && !command.value.isHelp)
    await serve(command.value.argv);
  else process.exit(await runCommand(argv, input, { build: BUILD, stateOf }));
}
