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
  readonly known: Wire.Partition;
  readonly file: ParquetFile;
  /** The offset after the group's committed one. */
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

  /** Stores at least one draft of each partition, and at least the records below its `next_offset`. */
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
    for (const known of partitions)
      for (let position = known.start_offset, isBehind = true; isBehind; ) {
        const draft = this.#draftOf(known, position);
        isBehind = await this.#finish(draft, true, "&consistency=local");
        position = draft.nextOffset;
      }
  }

  /** The group's positions by partition. They may be out of date, because a follower can answer. */
  async #listPositions(): Promise<ReadonlyMap<number, number>> {
    const { ask, topic, group } = this.#options;
    // A name sorts after its prefix, and a page has all partitions of its groups.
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
      set.map((known) => [known.partition, this.#draftOf(known, listed.get(known.partition) ?? 0)]),
    );
    // A partition without an entry starts at the group's position.
    const offsets = new Map<number, number>();
    for (let partition = 0; partition < partitions; partition++)
      if (!open.has(partition)) offsets.set(partition, PAST_END);
    let damage: NodeUnavailable | undefined;
    // A page reports damage only when no other partition has records, so their drafts are complete.
    const unlessDamaged = (error: unknown): false => {
      if (!(error instanceof NodeUnavailable) || error.refusal["error"] !== "records_damaged")
        throw error;
      damage = error;
      return false;
    };
    while (open.size > 0 && (await this.#readPage(open, offsets).catch(unlessDamaged)))
      // The estimate of a backlog can be too low, such as that of compressed records.
      while (bytesOf(open) >= this.#sharedBytesMax) {
        const { known, isBehind } = await this.#finishLargest(open);
        offsets.set(known.partition, PAST_END);
        if (isBehind) await this.#readAlone(known);
      }
    for (const draft of open.values()) {
      open.delete(draft.known.partition);
      // An outdated position would be reported as deleted records.
      if (draft.file.records === 0 && draft.position < draft.known.start_offset)
        draft.position = await this.#positionOf(draft.known);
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
        draft.position = await this.#positionOf(draft.known);
      draft.file.add(one);
    }
    for (const [name, offset] of Object.entries(page.next_offsets)) {
      const draft = open.get(Number(name));
      if (draft !== undefined) draft.nextOffset = offset;
      offsets.set(Number(name), draft === undefined ? PAST_END : offset);
    }
    return page.truncated;
  }

  /** Takes the largest draft out of `open`, completes it by reading its partition alone, and stores it. */
  async #finishLargest(
    open: Map<number, Draft>,
  ): Promise<{ known: Wire.Partition; isBehind: boolean }> {
    const draft = [...open.values()].reduce((largest, one) =>
      one.file.bytes > largest.file.bytes ? one : largest,
    );
    open.delete(draft.known.partition);
    return { known: draft.known, isBehind: await this.#finish(draft, true) };
  }

  async #readAlone(known: Wire.Partition): Promise<void> {
    for (let isBehind = true; isBehind; ) isBehind = await this.#readFile(known);
  }

  /** Reads and stores the next file of a partition. Returns whether another one is due. */
  async #readFile(known: Wire.Partition): Promise<boolean> {
    const page = await this.#consume<PartitionPage>(`/${known.partition}`, LINEARIZABLE);
    const draft = this.#draftOf(known, (page.committed_offset ?? -1) + 1);
    await this.#add(draft, page);
    return this.#finish(draft, page.truncated);
  }

  /** Reads on until the draft is full or its partition has no more records, and stores it. Returns whether another file is due. */
  async #finish(draft: Draft, isTruncated: boolean, query = ""): Promise<boolean> {
    for (let hasMore = isTruncated; hasMore && !draft.file.isFull; ) {
      const place = `/${draft.known.partition}`;
      const page = await this.#consume<PartitionPage>(place, `offset=${draft.nextOffset}${query}`);
      await this.#add(draft, page);
      hasMore = page.truncated;
    }
    await this.#options.store(draft);
    return draft.file.records > 0 && draft.nextOffset < draft.known.next_offset;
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

  #draftOf(known: Wire.Partition, position: number): Draft {
    const file = new ParquetFile(this.#options.decoding !== undefined);
    return { known, file, position, nextOffset: position };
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
  for (const known of partitions) {
    const { partition, start_offset: start, next_offset: next } = known;
    const records = Math.max(0, next - Math.max(start, positions.get(partition) ?? 0));
    const bytes = records * (RECORD_BYTES + known.bytes / Math.max(1, next - start));
    if (bytes > bytesMax) {
      sets.push([known]);
      continue;
    }
    if (filling === undefined || filling.bytes + bytes > bytesMax) {
      filling = { set: [], bytes: 0 };
      sets.push(filling.set);
    }
    filling.set.push(known);
    filling.bytes += bytes;
  }
  return sets;
}
