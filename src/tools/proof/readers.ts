// The crash test's consumers: one per partition, all in the same group. Each repeatedly reads from the committed offset and
// commits the last record that it got. After each kill of a node, it notes its last commit and the offset at which it resumes.

import type { Ledger, ReadRecord } from "./ledger.ts";
import type { Route } from "./route.ts";

const PAGE_RECORDS = 100;
const WAIT_MS = 100;
const PAUSE_MS = 5;

/** A consumer's committed offset before a node was killed, and the first offset that it consumed afterwards. */
export interface Resumption {
  readonly partition: number;
  /** The last offset commit that was acknowledged before the node was killed; undefined if there was none. */
  readonly lastCommitted: number | undefined;
  /** An offset commit that was in flight when the node was killed: it may or may not have been stored. */
  readonly inDoubt: number | undefined;
  readonly firstConsumed: number;
}

/** The parameters of one consumer in a crash test, such as its topic and its group. */
export interface ReaderTask {
  readonly topic: string;
  readonly group: string;
  readonly ledger: Ledger;
  readonly newRoute: () => Route;
  readonly signal: AbortSignal;
}

/** The crash test's consumer of one partition. */
export class Reader {
  readonly partition: number;
  readonly #task: ReaderTask;
  #committed = -1;
  #asked = -1;
  #isMarked = false;
  #resumption: Resumption | undefined;
  #isStopping = false;

  constructor(partition: number, task: ReaderTask) {
    this.partition = partition;
    this.#task = task;
  }

  /** Whether this consumer of the crash test has committed an offset. */
  get hasCommitted(): boolean {
    return this.#committed >= 0;
  }

  /** The offset at which the consumer resumed after the last kill of a node; undefined until it has resumed. */
  get resumption(): Resumption | undefined {
    return this.#resumption;
  }

  /** Tells the consumer that a node is being killed now, so that it notes the offset at which it resumes. */
  mark(): void {
    this.#isMarked = true;
    this.#resumption = undefined;
  }

  stop(): void {
    this.#isStopping = true;
  }

  /** Consumes records and commits offsets until `stop` is called. */
  async run(): Promise<void> {
    this.#isStopping = false;
    using route = this.#task.newRoute();
    while (!this.#isStopping && !this.#task.signal.aborted) {
      const records = await this.#read(route);
      const last = records?.at(-1);
      if (last !== undefined) await this.#commit(route, last.offset);
      else if (records === undefined) await Bun.sleep(PAUSE_MS);
    }
  }

  async #read(route: Route): Promise<readonly ReadRecord[] | undefined> {
    const { topic, group, ledger } = this.#task;
    const { client } = route;
    if (client === undefined) return undefined;
    // Only a request sent after a node was killed shows where the consumer group resumes, so note before sending whether the kill has happened.
    const isFirst = this.#isMarked;
    const committed = this.#committed;
    const asked = this.#asked;
    const page = await client.consume(topic, group, this.partition, {
      limit: PAGE_RECORDS,
      waitMs: WAIT_MS,
    });
    if (page === undefined) {
      route.turn(client);
      return undefined;
    }
    const { records } = page;
    const [first] = records;
    if (first === undefined) return records;
    this.#check(first.offset, committed, asked);
    ledger.shown(this.partition, records);
    if (isFirst && this.#isMarked) {
      this.#isMarked = false;
      this.#resumption = {
        partition: this.partition,
        lastCommitted: committed < 0 ? undefined : committed,
        inDoubt: asked > committed ? asked : undefined,
        firstConsumed: first.offset,
      };
    }
    return records;
  }

  #check(first: number, committed: number, asked: number): void {
    if (first >= committed + 1 && first <= asked + 1) return;
    this.#task.ledger.fault(
      "commits_lost",
      `partition ${this.partition}: the group continues at ${first}, but had committed ${committed}`,
    );
  }

  async #commit(route: Route, offset: number): Promise<void> {
    const { topic, group } = this.#task;
    this.#asked = Math.max(this.#asked, offset);
    const { client } = route;
    if (client === undefined) return;
    const outcome = await client.commit(topic, group, this.partition, offset);
    if (outcome.kind === "done") this.#committed = offset;
    else route.turn(client, outcome.kind === "refused" ? outcome.leaderUrl : undefined);
  }
}
