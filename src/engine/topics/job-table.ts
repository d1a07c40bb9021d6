// The memory of the tracked jobs of all work queues. They lie in pages, without an object per job, and a hash table finds
// a job by its offset. A million jobs take about 100 MB.
//
// The jobs of one key and partition form a ring, a *chain*: a second hash table finds its last job, which links to the first.
//
// slot: queue u32 | partition u16, attempts u16 | offset f64 | ready f64 | address of the next job of the key f64
//       | backoff u32 | tag u32 | hash of the key u32 | position in a heap u32

import { AddressTable } from "../../base/lib/collections/address-table.ts";
import { SlotArena } from "../../base/lib/collections/slot-arena.ts";
import type { TrackedJob } from "../../base/model/queue.ts";
import {
  packedAttemptsOf,
  packedBackoffOf,
  packedTagOf,
  unpackJob,
} from "../../base/model/queue-codec.ts";
import type { TopicsTuning } from "./tuning.ts";

const SLOT_BYTES = 48;
/** It divides the address of every slot, and allows 16,384 pages. */
const ADDRESS_GRAIN = 16;
/** Memory of an entry in a map of numbers. */
const SPAN_OVERHEAD_BYTES = 48;
/** A job's place in a heap of its queue, which doubles. An estimate, since a sum would visit every queue at each tick. */
const HEAP_OVERHEAD_BYTES = 24;
/** The null value for the memory address of a job. */
export const NONE = -1;
/** The heap position of a job that is in no heap: it is not the first of its chain. */
export const NOWHERE = 0xff_ff_ff_ff;

/** Stores the tracked jobs of all work queues. */
export class JobTable {
  readonly tuning: TopicsTuning;
  readonly #arena: SlotArena;
  readonly #byOffset = new AddressTable(ADDRESS_GRAIN);
  /** Address of the last tracked job of each record key, in work queues that are ordered by key. */
  readonly #lastOfKey = new AddressTable(ADDRESS_GRAIN);
  /** `TrackedJob.spanMs` by address. Only the leased jobs of queues with a time limit have one. */
  readonly #spans = new Map<number, number>();
  /** Number of tracked jobs in memory, excluding those of deleted queues. */
  size = 0;

  constructor(tuning: TopicsTuning) {
    this.tuning = tuning;
    const pageBytes = tuning.queuePageBytes;
    this.#arena = new SlotArena({ pageBytes, sharedSlotBytesMax: pageBytes });
  }

  /** Bytes of memory that the tracked jobs of all work queues take. */
  get memoryBytes(): number {
    const indexBytes = this.#byOffset.bytes + this.#lastOfKey.bytes;
    return (
      this.#arena.pageBytes +
      indexBytes +
      this.size * HEAP_OVERHEAD_BYTES +
      this.#spans.size * SPAN_OVERHEAD_BYTES
    );
  }

  /** Records a job's position in one of its work queue's heaps. */
  readonly placed = (address: number, place: number): void => {
    this.#arena.seek(address);
    this.#arena.view.setUint32(this.#arena.at + 44, place, true);
  };

  placeOf(address: number): number {
    this.#arena.seek(address);
    return this.#arena.view.getUint32(this.#arena.at + 44, true);
  }

  read(address: number): TrackedJob {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    return unpackJob({
      partition: view.getUint16(at + 4, true),
      packedAttempts: view.getUint16(at + 6, true),
      offset: view.getFloat64(at + 8, true),
      readyMs: view.getFloat64(at + 16, true),
      packedBackoff: view.getUint32(at + 32, true),
      packedTag: view.getUint32(at + 36, true),
      keyHash: view.getUint32(at + 40, true),
      spanMs: this.#spans.size === 0 ? 0 : (this.#spans.get(address) ?? 0),
    });
  }

  /** Stores all fields of a job, except its heap position and its link to the next job with the same key. */
  write(address: number, queueId: number, job: TrackedJob): void {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    const { readyMs, spanMs } = job;
    if (spanMs > 0) this.#spans.set(address, spanMs);
    else if (this.#spans.size > 0) this.#spans.delete(address);
    view.setUint32(at, queueId, true);
    view.setUint16(at + 4, job.partition, true);
    view.setUint16(at + 6, packedAttemptsOf(job), true);
    view.setFloat64(at + 8, job.offset, true);
    view.setFloat64(at + 16, readyMs, true);
    view.setUint32(at + 32, packedBackoffOf(job), true);
    view.setUint32(at + 36, packedTagOf(job), true);
    view.setUint32(at + 40, job.keyHash, true);
  }

  /** Stores a newly tracked job. Returns its memory address. */
  add(queueId: number, job: TrackedJob): number {
    const address = this.#arena.take(SLOT_BYTES);
    this.write(address, queueId, job);
    const { view, at } = this.#arena;
    view.setFloat64(at + 24, NONE, true);
    view.setUint32(at + 44, NOWHERE, true);
    this.#byOffset.insert(hashOf(queueId, job.partition, job.offset), address);
    return address;
  }

  /** Memory address of a tracked job; -1 if there is no such job. */
  find(queueId: number, partition: number, offset: number): number {
    const hash = hashOf(queueId, partition, offset);
    for (let address = this.#byOffset.first(hash); address >= 0; address = this.#byOffset.next()) {
      this.#arena.seek(address);
      const { view, at } = this.#arena;
      if (
        view.getFloat64(at + 8, true) === offset &&
        view.getUint32(at, true) === queueId &&
        view.getUint16(at + 4, true) === partition
      )
        return address;
    }
    return NONE;
  }

  /** Memory address of the last tracked job with a record key; -1 when there is none. */
  lastOfKey(queueId: number, partition: number, keyHash: number): number {
    const hash = hashOf(queueId, partition, keyHash);
    for (
      let address = this.#lastOfKey.first(hash);
      address >= 0;
      address = this.#lastOfKey.next()
    ) {
      this.#arena.seek(address);
      const { view, at } = this.#arena;
      if (
        view.getUint32(at + 40, true) === keyHash &&
        view.getUint32(at, true) === queueId &&
        view.getUint16(at + 4, true) === partition
      )
        return address;
    }
    return NONE;
  }

  /** Address of the job after this one in its chain, or of the first after the last; -1 for a job without a key. */
  nextOf(address: number): number {
    this.#arena.seek(address);
    return this.#arena.view.getFloat64(this.#arena.at + 24, true);
  }

  #link(address: number, next: number): void {
    this.#arena.seek(address);
    this.#arena.view.setFloat64(this.#arena.at + 24, next, true);
  }

  /** Puts a job first or last into the chain of its key. Returns the address of the job that was first; -1 if there was none. */
  chain(queueId: number, job: TrackedJob, address: number, place: "first" | "last"): number {
    const { partition, keyHash } = job;
    const hash = hashOf(queueId, partition, keyHash);
    const last = this.lastOfKey(queueId, partition, keyHash);
    const first = last < 0 ? NONE : this.nextOf(last);
    this.#link(address, last < 0 ? address : first);
    if (last >= 0) this.#link(last, address);
    if (last >= 0 && place === "first") return first;
    if (last >= 0) this.#lastOfKey.remove(hash, last);
    this.#lastOfKey.insert(hash, address);
    return first;
  }

  /** Takes a job out of the chain of its key, which is quickest for the first. Returns the address of the first that remains, or -1. */
  unchain(queueId: number, { partition, keyHash }: TrackedJob, address: number): number {
    const hash = hashOf(queueId, partition, keyHash);
    const last = this.lastOfKey(queueId, partition, keyHash);
    let before = last;
    while (this.nextOf(before) !== address) before = this.nextOf(before);
    this.#link(before, this.nextOf(address));
    if (address !== last) return this.nextOf(last);
    this.#lastOfKey.remove(hash, last);
    if (before === address) return NONE;
    this.#lastOfKey.insert(hash, before);
    return this.nextOf(before);
  }

  /** Frees the memory of a job that is in no chain. */
  release(queueId: number, { partition, offset }: TrackedJob, address: number): void {
    this.#byOffset.remove(hashOf(queueId, partition, offset), address);
    this.#arena.release(address);
    if (this.#spans.size > 0) this.#spans.delete(address);
  }
}

/** Hashes a queue id, a partition and a third number into 32 bits. Consecutive offsets get distant hashes. */
function hashOf(queueId: number, partition: number, value: number): number {
  let hash = Math.imul(value ^ Math.floor(value / 2 ** 32), 0x9e_37_79_b1);
  hash = Math.imul(hash ^ (hash >>> 15) ^ partition, 0x85_eb_ca_6b);
  hash = Math.imul(hash ^ (hash >>> 13) ^ queueId, 0xc2_b2_ae_35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
