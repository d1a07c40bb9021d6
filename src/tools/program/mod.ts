// What a node and the commands both know about the program. It is apart from `cli/`, so that a node loads no command.

export { placeOf, problemLines, reasonOf } from "./failure.ts";
export { greetingOf } from "./greeting.ts";
export { ownProgram } from "./own-program.ts";
