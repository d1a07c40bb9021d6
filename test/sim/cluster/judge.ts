// The checks at the end of a simulation, when all nodes are healthy and idle. Every acknowledged write must exist exactly
// once at its offset, the same on every node, and the history of the clients must be linearizable.

import { PlainFiles } from "../../../src/engine/log/mod.ts";
import { checkHistory, type Operation } from "../../support/judge/history.ts";
import { claim } from "../shadow.ts";
import { searchByTime } from "./cold-reads.ts";
import type { LedgerPartition } from "./ledger.ts";
import type { ClusterNode } from "./node.ts";
import type { Produce } from "./operations.ts";
import { copiesOf } from "./queues.ts";
import { checkedRead } from "./readable.ts";
import type { ClusterWorld } from "./world.ts";

const READ_ATTEMPTS = 5;

/** Checks that a cluster simulation kept all acknowledged writes, and that the clients' history is linearizable. */
export function judge(world: ClusterWorld): void {
  for (const produce of world.clients.produces) produce.checkStored();
  const { seen, produces } = world.clients;
  const history: Operation[] = [
    ...seen,
    ...world.clients.keys.history(),
    ...copiesOf(world.ledger),
  ];
  for (const produce of produces) {
    const append = appendOf(produce);
    if (append !== undefined) history.push(append);
  }
  const [fault, ...others] = checkHistory(history);
  claim(fault === undefined, `${fault} (and ${others.length} more)`);
}

/** Converts a produce request for the linearizability check; undefined if its partition is unknown. */
function appendOf(produce: Produce): Operation | undefined {
  const { id, said, stored, asked, topicId, fate, sizes, calledAt, returnedAt } = produce;
  const partition = said?.partition ?? stored?.partition ?? asked;
  if (partition < 0) return undefined;
  return {
    kind: "append",
    partition: `${topicId}/${partition}`,
    id: String(id),
    count: sizes.length,
    calledAt,
    returnedAt,
    key: produce.idempotencyKey,
    ...(produce.expectedOffset >= 0 && { expectedOffset: produce.expectedOffset }),
    ...(fate === "stored"
      ? { outcome: "stored", offset: said?.firstOffset ?? -1 }
      : { outcome: fate === "refused" ? "refused" : "unknown" }),
  };
}

/**
 * Checks that a node has the state that follows from the log, and that its disk contains every record. Returns false if
 * the check must be repeated because the node found damage or the state changed.
 */
export function checkNode(world: ClusterWorld, node: ClusterNode): boolean {
  const { ledger } = world;
  const { broker } = node;
  const found = broker?.stateHash();
  // Skip a node that is not a member of the cluster: it receives no log entries.
  if (broker === undefined || !world.members.has(node)) return true;
  if (found?.appliedIndex !== ledger.lastIndex) return false;
  claim(found.hash === ledger.hash(), `${node.id} has another state than the log makes`);
  // Every node, also a follower, must keep exactly one expiry time in memory for each key that has a TTL.
  const { deadlineCount } = node.replica?.kv ?? ledger;
  claim(
    deadlineCount === ledger.deadlineCount,
    `${node.id} has ${deadlineCount} deadlines in memory for ${ledger.deadlineCount} keys that have one`,
  );
  for (const topic of ledger.topics.values()) {
    if (!topic.isAlive) continue;
    const { lastIndex } = ledger;
    for (const [partition, known] of topic.partitions.entries())
      if (!readWhole(world, node, topic.id, partition, known) || ledger.lastIndex !== lastIndex)
        return false;
    const times = topic.partitions.flatMap(({ records }) => records.map(({ timeMs }) => timeMs));
    const timeMs = times[times.length >> 1];
    if (world.bucket === undefined || timeMs === undefined) continue;
    // Like a read, a search in the bucket may time out, and goes on for the next attempt.
    for (let attempt = 1; world.wait(node, searchByTime(node, topic, timeMs)) !== true; attempt++)
      if (attempt === READ_ATTEMPTS) return false;
    if (ledger.lastIndex !== lastIndex) return false;
  }
  if (!node.hasRot) ledger.transactions.checkExport(node.id, PlainFiles.of(node.disk.files));
  return true;
}

/** Reads all records of a partition. Returns false if the node stopped meanwhile. */
function readWhole(
  world: ClusterWorld,
  node: ClusterNode,
  topicId: number,
  partition: number,
  known: LedgerPartition,
): boolean {
  const where = `${topicId}/${partition} at ${node.id}`;
  // The log may grow during the read, because a request with an unknown outcome may still take effect.
  const { lastIndex } = world.ledger;
  for (let offset = known.floor, failures = 0; offset < known.records.length; ) {
    const { broker } = node;
    if (broker === undefined || world.ledger.lastIndex !== lastIndex) return false;
    const request = {
      topicId,
      partition,
      offset,
      maxRecords: 1000,
      maxBytes: 1 << 18,
      ...world.batches.drawKeeping(),
    };
    const from = offset;
    const reading = broker.records.read(request);
    const take = (found: Awaited<typeof reading>) => {
      if (world.ledger.lastIndex !== lastIndex) return undefined;
      claim(
        found.startOffset === known.floor && found.nextOffset === known.records.length,
        `${where} is ${found.startOffset}-${found.nextOffset}, not ${known.floor}-${known.records.length}`,
      );
      return checkedRead(known, world.batches.open(request, found.slices, where), from, where);
    };
    const records = world.wait(
      node,
      reading instanceof Promise ? reading.then(take) : take(reading),
    );
    // A read from the bucket may time out, and then goes on for the next attempt. Among hundreds, some always do.
    failures = records === undefined ? failures + 1 : 0;
    if (failures >= READ_ATTEMPTS) return false;
    if (records === undefined) continue;
    claim(records.length > 0, `${where} ends at ${offset} of ${known.records.length}`);
    offset += records.length;
  }
  return true;
}
