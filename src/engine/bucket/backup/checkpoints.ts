// Uploads checkpoints: the stream of an ordinary backup in parts, then its description.
//
// A checkpoint is due:
//
// - at once, if the bucket has none or the uploaded log has a gap;
// - if the format has risen, or a restore would have to replay or store too much;
// - if the periodic erasure (`erasure.ts`) must replace those that have deleted data.
//
// `#take` takes these steps:
//
// 1. It opens a backup of the applied state, and notes the packs that this state names.
// 2. It uploads the parts at a limited rate, under a name that no other attempt has.
// 3. It uploads `done`. Only that object makes the checkpoint complete, so a crash before it leaves
//    parts that no restore uses.
//
// A backup keeps its files from being removed, so an upload that stalls is given up after
// `checkpointStallMs`.

import type { BackupStream } from "../../broker/mod.ts";
import { DiskBytes } from "../../log/mod.ts";
import { type CheckpointName, checkpointKey } from "../layout.ts";
import { type BackupTerm, intervalsOf, NotNow, STEP_BYTES } from "./backup-term.ts";
import { type Done, encodeDone, formatOf, packsOf, portraitOf } from "./catalog.ts";
import type { Found } from "./chain.ts";
import { claimsOf } from "./claims.ts";
import { Erasure } from "./erasure.ts";
import type { Guard } from "./guard.ts";
import type { Shipper } from "./shipper.ts";

/** Reclaimed bytes make a checkpoint due beyond both of these shares: of the free space, and of the log's files. */
const FREE_SHARE = 0.5;
const STORED_SHARE = 0.25;

/** The checkpoints of one term. */
export class Checkpoints {
  readonly #term: BackupTerm;
  readonly #guard: Guard;
  readonly #shipper: Shipper;
  #newest: Pick<Done, "applied" | "bytes" | "format"> | undefined;
  /** The time of the log since which a checkpoint is due. */
  #dueMs = Infinity;
  /** The disk space that the node had reclaimed at the newest checkpoint, or when this term began. */
  #reclaimed: DiskBytes;

  constructor(term: BackupTerm, guard: Guard, shipper: Shipper) {
    this.#term = term;
    this.#guard = guard;
    this.#shipper = shipper;
    this.#reclaimed = this.#reclaimedNow;
  }

  get #reclaimedNow(): DiskBytes {
    return new DiskBytes(this.#term.deps.replica.log.rewriter.probe.bytes);
  }

  /** The last entry of the newest checkpoint. */
  get index(): number {
    return this.#newest?.applied.index ?? 0;
  }

  /** For how long a checkpoint has been due. */
  get lateMs(): number {
    return Math.max(0, this.#term.deps.replica.time.now() - this.#dueMs);
  }

  /** Takes a checkpoint whenever one is due. */
  start({ done, changedMs = Infinity }: Found): void {
    const term = this.#term;
    this.#newest = done;
    // Earlier leaders may have tried in vain.
    const takenMs = Math.min(done?.takenMs ?? 0, term.deps.replica.time.now());
    this.#dueMs = Math.max(takenMs + intervalsOf(term.deps).checkpointMs, changedMs);
    const erasure = new Erasure(term, this.#shipper, done);
    term.run(async () => {
      for (;;) {
        await term.until(() => this.#isDueForRestores() || erasure.isDue);
        this.#dueMs = Math.min(this.#dueMs, term.deps.replica.time.now());
        await erasure.prepare(() => this.#isUrgent());
        // An erasure that has changed nothing needs no checkpoint.
        if (this.#isDueForRestores() || erasure.hasUnstoredChanges)
          await term.persist("checkpoint", () => this.#take(erasure));
        this.#dueMs = Infinity;
      }
    });
  }

  /** Whether no restore can reach the newest writes until a checkpoint is stored. */
  #isUrgent(): boolean {
    return this.#newest === undefined || this.#shipper.flaw !== undefined;
  }

  #isDueForRestores(): boolean {
    const { deps } = this.#term;
    const { replica, tuning } = deps;
    const newest = this.#newest;
    if (newest === undefined || this.#isUrgent()) return true;
    if (replica.appliedIndex <= newest.applied.index) return false;
    // Log objects have no format number, so a checkpoint must tell older programs that they cannot read them.
    if ((newest.format ?? 0) < (formatOf(replica.state).format ?? 0)) return true;
    const logBytes = this.#shipper.bytes;
    const isReplayLong = logBytes > Math.max(newest.bytes, tuning.checkpointLogBytes);
    const isMostlyDeleted =
      logBytes > tuning.logObjectBytes && newest.bytes + logBytes > 2 * replica.log.storedBytes;
    return isReplayLong || this.#mayRestoreOverflow() || isMostlyDeleted;
  }

  /**
   * A restore writes the checkpoint and the log after it, also the records that the node has packed or reclaimed since. Those must
   * fit into the free part of an equal disk. A disk with little of that would take one checkpoint after the other, so it takes none.
   */
  #mayRestoreOverflow(): boolean {
    const { segments, space } = this.#term.deps.replica.log;
    const extra = this.#reclaimedNow.minus(this.#reclaimed);
    return (
      space.usable.times(FREE_SHARE).isBelow(extra) &&
      segments.sums.disk.times(STORED_SHARE).isBelow(extra) &&
      !space.isShort
    );
  }

  async #take(erasure: Erasure): Promise<void> {
    const term = this.#term;
    const { broker, logger, replica, status, writer } = term.deps;
    await this.#guard.permit();
    // A checkpoint replaces only those with a lower index.
    if (!this.#isUrgent() && replica.appliedIndex === this.#newest?.applied.index)
      await erasure.advanceIndex();
    term.check();
    const opened = broker.backups.open();
    if (!opened.ok) throw new NotNow(opened.error.message);
    const stream = opened.value;
    term.onEnd = stream.close;
    const { flaw, logFrom, shipped, bytes: logBytes } = this.#shipper;
    const applied = replica.appliedChain;
    const reclaimed = this.#reclaimedNow;
    const { erased, onStored } = erasure.note();
    const moment = {
      erased,
      applied,
      takenMs: replica.time.now(),
      logFrom,
      shipped,
      gap: flaw?.gap ?? null,
      lineage: claimsOf(replica).lineage,
      ...formatOf(replica.state),
      ...packsOf(replica.state),
      ...portraitOf(replica),
    };
    const name = { index: applied.index, writer: writer() };
    const heldBytes = 2 * this.#partBytes;
    status.backupBytes += heldBytes;
    try {
      const done = { ...moment, ...(await this.#upload(stream, name)) };
      await this.#put(checkpointKey(term.clusterId, name, "done"), encodeDone(done));
      this.#newest = done;
      this.#reclaimed = reclaimed;
      onStored();
      this.#shipper.checkpointStored({ flaw, logBytes, takenMs: done.takenMs });
      status.restorableFromMs ||= applied.timestampMs;
      logger.info("checkpoint_stored", { index: applied.index, bytes: done.bytes });
    } finally {
      status.backupBytes -= heldBytes;
      stream.close();
    }
  }

  get #partBytes(): number {
    const { settings, tuning } = this.#term.deps;
    return Math.min(tuning.checkpointPartBytes, Math.ceil(settings.memoryBytes / 16));
  }

  async #upload(
    stream: BackupStream,
    name: CheckpointName,
  ): Promise<Pick<Done, "parts" | "bytes">> {
    const term = this.#term;
    const keyOf = (number: number): string => checkpointKey(term.clusterId, name, number);
    let parts = 0;
    let bytes = 0;
    let nextMs = term.nowMs;
    try {
      for await (const part of this.#partsOf(stream)) {
        if (term.nowMs < nextMs) await term.until(() => term.nowMs >= nextMs);
        nextMs = term.nowMs + (1000 * part.length) / term.deps.settings.bytesPerSecond;
        await this.#put(keyOf(parts), part);
        parts += 1;
        bytes += part.length;
      }
      return { parts, bytes };
    } catch (error) {
      // Damage on a single node fails every attempt, and no horizon would ever pass their parts.
      const damage = stream.damage();
      if (damage !== undefined) {
        await this.#guard.deleteAll(Array.from({ length: parts }, (_, number) => keyOf(number)));
        term.deps.status.failures.set("checkpoint", { message: damage.message, code: "" });
        await term.sleep(stream.isDamageLasting() ? intervalsOf(term.deps).sweepMs : 0);
      }
      throw error;
    }
  }

  /** Cuts a backup into parts. Each is valid until the next is requested. */
  async *#partsOf(stream: BackupStream): AsyncGenerator<Uint8Array> {
    const term = this.#term;
    const part = new Uint8Array(this.#partBytes);
    let length = 0;
    for (;;) {
      let piece = await term.during(() => stream.next());
      const damage = stream.damage();
      if (damage !== undefined) {
        stream.close();
        throw damage;
      }
      if (piece === undefined) break;
      // The state is hashed in steps, between which requests must be served.
      if (piece.length === 0) await term.nextTick();
      while (piece.length > 0) {
        const count = Math.min(piece.length, part.length - length);
        part.set(piece.subarray(0, count), length);
        piece = piece.subarray(count);
        length = (length + count) % part.length;
        if (length === 0) yield part;
      }
    }
    if (length > 0) yield part.subarray(0, length);
  }

  /** Uploads an object, and repeats that for a while. A checkpoint holds files open, so it cannot wait for ever. */
  #put(key: string, bytes: Uint8Array): Promise<void> {
    const term = this.#term;
    const upload = async (): Promise<void> => {
      // `bucket.put` takes over its buffer, so each attempt needs a copy.
      const copy = new Uint8Array(bytes.length);
      for (let at = 0; at < bytes.length; at += STEP_BYTES) {
        copy.set(bytes.subarray(at, at + STEP_BYTES), at);
        await term.breathe();
      }
      await this.#guard.permit();
      await term.bucket.put(key, copy);
    };
    const untilMs = term.nowMs + term.deps.tuning.checkpointStallMs;
    return term.persist("checkpoint", upload, { untilMs });
  }
}
