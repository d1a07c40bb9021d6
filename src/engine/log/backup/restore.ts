// Creates a data directory from a backup, for a new single-node cluster with a new id and no earlier votes. Everything that
// contains the cluster id is written again. Indexes and incremental state snapshots are rebuilt, which verifies all files. `meta.json` is
// written last, so an incomplete directory cannot be started.

import { assert } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { aloneAs } from "../../../base/model/cluster.ts";
import { OLD_LEVEL } from "../../../base/model/legacy.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import { compressFile } from "../compression/steps.ts";
import { FileError, type Files, isUnreadable } from "../disk.ts";
import { encodeArchiveHeader } from "../format/archive.ts";
import {
  COMPRESSED_FORMAT,
  dataFormat,
  fileName,
  parseFileName,
  SORTED_FORMAT,
} from "../format/files.ts";
import { renamedIndex } from "../format/index-file.ts";
import { checkLevel, levelIn } from "../format/level.ts";
import {
  EMPTY_MANIFEST,
  encodeManifest,
  readManifest,
  type SealedSegment,
} from "../format/manifest.ts";
import { MANIFEST_FILE } from "../format/metadata.ts";
import {
  type ChainEnd,
  chainOf,
  encodeSegmentHeader,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import { scanSegment } from "../format/segment-scan.ts";
import type { DiskJob, JobResult } from "../jobs.ts";
import { type FileSetHost, IncomingFiles } from "../peer-repair/incoming-files.ts";
import { writeIdentity } from "../recovery/identity.ts";
import { replaceFile, runJob } from "../run-job.ts";
import { endOfSnapshot, type SnapshotFile } from "../snapshot-manifest.ts";
import { deriveSegment } from "../state/derive.ts";
import { StateFileReader } from "../state/state-file.ts";
import { LOG_TUNING } from "../tuning.ts";
import { entriesOf, fencesIn } from "./fences.ts";
import type { BackupHead, BackupVisitor } from "./format.ts";
import { LaterSegment } from "./later-segment.ts";

/** Byte positions of the cluster id and of the header checksum in the header of a full or incremental state snapshot. */
const STATE_CLUSTER_AT = 24;
const STATE_CHECKSUM_AT = 92;

/** Options for restoring a backup into a new data directory. */
export interface RestoreOptions {
  readonly nodeId: string;
  /** Generates a random id of 32 hexadecimal digits. */
  readonly randomId: () => string;
  /** Whether each file is compressed as soon as it is complete. */
  readonly compresses?: boolean;
}

/** A data directory into which a backup is being restored. A `BackupParser` calls its methods. All of them may throw `FileError`. */
export class Restore implements BackupVisitor {
  readonly #files: Files;
  readonly #options: RestoreOptions;
  readonly #clusterId: string;
  #head: BackupHead | undefined;
  #incoming: IncomingFiles | undefined;
  /** The bytes received so far of the segment index or state-change file that is being restored from the backup. */
  #table: Uint8Array[] = [];
  /**
   * Whether a log file was already damaged when it was backed up. Its intact records stay readable through its backed-up
   * index and state-change file.
   */
  isDamaged = false;
  readonly #compressed = new Set<string>();
  #nextSequence = 1;
  /** Whether the backup's immutable files are restored and listed in the manifest. */
  #isInstalled = false;
  readonly #openSequences: number[] = [];
  #sealed: SealedSegment[] | undefined;
  /** The segment that takes the entries after the backup. */
  #later: LaterSegment | undefined;
  /** The epoch of the newest membership among those entries. */
  #epoch = 0;
  readonly #jobs: {
    readonly job: DiskJob;
    readonly done: (error: FileError | undefined, result: JobResult | undefined) => void;
  }[] = [];

  /** @param files The empty directory into which the backup is restored. */
  constructor(files: Files, options: RestoreOptions) {
    this.#files = files;
    this.#options = options;
    this.#clusterId = options.randomId();
  }

  head(head: BackupHead): void {
    this.#head = head;
    this.#incoming = new IncomingFiles(head.offer, this.#host, this.#clusterId, () => undefined);
  }

  piece(part: number, position: number, bytes: Uint8Array): void {
    const incoming = this.#incoming;
    assert(incoming !== undefined, "The header of a backup must come before its files");
    const { offer, tables, open } = this.#known;
    const offered = incoming.files[part];
    const table = tables[part - incoming.files.length];
    if (offered !== undefined) {
      const sequence = sequenceOf(incoming.nameOf(part));
      const salt = offer.segments[part]?.salt ?? 0;
      const own = position === 0 ? this.#headed({ ...offered, sequence, salt }, bytes) : bytes;
      incoming.write(part, position, own, raise);
      this.#work();
      if (position + bytes.length === offered.bytes && offered.kind !== "base")
        this.#compress(incoming.nameOf(part), offered.bytes);
    } else if (table !== undefined) {
      if (position === 0) this.#table = [];
      this.#table.push(bytes.slice());
      if (position + bytes.length === table.bytes) this.#takeTable(incoming, table);
    } else {
      this.#install();
      const { salt = 0, bytes: size = 0 } =
        open[part - incoming.files.length - tables.length] ?? {};
      if (position === 0) this.#openSequences.push(this.#allocate());
      const sequence = this.#openSequences.at(-1) ?? 0;
      const name = fileName(sequence, "log");
      if (position === 0) this.#files.create(name);
      const header = { name, kind: "log", sequence, salt, bytes: size } as const;
      this.#files.write(name, position, position === 0 ? this.#headed(header, bytes) : bytes);
    }
  }

  #compress(name: string, bytes: number): void {
    if (this.#options.compresses !== true) return;
    const steps = compressFile(name, bytes, LOG_TUNING);
    let step = steps.next();
    while (step.done !== true) step = steps.next(runJob(this.#files, step.value));
    if (step.value !== undefined) this.#compressed.add(name);
  }

  /** The feature level of the restored log: the first item of the state files that have it. Throws `FatalError` for an unknown one. */
  #level(): number {
    let level = 0;
    for (const name of this.#files.list().filter((one) => /\.(base|delta)$/.test(one))) {
      try {
        const reader = new StateFileReader(this.#files, name);
        if (reader.next()) level = Math.max(level, levelIn(reader.item));
      } catch (error) {
        // The delta of a damaged segment may be damaged too. A start decides whether it needs that.
        if (!isUnreadable(error)) throw error;
      }
    }
    checkLevel(level);
    return level;
  }

  /** Restores the index or state-change file of a segment or compacted file, under that file's new sequence number. Skips it if it is damaged. */
  #takeTable(incoming: IncomingFiles, { name, kind }: SnapshotFile): void {
    const bytes = new Uint8Array(Buffer.concat(this.#table));
    const source = sequenceOf(name);
    const file = incoming.files.findIndex((offered) => sequenceOf(offered.name) === source);
    const sequence = sequenceOf(incoming.nameOf(file));
    const own =
      kind === "delta"
        ? this.#renamedState(bytes)
        : renamedIndex(bytes, source, this.#known.clusterId, sequence, this.#clusterId);
    if (own === undefined) return;
    const ownName = fileName(sequence, kind);
    this.#files.create(ownName);
    this.#files.write(ownName, 0, own);
    this.#files.sync(ownName);
  }

  /** The id of the restored cluster. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /** Continues the log after the whole backup was read. The entries must be verified, and follow the last one. */
  append(entries: Uint8Array): void {
    const segments = this.#segments();
    const end = endOfSnapshot({ segments, compacted: this.#known.offer.compacted });
    this.#later ??= new LaterSegment(this.#files, this.#allocate(), this.#clusterId, end);
    this.#later.append(entries);
    this.#epoch = Math.max(this.#epoch, this.#later.epoch);
    if (this.#later.isFull) this.#sealLater();
  }

  #sealLater(): void {
    if (this.#later === undefined) return;
    const { sequence, salt, bytes, previous, end } = this.#later;
    this.#later.finish();
    this.#segments().push(this.#seal(sequence, salt, bytes, previous, end));
    this.#later = undefined;
  }

  /** The restored segments. The first call ends them at the backup's last entry. */
  #segments(): SealedSegment[] {
    if (this.#sealed !== undefined) return this.#sealed;
    const head = this.#known;
    this.#install();
    const all: SealedSegment[] = [...readManifest(this.#files).segments];
    const { compacted } = head.offer;
    for (const [i, part] of head.open.entries()) {
      const sequence = this.#openSequences[i];
      assert(sequence !== undefined, "Every part must have been read");
      const end = endOfSnapshot({ segments: all, compacted });
      all.push(this.#seal(sequence, part.salt, part.bytes, end, head.applied));
    }
    const { index, term, checksum } = endOfSnapshot({ segments: all, compacted });
    const { applied } = head;
    if (index !== applied.index || term !== applied.term || checksum !== applied.checksum)
      throw damaged(
        `it ends at index ${index} of term ${term}, not at ${applied.index} of ${applied.term}`,
      );
    this.#sealed = all;
    return all;
  }

  /** Completes the restored data directory after the whole backup was read. Returns the backup's header. */
  finish(): BackupHead {
    const head = this.#known;
    this.#sealLater();
    const all = this.#segments();
    const { index, term } = endOfSnapshot({ segments: all, compacted: head.offer.compacted });
    const manifest = {
      ...readManifest(this.#files),
      // The files were found clean at a later entry, before which a transaction may have committed that is aborted here.
      clean: undefined,
      nextSequence: this.#nextSequence,
      openFrom: this.#nextSequence,
      open: [],
      segments: all,
    };
    replaceFile(this.#files, MANIFEST_FILE, encodeManifest(manifest));
    const level = this.#level();
    // The entries after a backup may have raised the level, and a backup that ends early may have files of a later level.
    const format = Math.max(dataFormat(level), head.format);
    const isCompressed = this.#compressed.size > 0 && level >= OLD_LEVEL.compressedFiles;
    // A sync through this view makes a file plain again.
    if (!isCompressed) for (const name of this.#compressed) PlainFiles.of(this.#files).sync(name);
    const { nodeId, randomId } = this.#options;
    const incarnation = randomId();
    writeIdentity(this.#files, {
      nodeId,
      clusterId: this.#clusterId,
      incarnation,
      ...(isCompressed && { format: COMPRESSED_FORMAT }),
      ...(format >= SORTED_FORMAT && { format }),
      hardState: {
        term,
        vote: "",
        commitIndex: index,
        // Date the new membership at the end of the restored log, so that it overrides the log's membership entries, which
        // describe the old cluster.
        configurationIndex: index,
        membership: {
          ...aloneAs(nodeId, incarnation),
          epoch: Math.max(head.epoch, this.#epoch) + 1,
        },
      },
    });
    return head;
  }

  /** Fences the transactional producers that the node would not (`fences.ts`). Call it once the finished state is checked. */
  fence(): void {
    const log = readManifest(this.#files);
    const entries = [...entriesOf(fencesIn(this.#files, log), endOfSnapshot(log))];
    if (entries.length === 0) return;
    // The check has opened the directory, which creates an empty segment.
    for (const name of this.#files.list())
      if ((parseFileName(name)?.sequence ?? 0) >= this.#nextSequence) this.#files.remove(name);
    for (const entry of entries) this.append(entry);
    this.finish();
  }

  /** Ends a restored segment at the backup's last applied log entry, and writes the segment's index and file of state changes. */
  #seal(
    sequence: number,
    salt: number,
    bytes: number,
    chain: ChainEnd,
    applied: ChainEnd,
  ): SealedSegment {
    const name = fileName(sequence, "log");
    const terms: [number, number][] = [];
    let end = chain;
    let validBytes = SEGMENT_DATA_START;
    const scan = { salt, from: SEGMENT_DATA_START, end: bytes, chain };
    scanSegment(this.#files, name, scan, (_bytes, _view, _at, header, position) => {
      if (header.index > applied.index) return;
      if (terms.at(-1)?.[1] !== header.term) terms.push([header.index, header.term]);
      end = chainOf(header);
      validBytes = position + header.bytes;
    });
    if (terms.length === 0) throw damaged(`${name} contains none of its entries`);
    this.#files.truncate(name, validBytes);
    this.#files.sync(name);
    deriveSegment(this.#files, {
      kind: "derive_segment",
      sequence,
      salt,
      clusterId: this.#clusterId,
      validBytes,
      chain,
      lastIndex: end.index,
    });
    this.#compress(name, validBytes);
    return {
      sequence,
      firstIndex: chain.index + 1,
      lastIndex: end.index,
      lastTerm: end.term,
      lastChecksum: end.checksum,
      lastTimestampMs: end.timestampMs,
      previousChecksum: chain.checksum,
      terms,
      validBytes,
      isDerived: true,
    };
  }

  /** Verifies the immutable files restored from the backup, and lists them in the new data directory's manifest. */
  #install(): void {
    if (this.#isInstalled) return;
    const incoming = this.#incoming;
    assert(incoming !== undefined, "A backup must have a header");
    this.#isInstalled = true;
    incoming.verify(raise);
    this.#work();
    incoming.install(this.#files);
  }

  get #known(): BackupHead {
    assert(this.#head !== undefined, "A backup must have a header");
    return this.#head;
  }

  /** Returns the first bytes of a restored file, with the new cluster id in the file's header. */
  #headed(
    file: SnapshotFile & { readonly sequence: number; readonly salt: number },
    piece: Uint8Array,
  ): Uint8Array {
    const { name, kind, sequence, salt, bytes: fileBytes } = file;
    const clusterId = this.#clusterId;
    if (kind === "base") {
      const own = this.#renamedState(piece);
      if (own === undefined)
        throw damaged(
          `the header of ${name} has a checksum that does not match, or is of another cluster`,
        );
      return own;
    }
    if (piece.length < SEGMENT_DATA_START) throw damaged(`${name} is shorter than its header`);
    const own = piece.slice();
    own.fill(0, 0, SEGMENT_DATA_START);
    own.set(
      kind === "archive"
        ? encodeArchiveHeader(sequence, fileBytes, clusterId)
        : encodeSegmentHeader({ sequence, salt, fileBytes, clusterId }),
    );
    return own;
  }

  /** Returns the first bytes of a restored state snapshot (full or incremental), with the new cluster id; undefined if its header is damaged or foreign. */
  #renamedState(bytes: Uint8Array): Uint8Array | undefined {
    if (bytes.length < STATE_CHECKSUM_AT + 4) return undefined;
    const own = bytes.slice();
    const view = viewOf(own);
    const checksum = (): number => crc32(own.subarray(0, STATE_CHECKSUM_AT));
    if (view.getUint32(STATE_CHECKSUM_AT, true) !== checksum()) return undefined;
    const id = own.subarray(STATE_CLUSTER_AT, STATE_CLUSTER_AT + 16);
    if (id.toHex() !== this.#known.clusterId) return undefined;
    id.setFromHex(this.#clusterId);
    view.setUint32(STATE_CHECKSUM_AT, checksum(), true);
    return own;
  }

  #allocate(): number {
    this.#nextSequence += 1;
    return this.#nextSequence - 1;
  }

  get #host(): FileSetHost {
    return {
      manifest: EMPTY_MANIFEST,
      allocate: (count) => Array.from({ length: count }, () => this.#allocate()),
      run: (job, done) => {
        this.#jobs.push({ job, done });
      },
      // A restore need not list its incomplete files in the manifest: a node never starts on a directory whose restore was interrupted.
      noteIncoming: (_sequences, then) => then(),
    };
  }

  /** Runs all queued file jobs of the restore, including the jobs that they queue in turn. */
  #work(): void {
    for (let next = this.#jobs.shift(); next !== undefined; next = this.#jobs.shift())
      next.done(undefined, this.#run(next.job));
  }

  #run(job: DiskJob): JobResult {
    if (job.kind === "sync_file" && this.#compressed.has(job.name)) return {};
    try {
      return runJob(this.#files, job);
    } catch (error) {
      const isDerived = job.kind === "derive_segment" || job.kind === "derive_archive";
      const hasIndex = isDerived && this.#files.size(fileName(job.sequence, "index")) !== undefined;
      if (!isUnreadable(error) || !hasIndex) throw error;
      this.isDamaged = true;
      return {};
    }
  }
}

const sequenceOf = (name: string): number => parseFileName(name)?.sequence ?? 0;

const raise = (error: FileError | undefined): void => {
  if (error !== undefined) throw error;
};

const damaged = (what: string): FileError =>
  new FileError("damaged", `Cannot use the backup: ${what}`);
