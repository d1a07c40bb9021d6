// Decides whose turn it is in a work queue. Due jobs, whose delay, backoff or lease has ended, take turns with fresh jobs.
// Among the fresh jobs, the partitions take turns. Whoever could not use its turn, as during a read, keeps its place.

/** The two lines in which jobs wait for a worker. */
export type Line = "due" | "fresh";

/** The turns of one queue, in the leader's memory. A new leader begins another round. */
export class Turns {
  /** The line with which the next lease begins, and the line that fills its rest. */
  lines: readonly [Line, Line];
  /** The partition that was served longest ago comes first. */
  readonly #partitions = new Set<number>();
  readonly #start: number;

  /** @param start Differs from leader to leader, so that frequent elections favour no line and no partition. */
  constructor(start: number) {
    this.lines = start % 2 === 0 ? ["due", "fresh"] : ["fresh", "due"];
    this.#start = start >> 1;
  }

  /** The partitions of a topic that has `count` of them, in the order of their turns. */
  partitions(count: number): number[] {
    for (let i = 0; this.#partitions.size < count; i++)
      this.#partitions.add((this.#start + i) % count);
    return [...this.#partitions];
  }

  /** Lets the other line begin the next lease. */
  endLine(line: Line): void {
    if (this.lines[0] === line) this.lines = [this.lines[1], line];
  }

  /** Sends a partition to the back. */
  endPartition(partition: number): void {
    this.#partitions.delete(partition);
    this.#partitions.add(partition);
  }
}
