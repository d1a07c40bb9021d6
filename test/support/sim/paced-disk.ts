// Makes a simulated disk as slow as a rented volume. Its operations take effect at once, and are reported when their fsyncs
// and bytes would have ended. Appends and the queues of jobs each keep their order, and share the cap evenly.

import { diskQueueOf } from "../../../src/engine/log/mod.ts";

/** The speed of one node's disk, across its restarts. */
export class DiskPace {
  syncMs = 1;
  bytesPerSecond = Infinity;
  /** By how much the rate is below that of production. The Raft state has its full size, so its bytes count that much less. */
  scale = 1;
  /** What a snapshot takes besides, as if the state were large. */
  mergeMs = 0;
  isStalled = false;
  #queues = new Map();
  #ended = [];
  #disk;
  #nowMs = 0;

  /** A planted bug replaces this. */
  diskQueueOf(job) {
    return diskQueueOf(job);
  }

  /** Whether a snapshot is being written. */
  get isMerging() {
    return this.#queues.get("maintenance")?.[0]?.job.kind === "merge_base";
  }

  /** Takes over the completions of a disk that a node is about to open. */
  attach(disk) {
    this.#disk = disk;
    this.#queues = new Map();
    this.#ended = [];
    const { append, poll, run } = disk;
    const perform = (queue, job, submit) => {
      const { syncs, writtenBytes } = disk.files;
      submit();
      disk.completeAll();
      this.#queues.getOrInsert(queue, []).push({
        job,
        completions: poll.call(disk),
        bytes:
          (disk.files.writtenBytes - writtenBytes) / (job.kind === "write_slot" ? this.scale : 1),
        leftMs:
          (disk.files.syncs - syncs) * this.syncMs + (job.kind === "merge_base" ? this.mergeMs : 0),
      });
    };
    disk.append = (...args) => perform("appends", {}, () => append.apply(disk, args));
    disk.run = (job, token) =>
      perform(this.diskQueueOf(job), job, () => run.call(disk, job, token));
    disk.poll = () => this.#ended.splice(0);
  }

  advance(nowMs) {
    const elapsedMs = nowMs - this.#nowMs;
    this.#nowMs = nowMs;
    if (this.isStalled || elapsedMs === 0) return;
    const queues = [...this.#queues.values()].filter((queue) => queue.length > 0);
    for (const queue of queues) {
      const [first] = queue;
      first.bytes -= (this.bytesPerSecond * elapsedMs) / 1000 / queues.length;
      if (first.bytes <= 0) first.leftMs -= elapsedMs;
      if (first.bytes > 0 || first.leftMs > 0) continue;
      this.#ended.push(...queue.shift().completions);
      this.#disk.onWake();
    }
  }
}
