// Connections to the other nodes: handshake, authentication, frames. Never looks into a message, and never decides anything
// about the log. Invariants: no message is delivered before its sender has proved its identity, and messages of one connection
// arrive complete, unaltered, once, and in order per priority. Created by `main`, driven by `replica`.
//
// DESIGN.md has the design.

export { ClusterTransport, type ClusterTransportOptions } from "./transport.ts";
