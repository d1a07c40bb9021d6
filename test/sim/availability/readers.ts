// A reader at each node, whose link to it never breaks. Like a tail, it waits for the next record until the node wakes it.

/** Within this time after a record is committed, each reader must have it, or an error. */
const WAIT_MS_MAX = 15_000;

export class Readers {
  /** How often a node has sent its reader away. */
  refusals = 0;
  #world;
  /** By node: the broker at which its reader waits, and since when another node has had the next record. */
  #waiting = new Map();

  constructor(world) {
    this.#world = world;
  }

  /** Call it regularly. A reader that has got records or an error asks again. */
  step() {
    const { cluster, topic } = this.#world;
    const endAt = ({ broker }) => broker.records.range(topic, 0).nextOffset;
    const end = Math.max(...cluster.live().map(endAt));
    for (const node of cluster.live()) {
      const reader = this.#waiting.get(node);
      if (reader?.broker !== node.broker) this.#ask(node, endAt(node));
      // The client of a paused process notices the silence.
      else if (end <= reader.offset || node.isPaused) reader.sinceMs = cluster.nowMs;
      else
        this.#world.claim(
          cluster.nowMs - reader.sinceMs <= WAIT_MS_MAX,
          `A reader at ${node.id} gets neither its record nor an error`,
        );
    }
  }

  #ask(node, offset) {
    const { broker } = node;
    this.#waiting.delete(node);
    if (!broker.status().ready) return;
    if (broker.staleGate() !== undefined) {
      this.refusals += 1;
      return;
    }
    const reader = { broker, offset, sinceMs: this.#world.cluster.nowMs };
    this.#waiting.set(node, reader);
    broker.onRecords(this.#world.topic, 0, offset, () => {
      if (this.#waiting.get(node) === reader) this.#waiting.delete(node);
    });
  }
}
