// Opens the download of `ayder backup`, and words the failures of all commands that talk to nodes.

import { attempt } from "../../adapters/io/mod.ts";
import { certificatesIn, readPem } from "../../base/config/mod.ts";
import { InvariantError } from "../../base/lib/assert.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import { isLoopbackAuthority } from "../../base/lib/text/loopback.ts";
import { newest, type Token } from "./token.ts";

/** Maximum number of redirects to follow: followers redirect to the leader, which may change during the request. */
const REDIRECTS_MAX = 3;
/** How often and how long a file with an expired token is read again, as the client library does it. */
const RENEWAL_MS = 500;
const RENEWAL_MS_MAX = 30_000;

/** The URL of a route. The path of the node's address is kept, because a proxy may serve the node there. */
export const routeUrl = (node: URL, path: string): URL =>
  new URL(node.origin + node.pathname.replace(/\/+$/, "") + path);

/** The options of `fetch` that say how a node is reached. */
export const transportOf = (url: URL, ca: string | undefined): BunFetchRequestInit => ({
  // A proxy from the environment cannot reach this machine's loopback address, and would see the token.
  ...(isLoopbackAuthority(url.host) && { proxy: false as const }),
  ...(ca !== undefined && { tls: { ca } }),
});

/** Reads the `--ca` file. Throws `FileError` or `FatalError` when it has no certificate. */
export function readAuthorities(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  const text = attempt(`read ${path}`, () => readPem(path));
  try {
    certificatesIn(text);
  } catch (error) {
    throw new FatalError("data_unusable", `Cannot use ${path}: it holds no certificates in PEM`, {
      cause: error,
    });
  }
  return text;
}

/**
 * Requests a reply that is too large to hold in memory, and follows redirects to the leader. With a body the request is a
 * `POST`. Throws `NodeUnavailable` when the node does not answer, or answers with an error.
 */
export async function openDownload(
  url: URL,
  request: { act: string; token: Token; ca: string | undefined; body?: Uint8Array | string },
  redirects = 0,
  freshEndMs = performance.now() + RENEWAL_MS_MAX,
): Promise<Response> {
  const { act, token, ca, body } = request;
  const reply = await fetch(url, {
    headers: { authorization: `Bearer ${newest(token)}` },
    // Redirects are followed by hand, because `fetch` would not send the token to another node.
    redirect: "manual",
    ...(body !== undefined && { method: "POST", body }),
    ...transportOf(url, ca),
  }).catch((error: unknown) => {
    throw unavailable(url, act, error, true);
  });
  if (reply.ok) return reply;
  const location = reply.headers.get("location");
  if (location !== null && redirects < REDIRECTS_MAX)
    return openDownload(new URL(location, url), request, redirects + 1, freshEndMs);
  const refusal = (await reply.json().catch(() => ({}))) as Record<string, unknown>;
  const { error, message, expired } = refusal;
  if (expired === true && typeof token === "function" && performance.now() < freshEndMs) {
    await Bun.sleep(RENEWAL_MS);
    return openDownload(url, request, redirects, freshEndMs);
  }
  const said = [reply.status, error, message].filter(Boolean).join(" ");
  throw unavailable(url, act, said, PASSING.includes(reply.status), refusal);
}

/** Retryable HTTP statuses of a cluster without a leader, for example during an election. */
const PASSING = [503, 504];

/** A node did not answer, or refused a request. */
export class NodeUnavailable extends FatalError {
  /** Whether the same request may soon succeed, at this node or another one. */
  readonly isPassing: boolean;
  /** The node's error reply; empty when there was none. */
  readonly refusal: Readonly<Record<string, unknown>>;

  constructor(message: string, isPassing: boolean, refusal = {}) {
    super("node_unavailable", message);
    this.isPassing = isPassing;
    this.refusal = refusal;
  }
}

/** Wraps the cause of a failed request to a node in `NodeUnavailable`. An `InvariantError` is a bug, and is returned unchanged. */
export function unavailable(
  url: URL,
  act: string,
  why: unknown,
  isPassing = false,
  refusal = {},
): Error {
  if (why instanceof InvariantError) return why;
  const said = why instanceof Error ? causeOf(url, why) : String(why);
  const text = said.replace("read with strict=0", "use --skip-deleted");
  return new NodeUnavailable(`Cannot ${act} at ${url.origin}: ${text}`, isPassing, refusal);
}

/** The runtime's advice for programmers, which a user of a command cannot follow. */
const FETCH_ADVICE = /\.? For more information, pass `verbose: true`.*/;
const UNKNOWN_ISSUER = /^UNABLE_TO_(?:VERIFY_LEAF|GET_ISSUER)|SELF_SIGNED|^CERT_SIGNATURE/;

/** Why a connection has failed, with the cure for the usual mistakes with TLS. */
function causeOf({ protocol, hostname, host }: URL, error: Error & { code?: unknown }): string {
  const code = String(error.code);
  const said = error.message.replace(FETCH_ADVICE, "");
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID")
    return `${code}: The node's certificate is not for ${hostname}. Use a name that it has, or add this one with ayder certs --hosts`;
  if (UNKNOWN_ISSUER.test(code))
    return `${said}. Give the certificate of the authority that signed the node's with --ca`;
  if (code === "ECONNRESET" && protocol === "http:")
    return `${said}. If the node uses TLS, its address is https://${host}`;
  if (/^(?:ECONNREFUSED|ConnectionRefused|ENOTFOUND)$/.test(code))
    return `${said.replace(/\.? Is the computer.*/, "")}. Start a node there, or give its address with --url or AYDER_URL, or as the command's <url>`;
  if (code === "EPROTO") return `${said} If not, its address is http://${host}`;
  return said;
}
