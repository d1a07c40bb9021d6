// Follows a stream of Server-Sent Events for a command.

import { followEvents as eventsOf } from "../../../client/mod.ts";
import type { NodeRequest, Session } from "./plan.ts";

/** An event with data. */
interface DataEvent {
  readonly name: string;
  readonly data: string;
}

/** Passes each event of a stream to `take`, across restarts and elections. At the start, a node must at least answer. */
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
  { access, connection, output }: Session,
  { act, path }: NodeRequest,
  take: (events: readonly DataEvent[]) => Promise<void>,
): Promise<void> {
  let lastId: string | undefined;
  const options = { attemptsMax: connection.promptly.attemptsMax, waitsAtStart: access.isUnready };
  if (access.isUnready) output.complain("Waiting for a node to get ready");
  const follow = async (): Promise<void> => {
    const stream = eventsOf(connection.ayder.cluster, path, () => lastId, options);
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
