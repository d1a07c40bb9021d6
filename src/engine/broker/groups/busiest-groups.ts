// Ranks consumer groups by their commits during a scan of all groups. The busiest get their own metrics.

/** A consumer group in one partition, with the number of offset commits by which the busiest groups are ranked. */
interface BusyGroup {
  readonly topicId: number;
  readonly partition: number;
  readonly name: Uint8Array;
  readonly commits: number;
}

/** The busiest groups of one node. */
export class BusiestGroups {
  /** The groups with the most commits in the last complete scan, counted per partition. */
  groups: readonly BusyGroup[] = [];
  readonly #countMax: number;
  /** The groups of the current scan with more than `#commitsMin` commits. */
  #candidates: BusyGroup[] = [];
  #commitsMin = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  rank(
    topicId: number,
    name: Uint8Array,
    { partition, commits }: Pick<BusyGroup, "partition" | "commits">,
  ): void {
    if (commits <= this.#commitsMin) return;
    this.#candidates.push({ topicId, partition, name, commits });
    if (this.#candidates.length >= 2 * this.#countMax) this.#cut();
  }

  /** Publishes the result of a scan, and begins the next. */
  endRound(): void {
    this.#cut();
    this.groups = this.#candidates;
    this.#candidates = [];
    this.#commitsMin = 0;
  }

  #cut(): void {
    this.#candidates.sort((one, other) => other.commits - one.commits);
    if (this.#candidates.length < this.#countMax) return;
    this.#candidates.length = this.#countMax;
    this.#commitsMin = this.#candidates.at(-1)?.commits ?? 0;
  }
}
