// What the rest of the client sees of the outbox.

export type { OutboxConnection, OutboxPool } from "./outbox/adapters.ts";
export type { Relay, RelayOptions } from "./outbox/relay.ts";
export { Outbox, type OutboxOptions } from "./outbox/table.ts";
