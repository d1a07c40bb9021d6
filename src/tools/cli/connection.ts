// Connects a command to a cluster through the client library, and turns the library's errors into the command's messages.

import { Ayder, AyderError, type Call } from "../../client/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { routeUrl, transportOf, unavailable } from "./node-client.ts";
import type { Token } from "./token.ts";

/** How a command reaches a cluster. */
export interface Access {
  /** The addresses of one or more nodes. */
  readonly urls: readonly [URL, ...URL[]];
  readonly token: Token;
  /** The trusted CA certificates; undefined: the system's CA certificates are used. */
  readonly ca: string | undefined;
}

/** Besides one attempt for each node, a single request follows this many redirects. */
const REDIRECTS_MAX = 3;
/** A statement or a reset takes as long as the node allows. The library notices a node that goes silent meanwhile. */
const DAY_MS = 86_400_000;
/** A node that is silent for so long is passed over, as the library would do it. */
const READY_MS_MAX = 2000;

/** The peers of a node may only be restarting, so a command that would save a stale copy first waits for an election. */
const ELECTION_MS_MAX = 8000;
/** What a member says while it starts, in this order. The first lasts until it has opened its log. */
const STARTING = new Set<string | undefined>(["waiting_for_peers", "no_leader", "replaying"]);
const ASK_AGAIN_MS = 250;

/** The nodes of a command, the best one first. */
export interface Choice extends Access {
  /** Whether no node is ready, and the first one is alive without a leader. It has only what it got before. */
  readonly isStale: boolean;
  /** Whether no node is ready, and an election or the replay after it may change that. */
  readonly mayGetReady: boolean;
  /** Whether no node is ready, but one has answered. So the addresses are right. */
  readonly isUnready: boolean;
}

/** Puts the first node that is ready in front, or else the first one that still answers local reads. */
export async function preferReady(access: Access): Promise<Choice> {
  const { urls, ca } = access;
  const chosen = new AbortController();
  const signal = AbortSignal.any([chosen.signal, AbortSignal.timeout(READY_MS_MAX)]);
  const ask = async (url: URL): Promise<Wire.Readiness | null> => {
    const init = { ...transportOf(url, ca), redirect: "manual", signal } as const;
    return (await fetch(routeUrl(url, "/ready"), init)).json() as Promise<Wire.Readiness | null>;
  };
  // The command's own request reports why a node does not answer.
  const asked = urls.map((url) => ({ url, reply: ask(url).catch(() => null) }));
  let [ready, leaderless]: (URL | undefined)[] = [];
  let mayGetReady = false;
  let isUnready = false;
  for (const { url, reply } of asked) {
    const said = await reply;
    mayGetReady ||= STARTING.has(said?.reason);
    isUnready ||= said?.ready === false;
    if (said?.stale === true) leaderless ??= url;
    if (said?.ready !== true) continue;
    ready = url;
    break;
  }
  chosen.abort();
  const first = ready ?? leaderless ?? urls[0];
  const others = urls.filter((url) => url !== first);
  return {
    ...access,
    urls: [first, ...others],
    isStale: first === leaderless,
    mayGetReady: mayGetReady && ready === undefined,
    isUnready: isUnready && ready === undefined,
  };
}

/**
 * Like `preferReady`, but waits for an election, and for the replay after it.
 * @param acceptsStale Whether a node that answers local reads ends the wait.
 */
export async function awaitReady(access: Access, acceptsStale = false): Promise<Choice> {
  for (const endMs = performance.now() + ELECTION_MS_MAX; ; await Bun.sleep(ASK_AGAIN_MS)) {
    const choice = await preferReady(access);
    if (acceptsStale && choice.isStale) return choice;
    if (!choice.mayGetReady || performance.now() >= endMs) return choice;
  }
}

/** The start of the warning of a command whose choice `isStale`. */
export const staleText = ({ urls: [{ origin }] }: Choice): string =>
  `No given node is ready, and ${origin} has no leader`;

/** The connection of a command to a cluster. */
export class Connection {
  readonly ayder: Ayder;
  /** The options of a call that does not wait for an election or a restart. */
  readonly promptly: Pick<Call, "attemptsMax" | "timeoutMs">;
  /** The node that was asked last. */
  #url: URL;
  /** The headers of the last reply to a consume request. */
  pageHeaders = new Headers();

  constructor({ urls, token, ca }: Access) {
    this.#url = urls[0];
    this.promptly = { attemptsMax: urls.length + REDIRECTS_MAX, timeoutMs: DAY_MS };
    this.ayder = new Ayder({
      nodes: urls.map(String),
      token,
      fetch: async (address, init) => {
        const url = new URL(address);
        this.#url = url;
        const reply = await fetch(address, { ...init, ...transportOf(url, ca) });
        if (url.pathname.includes("/broker/consume/")) this.pageHeaders = reply.headers;
        return reply;
      },
    });
  }

  /**
   * Awaits calls of the library. Throws `NodeUnavailable` when they fail.
   * @param act What the command is trying to do, such as `create the topic`.
   */
  async during<T>(act: string, calls: Promise<T>): Promise<T> {
    try {
      return await calls;
    } catch (error) {
      if (!(error instanceof AyderError)) throw error;
      const { status, code, message, reply, cause, isPassing } = error;
      const refusal = code === "bad_reply" ? message : `${status} ${code} ${message}`;
      throw unavailable(this.#url, act, status > 0 ? refusal : (cause ?? error), isPassing, reply);
    }
  }

  /** Returns a function for requests that may be repeated, and so outlast an election. One with a body is a `POST`. */
  asking(act: string): Ask {
    return (path, body, headers) =>
      this.during(
        act,
        this.ayder.cluster.json({ path, body: bodyOf(body), headers, isRepeatable: true }),
      );
  }
}

/** Sends a request, and returns its parsed reply. */
export type Ask = <Reply extends object = object>(
  path: string,
  body?: object,
  headers?: Readonly<Record<string, string>>,
) => Promise<Reply>;

/** Bytes are sent as they are, and an object as JSON. */
export const bodyOf = (body: unknown): Call["body"] =>
  body === undefined || body instanceof Uint8Array ? body : JSON.stringify(body);
