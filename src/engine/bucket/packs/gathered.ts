// The records that one round has gathered from local files, as compressed blocks for each partition.

import { assert } from "../../../base/lib/assert.ts";
import { ByteWriter, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { isBatch, plainBytesOf } from "../../../base/model/batches/whole.ts";
import { clipSlice, hideAborted } from "../../../base/model/holes.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  type ChunkVisitor,
  ENTRY_HEADER_BYTES,
  keptBytes,
  newEntryHeader,
  putKept,
} from "../../log/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { compressBlock, type NewBlock, type NewRun } from "./format.ts";

/** Approximate memory of the objects of a run or a block. */
const OVERHEAD_BYTES = 256;

/** The gathered records of one partition. */
interface Run extends NewRun {
  readonly blocks: NewBlock[];
  nextOffset: number;
  bytesEnd: number;
  lastMs: number;
  /** The block that is being filled. */
  open: { readonly writer: ByteWriter; view: DataView } | undefined;
}

/** A full block that is not compressed yet. */
interface PlainBlock extends Pick<NewBlock, "nextOffset" | "bytesEnd" | "lastMs"> {
  readonly run: Run;
  readonly writer: ByteWriter;
}

/** Whether the records of a topic may move to packs. */
export const isPackable = ({ mode, settings }: Topic): boolean =>
  mode === "sealed" && !settings.mayHaveHoles;

/** Gathers the record batches that continue each partition's packed records without a gap. */
export class Gathered {
  /** The runs by topic and partition. */
  readonly topics = new Map<Topic, Map<number, Run>>();
  memoryBytes = 0;
  /** The most memory so far. Blocks that are not full are not compressed. */
  peakBytes = 0;
  /** Bytes of all blocks before compression. */
  plainBytes = 0;
  /** The first offset of a batch whose checksum did not match. Its partition ends before it. */
  damagedOffset: number | undefined;
  /** The topics of this round. */
  chosen: ReadonlySet<Topic> = new Set();
  readonly #deps: Pick<BucketDependencies, "replica" | "zstd" | "tuning">;
  readonly #full: PlainBlock[] = [];
  readonly #header = newEntryHeader();

  constructor(deps: Pick<BucketDependencies, "replica" | "zstd" | "tuning">) {
    this.#deps = deps;
  }

  /** Number of blocks that wait for `compress`. */
  get fullBlocks(): number {
    return this.#full.length;
  }

  /** The first offset of a partition that is not deleted, packed or gathered; `Infinity` if its topic is deleted. */
  readonly floorOf = (key: number): number => {
    const topic = this.#topicOf(key);
    if (topic === undefined) return Number.POSITIVE_INFINITY;
    const partition = key % PARTITIONS_PER_TOPIC_MAX;
    const run = this.topics.get(topic)?.get(partition);
    const { startOffset, packedEnd } = topic;
    return run?.nextOffset ?? Math.max(startOffset[partition] ?? 0, packedEnd[partition] ?? 0);
  };

  /** Whether the records of a partition are gathered. */
  wants(key: number): boolean {
    const topic = this.#topicOf(key);
    return topic !== undefined && this.chosen.has(topic) && isPackable(topic);
  }

  /** Takes a record batch of an applied entry, if it is the next of its partition. */
  readonly visit: ChunkVisitor = (found, bytes, start) => {
    const { key, baseOffset: base, count, timestampMs, checksum: sum } = found;
    const end = start + found.bytes;
    const baseOffset = this.floorOf(key);
    if (baseOffset < base || baseOffset >= base + count || !this.wants(key)) return true;
    const topic = this.#topicOf(key) as Topic;
    const partition = key % PARTITIONS_PER_TOPIC_MAX;
    // Below the start offset nothing tells any more which records are aborted, and from the stable end on nothing does yet.
    if (baseOffset < (topic.startOffset[partition] ?? 0)) return true;
    if (base + count > (topic.nextOffset[partition] ?? 0)) return true;
    if (crc32(bytes.subarray(start, end)) !== sum) {
      this.damagedOffset ??= base;
      return true;
    }
    const chunk = { bytes, start, end, baseOffset: base, count, timestampMs };
    // Deleted records stay out of the bucket.
    const live = orDamage(() => clipSlice(chunk, baseOffset, Infinity));
    // Every peer has the same invalid bytes, so no repair is asked for. The partition stays local until they are deleted.
    if (live instanceof DamagedRecords) return true;
    const ranges = topic.ranges.get(partition);
    const shown = ranges === undefined ? live : orDamage(() => hideAborted(live, ranges));
    if (shown instanceof DamagedRecords) return true;
    const records = shown.bytes.subarray(shown.start, shown.end);
    const checksum = shown === chunk ? sum : crc32(records);
    const run = this.#runOf(key);
    const { bytes: into, view, at } = this.#reserve(run, keptBytes(records.length, isBatch(shown)));
    into.set(records, at + ENTRY_HEADER_BYTES);
    this.plainBytes += putKept(into, view, at, this.#header, {
      key,
      baseOffset,
      count: base + count - baseOffset,
      bytes: records.length,
      checksum,
      raftIndex: found.raftIndex,
      term: found.term,
      timestampMs,
    });
    run.nextOffset = base + count;
    run.bytesEnd += plainBytesOf(live);
    run.lastMs = timestampMs;
    return true;
  };

  /** Ends the blocks that are not full. */
  closeBlocks(): void {
    for (const runs of this.topics.values()) for (const run of runs.values()) this.#close(run);
  }

  /** Compresses some of the full blocks. */
  async compress(): Promise<void> {
    const { zstd, tuning } = this.#deps;
    const compressed = await Promise.all(
      this.#full.splice(0, tuning.packBlocksAtOnce).map(async (block) => ({
        ...block,
        ...(await compressBlock(zstd, block.writer.written())),
      })),
    );
    for (const { run, writer, ...block } of compressed) {
      run.blocks.push(block);
      this.memoryBytes += OVERHEAD_BYTES + block.bytes.length - writer.bytes.length;
    }
  }

  #topicOf(key: number): Topic | undefined {
    return this.#deps.replica.state.byId(Math.floor(key / PARTITIONS_PER_TOPIC_MAX));
  }

  #runOf(key: number): Run {
    const topic = this.#topicOf(key);
    assert(topic !== undefined, "Only records of an existing topic are gathered");
    const partition = key % PARTITIONS_PER_TOPIC_MAX;
    const known = this.topics.get(topic)?.get(partition);
    if (known !== undefined) return known;
    const firstOffset = this.floorOf(key);
    const isAfterPack = firstOffset === topic.packedEnd[partition];
    const bytesBelow = (isAfterPack ? topic.packedBytes : topic.bytesBelow)[partition] ?? 0;
    const end = { nextOffset: firstOffset, bytesEnd: bytesBelow, lastMs: 0 };
    const run = { firstOffset, bytesBelow, ...end, blocks: [], open: undefined };
    this.topics.set(topic, (this.topics.get(topic) ?? new Map<number, Run>()).set(partition, run));
    this.memoryBytes += OVERHEAD_BYTES;
    return run;
  }

  /** Makes room in the open block of a run. A batch that is larger than a block gets a block of its own. */
  #reserve(run: Run, length: number): { bytes: Uint8Array; view: DataView; at: number } {
    if ((run.open?.writer.length ?? 0) + length > this.#deps.tuning.packBlockBytes)
      this.#close(run);
    run.open ??= { writer: new ByteWriter(0), view: NO_VIEW };
    const { open } = run;
    const before = open.writer.bytes.length;
    const at = open.writer.reserve(length);
    const { bytes } = open.writer;
    if (bytes.length !== before) open.view = viewOf(bytes);
    this.memoryBytes += bytes.length - before;
    this.peakBytes = Math.max(this.peakBytes, this.memoryBytes);
    return { bytes, view: open.view, at };
  }

  #close(run: Run): void {
    const { open, nextOffset, bytesEnd, lastMs } = run;
    if (open === undefined) return;
    this.#full.push({ run, writer: open.writer, nextOffset, bytesEnd, lastMs });
    run.open = undefined;
  }
}

const NO_VIEW = viewOf(new Uint8Array(0));
