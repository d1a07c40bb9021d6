// Opens the HTTP listening socket, with HTTP/1.1 and HTTP/2, limits and the certificate. After a certificate renewal,
// moves clients to a new server that has the new certificate.

import { type Config, limits, readPem } from "../../base/config/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import type { App } from "./elysia-app.ts";
import type { HttpServices } from "./services.ts";

/**
 * Milliseconds after which every HTTP/1.1 connection to a server with an old certificate has received a reply or was closed as
 * idle.
 */
export const MOVED_ON_MS = (limits.CONNECTION_IDLE_S + 10) * 1000;

/** A certificate chain and its private key, PEM. */
export interface ServedTls {
  readonly cert: string;
  readonly key: string;
}

/** The address on which a node's HTTP server listens. */
export interface Listening {
  readonly port: number;
  readonly url: string;
}

/** The options of an HTTP listener that override the configuration: port, port sharing and certificate. */
export interface ListenOptions {
  readonly port: number;
  /** Whether other HTTP servers of this process listen on the same port. */
  readonly isShared: boolean;
  readonly tls?: ServedTls | undefined;
}

/** The options of every HTTP server of a node: address, certificate, protocols, limits. */
const serveOptions = (
  config: Config,
  { errors, logger }: Pick<HttpServices, "errors" | "logger">,
  place?: ListenOptions,
) => ({
  hostname: config.httpHost,
  port: place?.port ?? config.httpPort,
  // Serve HTTP/1.1 and HTTP/2 on one port. Cleartext HTTP/2 works by prior knowledge.
  http2: true,
  // Turn off development mode: Bun's own error page would show internals of the program.
  development: false,
  idleTimeout: limits.CONNECTION_IDLE_S,
  // The routes limit bodies themselves, because Bun's own 413 has no body. Bun stops receiving a body that nobody reads.
  maxRequestBodySize: Number.MAX_SAFE_INTEGER,
  reusePort: place?.isShared === true,
  ...tlsOf(config, place),
  error: (error: Error) => {
    logger.error("request_failed", { error: error.stack ?? error.message });
    return errors.reply({ code: "internal_error" });
  },
});

/** Builds the fatal error for an HTTP server that cannot listen on its address. */
function cannotListen({ httpHost, httpPort }: Config, error: unknown): FatalError {
  const { code } = error as { readonly code?: unknown };
  const why = error instanceof Error ? error.message : String(error);
  return new FatalError(
    // Other listen errors mean that the host is not an address of this machine, or that a TLS file has changed since it was checked.
    code === "EADDRINUSE" ? "address_in_use" : "invalid_configuration",
    `Cannot listen on ${httpHost}:${httpPort}: ${why}`,
    { cause: error },
  );
}

/**
 * Checks whether the configured HTTP address is free, by listening there for a moment.
 * @throws FatalError `address_in_use` or `invalid_configuration` when a server could not listen there.
 */
export function checkAddress(config: Config): void {
  const { httpHost: hostname, httpPort: port } = config;
  try {
    Bun.listen({ hostname, port, socket: { data: () => undefined } }).stop(true);
  } catch (error) {
    throw cannotListen(config, error);
  }
}

/**
 * Starts an HTTP server that listens on the configured address.
 * @throws FatalError `address_in_use` or `invalid_configuration` when it cannot listen.
 */
export function listen(
  app: App,
  services: Pick<HttpServices, "config" | "errors" | "logger">,
  place?: ListenOptions,
): Bun.Server<unknown> {
  const { config } = services;
  const leavers = process.listeners("beforeExit").length;
  try {
    app.listen(serveOptions(config, services, place));
  } catch (error) {
    throw cannotListen(config, error);
  }
  // Elysia adds a `beforeExit` listener for every server, which would keep all old servers in memory. The node stops its
  // servers itself.
  for (const leaver of process.listeners("beforeExit").slice(leavers))
    process.off("beforeExit", leaver);
  if (app.server === null)
    throw new FatalError("address_in_use", `Cannot listen on port ${config.httpPort}`);
  return app.server as Bun.Server<unknown>;
}

/** Milliseconds between two checks of the requests of a stopping server. */
const STOP_CHECK_MS = 100;

/**
 * Stops servers. Resolves when all requests in flight are answered; at once if `isForced`. A connection that has not sent a
 * whole request head may still be open then: Bun does not count it as idle, and closes it only in a forced stop.
 */
export async function stopServers(
  servers: readonly Bun.Server<unknown>[],
  isForced: boolean,
): Promise<void> {
  const closed = Promise.all(servers.map((server) => server.stop(isForced)));
  for (const server of servers) server.closeIdleConnections();
  const answered = Promise.withResolvers<void>();
  let wasQuiet = false;
  // Two checks in a row, so that a head that is on its way still arrives, and the last reply leaves.
  const check = setInterval(() => {
    const isQuiet = servers.every((server) => server.pendingRequests === 0);
    if (isQuiet && wasQuiet) answered.resolve();
    wasQuiet = isQuiet;
  }, STOP_CHECK_MS);
  await Promise.race([closed, answered.promise]);
  clearInterval(check);
}

function tlsOf({ tls }: Config, place: ListenOptions | undefined) {
  if (place?.tls !== undefined) return { tls: place.tls };
  return tls && { tls: { cert: readPem(tls.certPath), key: readPem(tls.keyPath) } };
}

/** The part of an Elysia app that is needed to answer requests while clients are moved to a new server. */
interface Answering {
  fetch(request: Request): Response | Promise<Response>;
}

/**
 * Asks the clients of a server to reconnect to its successor, without refusing requests: each reply has `Connection: close`.
 * HTTP/2 has no such header, and Bun omits it there, so HTTP/2 clients reconnect only when the server stops.
 */
export function sendOn(server: Bun.Server<unknown>, app: Answering): void {
  server.reload({
    routes: {},
    fetch: async (request) => {
      const reply = await app.fetch(request);
      reply.headers.set("connection", "close");
      return reply;
    },
  });
}
