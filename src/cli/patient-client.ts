// Sends requests to a cluster, and repeats them while it has no leader.

import { ask, NodeUnavailable, type Question } from "./node-client.ts";

/** How long to wait for a leader, and how often to ask in that time. */
const PATIENCE_MS = 30_000;
const PAUSE_MS = 250;

/** The options that all requests of a retrying client share. */
export type Asking = Omit<Question, "body" | "headers">;

/** A client that retries during elections. Use it only for idempotent requests. */
export class PatientClient {
  readonly #anyNode: URL;
  /** URL of the node that answered the last request. Redirects were followed, so this node is the leader. */
  #url: URL;
  readonly #asking: Asking;

  /** @param url Address of any node. */
  constructor(url: URL, asking: Asking) {
    this.#anyNode = url;
    this.#url = url;
    this.#asking = asking;
  }

  /** Sends a request, and repeats it during an election. With a body it is a `POST`. Returns the reply. */
  async ask(
    path: string,
    body?: object,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Record<string, unknown>> {
    for (const endMs = performance.now() + PATIENCE_MS; ; await Bun.sleep(PAUSE_MS)) {
      try {
        return await this.#askOnce(path, body, headers);
      } catch (error) {
        const isPassing = error instanceof NodeUnavailable && error.isPassing;
        if (!isPassing || performance.now() > endMs) throw error;
        this.#url = this.#anyNode;
      }
    }
  }

  async #askOnce(
    path: string,
    body: object | undefined,
    headers: Readonly<Record<string, string>>,
  ): Promise<Record<string, unknown>> {
    const reply = await ask(new URL(path, this.#url), {
      ...this.#asking,
      headers,
      ...(body !== undefined && {
        body: body instanceof Uint8Array ? body : JSON.stringify(body),
      }),
    });
    // The node that answered is the leader: send the next request to it directly, without a redirect.
    this.#url = new URL(reply.url);
    return (await reply.json()) as Record<string, unknown>;
  }
}
