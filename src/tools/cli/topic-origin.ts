// Ties the offsets that a command keeps between its requests to one topic in one log.

import { FatalError } from "../../base/lib/fatal.ts";
import type { Connection } from "./connection.ts";

/** The consumer group of a read that needs none. No offset is committed, so the node never creates the group. */
export const NO_GROUP = "ayder.consume";
/** The largest offset that a consume accepts. No partition reaches it, so a read from it returns no records. */
export const PAST_END = 10 ** 15 - 1;

/** The log and the topic of a command's first page. Pages must be requested one at a time. */
export class TopicOrigin {
  logId: string | undefined;
  #topicId: number | undefined;
  readonly #connection: Connection;
  readonly #topic: string;

  constructor(connection: Connection, topic: string) {
    this.#connection = connection;
    this.#topic = topic;
  }

  /** Awaits a consume request. Throws `FatalError` if its page is of another log or topic than the earlier ones. */
  async page<T>(request: Promise<T>): Promise<T> {
    const page = await request;
    const headers = this.#connection.pageHeaders;
    // The empty page of a missing topic has neither header. Nodes up to 0.10.0 send only the first.
    const [logId, topicId] = [headers.get("ayder-log-id"), headers.get("ayder-topic-id")];
    if (logId === null && this.logId !== undefined) throw this.#deleted();
    this.logId ??= logId ?? undefined;
    if (logId !== null && logId !== this.logId)
      throw new FatalError(
        "check_failed",
        `The log was restored or repaired while the command read ${this.#topic}, so its offsets may mean other records. Run it again`,
      );
    if (topicId !== null) this.checkTopic(Number(topicId));
    return page;
  }

  /** Throws `FatalError` if the topic had another id before. */
  checkTopic(topicId: number): void {
    this.#topicId ??= topicId;
    if (topicId !== this.#topicId) throw this.#deleted();
  }

  /** Checks an empty page. A commit names only the topic, so it would make a group skip the records of a new one. */
  async confirm(get: (path: string) => Promise<unknown>, query = ""): Promise<void> {
    const place = `${encodeURIComponent(this.#topic)}/${NO_GROUP}/0`;
    await this.page(get(`/broker/consume/${place}?offset=${PAST_END}${query}`));
  }

  #deleted(): FatalError {
    return new FatalError(
      "check_failed",
      `The topic ${this.#topic} was deleted while the command read it`,
    );
  }
}
