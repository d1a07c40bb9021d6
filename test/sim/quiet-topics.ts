// A part of the simulation of typical use: a quiet topic beside a busy one. What a request for the quiet topic reads from the
// disk, and holds in memory, must follow the records that it returns.

import type { Prng } from "../support/prng.ts";
import type { SimNode } from "../support/sim/node.ts";
import { claim } from "./shadow.ts";

const RECORDS = 12;
const BUSY_BYTES = 60_000;
/** Bytes that a request may read, and hold, for each quiet record. A fifth of the busy data between two of them. */
const RECORD_BYTES_MAX = BUSY_BYTES / 5;
const QUEUE = { topic: "quiet", group: "workers" };

/** Writes a few small records with much other data between them, some in the same log entry. Returns the quiet topic's id. */
export function writeQuietTopic(node: SimNode, prng: Prng): number {
  const partitions = 1 + prng.below(3);
  const [quiet, busy] = [node.topic("quiet", partitions), node.topic("busy")];
  for (let i = 0; i < RECORDS; i++) {
    const waiter = node.send(quiet, `job ${i}`, { partition: i % partitions });
    if (prng.chance(0.5)) node.outcome(waiter);
    node.produce(busy, new Uint8Array(BUSY_BYTES));
  }
  return quiet;
}

/** Reads the quiet topic in each way, on a node that has just started and has nothing of the log in memory. */
export function readQuietTopic(node: SimNode, topicId: number): void {
  const { broker, replica } = node;
  const { partitions = 0 } = broker.topic("quiet") ?? {};
  measured(node, "A consume", () => {
    const parts = Array.from({ length: partitions }, (_, part) => node.values(topicId, part));
    return parts.flat().length;
  });
  measured(node, "A lease", () => {
    node.good(broker.queues.set({ ...QUEUE, settings: { leaseMs: 1e7 }, from: "earliest" }));
    // With a small limit of held messages, the queue hands out only some at a time.
    let leased = 0;
    for (let asked = 0; leased < RECORDS && asked < 10 * RECORDS; asked++) {
      const request = { ...QUEUE, limit: RECORDS, leaseMs: undefined, isWaiting: false };
      const { messages } = node.good(broker.queues.lease(request).leased);
      const settlements = messages.map(({ lease }) => ({ kind: "ack" as const, lease }));
      node.good(broker.queues.settle({ ...QUEUE, settlements }));
      leased += messages.length;
    }
    return leased;
  });
  node.rest();
  const { heldBytes } = replica.log.reader.buffers;
  claim(heldBytes === 0, `Reads that have ended hold ${heldBytes} bytes`);
}

function measured(node: SimNode, what: string, read: () => number): void {
  const { files, buffers } = node.replica.log.reader;
  const { onStep } = node;
  const before = files.diskBytes;
  let heldBytes = 0;
  node.onStep = () => {
    onStep();
    heldBytes = Math.max(heldBytes, buffers.heldBytes);
  };
  const count = read();
  node.onStep = onStep;
  const readBytes = files.diskBytes - before;
  claim(count === RECORDS, `${what} returns ${count} of ${RECORDS} quiet records`);
  claim(
    readBytes <= RECORDS * RECORD_BYTES_MAX,
    `${what} of a quiet topic reads ${readBytes} bytes`,
  );
  claim(
    heldBytes <= RECORDS * RECORD_BYTES_MAX,
    `${what} of a quiet topic holds ${heldBytes} bytes`,
  );
}
