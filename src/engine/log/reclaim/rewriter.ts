// Rewrites sealed segments and archives. The callers choose the files and the records, and this
// file writes them to an archive, compressed if that saves space.
//
// There are three purposes. `reclaim` drops deleted records, `sort` orders a segment by partition,
// and `purge` must erase data, so it also cuts deleted records out of a chunk. Compaction by key
// counts as a purge. A rewrite is a generator of disk jobs, with these steps:
//
// 1. Reserve disk space (a `SpaceGrant`), and list the new file as `incoming` in the manifest.
// 2. Write the archive, plain or compressed, and derive its index.
// 3. Check that the old files are still part of the log, and that the state snapshot (the base)
//    covers them.
// 4. Save a manifest that lists the archive, and has the old files as `incoming`.
// 5. Switch the readers to the archive, and remove the old files.
//
// Records are ordered by partition. That can compress worse than the order of time, so with
// compression `archive-sizes.ts` bounds the archive's size. If it exceeds the limit (`Outgrown`) or lacks
// space, a second attempt keeps the order of time.
//
// A start removes all `incoming` files, so a crash leaves either the old files or the archive.
// `compress` is the special case that keeps a file's records and positions, and needs no manifest.

import { assert } from "../../../base/lib/assert.ts";
import { COMPRESS_FILE, compressFile, type Steps, writeBlocks } from "../compression/steps.ts";
import { FileError, type Files } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { encodeArchiveHeader, encodeLead } from "../format/archive.ts";
import type { ArchiveForm } from "../format/chunks.ts";
import { compressedName } from "../format/compressed.ts";
import { writeFailed } from "../format/damage.ts";
import { COMPRESSED_FORMAT, fileName, SORTED_FORMAT } from "../format/files.ts";
import { IndexFile } from "../format/index-file.ts";
import { encodeChecked, META_FILE, type Meta } from "../format/metadata.ts";
import { CHAIN_START, SEGMENT_DATA_START } from "../format/segment.ts";
import { diskBytesOf, type LiveSegment, nameOf, openArchive } from "../live-segment.ts";
import type { DiskJobs } from "../maintenance/disk-jobs.ts";
import type { ManifestOwner } from "../maintenance/manifest-owner.ts";
import { verifyJobOf } from "../maintenance/scrubber.ts";
import { type DiskSpace, NoSpace, type SpaceGrant } from "../maintenance/space.ts";
import { isSurvived, type Task } from "../maintenance/task-runner.ts";
import type { IndexPages } from "../read/index-pages.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import { sourceOf } from "./archive-jobs.ts";
import { ArchiveSizes, type Choice, type Purpose } from "./archive-sizes.ts";
import { type Contents, filteredContents, liveContents } from "./contents.ts";
import type { Floors } from "./live-size.ts";
import { keylessOf, replacing } from "./manifest-changes.ts";

/** The parts of a log that its background work shares. */
export interface LogDependencies {
  readonly segments: SegmentSet;
  readonly files: Files;
  readonly indexes: IndexPages;
  readonly jobs: DiskJobs;
  readonly manifest: ManifestOwner;
  readonly space: DiskSpace;
  readonly meta: Meta;
  readonly segmentBytes: number;
  readonly tuning: LogTuning;
  readonly onDamage: (file: LiveSegment, message: string) => void;
  /** Called with files that have left the log, and with a plain file that a compressed one has replaced, to close them. */
  readonly onReclaimed: (olds: readonly LiveSegment[]) => void;
  readonly onCompressed: (file: LiveSegment) => void;
}

/** Ordered by partition, records take clearly more disk space than before. */
class Outgrown extends NoSpace {}

/** Rewrites the files of one log. */
export class Rewriter {
  /** Counts since startup: replacements, the files that they removed, the disk space that they freed, and damaged new files. */
  readonly probe = { runs: 0, files: 0, bytes: 0, failures: 0 };
  /** Called when a new file fails its verification. The old ones are intact, and are rewritten again later. */
  onFailed: (message: string) => void = () => undefined;
  /** Whether plain files may become compressed ones. */
  compresses = false;
  /** Memory of the window of a new archive, or of the sources that are kept decompressed. */
  memoryBytes = 0;
  /** The last entry that can have influenced the choice of records. */
  appliedIndex: () => number = () => 0;
  /** The last entry that is durable on this node, which may have applied later ones. */
  syncedIndex: () => number = () => 0;
  readonly #deps: LogDependencies;
  readonly #sizes: ArchiveSizes;
  /** The version that `meta.json` has, or is about to get. */
  #format: number;
  #savedFormat: number;
  /** The files whose last rewrite has failed: when the next may begin, and after how many failures. */
  #backoffs = new WeakMap<LiveSegment, { readonly untilMs: number; readonly failures: number }>();

  constructor(deps: LogDependencies) {
    this.#deps = deps;
    this.#sizes = new ArchiveSizes(deps, this);
    this.#format = deps.meta.format;
    this.#savedFormat = this.#format;
  }

  /** The content for `meta.json`, whose version must never fall. */
  stamped(meta: Meta): Meta {
    this.#format = Math.max(meta.format, this.#format);
    return { ...meta, format: this.#format };
  }

  /** Must run before a file appears that needs this format, by default a compressed one. */
  *formatSteps(format = COMPRESSED_FORMAT): Steps {
    if (this.#savedFormat >= format) return;
    const bytes = encodeChecked(this.stamped({ ...this.#deps.meta, format }));
    yield { kind: "replace_file", name: META_FILE, bytes };
    this.#savedFormat = Math.max(this.#savedFormat, format);
  }

  /** The index at which a watch can resume. It skips deleted entries that changed no key. */
  afterKeyless(index: number): number {
    const [first = 0, last = -1] = this.#deps.manifest.current.keyless ?? [];
    return first <= index && index <= last ? last + 1 : index;
  }

  /** Whether a rewrite of a file may begin. */
  mayRewrite(file: LiveSegment, nowMs: number): boolean {
    const isDue = nowMs >= (this.#backoffs.get(file)?.untilMs ?? nowMs);
    const isSound = !file.isDamaged && file.index instanceof IndexFile;
    return isDue && isSound && this.#isListed(file) && this.wouldFree(file);
  }

  /** Whether the state snapshot includes a file's state changes. False again if a damaged snapshot is discarded. */
  isCovered({ chain }: LiveSegment): boolean {
    return chain.index <= (this.#deps.manifest.current.base?.lastIndex ?? 0);
  }

  /** False on a short disk for a file that a backup or a transfer has open, because removing it would free no space. */
  wouldFree(file: LiveSegment): boolean {
    return !this.#deps.space.isShort || !this.#deps.jobs.isPinned(nameOf(file));
  }

  /** Lets the files that have failed be tried again at once. */
  wake(): void {
    this.#backoffs = new WeakMap();
  }

  /** Handles the exception of a task: its files are retried with exponential backoff. Throws if the node must stop. */
  failed(error: unknown, olds: readonly LiveSegment[], nowMs: number): void {
    const { segments, tuning, onDamage } = this.#deps;
    if (!(error instanceof FileError)) throw error;
    if (!isSurvived(error)) throw writeFailed("Cannot rewrite a file", error);
    const blamed = olds.filter(
      (old) => error.kind !== "no_space" && error.message.includes(nameOf(old)),
    );
    for (const old of olds) {
      const failures = Math.min(this.#backoffs.get(old)?.failures ?? 0, 3);
      const untilMs = nowMs + tuning.reclaimAgainMs * 2 ** failures;
      this.#backoffs.set(old, { untilMs, failures: failures + 1 });
    }
    for (const old of blamed)
      if (segments.has(old) && this.#isListed(old)) onDamage(old, error.message);
    if (error.kind !== "damaged" || blamed.length > 0) return;
    this.probe.failures += 1;
    this.onFailed(error.message);
  }

  #isListed({ isRepairing, sequence }: LiveSegment): boolean {
    return !isRepairing && !this.#deps.manifest.current.incoming.includes(sequence);
  }

  #assertUnchanged(olds: readonly LiveSegment[]): void {
    if (!olds.every((old) => this.#deps.segments.has(old) && this.#isListed(old)))
      throw new FileError("not_found", "A file was replaced during its rewrite");
  }

  /** Caches the decompressed content of these files for the following jobs. Evicts the files of the previous call. */
  keep(olds: readonly LiveSegment[]): void {
    const { jobs, tuning } = this.#deps;
    const compressed = olds.filter(({ isCompressed }) => isCompressed);
    const bytes = compressed.reduce((sum, { position }) => sum + position, 0);
    const kept = bytes <= tuning.rewriteMemoryBytes ? compressed : [];
    if (kept.length === 0 && this.memoryBytes === 0) return;
    this.memoryBytes = kept.length === 0 ? 0 : bytes;
    const sources = new Map(kept.map((old) => [nameOf(old), this.#sizes.layoutOf(old.position)]));
    jobs.run({ kind: "keep_sources", sources }, () => undefined);
  }

  /** Replaces a file by its compressed form, with the same positions. Returns its size; undefined if it does not shrink. */
  *compress(file: LiveSegment): Task<DiskBytes | undefined> {
    const { files, jobs, segments, space, tuning, onCompressed } = this.#deps;
    const name = nameOf(file);
    const grant = space.grant(diskBytesOf(file));
    const plainBytes = Math.max(file.position, files.size(name) ?? 0);
    let size: DiskBytes | undefined;
    try {
      size = yield* compressFile(name, plainBytes, tuning, { grant, check: this.#check(file) });
      if (size === undefined) return undefined;
      segments.noteStored(file, size, true);
      onCompressed(file);
      return size;
    } finally {
      if (size === undefined) jobs.removeFiles([COMPRESS_FILE]);
      grant.end();
    }
  }

  *#check(file: LiveSegment): Steps {
    // The file is in the page cache by now, so this job is short.
    yield verifyJobOf(file, this.#deps.meta.clusterId);
    yield* this.formatSteps();
    this.#assertUnchanged([file]);
  }

  /** The form of an archive that replaces adjacent files. */
  formFor([first]: readonly LiveSegment[]): ArchiveForm {
    const { archiveEntryBytes: entryBytes } = this.#deps.tuning;
    return { isSorted: true, entryBytes, firstIndex: first?.firstIndex ?? 0 };
  }

  /** Replaces adjacent files by an archive of their live records. Returns it, if there are any. Throws `FileError`. */
  *keepLive(
    olds: readonly LiveSegment[],
    floorOf: Floors["floorOf"],
    purpose: Purpose,
  ): Task<LiveSegment | undefined> {
    const { jobs, meta, tuning } = this.#deps;
    const sources = olds.map((old) => {
      const live: number[] = [];
      for (const { key, nextOffset } of old.index.ranges()) {
        const floor = floorOf(key);
        if (floor < nextOffset) live.push(key, floor);
      }
      const floors = new Float64Array(live);
      return { source: sourceOf(old, meta.clusterId), floors };
    });
    try {
      return yield* this.#rewrite(olds, purpose, (form) =>
        liveContents(sources, form, tuning, purpose === "purge"),
      );
    } finally {
      this.memoryBytes = 0;
      jobs.run({ kind: "begin_draft", form: undefined }, () => undefined);
    }
  }

  /** The same for what compaction by key has left of a file. Its plan must be complete. */
  keepFiltered(file: LiveSegment): Task<LiveSegment | undefined> {
    const { tuning } = this.#deps;
    const isDecompressing = this.memoryBytes === 0 && file.isCompressed === true;
    const blockBytes = isDecompressing ? tuning.compressBlockBytes : 0;
    return this.#rewrite([file], "purge", (form) => filteredContents(blockBytes, form, tuning));
  }

  /**
   * Orders the records by partition, unless that enlarges them or finds no room: then they keep their order. Similar records
   * that were written together to different partitions compress well only in the order of time.
   */
  *#rewrite(
    olds: readonly LiveSegment[],
    purpose: Purpose,
    contentsIn: (form: ArchiveForm) => Steps<Contents>,
  ): Task<LiveSegment | undefined> {
    const form = this.formFor(olds);
    const choice = { olds, form, contents: yield* contentsIn(form) };
    const limit = this.#sizes.limitOf(choice);
    try {
      return yield* this.#attempt(choice, purpose, limit);
    } catch (error) {
      if (!(error instanceof NoSpace && limit !== undefined)) throw error;
    }
    const inTime = { ...this.formFor(olds), isInTime: true };
    return yield* this.#attempt(
      { olds, form: inTime, contents: yield* contentsIn(inTime) },
      purpose,
    );
  }

  *#attempt(choice: Choice, purpose: Purpose, limit?: DiskBytes): Task<LiveSegment | undefined> {
    const { manifest, space } = this.#deps;
    const { olds, contents } = choice;
    this.memoryBytes = contents.memoryBytes ?? this.memoryBytes;
    const grant = space.grant(
      DiskBytes.sum(olds.map(diskBytesOf)).plus(this.#sizes.indexesOf(olds)),
    );
    const sequence = manifest.allocate();
    let archive: LiveSegment | undefined;
    try {
      if (contents.bytes > 0)
        archive = yield* this.#archive(choice, sequence, limit ? limited(grant, limit) : grant);
      this.#assertUnchanged(olds);
      if (!olds.every((old) => this.isCovered(old)))
        throw new FileError("not_found", "The base is being rebuilt");
    } catch (error) {
      const remove = (then?: () => void): void =>
        this.#remove([{ sequence, kind: "archive" }], grant, then);
      // A second attempt needs the space of this one.
      if (error instanceof NoSpace) yield remove;
      else remove();
      throw error;
    }
    yield (then) =>
      this.replace(olds, archive, then, {
        grant,
        isDropping: contents.isDropping,
        isCounted: purpose !== "sort",
      });
    return archive;
  }

  *#archive(choice: Choice, sequence: number, grant: SpaceGrant): Task<LiveSegment> {
    const {
      indexes,
      manifest,
      meta: { clusterId },
      tuning,
    } = this.#deps;
    const { olds, form, contents } = choice;
    const lead = encodeLead(form.firstIndex, form.isInTime);
    const validBytes = SEGMENT_DATA_START + lead.length + contents.bytes;
    // A page of many partitions takes a few records from a block of each.
    const blockBytes = Math.ceil(tuning.compressBlockBytes / (form.isInTime ? 1 : 2));
    const layout = { plainBytes: validBytes, blockBytes };
    const compressed = yield* this.#sizes.compressedSize(choice, layout);
    let stored = new DiskBytes(validBytes);
    grant.take((compressed ?? stored).plus(this.#sizes.indexesOf(olds)));
    yield (then) =>
      manifest.change(({ incoming }) => ({ incoming: [...incoming, sequence] }), then);
    const name = fileName(sequence, "archive");
    const head = Buffer.concat([encodeArchiveHeader(sequence, validBytes, clusterId), lead]);
    yield* this.formatSteps(SORTED_FORMAT);
    if (compressed === undefined) yield* writePlain(name, head, contents.pieces, grant);
    else {
      yield* this.formatSteps();
      const target = { ...layout, name: compressedName(name) };
      const { size, finish } = yield* writeBlocks(target, head, contents.pieces, grant);
      yield finish;
      stored = size;
    }
    const { entryBytes } = form;
    const derived = yield { kind: "derive_archive", sequence, clusterId, validBytes, entryBytes };
    grant.use(stored.plus(this.#sizes.indexesOf([{ sequence }])));
    assert(derived?.index !== undefined, "A derive_archive job must return the index");
    const index = indexes.open(derived.index);
    const [firstIndex, lastIndex] = [olds[0]?.firstIndex ?? 0, olds.at(-1)?.chain.index ?? 0];
    const archive = openArchive({ sequence, firstIndex, lastIndex, validBytes }, index);
    return { ...archive, stored, isCompressed: compressed !== undefined };
  }

  /** Replaces adjacent files by an archive, or removes any files if there is none. Calls `then` when that is durable. */
  replace(
    olds: readonly LiveSegment[],
    archive: LiveSegment | undefined,
    then: () => void,
    { grant = this.#deps.space.grant(DiskBytes.NONE), isDropping = true, isCounted = true } = {},
  ): void {
    const { manifest, segments, onReclaimed } = this.#deps;
    manifest.note((newest) => {
      const changed = replacing(newest, olds, archive);
      // Earlier releases deleted entries without setting `reclaimedAt`. For such a log, a sort leaves it unknown.
      const before = newest.reclaimedAt ?? (newest.compacted === null ? 0 : undefined);
      const reclaimedAt = isDropping ? Math.max(before ?? 0, this.appliedIndex()) : before;
      const keyless = keylessOf(newest, changed.compacted?.index ?? 0);
      const synced = isDropping ? Math.min(this.appliedIndex(), this.syncedIndex()) : 0;
      const syncedIndex = Math.max(newest.syncedIndex ?? 0, synced);
      return { ...changed, reclaimedAt, keyless, syncedIndex };
    });
    const compacted = manifest.current.compacted ?? CHAIN_START;
    manifest.save(() => {
      const freed = DiskBytes.sum(olds.map(diskBytesOf));
      if (isCounted) {
        this.probe.runs += 1;
        this.probe.files += olds.length;
        this.probe.bytes += Math.max(
          0,
          (archive ? freed.minus(diskBytesOf(archive)) : freed).count,
        );
      }
      if (archive !== undefined) segments.reclaim(olds, archive, compacted);
      else for (const old of olds) segments.reclaim([old], undefined, compacted);
      onReclaimed(olds);
      this.#remove(olds, grant);
      then();
    });
  }

  /** Removes files that the manifest marks for deletion. */
  #remove(
    olds: readonly Pick<LiveSegment, "sequence" | "kind">[],
    grant: SpaceGrant,
    then?: () => void,
  ): void {
    const { jobs, manifest } = this.#deps;
    const gone = new Set(olds.map(({ sequence }) => sequence));
    const names = olds.flatMap(({ sequence, kind }) =>
      ([kind, "index", "delta"] as const).map((each) => fileName(sequence, each)),
    );
    jobs.run({ kind: "remove_files", names }, (error) => {
      if (error !== undefined) throw writeFailed("Cannot maintain the log's files", error);
      manifest.note(({ incoming }) => ({ incoming: incoming.filter((one) => !gone.has(one)) }));
      grant.end(then);
      return undefined;
    });
  }
}

/** A grant that throws `Outgrown` as soon as its file exceeds `limit`. */
const limited = (grant: SpaceGrant, limit: DiskBytes): SpaceGrant => ({
  ...grant,
  use: (size) => {
    grant.use(size);
    if (limit.isBelow(size)) throw new Outgrown();
  },
});

function* writePlain(
  name: string,
  head: Uint8Array,
  contents: Contents["pieces"],
  grant: SpaceGrant,
): Steps {
  let [position, rest] = [0, head];
  for (const content of contents) {
    if ("kind" in content) {
      yield content;
      continue;
    }
    yield { kind: "write_archive", name, position, rest, content };
    position += rest.length + content.bytes;
    rest = new Uint8Array(0);
    grant.use(new DiskBytes(position));
  }
}
