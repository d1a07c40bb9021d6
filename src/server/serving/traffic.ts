// Counts what is written to and read from each topic, through any listener.

/** Numbers of records, and bytes of their values, that were written and read since the node started. */
type TrafficCounts = Record<"recordsIn" | "recordsOut" | "bytesIn" | "bytesOut", number>;

/** The traffic of one topic. */
export class TopicTraffic implements TrafficCounts {
  #bytesIn = 0;
  #bytesOut = 0;
  #recordsIn = 0;
  #recordsOut = 0;
  readonly #topicId: number;
  readonly #all: Traffic;

  constructor(topicId = 0, all = new Traffic()) {
    this.#topicId = topicId;
    this.#all = all;
  }

  get recordsIn(): number {
    return this.#recordsIn;
  }

  set recordsIn(count: number) {
    if (count !== this.#recordsIn) this.#all.onRecords(this.#topicId);
    this.#all.total.recordsIn += count - this.#recordsIn;
    this.#recordsIn = count;
  }

  get recordsOut(): number {
    return this.#recordsOut;
  }

  set recordsOut(count: number) {
    if (count !== this.#recordsOut) this.#all.onRecords(this.#topicId);
    this.#all.total.recordsOut += count - this.#recordsOut;
    this.#recordsOut = count;
  }

  get bytesIn(): number {
    return this.#bytesIn;
  }

  set bytesIn(count: number) {
    this.#all.total.bytesIn += count - this.#bytesIn;
    this.#bytesIn = count;
  }

  get bytesOut(): number {
    return this.#bytesOut;
  }

  set bytesOut(count: number) {
    this.#all.total.bytesOut += count - this.#bytesOut;
    this.#bytesOut = count;
  }
}

/** The traffic counters of deleted topics are cleaned up only when at least this many topics have counters. */
const TRAFFIC_MIN = 100;

const NO_TRAFFIC: Readonly<TrafficCounts> = {
  recordsIn: 0,
  recordsOut: 0,
  bytesIn: 0,
  bytesOut: 0,
};

/** The traffic counters of all topics. Metrics read them at each scrape. */
export class Traffic {
  /** Of all topics, also deleted ones. */
  readonly total: TrafficCounts = { ...NO_TRAFFIC };
  readonly #traffic = new Map<number, TopicTraffic>();
  #trafficMax = TRAFFIC_MIN;
  /** Whether a topic exists, so that the traffic counters of deleted topics can be removed. */
  exists: (topicId: number) => boolean = () => true;
  /** Called when records were written to or read from a topic. */
  onRecords: (topicId: number) => void = () => undefined;

  /** The traffic counters of a topic, created at their first use. */
  of(topicId: number): TopicTraffic {
    const known = this.#traffic.get(topicId);
    if (known !== undefined) return known;
    if (this.#traffic.size >= this.#trafficMax) this.#forgetDeleted();
    const traffic = new TopicTraffic(topicId, this);
    this.#traffic.set(topicId, traffic);
    return traffic;
  }

  /** The same to read only, so that a topic without traffic needs no counters. */
  seen(topicId: number): Readonly<TrafficCounts> {
    return this.#traffic.get(topicId) ?? NO_TRAFFIC;
  }

  /** Number of topics that have traffic counters. */
  get topicCount(): number {
    return this.#traffic.size;
  }

  /** Removes the traffic counters of deleted topics, each time the number of counters has doubled. */
  #forgetDeleted(): void {
    for (const topicId of this.#traffic.keys())
      if (!this.exists(topicId)) this.#traffic.delete(topicId);
    this.#trafficMax = 2 * this.#traffic.size + TRAFFIC_MIN;
  }
}
