// What the restores of a topic's queues and schedules share: their requests, and the list of what the cluster has refused.

import { groupPath } from "./commands/lookups.ts";
import { type Ask, bodyOf, type Connection } from "./connection.ts";
import { NodeUnavailable } from "./node-client.ts";
import { refusalOf } from "./sender.ts";

/** The consumer group under which a topic restore reads records. No offset is committed for the group. */
export const READER = "ayder.restore";
/** A group that exists from before the first record of a topic with queues until the restore has ended. */
const UNDER_WAY = "ayder.restoring";
/** So many small requests share the entries of the log. */
const PARALLEL_MAX = 32;

/** The topic of a running cluster that gets queues and schedules. */
export class RestoreTarget {
  readonly topic: string;
  readonly ask: Ask;
  readonly put: (path: string, body: object) => Promise<object>;
  /** What was not restored, and why. */
  readonly leftOut: string[] = [];
  readonly #remove: (path: string) => Promise<object>;

  constructor(connection: Connection, topic: string) {
    const act = `restore the topic ${topic}`;
    this.topic = topic;
    this.ask = connection.asking(act);
    this.put = (path, body) => {
      const call = { method: "PUT", path, body: bodyOf(body), isRepeatable: true } as const;
      return connection.during(act, connection.ayder.cluster.json(call));
    };
    this.#remove = (path) => {
      const call = { method: "DELETE", path, isRepeatable: true } as const;
      return connection.during(act, connection.ayder.cluster.json(call));
    };
  }

  /** Whether an earlier run has begun, and has not ended. */
  async wasInterrupted(): Promise<boolean> {
    return (await this.ask(groupPath(this.topic, UNDER_WAY)).catch(unlessMissing)) !== undefined;
  }

  /** Leaves the mark that `wasInterrupted` finds. */
  async begin(): Promise<void> {
    await this.ask(`${groupPath(this.topic, UNDER_WAY)}/reset`, { to: "earliest" });
  }

  /** Removes that mark. */
  async end(): Promise<void> {
    await this.#remove(groupPath(this.topic, UNDER_WAY)).catch(unlessMissing);
  }

  /** Runs requests, and returns whether they have succeeded. A refusal is noted; an outage ends the command. */
  async attempt(what: string, requests: () => Promise<void>): Promise<boolean> {
    try {
      await requests();
      return true;
    } catch (error) {
      if (!(error instanceof NodeUnavailable) || error.isPassing) throw error;
      const { error: code, message } = error.refusal;
      if (code === undefined) throw error;
      this.leftOut.push(`${what}: ${code} ${message}`);
      return false;
    }
  }
}

/** Turns the refusal of something that does not exist into undefined. */
export const unlessMissing = (error: unknown): Promise<undefined> | undefined =>
  /not_found$/.test(String(refusalOf(error)["error"])) ? undefined : Promise.reject(error);

/** Runs a task for each item, several at a time. After a failure it begins no further one. */
export async function inParallel<T>(
  items: IteratorObject<T>,
  task: (item: T) => Promise<unknown>,
): Promise<void> {
  const failures: unknown[] = [];
  const work = async (): Promise<void> => {
    for (let next = items.next(); !next.done && failures.length === 0; next = items.next())
      await task(next.value).catch((error: unknown) => failures.push(error));
  };
  await Promise.all(Array.from({ length: PARALLEL_MAX }, work));
  if (failures.length > 0) throw failures[0];
}
