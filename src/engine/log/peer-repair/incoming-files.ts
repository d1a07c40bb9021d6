// Transfer of whole files to a node that lacks too much of the log to receive it entry by entry: the list of offered files,
// and the code that builds a complete new set beside the node's own files and then replaces them in one step.

import { assert } from "../../../base/lib/assert.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import type { Steps } from "../compression/steps.ts";
import type { FileError, Files } from "../disk.ts";
import { compressedName } from "../format/compressed.ts";
import { FILE_KINDS, fileName, parseFileName } from "../format/files.ts";
import { encodeManifest, endOf, type Manifest } from "../format/manifest.ts";
import { MANIFEST_FILE } from "../format/metadata.ts";
import { CHAIN_START } from "../format/segment.ts";
import type { DiskJob, JobResult } from "../jobs.ts";
import { withoutGap } from "../legacy.ts";
import type { IndexPages } from "../read/index-pages.ts";
import { raiseFormat } from "../recovery/identity.ts";
import { replaceFile } from "../run-job.ts";
import {
  beforeIn,
  type SnapshotFile,
  type SnapshotManifest,
  sentFilesOf,
} from "../snapshot-manifest.ts";
import type { LogTuning } from "../tuning.ts";

/** What `IncomingFiles` needs from its owner, which is the running log or a restore. */
export interface FileSetHost {
  readonly manifest: Manifest;
  /** Allocates sequence numbers for new files. */
  allocate(count: number): readonly number[];
  run(
    job: DiskJob,
    done: (error: FileError | undefined, result: JobResult | undefined) => void,
  ): void;
  /** Notes in the manifest that the given files are incomplete, so that the next startup deletes them. */
  noteIncoming(sequences: readonly number[], then: () => void): void;
}

/** What a repair needs from the running log. */
export interface RepairHost extends FileSetHost {
  readonly indexes: IndexPages;
}

/** Where a snapshot comes from. */
export interface Origin {
  /** Identifies the sender's data directory, in which no two listed files ever have the same sequence number. */
  readonly source: string;
  /** The files of an earlier transfer. Those that the snapshot has too are taken over, and the others are removed. */
  readonly earlier: IncomingFiles | undefined;
}

/** What a running log adds to the origin. */
interface Transfer extends Origin {
  /** Steps that must precede a compressed file. */
  readonly formatSteps: () => Steps;
  readonly tuning: LogTuning;
}

/** The log files that are being received from a peer's snapshot or from a backup. */
export class IncomingFiles {
  readonly offer: SnapshotManifest;
  readonly files: readonly SnapshotFile[];
  readonly #host: FileSetHost;
  readonly #clusterId: string;
  readonly #transfer: Omit<Transfer, keyof Origin> | undefined;
  readonly #sequences: readonly number[];
  /** By file: a text that is equal only for files which can stand in for each other. */
  readonly #identities: readonly string[];
  readonly #created = new Set<number>();
  readonly #verified = new Set<number>();
  /** Whether the files were removed, or belong to a later transfer. */
  #isOver = false;

  /** @param begun Called once the manifest lists the incoming files as incomplete. From then on they may be written. */
  constructor(
    offer: SnapshotManifest,
    host: FileSetHost,
    clusterId: string,
    begun: () => void,
    origin?: Transfer,
  ) {
    this.offer = offer;
    this.files = sentFilesOf(offer);
    this.#host = host;
    this.#transfer = origin && { formatSteps: origin.formatSteps, tuning: origin.tuning };
    this.#clusterId = clusterId;
    this.#identities = identitiesOf(offer, origin?.source ?? "");
    const kept = origin?.earlier === undefined ? [] : origin.earlier.#handOver(this.#identities);
    const fresh: number[] = [];
    this.#sequences = this.files.map((_, file) => {
      if (kept[file]?.isVerified === true) this.#verified.add(file);
      if (kept[file] === undefined) fresh.push(...host.allocate(1));
      return kept[file]?.sequence ?? fresh.at(-1) ?? 0;
    });
    host.noteIncoming(fresh, begun);
  }

  /** Gives up the files with these identities. Removes all others, and incomplete ones: those may come in another form. */
  #handOver(
    identities: readonly string[],
  ): readonly ({ readonly sequence: number; readonly isVerified: boolean } | undefined)[] {
    const left = new Map(this.#identities.map((identity, file) => [identity, file]));
    const kept = identities.map((identity) => {
      const file = left.get(identity);
      left.delete(identity);
      if (file === undefined) return undefined;
      return { sequence: this.#sequences[file] ?? 0, isVerified: this.#verified.has(file) };
    });
    const taken = new Set(kept.map((file) => file?.isVerified && file.sequence));
    this.#end((file) => !taken.has(this.#sequences[file]));
    return kept;
  }

  /** Whether a file is complete, synced and verified, and has its index. */
  isVerified(file: number): boolean {
    return this.#verified.has(file);
  }

  /** The name under which this node stores a file of a received snapshot, given the file's position in the sender's list. */
  nameOf(file: number): string {
    const sequence = this.#sequences[file];
    const offered = this.files[file];
    assert(
      sequence !== undefined && offered !== undefined,
      `File ${file} must be part of the offer`,
    );
    return fileName(sequence, offered.kind);
  }

  /** Writes a piece of a file received from a peer or a backup. Not durable before `verify`. */
  write(
    file: number,
    position: number,
    bytes: Uint8Array,
    done: (error: FileError | undefined) => void,
  ): void {
    const isNew = !this.#created.has(file);
    this.#created.add(file);
    this.#host.run(
      { kind: "write_piece", name: this.#sentName(file), position, bytes, isNew },
      done,
    );
  }

  #sentName(file: number): string {
    return this.offer.stored?.[file]?.[0] ? compressedName(this.nameOf(file)) : this.nameOf(file);
  }

  /** Syncs and verifies a complete file, and writes its index and its file of state changes. */
  verifyFile(file: number, done: (error: FileError | undefined) => void): void {
    const steps = this.#completion(file);
    const resume = (error?: FileError, result?: JobResult): void => {
      if (this.#isOver) return;
      const job = error === undefined ? steps.next(result).value : undefined;
      if (job === undefined) done(error);
      else this.#host.run(job, resume);
    };
    resume();
  }

  *#completion(file: number): Steps {
    const [name, transfer] = [this.nameOf(file), this.#transfer];
    const { kind } = this.files[file] ?? {};
    yield { kind: "sync_file", name: this.#sentName(file) };
    yield this.#verifyJob(file);
    if ((this.offer.segments[file]?.lastIndex ?? Infinity) <= (this.offer.base?.lastIndex ?? -1))
      yield { kind: "remove_files", names: [fileName(this.#sequences[file] ?? 0, "delta")] };
    if (transfer !== undefined && kind !== "base" && this.#sentName(file) !== name)
      yield* transfer.formatSteps();
    this.#verified.add(file);
  }

  #verifyJob(file: number): DiskJob {
    const { segments, archives } = this.offer;
    const own = { sequence: this.#sequences[file] ?? 0, clusterId: this.#clusterId };
    const archive = archives[file - segments.length];
    if (archive !== undefined)
      return { kind: "derive_archive", ...own, validBytes: archive.validBytes };
    const [segment, previous] = [segments[file], segments[file - 1]];
    if (segment === undefined)
      return { kind: "verify_base", name: this.nameOf(file), clusterId: this.#clusterId };
    const { salt, validBytes, lastIndex } = segment;
    const chain = beforeIn(
      this.offer,
      segment,
      previous === undefined ? CHAIN_START : endOf(previous),
    );
    return { kind: "derive_segment", ...own, salt, validBytes, chain, lastIndex };
  }

  /** Verifies the files from `file` on, one after the other. If `done` gets an error, the files are unusable. */
  verify(done: (error: FileError | undefined) => void, file = 0): void {
    if (file >= this.files.length) done(undefined);
    else
      this.verifyFile(file, (error) =>
        error === undefined ? this.verify(done, file + 1) : done(error),
      );
  }

  /** Abandons the snapshot transfer and deletes the files received so far, or only the incomplete ones. */
  discard(keepsVerified = false): void {
    this.#end((file) => !keepsVerified || !this.#verified.has(file));
  }

  #end(isRemoved: (file: number) => boolean): void {
    this.#isOver = true;
    const names = [...this.#created.union(this.#verified)]
      .filter(isRemoved)
      .flatMap((file) => [
        ...FILE_KINDS.map((kind) => fileName(this.#sequences[file] ?? 0, kind)),
        `${this.nameOf(file)}.tmp`,
      ]);
    this.#host.run({ kind: "remove_files", names }, () => undefined);
  }

  /**
   * Replaces the node's log by the received files, by writing the manifest. The saved term and vote stay as they are, and the next
   * start treats all entries in these files as committed. Blocks; the old log must not be in use.
   */
  install(files: Files): void {
    assert(this.#verified.size === this.files.length, "Only verified files may be installed");
    const { manifest } = this.#host;
    const { segments, archives, compacted, base, clean, reclaimedAt } = this.offer;
    const sequenceOf = (file: number): number => this.#sequences[file] ?? 0;
    const [nextSequence = 0] = this.#host.allocate(1);
    // The node's old log files can be deleted: the received snapshot contains all their committed entries, so no acknowledged entry is lost.
    const kept = new Set(this.#sequences);
    const old = files.list().filter((name) => !kept.has(parseFileName(name)?.sequence ?? -1));
    const incoming = old.flatMap((name) => parseFileName(name)?.sequence ?? []);
    const installed = withoutGap(files, {
      ...manifest,
      nextSequence,
      openFrom: nextSequence,
      open: [],
      incoming: [...new Set(incoming)],
      compacted,
      clean,
      reclaimedAt,
      syncedIndex: undefined,
      segments: segments.map(({ salt: _salt, ...segment }, file) => ({
        ...segment,
        sequence: sequenceOf(file),
        isDerived: true,
      })),
      archives: archives.map((archive, i) => ({
        ...archive,
        sequence: sequenceOf(segments.length + i),
      })),
      base:
        base === null ? null : { ...base, sequence: sequenceOf(segments.length + archives.length) },
    });
    if (this.offer.format !== undefined) raiseFormat(files, this.offer.format);
    replaceFile(files, MANIFEST_FILE, encodeManifest(installed));
    for (const name of old) if (parseFileName(name) !== undefined) files.remove(name);
    files.syncDirectory();
  }
}

/**
 * The chain of checksums proves a segment's entries, whoever has sent it. Nothing like it covers which records an archive
 * has, so an archive or a base counts as the same only if it is the same file of the same data directory.
 */
const identitiesOf = ({ segments, archives, base }: SnapshotManifest, source: string): string[] => [
  ...segments.map(({ salt, validBytes, firstIndex, lastIndex, lastChecksum }) =>
    [salt, validBytes, firstIndex, lastIndex, lastChecksum].join(),
  ),
  ...[...archives, ...(base === null ? [] : [base])].map((file) => source + JSON.stringify(file)),
];

/** Computes the checksum that is sent with each piece of a file in a snapshot transfer. */
export const fragmentChecksum = (bytes: Uint8Array): number => crc32(bytes);
