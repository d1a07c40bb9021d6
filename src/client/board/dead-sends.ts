// Finds the dead tasks that are not the newest send of their id. Nothing indexes ids, so it reads the keys of all sends since the oldest of them.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { unless } from "../errors.ts";
import { queryOf } from "../paths.ts";
import { type Client, GROUP, PRIORITIES, type Priority } from "../tasks/record.ts";
import type { Counted } from "./causes.ts";
import { jobOf } from "./detail.ts";
import { type Letter, refText, type TaskRef } from "./listed.ts";
import { searchTasks } from "./search.ts";

/** A partition of a priority, and how far it is read. */
interface Cursor {
  readonly priority: Priority;
  readonly partition: number;
  offset?: number;
}

const nameOf = ({ partition, offset }: Letter): string => `${partition}/${offset}`;

/** The dead tasks with an id among some that were counted. */
export class DeadSends {
  readonly #ayder: Client;
  readonly #set: string;
  readonly #byLetter = new Map<string, { readonly key: string; readonly address: string }>();
  /** By the key of each of them, its newest send so far. */
  readonly #newest = new Map<
    string,
    { readonly cursor?: Cursor; readonly address?: string; readonly sentMs: number }
  >();
  readonly #cursors: Cursor[] = [];
  #sinceMs = Number.POSITIVE_INFINITY;

  private constructor(ayder: Client, set: string) {
    this.#ayder = ayder;
    this.#set = set;
  }

  static async read(ayder: Client, set: string, counted: Counted): Promise<DeadSends> {
    const sends = new DeadSends(ayder, set);
    const oldest = await sends.#list(counted);
    if (oldest.length === 0) return sends;
    for (const ref of oldest) {
      const job = await jobOf(ayder, set, ref).catch(unless("not_found"));
      sends.#sinceMs = Math.min(sends.#sinceMs, job?.timestamp_ms ?? 0);
    }
    for (const priority of PRIORITIES)
      for (const partition of (await ayder.topics.get(`${set}.${priority}`)).partitions.keys())
        sends.#cursors.push({ priority, partition });
    await sends.catchUp();
    return sends;
  }

  /** Notes the tasks, and resolves to the oldest of each partition. */
  async #list(counted: Counted): Promise<TaskRef[]> {
    const oldest = new Map<string, TaskRef>();
    for await (const { items } of searchTasks(this.#ayder, this.#set, "dead", counted, Infinity))
      for (const task of items) {
        if (task.id === undefined || task.letter === undefined) continue;
        const key = `${task.name}/${task.id}`;
        this.#byLetter.set(nameOf(task.letter), { key, address: refText(task) });
        this.#newest.set(key, { sentMs: 0 });
        const partition = `${task.priority}/${task.partition}`;
        if (task.offset < (oldest.get(partition)?.offset ?? Infinity)) oldest.set(partition, task);
      }
    return [...oldest.values()];
  }

  /** Reads the sends since its last call. */
  async catchUp(): Promise<void> {
    await Promise.all(
      this.#cursors.map(async (cursor) => {
        while (await this.#readPage(cursor));
      }),
    );
  }

  /** Resolves to whether there are more. */
  async #readPage(cursor: Cursor): Promise<boolean> {
    const from =
      cursor.offset === undefined ? { since_ms: this.#sinceMs } : { offset: cursor.offset };
    const query = queryOf({
      ...from,
      strict: 0,
      only: "keys",
      limit: 1000,
      consistency: "linearizable",
    });
    const path = `/broker/consume/${this.#set}.${cursor.priority}/${GROUP}/${cursor.partition}${query}`;
    const page = await this.#ayder.cluster.json<Wire.PartitionRecords>({ path });
    for (const { key = "", offset, timestamp_ms: sentMs } of page.messages) {
      const newest = this.#newest.get(key);
      if (newest === undefined || sentMs < newest.sentMs) continue;
      // Nothing orders the sends of two priorities within a millisecond, so neither is the newest.
      const isTie = sentMs === newest.sentMs && newest.cursor !== cursor;
      this.#newest.set(
        key,
        isTie ? { sentMs } : { sentMs, cursor, address: refText({ ...cursor, offset }) },
      );
    }
    cursor.offset = page.next_offset;
    return page.truncated;
  }

  /** Also true if retention has deleted the task's record, and with it perhaps a later send. */
  isSuperseded(letter: Letter): boolean {
    const task = this.#byLetter.get(nameOf(letter));
    return task !== undefined && this.#newest.get(task.key)?.address !== task.address;
  }
}
