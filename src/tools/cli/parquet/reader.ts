// Reads a topic for an export, and decides where each file begins and ends. A file that is being filled is a *draft*.
//
// Partitions share the log, so those with small backlogs are read together, and the node passes its log once for all of them. Their
// drafts must fit the memory together. With 32 MiB for that:
//
//   partition   0        1        2         3
//   backlog     10 MiB   15 MiB   100 MiB   20 MiB      0 and 1 are read together, then 2 alone, then 3 alone
//
// Either way, a file ends only when it is full or its partition has no more records. So a topic with many partitions gets no smaller
// files. And a file that is written again after a crash has at least the records of the one that it replaces.

import type { WireMessage } from "../../../client/mod.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Ask } from "../connection.ts";
import type { DecodedMessage, Decoding } from "../decoding.ts";
import { NodeUnavailable } from "../node-client.ts";
import { NO_GROUP, PAST_END, type TopicOrigin } from "../topic-origin.ts";
import { ParquetFile, RECORD_BYTES } from "./file.ts";
import type { Stamp } from "./marks.ts";

/** The records of one partition for its next file. There may be none. */
export interface Draft {
  /** The partition with its first and next offset, as they were when the pass began. */
  readonly bounds: Wire.Partition;
  readonly file: ParquetFile;
  /** The offset at which the draft was to begin. 0 stands for the partition's first record. */
  readonly position: number;
  /** The offset after the last one that was read. */
  nextOffset: number;
}

/** What a `TopicReader` reads, and who takes its files. */
export interface ReaderOptions {
  readonly ask: Ask;
  readonly topic: string;
  readonly origin: TopicOrigin;
  /** `local` needs no leader. */
  readonly consistency: "linearizable" | "local";
  readonly decoding: Decoding | undefined;
  /** Whether it goes on after records that retention has deleted before it read them. */
  readonly skipsDeleted?: boolean;
  readonly store: (draft: Draft) => Promise<void>;
  /** The memory for the files of partitions that are read together. One more file may be full beside them. */
  readonly sharedBytesMax?: number;
}

type PartitionPage = Wire.InBase64<Wire.PartitionRecords>;
type TopicPage = Wire.InBase64<Wire.TopicRecords>;

/** The default of `sharedBytesMax`. More would save passes over the log, at the cost of the export's memory. */
const SHARED_BYTES_MAX = 32 << 20;

/** Reads the records that a destination does not have yet. */
export class TopicReader {
  readonly #options: ReaderOptions;
  readonly #sharedBytesMax: number;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#sharedBytesMax = options.sharedBytesMax ?? SHARED_BYTES_MAX;
  }

  /**
   * Stores at least one draft of each partition, and at least the records below its `next_offset`.
   * @param partitions All of the topic.
   * @param positions Where each of them begins.
   */
  async readAll(
    partitions: readonly Wire.Partition[],
    positions: readonly number[],
  ): Promise<void> {
    for (const set of setsOf(partitions, positions, this.#sharedBytesMax)) {
      const drafts = set.map((bounds) => this.#draftOf(bounds, positions[bounds.partition] ?? 0));
      const [only] = drafts;
      if (only !== undefined && set.length === 1) await this.#readAlone(only);
      else await this.#readTogether(drafts, partitions.length);
    }
  }

  /** The offset after a group's commit in a partition; 0 if it has none. */
  async positionOf(group: string, partition: number): Promise<number> {
    const page = await this.#consume<PartitionPage>(`/${partition}`, `offset=${PAST_END}`, group);
    return (page.committed_offset ?? -1) + 1;
  }

  /** Whether a group has committed in any partition. */
  async hasCommits(group: string): Promise<boolean> {
    const { ask, topic } = this.#options;
    // `after` is exclusive, so the listing starts from the name without its last character: `expor` for `export`.
    for (let after: string | null = [...group].slice(0, -1).join(""); after !== null; ) {
      const path = `/broker/groups/${encodeURIComponent(topic)}?after=${encodeURIComponent(after)}`;
      const page: Wire.CommitPage = await ask(path);
      if (page.groups.some((row) => row.group === group && row.committed_offset !== null))
        return true;
      after = page.next_after;
    }
    return false;
  }

  /** The first two records of a partition from an offset on and below `end`. Damaged records count as missing. */
  async stampsBetween(partition: number, offset: number, end: number): Promise<readonly Stamp[]> {
    const query = `offset=${offset}&limit=${Math.min(2, end - offset)}&strict=0`;
    const { messages } = await this.#consume<PartitionPage>(`/${partition}`, query).catch(
      (error: unknown) => {
        // Damage to records that are already exported must not stop the export of later ones.
        if (!isDamage(error)) throw error;
        return { messages: [] };
      },
    );
    return messages
      .filter((one) => one.offset < end)
      .map((one) => ({ offset: one.offset, timeMs: one.timestamp_ms }));
  }

  /** Throws if retention has deleted any record of a partition. A read from offset 0 does not tell that. */
  async checkWhole(partition: number): Promise<void> {
    await this.#consume(`/${partition}`, "offset=0&limit=1&strict=1").catch((error: unknown) => {
      // Compaction also raises the first offset.
      if (!/no longer has/.test(String(error))) throw error;
    });
  }

  /** @param partitions The number of partitions of the topic. */
  async #readTogether(drafts: readonly Draft[], partitions: number): Promise<void> {
    const open = new Map(drafts.map((draft) => [draft.bounds.partition, draft]));
    // A consume of a topic reads all partitions. Those outside this set start past their end, and so give no records.
    const offsets = new Map<number, number>();
    for (let partition = 0; partition < partitions; partition++)
      offsets.set(partition, open.get(partition)?.position ?? PAST_END);
    let damage: NodeUnavailable | undefined;
    while (open.size > 0) {
      try {
        if (!(await this.#readPage(open, offsets))) break;
      } catch (error) {
        if (!isDamage(error)) throw error;
        // A page reports damage only when no other partition has records, so their drafts are complete.
        damage = error;
        break;
      }
      await this.#storeLargestUntilFits(open, offsets);
    }
    for (const draft of open.values()) {
      open.delete(draft.bounds.partition);
      await this.#options.store(draft);
    }
    if (damage !== undefined) throw damage;
  }

  /** Adds a page to the open drafts, and advances `offsets`. Returns whether there are more records. */
  async #readPage(
    open: ReadonlyMap<number, Draft>,
    offsets: Map<number, number>,
  ): Promise<boolean> {
    const starts = Array.from(offsets, (pair) => pair.join(":")).join();
    const page = await this.#readRecords<TopicPage>("", `offsets=${starts}`);
    // A partition that was added to the topic meanwhile waits for the next pass.
    const messages = page.messages.filter(({ partition }) => open.has(partition));
    for (const one of await this.#decode(messages)) open.get(one.message.partition)?.file.add(one);
    for (const [name, offset] of Object.entries(page.next_offsets)) {
      const draft = open.get(Number(name));
      if (draft !== undefined) draft.nextOffset = offset;
      offsets.set(Number(name), draft === undefined ? PAST_END : offset);
    }
    return page.truncated;
  }

  /** Finishes the largest drafts alone until the others fit the memory. A backlog can exceed its estimate, as compressed records do. */
  async #storeLargestUntilFits(
    open: Map<number, Draft>,
    offsets: Map<number, number>,
  ): Promise<void> {
    while (bytesOf(open) >= this.#sharedBytesMax) {
      const draft = [...open.values()].reduce((largest, one) =>
        one.file.bytes > largest.file.bytes ? one : largest,
      );
      open.delete(draft.bounds.partition);
      offsets.set(draft.bounds.partition, PAST_END);
      await this.#readAlone(draft);
    }
  }

  /** Fills a draft and stores it, and then the further ones of its partition. */
  async #readAlone(first: Draft): Promise<void> {
    const { bounds } = first;
    for (let draft = first; ; draft = this.#draftOf(bounds, draft.nextOffset)) {
      for (let hasMore = true; hasMore && !draft.file.isFull; ) {
        const place = `/${bounds.partition}`;
        const page = await this.#readRecords<PartitionPage>(place, `offset=${draft.nextOffset}`);
        for (const one of await this.#decode(page.messages)) draft.file.add(one);
        draft.nextOffset = page.next_offset;
        hasMore = page.truncated;
      }
      await this.#options.store(draft);
      if (draft.file.records === 0 || draft.nextOffset >= bounds.next_offset) return;
    }
  }

  #draftOf(bounds: Wire.Partition, position: number): Draft {
    const file = new ParquetFile(this.#options.decoding !== undefined);
    return { bounds, file, position, nextOffset: position };
  }

  async #decode(messages: readonly WireMessage[]): Promise<readonly DecodedMessage[]> {
    return this.#options.decoding?.decode(messages) ?? messages.map((message) => ({ message }));
  }

  #readRecords<T extends PartitionPage | TopicPage>(place: string, start: string): Promise<T> {
    const strict = this.#options.skipsDeleted ? "&strict=0" : "";
    return this.#consume<T>(place, `limit=1000&${start}${strict}`);
  }

  #consume<T extends object>(place: string, query: string, group = NO_GROUP): Promise<T> {
    const { ask, topic, consistency } = this.#options;
    const names = `${encodeURIComponent(topic)}/${encodeURIComponent(group)}`;
    const path = `/broker/consume/${names}${place}?encoding=b64&consistency=${consistency}&${query}`;
    return this.#options.origin.page(ask<T>(path));
  }
}

const isDamage = (error: unknown): error is NodeUnavailable =>
  error instanceof NodeUnavailable && error.refusal["error"] === "records_damaged";

const bytesOf = (open: ReadonlyMap<number, Draft>): number =>
  open.values().reduce((sum, { file }) => sum + file.bytes, 0);

/** Divides the partitions into sets whose estimated backlogs fit `bytesMax` together. A larger backlog is a set of its own. */
function setsOf(
  partitions: readonly Wire.Partition[],
  positions: readonly number[],
  bytesMax: number,
): readonly (readonly Wire.Partition[])[] {
  const sets: Wire.Partition[][] = [];
  let filling: { readonly set: Wire.Partition[]; bytes: number } | undefined;
  for (const bounds of partitions) {
    const { partition, start_offset: start, next_offset: next } = bounds;
    const records = Math.max(0, next - Math.max(start, positions[partition] ?? 0));
    const bytes = records * (RECORD_BYTES + bounds.bytes / Math.max(1, next - start));
    if (bytes > bytesMax) {
      sets.push([bounds]);
      continue;
    }
    if (filling === undefined || filling.bytes + bytes > bytesMax) {
      filling = { set: [], bytes: 0 };
      sets.push(filling.set);
    }
    filling.set.push(bounds);
    filling.bytes += bytes;
  }
  return sets;
}
