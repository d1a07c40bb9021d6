// Judges that nothing due waits on a leader that has nothing else to do: a job beside a free worker, a timer, an expired key.
// It looks only at the state, so it does not know how the leader learns that something is due.

import { dueMsOf } from "../../../src/base/model/schedule.ts";
import { isKeyPaused } from "../../../src/engine/broker/queues/pauses.ts";
import { BROKER_TUNING } from "../../../src/engine/broker/tuning.ts";
import type { Replica } from "../../../src/engine/replica/mod.ts";
import type { Queue, Topic } from "../../../src/engine/topics/mod.ts";
import { claim } from "../shadow.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

/** The log's clock may run at half speed. */
const SLOW = 2;

/** Something that is due. Its name changes with any progress. */
type Due = readonly [name: string, allowedMs: number];

/** Watches the leaders of a simulated cluster. */
export class Promptness {
  readonly #world: ClusterWorld;
  /** By term, for how long each due thing has waited while the leader was at rest. */
  readonly #waited = new WeakMap<object, ReadonlyMap<string, number>>();

  constructor(world: ClusterWorld) {
    this.#world = world;
  }

  /** Must be called after each tick of a node. */
  check(node: ClusterNode): void {
    const { replica } = node;
    if (replica === undefined || !replica.isLeading) return;
    const { tickMs } = this.#world.plan;
    const term = replica.leadership.term();
    // The search in a key's backlog asks the majority between its reads.
    const isAtRest =
      node.disk.pending === 0 && replica.writes.isDrained && replica.reads.size === 0;
    const restedMs = isAtRest ? tickMs : 0;
    const graceMs = 4 * (replica.consensus.tuning.maintenanceIntervalMs + tickMs);
    const waited = new Map<string, number>();
    for (const [name, allowedMs] of replica.gate.refusal ? [] : dueOn(node, replica)) {
      const ms = (this.#waited.get(term)?.get(name) ?? 0) + restedMs;
      claim(ms <= allowedMs + graceMs, `${name} has been due for ${ms} ms on ${node.id}`);
      waited.set(name, ms);
    }
    this.#waited.set(term, waited);
  }
}

function* dueOn({ broker }: ClusterNode, replica: Replica): Iterable<Due> {
  if (broker === undefined) return;
  const { state, kv, gate, elections } = replica;
  const { queueRetryMs, queueMessagesMax, firingAgainMs, expiryIntervalMs } = broker.tuning;
  const nowMs = replica.time.now();
  for (const queue of state.queues.all()) {
    const topic = state.byId(queue.topicId);
    const job = topic && freeJobOf(queue, topic, nowMs);
    const shown = job === undefined ? undefined : broker.queues.show(queue.topicName, queue.group);
    if (topic === undefined || !shown?.ok) continue;
    const { waitingWorkers, trouble } = shown.value.status;
    if (waitingWorkers === 0 || trouble === "too_many_messages") continue;
    // These are retried: a full table, a wait for the bucket, and a job that this node has chosen in an earlier term.
    const isRetried =
      queueMessagesMax < BROKER_TUNING.queueMessagesMax ||
      broker.shares.pool.fullBytes < Infinity ||
      topic.packedEnd.some((end) => end > 0) ||
      elections > 1;
    const progress = `${queue.tracked.size} ${topic.nextOffset.map((_, at) => queue.nextOf(at))}`;
    const allowedMs = (isRetried ? SLOW * queueRetryMs : 0) + (queue.settings.rate?.perMs ?? 0);
    // A wait under a rate does not count once the rate is lifted.
    yield [
      `Job ${job} of queue ${queue.id} (${progress} ${leasesOf(queue)} ${allowedMs})`,
      allowedMs,
    ];
  }
  for (const [topicId] of gate.diskRefusal === undefined ? state.schedules.usage() : []) {
    const topic = state.byId(topicId);
    if (topic === undefined || broker.firings.refusedIn(topic) !== undefined) continue;
    // A tick may have room for only one firing.
    const progress = `${broker.firings.counts.fired} ${state.schedules.bytes}`;
    for (const { name, row } of state.schedules.from(topicId, new Uint8Array()))
      if (dueMsOf(row) <= nowMs)
        yield [`Timer ${topicId} ${name.toHex()} (${progress})`, SLOW * firingAgainMs];
  }
  const keys: Due[] = [];
  kv.forExpired(nowMs, 1, ({ name, changedIndex }, key) =>
    keys.push([`The expiry of ${name} ${key.toHex()} at ${changedIndex}`, expiryIntervalMs]),
  );
  yield* keys;
}

/** The entries that have last leased the queue's messages. */
const leasesOf = ({ tracked }: Queue): number =>
  tracked.list(true, -1).reduce((sum, { tag }) => sum + tag, 0);

/** A job that a worker could get now, or a record that the queue must look at. */
function freeJobOf(queue: Queue, topic: Topic, nowMs: number): string | undefined {
  const { tracked, settings } = queue;
  if (settings.isPaused === true) return undefined;
  if (tracked.counts(nowMs).leased >= (settings.leasedMax ?? Infinity)) return undefined;
  const isLocal = (partition: number, offset: number): boolean =>
    offset >= (topic.packedEnd[partition] ?? 0);
  const held = tracked.list(false, nowMs).find(
    (one) =>
      one.readyMs <= nowMs &&
      one.attempts < settings.attemptsMax &&
      !tracked.waitsForKey(one) &&
      // The head of a key's backlog must first read the records behind it.
      (one.followers === undefined || isLocal(one.partition, one.offset)) &&
      !isKeyPaused(queue, one.keyHash),
  );
  if (held !== undefined) return `${held.partition}/${held.offset}`;
  const partition = topic.nextOffset.findIndex(
    (end, at) => queue.nextOf(at) < end && isLocal(at, queue.nextOf(at)),
  );
  return partition < 0 ? undefined : `${partition}/${queue.nextOf(partition)}`;
}
