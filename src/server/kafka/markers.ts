// Decides which readers get transaction markers. librdkafka needs one to move past offsets without records, but kafka-python before
// 2.0.3 and the Reader of segmentio's kafka-go hand it to the application as a record. Those get an empty batch instead.

import type { Call } from "./api.ts";
import type { HoleForm } from "./batches/batch-writer.ts";

/** The isolation level `read_committed`. */
export const READ_COMMITTED = 1;
/** The version in which kafka-go fetches, at either level. kafka-python uses an earlier one, and only `read_uncommitted`. */
const KAFKA_GO_VERSION = 10;

const transactional = new WeakSet<AbortSignal>();

/** Notes that a connection has ended a transaction, so that its client knows markers. */
export function noteTransactional({ signal }: Call): void {
  transactional.add(signal);
}

/** How the client of a Fetch learns of a hole. It gets markers if it has shown that it hides them from its application. */
export function holeFormOf({ version, signal }: Call, isolation: number): HoleForm {
  // kafka-go goes back to offset 1 after a plain empty batch, and drops its connection after an early reply without a batch. It
  // takes the body of a compressed one for the start of a truncated batch, and asks for the same offset again.
  if (version === KAFKA_GO_VERSION) return "gzip";
  const hidesMarkers =
    version > KAFKA_GO_VERSION || isolation === READ_COMMITTED || transactional.has(signal);
  return hidesMarkers ? "marker" : "empty";
}
