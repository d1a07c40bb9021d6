// Reads a topic for an export, and decides where each file begins and ends. Partitions with small backlogs are read together,
// so that the node passes its log once for all of them. A file still ends only when it is full or its partition has no more
// records. So wide topics get no smaller files, and the replacement of an uncommitted file is not cut short.

import type { WireMessage } from "../../../client/mod.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Ask } from "../connection.ts";
import type { DecodedMessage, Decoding } from "../decoding.ts";
import { NodeUnavailable } from "../node-client.ts";
import { ParquetFile, RECORD_BYTES } from "./file.ts";

/** The records of one partition for its next file. There may be none. */
export interface Draft {
  /** The partition with its first and next offset, as they were when the pass began. */
  readonly bounds: Wire.Partition;
  readonly file: ParquetFile;
  /** The offset at which the draft was to begin: after the group's committed one, or in `readLocal` after the last draft. */
  position: number;
  /** The offset after the last one that was read. */
  nextOffset: number;
}

/** What a `TopicReader` reads, and who takes its files. */
export interface ReaderOptions {
  readonly ask: Ask;
  readonly topic: string;
  readonly group: string;
  readonly decoding: Decoding | undefined;
  /** Whether it goes on after records that retention has deleted before it read them. */
  readonly skipsDeleted?: boolean;
  /** Must commit the draft's records, because the next draft of its partition begins at the group's position. */
  readonly store: (draft: Draft) => Promise<void>;
  /** The memory for the files of partitions that are read together. One more file may be full beside them. */
  readonly sharedBytesMax?: number;
}

type PartitionPage = Wire.InBase64<Wire.PartitionRecords>;
type TopicPage = Wire.InBase64<Wire.TopicRecords>;

const SHARED_BYTES_MAX = 32 << 20;
/** The largest offset that `offsets` accepts. No partition reaches it, so a read from it returns no records. */
const PAST_END = 10 ** 15 - 1;
const LINEARIZABLE = "consistency=linearizable";

/** Reads the records that a group has not committed. */
export class TopicReader {
  readonly #options: ReaderOptions;
  readonly #sharedBytesMax: number;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#sharedBytesMax = options.sharedBytesMax ?? SHARED_BYTES_MAX;
  }

  /** Stores at least one draft of each partition, and at least the records below its `next_offset`. @param partitions All of the topic. */
  async readAll(partitions: readonly Wire.Partition[]): Promise<void> {
    const listed = await this.#listPositions();
    for (const set of setsOf(partitions, listed, this.#sharedBytesMax)) {
      const [only] = set;
      if (only !== undefined && set.length === 1) await this.#readAlone(only);
      else await this.#readTogether(set, listed, partitions.length);
    }
  }

  /** Stores drafts of all records that one node has, whatever the group has committed. It needs no leader, and no commit. */
  async readLocal(partitions: readonly Wire.Partition[]): Promise<void> {
    for (const bounds of partitions)
      for (let position = bounds.start_offset, isBehind = true; isBehind; ) {
        const draft = this.#draftOf(bounds, position);
        isBehind = await this.#fillAndStore(draft, { isLocal: true });
        position = draft.nextOffset;
      }
  }

  /** The group's positions by partition. They may be out of date, because a follower can answer. */
  async #listPositions(): Promise<ReadonlyMap<number, number>> {
    const { ask, topic, group } = this.#options;
    // `after` is exclusive, so the listing starts from the name without its last character. And a page has all partitions of its groups.
    for (let after: string | null = [...group].slice(0, -1).join(""); after !== null; ) {
      const path = `/broker/groups/${encodeURIComponent(topic)}?after=${encodeURIComponent(after)}`;
      const page: Wire.CommitPage = await ask(path);
      const rows = page.groups.filter((row) => row.group === group);
      if (rows.length > 0)
        return new Map(rows.map((row) => [row.partition, (row.committed_offset ?? -1) + 1]));
      after = page.next_after;
    }
    return new Map();
  }

  /** @param partitions The number of partitions of the topic. */
  async #readTogether(
    set: readonly Wire.Partition[],
    listed: ReadonlyMap<number, number>,
    partitions: number,
  ): Promise<void> {
    const open = new Map(
      set.map((bounds) => [
        bounds.partition,
        this.#draftOf(bounds, listed.get(bounds.partition) ?? 0),
      ]),
    );
    // A partition without an entry starts at the group's position.
    const offsets = new Map<number, number>();
    for (let partition = 0; partition < partitions; partition++)
      if (!open.has(partition)) offsets.set(partition, PAST_END);
    let damage: NodeUnavailable | undefined;
    while (open.size > 0) {
      try {
        if (!(await this.#readPage(open, offsets))) break;
      } catch (error) {
        if (!(error instanceof NodeUnavailable) || error.refusal["error"] !== "records_damaged")
          throw error;
        // A page reports damage only when no other partition has records, so their drafts are complete.
        damage = error;
        break;
      }
      await this.#storeLargestUntilFits(open, offsets);
    }
    for (const draft of open.values()) {
      open.delete(draft.bounds.partition);
      // An outdated position would be reported as deleted records.
      if (draft.file.records === 0 && draft.position < draft.bounds.start_offset)
        draft.position = await this.#positionOf(draft.bounds);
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
    const page = await this.#consume<TopicPage>("", `${LINEARIZABLE}&offsets=${starts}`);
    // A partition that was added to the topic meanwhile waits for the next pass.
    const messages = page.messages.filter(({ partition }) => open.has(partition));
    for (const one of await this.#decode(messages)) {
      const draft = open.get(one.message.partition);
      if (draft === undefined) continue;
      // The page does not state the group's position. A first record at the listed position confirms it.
      if (draft.file.records === 0 && one.message.offset !== draft.position)
        draft.position = await this.#positionOf(draft.bounds);
      draft.file.add(one);
    }
    for (const [name, offset] of Object.entries(page.next_offsets)) {
      const draft = open.get(Number(name));
      if (draft !== undefined) draft.nextOffset = offset;
      offsets.set(Number(name), draft === undefined ? PAST_END : offset);
    }
    return page.truncated;
  }

  /** The estimate of a backlog can be too low, such as that of compressed records. The largest partitions are then read alone. */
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
      const isBehind = await this.#fillAndStore(draft);
      if (isBehind) await this.#readAlone(draft.bounds);
    }
  }

  async #readAlone(bounds: Wire.Partition): Promise<void> {
    for (let isBehind = true; isBehind; ) isBehind = await this.#readFile(bounds);
  }

  /** Reads and stores the next file of a partition. Returns whether another one is due. */
  async #readFile(bounds: Wire.Partition): Promise<boolean> {
    const page = await this.#consume<PartitionPage>(`/${bounds.partition}`, LINEARIZABLE);
    const draft = this.#draftOf(bounds, (page.committed_offset ?? -1) + 1);
    await this.#add(draft, page);
    return this.#fillAndStore(draft, { isAtEnd: !page.truncated });
  }

  /** Reads on until the draft is full or its partition has no more records, and stores it. Returns whether another file is due. */
  async #fillAndStore(draft: Draft, { isAtEnd = false, isLocal = false } = {}): Promise<boolean> {
    const query = isLocal ? "&consistency=local" : "";
    for (let hasMore = !isAtEnd; hasMore && !draft.file.isFull; ) {
      const place = `/${draft.bounds.partition}`;
      const page = await this.#consume<PartitionPage>(place, `offset=${draft.nextOffset}${query}`);
      await this.#add(draft, page);
      hasMore = page.truncated;
    }
    await this.#options.store(draft);
    return draft.file.records > 0 && draft.nextOffset < draft.bounds.next_offset;
  }

  async #add(draft: Draft, page: PartitionPage): Promise<void> {
    for (const one of await this.#decode(page.messages)) draft.file.add(one);
    draft.nextOffset = page.next_offset;
  }

  /** The group's current position in a partition. The node reads no records for it. */
  async #positionOf({ partition }: Wire.Partition): Promise<number> {
    const query = `${LINEARIZABLE}&offset=${PAST_END}`;
    const page = await this.#consume<PartitionPage>(`/${partition}`, query);
    return (page.committed_offset ?? -1) + 1;
  }

  #draftOf(bounds: Wire.Partition, position: number): Draft {
    const file = new ParquetFile(this.#options.decoding !== undefined);
    return { bounds, file, position, nextOffset: position };
  }

  async #decode(messages: readonly WireMessage[]): Promise<readonly DecodedMessage[]> {
    return this.#options.decoding?.decode(messages) ?? messages.map((message) => ({ message }));
  }

  async #consume<T extends PartitionPage | TopicPage>(place: string, query: string): Promise<T> {
    const { ask, topic, group, skipsDeleted } = this.#options;
    const names = `${encodeURIComponent(topic)}/${encodeURIComponent(group)}`;
    const path = `/broker/consume/${names}${place}?encoding=b64&limit=1000&${query}${skipsDeleted ? "&strict=0" : ""}`;
    return ask<T>(path);
  }
}

const bytesOf = (open: ReadonlyMap<number, Draft>): number =>
  open.values().reduce((sum, { file }) => sum + file.bytes, 0);

/** Divides the partitions into sets whose estimated backlogs fit `bytesMax` together. A larger backlog is a set of its own. */
function setsOf(
  partitions: readonly Wire.Partition[],
  positions: ReadonlyMap<number, number>,
  bytesMax: number,
): readonly (readonly Wire.Partition[])[] {
  const sets: Wire.Partition[][] = [];
  let filling: { readonly set: Wire.Partition[]; bytes: number } | undefined;
  for (const bounds of partitions) {
    const { partition, start_offset: start, next_offset: next } = bounds;
    const records = Math.max(0, next - Math.max(start, positions.get(partition) ?? 0));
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
