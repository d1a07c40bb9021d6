// What the restores of a topic's queues and schedules share: their requests, and the list of what the cluster has refused.

import { type Ask, bodyOf, type Connection } from "./connection.ts";
import { NodeUnavailable } from "./node-client.ts";

/** The consumer group under which a topic restore reads records. No offset is committed for the group. */
export const READER = "ayder.restore";
/** So many small requests share the entries of the log. */
const PARALLEL_MAX = 32;

/** The topic of a running cluster that gets queues and schedules. */
export class RestoreTarget {
  readonly topic: string;
  readonly ask: Ask;
  readonly put: (path: string, body: object) => Promise<object>;
  /** What was not restored, and why. */
  readonly leftOut: string[] = [];

  constructor(connection: Connection, topic: string) {
    const act = `restore the topic ${topic}`;
    this.topic = topic;
    this.ask = connection.asking(act);
    this.put = (path, body) => {
      const call = { method: "PUT", path, body: bodyOf(body), isRepeatable: true } as const;
      return connection.during(act, connection.ayder.cluster.json(call));
    };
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
