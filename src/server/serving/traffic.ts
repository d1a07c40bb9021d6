// Counts what is written to and read from each topic, through any listener.

/** Number of records, and bytes of their values, that were written to and read from one topic since the node started. */
export class TopicTraffic {
  bytesIn = 0;
  bytesOut = 0;
  #recordsIn = 0;
  #recordsOut = 0;
  readonly #topicId: number;
  readonly #owner: Pick<Traffic, "onRecords"> | undefined;

  /** @param owner Hears of each change of a count of records. */
  constructor(topicId = 0, owner?: Pick<Traffic, "onRecords">) {
    this.#topicId = topicId;
    this.#owner = owner;
  }

  get recordsIn(): number {
    return this.#recordsIn;
  }

  set recordsIn(count: number) {
    if (count !== this.#recordsIn) this.#owner?.onRecords(this.#topicId);
    this.#recordsIn = count;
  }

  get recordsOut(): number {
    return this.#recordsOut;
  }

  set recordsOut(count: number) {
    if (count !== this.#recordsOut) this.#owner?.onRecords(this.#topicId);
    this.#recordsOut = count;
  }
}

/** The traffic counters of deleted topics are cleaned up only when at least this many topics have counters. */
const TRAFFIC_MIN = 100;

const NO_TRAFFIC: Readonly<TopicTraffic> = new TopicTraffic();

/** The traffic counters of all topics. Metrics read them at each scrape. */
export class Traffic {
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
  seen(topicId: number): Readonly<TopicTraffic> {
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
