// Decides whose turn it is in a work queue. Due jobs, whose delay, backoff or lease has ended, take turns with fresh jobs.
// Among the fresh jobs, the partitions take turns. Whoever could not use its turn, as during a read, keeps its place.

/** The two lines in which jobs wait for a worker. */
export type Line = "due" | "fresh";

/** The turns of one queue, in the leader's memory. A new leader begins another round. */
export class RoundRobin {
  /** By how many jobs the fresh line is ahead of its share. The line that is behind begins the next lease. */
  #freshLead: number;
  readonly #freshPerRound: number;
  /** The partition that was served longest ago comes first. */
  readonly #partitions = new Set<number>();
  readonly #start: number;

  /**
   * @param start Differs from leader to leader, so that frequent elections favour no line and no partition.
   * @param freshPerRound Most fresh jobs that start while the due line is served once.
   */
  constructor(start: number, freshPerRound: number) {
    this.#freshLead = -(start % 2);
    this.#freshPerRound = freshPerRound;
    this.#start = start >> 1;
  }

  /** The line with which the next lease begins, and the line that fills its rest. */
  get lines(): readonly [Line, Line] {
    return this.#freshLead >= 0 ? ["due", "fresh"] : ["fresh", "due"];
  }

  /** The partitions of a topic that has `count` of them, in the order of their turns. */
  partitions(count: number): number[] {
    for (let i = 0; this.#partitions.size < count; i++)
      this.#partitions.add((this.#start + i) % count);
    return [...this.#partitions];
  }

  /**
   * Counts the jobs that a line has leased in its turn. The lines get equal shares, but a long due line gets more: otherwise
   * jobs that need several attempts would start faster than they finish, and the whole backlog would end up in it.
   */
  count(line: Line, leased: number, dueCount: number): void {
    const max = this.#freshPerRound;
    const change = line === "fresh" ? leased : -leased * Math.min(1, max / dueCount);
    this.#freshLead = Math.max(-max, Math.min(max, this.#freshLead + change));
  }

  /** Lets the other line begin the next lease. */
  endLine(line: Line): void {
    this.#freshLead = line === "fresh" ? 0 : -1;
  }

  /** Sends a partition to the back. */
  endPartition(partition: number): void {
    this.#partitions.delete(partition);
    this.#partitions.add(partition);
  }
}
