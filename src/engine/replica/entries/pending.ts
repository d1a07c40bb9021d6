// Changes in the leader's log that are not applied yet, by key. The leader checks requests against the applied state plus these
// changes. Their number is bounded by the entries in flight.

/** A map of the values that the leader's unapplied log entries will set. */
export class Pending<Value> {
  readonly #values = new Map<string, { readonly value: Value; readonly index: number }>();
  /** The leader's pending changes in log order. Those before `#head` are already applied. */
  #order: { readonly key: string; readonly index: number; readonly weight: number }[] = [];
  #head = 0;
  #weight = 0;
  readonly #log: { readonly appliedIndex: number };

  /** Use `Leadership.pending`, which also clears the map. */
  constructor(log: { readonly appliedIndex: number }) {
    this.#log = log;
  }

  /** Number of keys that have a change in a log entry that is not applied yet. */
  get size(): number {
    this.#trim();
    return this.#values.size;
  }

  /** Sum of the weights that callers gave the unapplied changes, such as a number of new keys or bytes. */
  get weight(): number {
    this.#trim();
    return this.#weight;
  }

  get(key: string): Value | undefined {
    this.#trim();
    return this.#values.get(key)?.value;
  }

  /** The keys that have an unapplied change. */
  keys(): Iterable<string> {
    this.#trim();
    return this.#values.keys();
  }

  /** Records the value that the unapplied log entry at `index` sets for a key. That entry must be the newest in the log. */
  set(key: string, value: Value, index: number, weight = 0): void {
    this.#trim();
    this.#values.set(key, { value, index });
    this.#order.push({ key, index, weight });
    this.#weight += weight;
  }

  /** Drops the changes that the applied state includes. Each access does so: a map that is not used costs a turn nothing. */
  #trim(): void {
    const { appliedIndex } = this.#log;
    if ((this.#order[this.#head]?.index ?? Infinity) > appliedIndex) return;
    for (let next = this.#order[this.#head]; next !== undefined && next.index <= appliedIndex; ) {
      if (this.#values.get(next.key)?.index === next.index) this.#values.delete(next.key);
      this.#weight -= next.weight;
      this.#head += 1;
      next = this.#order[this.#head];
    }
    if (this.#head < 1024 && this.#head < this.#order.length) return;
    this.#order = this.#order.slice(this.#head);
    this.#head = 0;
  }

  /** This node is no longer the leader: drops all unapplied changes. */
  clear(): void {
    this.#values.clear();
    this.#order = [];
    this.#head = 0;
    this.#weight = 0;
  }
}
