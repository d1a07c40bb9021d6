// The HTTP server of the sandbox: it serves the page, manages visits and dispatches requests. It checks all limits first.

import { readAssets } from "../../base/lib/read-assets.ts" with { type: "macro" };
import { isLoopback, isLoopbackAuthority } from "../../base/lib/text/loopback.ts";
import { REQUEST_BYTES_MAX } from "./bounds.ts";
import { CALLS, type Fields } from "./calls.ts";
import { Proofs } from "./proofs.ts";
import { HEADERS, json, refusal } from "./replies.ts";
import type { Visitor } from "./visitor.ts";
import { Visitors } from "./visitors.ts";

const ASSETS = readAssets("base/lib/page", "tools/sandbox/page");
const COOKIE = "ayder_sandbox";
/** Seconds without traffic after which a connection is closed. A crash test reports progress more often. */
const CONNECTION_IDLE_S = 120;

/** The options of the sandbox server, which gives each visitor of its web page a trial node. */
export interface SandboxOptions {
  readonly host: string;
  /** The port for HTTP; 0 selects a free port. */
  readonly port: number;
  /** The executable that the sandbox runs as a node, with its first arguments. */
  readonly program: readonly string[];
  /** Environment variables for every node. The sandbox adds the node's Ayder settings to them. */
  readonly env: Readonly<Record<string, string>>;
  readonly version: string;
  readonly complain: (message: string) => void;
}

/** A running sandbox. Disposing of it ends all visits and crash tests. */
export interface OpenSandbox extends AsyncDisposable {
  readonly url: string;
}

/** Starts the sandbox's HTTP server. Throws when it cannot listen on its port. */
export function openSandbox(options: SandboxOptions): OpenSandbox {
  const visitors = new Visitors(options);
  const proofs = new Proofs(options);
  const isLocal = isLoopbackAuthority(
    options.host.includes(":") ? `[${options.host}]` : options.host,
  );
  const server = Bun.serve({
    hostname: options.host,
    port: options.port,
    idleTimeout: CONNECTION_IDLE_S,
    maxRequestBodySize: REQUEST_BYTES_MAX,
    fetch: (request, listener) => {
      const client = clientOf(request, listener.requestIP(request)?.address);
      return answer(request, { visitors, proofs, isLocal, client });
    },
    error: (error) => {
      options.complain(error.stack ?? error.message);
      return json({ ok: false, error: "internal_error", message: "Something went wrong" }, 500);
    },
  });
  return {
    url: `http://${options.host.includes(":") ? `[${options.host}]` : options.host}:${server.port}`,
    [Symbol.asyncDispose]: async () => {
      await server.stop(true);
      await proofs[Symbol.asyncDispose]();
      await visitors[Symbol.asyncDispose]();
    },
  };
}

interface Services {
  readonly visitors: Visitors;
  readonly proofs: Proofs;
  readonly isLocal: boolean;
  /** IP address of the client; undefined for a client on this machine. */
  readonly client: string | undefined;
}

/**
 * The IP address of the client. Behind a proxy on this machine, it is the last entry of `X-Forwarded-For`: clients can forge
 * earlier ones.
 */
function clientOf({ headers }: Request, address = ""): string | undefined {
  if (!isLoopback(address.replace(/^::ffff:/i, ""))) return address;
  return headers.get("x-forwarded-for")?.split(",").at(-1)?.trim();
}

async function answer(request: Request, services: Services): Promise<Response> {
  const { method } = request;
  const host = request.headers.get("host") ?? "";
  // If the `Host` header is invalid, the URL of the request has no host and cannot be parsed.
  const url = URL.parse(request.url);
  if (url === null) return refusal("bad_request", "The Host header must name a host");
  const { pathname } = url;
  // Protects a local sandbox against DNS rebinding: a foreign page whose host name points to this machine.
  if (services.isLocal && !isLoopbackAuthority(host))
    return refusal("wrong_origin", "This sandbox can be used on this machine only");
  if (method === "GET" || method === "HEAD") {
    const asset = Object.hasOwn(ASSETS, pathname) ? ASSETS[pathname] : undefined;
    if (asset === undefined) return refusal("not_found", "There is no such page");
    return new Response(asset.text, { headers: { ...HEADERS, "content-type": asset.type } });
  }
  if (method !== "POST") return refusal("not_found", "There is no such call");
  const origin = request.headers.get("origin");
  if (origin !== null && URL.parse(origin)?.host !== host)
    return refusal("wrong_origin", "Only the sandbox page itself may send this request");
  const id = cookieOf(request);
  const visitor = services.visitors.find(id);
  if (pathname === "/api/visit") return visit(services, visitor);
  if (visitor === undefined || id === undefined)
    return refusal("no_visit", "Your visit has ended, and your node was deleted: start a new one");
  return await call(request, services, { visitor, id, pathname });
}

/** Starts a sandbox visit with a new trial node, or confirms the client's existing visit. */
function visit({ visitors, client }: Services, visitor: Visitor | undefined): Response {
  if (visitor !== undefined) return json({ ok: true, isNew: false });
  const id = visitors.enter(client);
  if (id === undefined)
    return refusal("sandbox_full", "All places are taken: try again in a few minutes");
  return json({ ok: true, isNew: true }, 200, {
    "set-cookie": `${COOKIE}=${id}; Path=/; HttpOnly; SameSite=Strict`,
  });
}

async function call(
  request: Request,
  { visitors, proofs }: Services,
  by: { readonly visitor: Visitor; readonly id: string; readonly pathname: string },
): Promise<Response> {
  const { visitor, id, pathname } = by;
  const nowMs = performance.now();
  if (!visitor.calls.take(nowMs))
    return refusal("too_many_calls", "Too many requests: try again in a moment");
  visitor.seen(nowMs);
  if (pathname === "/api/leave") {
    await visitors.leave(id);
    return json({ ok: true }, 200, {
      "set-cookie": `${COOKIE}=; Path=/; HttpOnly; SameSite=Strict; Max-Age=0`,
    });
  }
  const fields = await fieldsOf(request);
  if (fields === undefined) return refusal("bad_request", "The body must be a JSON object");
  if (pathname === "/api/proof") return proofs.start(visitor, fields);
  const handle = Object.hasOwn(CALLS, pathname) ? CALLS[pathname] : undefined;
  if (handle === undefined) return refusal("not_found", "There is no such call");
  return await handle(visitor, fields);
}

async function fieldsOf(request: Request): Promise<Fields | undefined> {
  try {
    const value: unknown = JSON.parse(await request.text());
    return typeof value === "object" && value !== null && !Array.isArray(value)
      ? (value as Fields)
      : undefined;
  } catch {
    return undefined;
  }
}

function cookieOf(request: Request): string | undefined {
  const cookies = request.headers.get("cookie") ?? "";
  return new RegExp(`(?:^|; )${COOKIE}=([0-9a-f]{64})(?:;|$)`).exec(cookies)?.[1];
}
