// All CLI commands except the server. This module never starts a node: `wiring` does that. `main.ts` calls both. One table,
// `table.ts`, defines the arguments, the help, the shell completion and the reference page of all commands. Every command has
// `--help`, prints text for people on a terminal, and prints JSON with `--json`.

export { parseCommand } from "./parse.ts";
export { runCommand } from "./run.ts";
