// The program around a node: reads its surroundings, connects all modules, starts them and stops them. `main.ts` calls
// `serve.ts` for a node, and this file for a command.

export { BUILD } from "./build.ts";
export { stateOf } from "./offline-state.ts";
export { input } from "./surroundings.ts";
