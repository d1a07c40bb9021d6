// The program around a node: reads its surroundings, connects all modules, starts them and stops them. `main.ts` calls it.

export { BUILD } from "./build.ts";
export { stateOf } from "./offline-state.ts";
export { serve } from "./serve.ts";
export { input } from "./surroundings.ts";
