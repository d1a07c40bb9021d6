// Connects a command to a cluster through the client library, and turns the library's errors into the command's messages.

import { Ayder, AyderError, type Call } from "../../client/client/mod.ts";
import { transportOf, unavailable } from "./node-client.ts";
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

/** The connection of a command to a cluster. */
export class Connection {
  readonly ayder: Ayder;
  /** The options of a call that does not wait for an election or a restart. */
  readonly promptly: Pick<Call, "attemptsMax" | "timeoutMs">;
  /** The node that was asked last. */
  #url: URL;

  constructor({ urls, token, ca }: Access) {
    this.#url = urls[0];
    this.promptly = { attemptsMax: urls.length + REDIRECTS_MAX, timeoutMs: DAY_MS };
    this.ayder = new Ayder({
      nodes: urls.map(String),
      token,
      fetch: (address, init) => {
        this.#url = new URL(address);
        return fetch(address, { ...init, ...transportOf(this.#url, ca) });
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
export type Ask = (
  path: string,
  body?: object,
  headers?: Readonly<Record<string, string>>,
) => Promise<Record<string, unknown>>;

/** Bytes are sent as they are, and an object as JSON. */
export const bodyOf = (body: unknown): Call["body"] =>
  body === undefined || body instanceof Uint8Array ? body : JSON.stringify(body);
