// Watches the cluster for its operators: keeps the figures of the last hour, and finds problems. It only reads counters and state,
// in small steps, and changes nothing. `wiring` ticks it, and `http` shows what it has found.

export { HISTORY_STEP_MS } from "./history.ts";
export { Monitor } from "./monitor.ts";
export { counted, PROBLEMS_MAX } from "./problems.ts";
