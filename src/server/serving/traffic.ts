// Counts what is written to and read from each topic, through any listener.

/** Number of records, and bytes of their values, that were written to and read from one topic since the node started. */
export class TopicTraffic {
  bytesIn = 0;
  bytesOut = 0;
  #recordsIn = 0;
  #recordsOut = 0;
  readonly #onRecords: () => void;

  /** @param onRecords Called at each change of a count of records. */
  constructor(onRecords: () => void = () => undefined) {
    this.#onRecords = onRecords;
  }

  get recordsIn(): number {
    return this.#recordsIn;
  }

  set recordsIn(count: number) {
    if (count !== this.#recordsIn) this.#onRecords();
    this.#recordsIn = count;
  }

  get recordsOut(): number {
    return this.#recordsOut;
  }

  set recordsOut(count: number) {
    if (count !== this.#recordsOut) this.#onRecords();
    this.#recordsOut = count;
  }
}

/** The traffic counters of deleted topics are cleaned up only when at least this many topics have counters. */
const TRAFFIC_MIN = 100;

/** The traffic counters of all topics. Metrics read them at each scrape. */
export class Traffic {
  readonly #traffic = new Map<number, TopicTraffic>();
  #trafficMax = TRAFFIC_MIN;
  /** Returns the ids of all existing topics, so that the traffic counters of deleted topics can be removed. */
  topicIds: () => Iterable<number> = () => this.#traffic.keys();
  /** Called when records were written to or read from a topic. */
  onRecords: (topicId: number) => void = () => undefined;

  /** The traffic counters of a topic, created at their first use. */
  of(topicId: number): TopicTraffic {
    const known = this.#traffic.get(topicId);
    if (known !== undefined) return known;
    if (this.#traffic.size >= this.#trafficMax) this.#forgetDeleted();
    const traffic = new TopicTraffic(() => this.onRecords(topicId));
    this.#traffic.set(topicId, traffic);
    return traffic;
  }

  /** Number of topics that have traffic counters. */
  get topicCount(): number {
    return this.#traffic.size;
  }

  /** Removes the traffic counters of deleted topics, each time the number of counters has doubled. */
  #forgetDeleted(): void {
    const live = new Set(this.topicIds());
    for (const topicId of this.#traffic.keys())
      if (!live.has(topicId)) this.#traffic.delete(topicId);
    this.#trafficMax = 2 * this.#traffic.size + TRAFFIC_MIN;
  }
}
