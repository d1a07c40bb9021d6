// A public web page for crash tests and trial nodes: each visitor gets a node with a temporary directory.
// It never reveals the token, the address or a path of a node, and forwards only a few kinds of requests, field by field.
// Visitors, crash tests, bytes, requests and time are limited. When it ends, no node and no directory remains.
// `cli` calls it (`ayder sandbox`).

export { type OpenSandbox, openSandbox, type SandboxOptions } from "./server.ts";
