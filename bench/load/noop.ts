// A no-op server that shows the upper limit for produce throughput: a minimal Elysia route that checks the token, reads the
// body and replies with the same headers and as many bytes as produce does. It stores nothing, unless it gets
// a `--file`: then all requests of one pass of the event loop share one write and one sync. Prints
// `listening <port>` when it is ready.
// Usage: NODE_ENV=production bun bench/load/noop.ts [--port 0] [--file PATH]

import { fdatasyncSync, openSync, writeSync, writevSync } from "node:fs";
import { parseArgs } from "node:util";
import { Elysia } from "elysia";

const { values } = parseArgs({
  options: { port: { type: "string", default: "0" }, file: { type: "string" } },
});

const JSON_HEADERS = { headers: new Headers({ "content-type": "application/json" }) };
const REPLY =
  '{"ok":true,"offset":123456,"partition":0,"batch_id":99912,"sealed":true,"durable":true,"mode":"sealed","synced":true}';
const UNAUTHORIZED = '{"ok":false,"error":"unauthorized","message":"Bearer token is required"}';
const BODY_BYTES_MAX = 32 * 1024 * 1024;
const tokens = new Map([["Bearer dev", true]]);

const reply = (): Response => new Response(REPLY, JSON_HEADERS);

const FILE_BYTES = 64 << 20;

/** Returns a function that resolves to the reply once a body is durable in a preallocated file, which it overwrites in a circle. */
function durableIn(path: string): (body: Uint8Array) => Promise<Response> {
  const file = openSync(path, "w");
  writeSync(file, Buffer.alloc(FILE_BYTES));
  let waiting: (readonly [Uint8Array, (reply: Response) => void])[] = [];
  let position = 0;
  const flush = (): void => {
    const batch = waiting;
    waiting = [];
    position =
      (position +
        writevSync(
          file,
          batch.map(([body]) => body),
          position,
        )) %
      FILE_BYTES;
    fdatasyncSync(file);
    for (const [, answer] of batch) answer(reply());
  };
  return (body) =>
    new Promise((answer) => {
      if (waiting.push([body, answer]) === 1) setImmediate(flush);
    });
}

const store = values.file === undefined ? undefined : durableIn(values.file);

const app = new Elysia({ precompile: true, handler: { standardHostname: false } })
  .get("/ready", () => new Response('{"ready":true}', JSON_HEADERS))
  .post("/broker/topics", () => new Response('{"ok":true}', JSON_HEADERS))
  .post(
    "/broker/topics/:topic/produce",
    ({ request }) => {
      const authorization = request.headers.get("authorization");
      if (authorization === null || !tokens.has(authorization))
        return new Response(UNAUTHORIZED, { status: 401 });
      return request.bytes().then(store ?? reply);
    },
    { parse: "none" },
  )
  .listen({
    port: Number(values.port),
    hostname: "127.0.0.1",
    reusePort: false,
    development: false,
    maxRequestBodySize: BODY_BYTES_MAX,
    idleTimeout: 255,
    http2: true,
  });

console.log(`listening ${app.server?.port}`);
process.on("SIGTERM", () => process.exit(0));
