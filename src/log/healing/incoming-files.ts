// Transfer of whole files to a node that lacks too much of the log to receive it entry by entry: the list of offered files,
// and the code that builds a complete new set beside the node's own files and then replaces them in one step.

import { assert } from "../../lib/assert.ts";
import { crc32 } from "../../lib/checksum.ts";
import type { FileError, Files } from "../disk.ts";
import { FILE_KINDS, fileName, parseFileName } from "../format/files.ts";
import { encodeManifest, endOf, type Manifest } from "../format/manifest.ts";
import { MANIFEST_FILE } from "../format/metadata.ts";
import { CHAIN_START, type ChainEnd } from "../format/segment.ts";
import type { DiskJob, JobResult } from "../jobs.ts";
import { beforeIn, filesOf, type OfferedFile, type OfferedFiles } from "../offered-files.ts";
import { withoutGap } from "../recovery/files.ts";
import { replaceFile } from "../run-job.ts";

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

/** The log files that are being received from a peer's snapshot or from a backup. */
export class IncomingFiles {
  readonly offer: OfferedFiles;
  readonly files: readonly OfferedFile[];
  readonly #host: FileSetHost;
  readonly #clusterId: string;
  readonly #sequences: readonly number[];
  readonly #created = new Set<number>();

  /** @param begun Called once the manifest lists the incoming files as incomplete. From then on they may be written. */
  constructor(offer: OfferedFiles, host: FileSetHost, clusterId: string, begun: () => void) {
    this.offer = offer;
    this.files = filesOf(offer);
    this.#host = host;
    this.#clusterId = clusterId;
    this.#sequences = host.allocate(this.files.length);
    host.noteIncoming(this.#sequences, begun);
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
    this.#host.run({ kind: "write_piece", name: this.nameOf(file), position, bytes, isNew }, done);
  }

  /**
   * Syncs and verifies all received snapshot files, and writes each segment's index and file of state changes. If `done`
   * gets an error, the files are unusable.
   */
  verify(done: (error: FileError | undefined) => void): void {
    const next = (file: number, chain: ChainEnd): void => {
      const { segments, archives } = this.offer;
      const segment = segments[file];
      const archive = archives[file - segments.length];
      const sequence = this.#sequences[file];
      if (sequence === undefined) {
        done(undefined);
        return;
      }
      const end = segment === undefined ? chain : endOf(segment);
      const clusterId = this.#clusterId;
      const job: DiskJob =
        archive !== undefined
          ? { kind: "derive_archive", sequence, clusterId, validBytes: archive.validBytes }
          : segment === undefined
            ? { kind: "verify_base", name: this.nameOf(file) }
            : {
                kind: "derive_segment",
                sequence,
                salt: segment.salt,
                clusterId,
                validBytes: segment.validBytes,
                chain: beforeIn(this.offer, segment, chain),
                lastIndex: segment.lastIndex,
              };
      this.#host.run({ kind: "sync_file", name: this.nameOf(file) }, (error) => {
        if (error !== undefined) done(error);
        else
          this.#host.run(job, (failed) => {
            if (failed === undefined) next(file + 1, end);
            else done(failed);
          });
      });
    };
    next(0, CHAIN_START);
  }

  /** Abandons the snapshot transfer and deletes the files received so far. */
  discard(): void {
    const names = this.#sequences.flatMap((sequence) =>
      FILE_KINDS.map((kind) => fileName(sequence, kind)),
    );
    this.#host.run({ kind: "remove_files", names }, () => undefined);
  }

  /**
   * Replaces the node's log by the received files, by writing the manifest. The saved term and vote stay as they are, and the next
   * start treats all entries in these files as committed. Blocks; the old log must not be in use.
   */
  install(files: Files): void {
    const { manifest } = this.#host;
    const { segments, archives, compacted, base, clean } = this.offer;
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
    replaceFile(files, MANIFEST_FILE, encodeManifest(installed));
    for (const name of old) if (parseFileName(name) !== undefined) files.remove(name);
    files.syncDirectory();
  }
}

/** Computes the checksum that is sent with each piece of a file in a snapshot transfer. */
export const pieceChecksum = (bytes: Uint8Array): number => crc32(bytes);
