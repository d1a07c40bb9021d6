// Follows a stream of Server-Sent Events for a command.

import { followEvents as eventsOf } from "../../../client/mod.ts";
import type { NodeRequest, Session } from "./plan.ts";

/** An event with data. */
interface DataEvent {
  readonly name: string;
  readonly data: string;
}

/** Passes each event of a stream to `take`, across restarts and elections. The first connection must succeed. */
export const followEvents = (
  session: Session,
  request: NodeRequest,
  take: (event: DataEvent) => void,
): Promise<void> =>
  followBatches(session, request, async (events) => {
    for (const event of events) take(event);
  });

/** Like `followEvents`, for the events that arrive together. The stream waits for `take`. Its first batch may be empty. */
export function followBatches(
  { connection }: Session,
  { act, path }: NodeRequest,
  take: (events: readonly DataEvent[]) => Promise<void>,
): Promise<void> {
  let lastId: string | undefined;
  const { attemptsMax } = connection.promptly;
  const follow = async (): Promise<void> => {
    const stream = eventsOf(connection.ayder.cluster, path, () => lastId, { attemptsMax });
    for await (const events of stream) {
      await take(
        events.flatMap(({ name, data }) =>
          data === undefined || name === "end" ? [] : { name, data },
        ),
      );
      lastId = events.findLast(({ id }) => id !== undefined)?.id ?? lastId;
    }
  };
  return connection.during(act, follow());
}
