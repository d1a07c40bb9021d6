// `ayder healthcheck`: checks whether the node that the settings describe is ready. Exit status 0: it is ready.

import { basename } from "node:path";
import { type Config, type ConfigInput, loadConfig } from "../../base/config/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { problemLines } from "../program/mod.ts";
import { readAuthorities, unavailable } from "./node-client.ts";
import type { Given } from "./parse.ts";
import type { Output } from "./terminal.ts";

const ACT = "find a node that is ready";
/** Timeout of the request to `/ready`: shorter than the few seconds that container runtimes give a health check. */
const TIMEOUT_MS = 3000;

/** Requests `/ready`. Returns the exit status; throws when the node is not ready or not reachable. */
export async function healthcheck(
  { values }: Given<"healthcheck">,
  input: ConfigInput,
  { print }: Output,
): Promise<number> {
  const ca = readAuthorities(values.ca);
  const url = readyUrl(configOf({ ...input, argv: settingsOf(input) }));
  const reply = await askReady(url, ca).catch((error: unknown) => {
    throw unavailable(url, ACT, error);
  });
  const text = await reply.text();
  if (!reply.ok) throw unavailable(url, ACT, text);
  print(text.trimEnd());
  return EXIT_CODES.ok;
}

/** The settings of a node. Throws if they have problems. */
export function configOf(input: ConfigInput): Config {
  const loaded = loadConfig(input);
  if (loaded.ok) return loaded.value.config;
  throw new FatalError("invalid_configuration", problemLines(loaded.error.problems));
}

/** Requests the `/ready` at `url`. Without `ca`, it accepts any certificate. */
export const askReady = (url: URL, ca?: ReturnType<typeof readAuthorities>): Promise<Response> =>
  fetch(url, {
    // Container runtimes pass on the proxy settings of their host.
    proxy: false,
    signal: AbortSignal.timeout(TIMEOUT_MS),
    // Skip the host name check: the certificate names the public host, not loopback. This is safe because the request has no secret.
    tls: ca === undefined ? { rejectUnauthorized: false } : { ca, checkServerIdentity: anyHost },
  });

/**
 * The flags that describe the node. A container's health check is not given the flags of `docker run`, so without flags of
 * its own it takes those of the container's first process, if that is a node.
 */
export function settingsOf(input: ConfigInput): readonly string[] {
  if (input.argv.length > 0) return input.argv;
  const words = (input.readFile("/proc/1/cmdline") ?? "").split("\0").slice(0, -1);
  // `docker run --init` starts the program as `docker-init -- ayder`.
  const [program = "", ...rest] = words[1] === "--" ? words.slice(2) : words;
  const argv = rest[0] === "serve" ? rest.slice(1) : rest;
  return basename(program) === "ayder" && loadConfig({ ...input, argv }).ok ? argv : [];
}

const anyHost = (): undefined => undefined;

/** The address of `/ready` of the node with these settings. */
export function readyUrl({ httpHost, httpPort, tls }: Config): URL {
  // A node on all addresses has 127.0.0.1, also in a container without ::1.
  const host = ["0.0.0.0", "::"].includes(httpHost)
    ? "127.0.0.1"
    : httpHost.includes(":")
      ? `[${httpHost}]`
      : httpHost;
  return new URL(`${tls === undefined ? "http" : "https"}://${host}:${httpPort}/ready`);
}
