// The HTTP API of a node. It checks, admits and encodes requests, but decides nothing about records. It calls the broker, and never
// the log or the replica. It answers every request exactly once, in bounded memory. `wiring` calls it.

export { ERRORS } from "./errors.ts";
export { checkAddress } from "./listen.ts";
export { HttpServer } from "./server.ts";
