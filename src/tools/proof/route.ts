// Selects the node for a crash test client's next request: the leader if a reply named it, otherwise the next running node.

import { Client } from "./client.ts";

/** The connection of one crash test client. It leads to one node at a time, and switches nodes after a failure. */
export class Route implements Disposable {
  readonly #urls: () => readonly string[];
  readonly #token: string;
  #client: Client | undefined;

  /** @param urls Base URLs of the running nodes. */
  constructor(urls: () => readonly string[], token: string) {
    this.#urls = urls;
    this.#token = token;
  }

  /** The HTTP client of the node that gets the next request; undefined while no node is running. */
  get client(): Client | undefined {
    if (this.#client === undefined) {
      const [url] = this.#urls();
      if (url !== undefined) this.#client = new Client(url, this.#token);
    }
    return this.#client;
  }

  /**
   * Switches to another node after `failed` did not answer or refused. @param leaderUrl The leader, if the reply named it.
   */
  turn(failed: Client, leaderUrl?: string): void {
    failed[Symbol.dispose]();
    if (this.#client !== failed) return;
    const urls = this.#urls();
    const next =
      leaderUrl !== undefined && urls.includes(leaderUrl)
        ? leaderUrl
        : urls[(urls.indexOf(failed.url) + 1) % Math.max(1, urls.length)];
    this.#client = next === undefined ? undefined : new Client(next, this.#token);
  }

  [Symbol.dispose](): void {
    this.#client?.[Symbol.dispose]();
    this.#client = undefined;
  }
}
