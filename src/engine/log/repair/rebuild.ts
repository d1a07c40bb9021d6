// The writes of a repair. New files get new numbers, and count once one manifest lists them: until then the directory is as it
// was. That manifest also notes the rest of the work, which the next repair finishes after an interruption.

import { aloneAs } from "../../../base/model/cluster.ts";
import { OLD_LEVEL } from "../../../base/model/legacy.ts";
import { type EntryPart, entriesOf, fencesIn } from "../backup/fences.ts";
import { LaterSegment } from "../backup/later-segment.ts";
import type { PlainFiles } from "../compression/plain-files.ts";
import { encodeArchiveHeader, encodeLead } from "../format/archive.ts";
import { layOut } from "../format/archive-layout.ts";
import { dataFormat, FILE_KINDS, fileName, parseFileName } from "../format/files.ts";
import {
  type ArchiveFile,
  type BaseFile,
  encodeManifest,
  endOf,
  type Manifest,
  type SealedSegment,
} from "../format/manifest.ts";
import { encodeChecked, MANIFEST_FILE, META_FILE } from "../format/metadata.ts";
import { GrowingIndex } from "../format/offset-index.ts";
import { ENTRY_HEADER_BYTES, SEGMENT_DATA_START } from "../format/segment.ts";
import { useCopy } from "../recovery/files.ts";
import { writeState } from "../recovery/identity.ts";
import { replaceFile, runJob } from "../run-job.ts";
import { DeltaBuilder } from "../state/delta.ts";
import { writeTables } from "../state/derive.ts";
import { mergeBase } from "../state/merge.ts";
import { LOG_TUNING } from "../tuning.ts";
import type { Metadata } from "./damaged-metadata.ts";
import type { Holes } from "./holes.ts";
import { withFiller } from "./salvage.ts";
import { follow, type LogFile, type Survey } from "./survey.ts";

const INTERRUPTED = "A repair was interrupted";

/** What a repair adds to the log. */
export interface Additions {
  readonly level: number;
  /** The commands that follow the log's end. */
  readonly parts: readonly EntryPart[];
  /** Writes files that are kept with the old ones, and returns their names. The log is still unchanged. */
  readonly save: () => readonly string[];
  /** For the repair that finishes this one. */
  readonly report: object;
}

/** One repair of a directory. All methods may throw `FileError`. */
export class Rebuild {
  /** The folder in `quarantine/` that gets the old files. */
  readonly folder: string;
  readonly #files: PlainFiles;
  readonly #metadata: Metadata;
  readonly #survey: Survey;
  readonly #holes: Holes;
  #next: number;

  constructor(files: PlainFiles, metadata: Metadata, survey: Survey, holes: Holes) {
    this.#files = files;
    this.#metadata = metadata;
    this.#survey = survey;
    this.#holes = holes;
    this.#next = files
      .list()
      .map((name) => (parseFileName(name)?.sequence ?? 0) + 1)
      .reduce((most, next) => Math.max(most, next), metadata.manifest.nextSequence);
    this.folder = `repair-${this.#next}`;
  }

  run({ level, parts, save, report }: Additions): void {
    const [files, survey] = [this.#files, this.#survey];
    const { manifest: old, meta, isManifestLost } = this.#metadata;
    // The manifest itself may be the wrong file, so nothing is deleted on its word.
    for (const name of namesOf(files, old.incoming)) files.quarantine(name, this.folder);
    const saved = save();
    const count = survey.files.filter(({ problem }) => problem !== undefined).length;
    const replayed = survey.files.filter(({ source }) => source === "entries").length;
    const fresh = Array.from({ length: count + replayed + 2 }, (_, i) => this.#next + i);
    const nextSequence = this.#next + fresh.length;
    const damage = isManifestLost ? INTERRUPTED : old.damage;
    replaceFile(
      files,
      MANIFEST_FILE,
      encodeChecked({ ...old, incoming: fresh, nextSequence, damage }),
    );
    const format = Math.max(meta.format, dataFormat(level));
    replaceFile(files, META_FILE, encodeChecked({ ...meta, format }));

    const base = this.#writeBase();
    const [segments, archives]: [SealedSegment[], ArchiveFile[]] = [[], []];
    const aside = [...survey.behind];
    let { compacted } = old;
    for (const file of survey.files) {
      const { segment, sequence, firstIndex, lastIndex, validBytes } = file;
      if (file.problem === undefined) {
        if (segment === undefined) archives.push({ sequence, firstIndex, lastIndex, validBytes });
        else segments.push(segment);
        continue;
      }
      aside.push(sequence);
      archives.push(...this.#writeArchive(file, level));
      if (segment !== undefined && lastIndex > (compacted?.index ?? 0)) compacted = endOf(segment);
    }
    if (old.base !== null && old.base !== base) aside.push(old.base.sequence);
    const fences = survey.isCut ? fencesIn(files, { base, segments: [] }) : [];
    segments.push(...this.#writeEntries([...parts, ...fences]));
    const used = new Set([...segments, ...archives, base].map((file) => file?.sequence));
    const unused = [...fresh, ...this.#emptySegments(aside)].filter((one) => !used.has(one));
    const manifest: Manifest = {
      ...{ ...old, segments, archives, base, compacted, nextSequence },
      ...{ openFrom: nextSequence, open: [], incoming: unused, damage: INTERRUPTED },
      // A later cut before the new entries would skip the same offsets again.
      reclaimedAt: Math.max(survey.end.index, segments.at(-1)?.lastIndex ?? 0),
      // The files were found clean at a later entry, before which a transaction may have committed that is aborted here.
      ...(survey.isCut && { clean: undefined }),
      repair: { folder: this.folder, aside: [...saved, ...namesOf(files, aside)], report },
    };
    files.syncDirectory();
    replaceFile(files, MANIFEST_FILE, encodeManifest(manifest));
    finishRepair(files, { ...this.#metadata, manifest }, survey.isCut);
  }

  /** The preallocated segments of this log. */
  #emptySegments(aside: readonly number[]): number[] {
    const { open, openFrom } = this.#metadata.manifest;
    return open
      .filter((sequence) => sequence >= openFrom && !aside.includes(sequence))
      .filter((sequence) => this.#files.size(fileName(sequence, "log")) !== undefined);
  }

  /** Merges the whole state, so that any segment may become an archive. */
  #writeBase(): BaseFile | null {
    const [files, survey] = [this.#files, this.#survey];
    const { manifest, meta } = this.#metadata;
    const { clusterId } = meta;
    if (manifest.base !== null && survey.base?.endsWith(".copy")) {
      const name = fileName(manifest.base.sequence, "base");
      if (files.size(name) !== undefined) files.quarantine(name, this.folder);
      useCopy(files, manifest.base);
    }
    const deltaSequences = survey.files.flatMap(({ source, segment }) => {
      if (segment === undefined || source === undefined) return [];
      return source === "delta" ? segment.sequence : this.#writeDelta(segment);
    });
    if (deltaSequences.length === 0) return manifest.base;
    const [sequence, baseSequence] = [this.#next++, survey.base && manifest.base?.sequence];
    const job = { sequence, clusterId, baseSequence: baseSequence || undefined, deltaSequences };
    return { sequence, ...mergeBase(files, { kind: "merge_base", ...job }) };
  }

  /** Returns its number. Under that of the segment, the delta of a cut one would hide the loss. */
  #writeDelta(segment: SealedSegment): number {
    const [index, delta, sequence] = [new GrowingIndex(), new DeltaBuilder(), this.#next++];
    const before = { index: segment.firstIndex - 1, checksum: segment.previousChecksum };
    follow(withFiller(this.#files), segment, before, (bytes, view, at, header, position) => {
      index.addEntry(bytes, view, at, header, position);
      const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
      delta.addCommands(bytes, view, start, start + header.commandBytes);
    });
    writeTables(this.#files, { ...this.#metadata.meta, sequence }, index, delta, endOf(segment));
    return sequence;
  }

  /** Writes the archive that replaces a file, unless it would be empty. */
  #writeArchive(file: LogFile, level: number): ArchiveFile[] {
    const chunks = this.#holes.contentsOf(file);
    if (chunks.length === 0) return [];
    const [files, sequence, { clusterId }] = [this.#files, this.#next++, this.#metadata.meta];
    // A segment without entries lies before the one that has its first index.
    const [firstIndex, { lastIndex }] = [Math.min(file.firstIndex, file.lastIndex), file];
    const isSorted = level >= OLD_LEVEL.sortedArchives;
    const form = {
      isSorted,
      entryBytes: LOG_TUNING.archiveEntryBytes,
      firstIndex: firstIndex || 1,
    };
    const lead = isSorted ? encodeLead(form.firstIndex) : new Uint8Array(0);
    const entries = layOut(form, chunks, (chunk) => chunk);
    const validBytes = SEGMENT_DATA_START + lead.length + entries.length;
    const name = fileName(sequence, "archive");
    files.create(name);
    files.write(
      name,
      0,
      Buffer.concat([encodeArchiveHeader(sequence, validBytes, clusterId), lead]),
    );
    files.write(name, validBytes - entries.length, entries);
    files.sync(name);
    runJob(files, { kind: "derive_archive", sequence, clusterId, validBytes });
    return [{ sequence, firstIndex, lastIndex, validBytes }];
  }

  /** Writes a segment with new entries, in a term that no leader has had. */
  #writeEntries(parts: readonly EntryPart[]): SealedSegment[] {
    if (parts.length === 0) return [];
    const [files, { end }, { meta, hardState }] = [this.#files, this.#survey, this.#metadata];
    const term = Math.max(hardState.term, end.term) + 1;
    const later = new LaterSegment(files, this.#next++, meta.clusterId, end);
    for (const entry of entriesOf(parts, { ...end, term })) later.append(entry);
    later.finish();
    files.sync(fileName(later.sequence, "log"));
    const written = { sequence: later.sequence, validBytes: later.bytes, lastIndex: Infinity };
    return [follow(files, written, end, () => undefined) as SealedSegment];
  }
}

const namesOf = (files: PlainFiles, sequences: readonly number[]): string[] =>
  sequences
    .flatMap((sequence) => FILE_KINDS.map((kind) => fileName(sequence, kind)))
    .filter((name) => files.size(name) !== undefined);

/** Does the work that a repair's manifest notes, and lets the node start again. */
export function finishRepair(files: PlainFiles, metadata: Metadata, isCut: boolean): void {
  const { meta, hardState, stateCounter } = metadata;
  const { repair, ...manifest } = metadata.manifest;
  for (const name of repair?.aside ?? [])
    if (files.size(name) !== undefined) files.quarantine(name, repair?.folder);
  for (const name of namesOf(files, manifest.incoming)) files.remove(name);
  const ends = [manifest.compacted, ...manifest.segments.map(endOf)];
  const { index = 0, term = 0 } =
    ends.reduce((last, end) => ((end?.index ?? 0) > (last?.index ?? 0) ? end : last)) ?? {};
  const { membership } = hardState;
  const alone = { ...aloneAs(meta.nodeId, meta.incarnation), epoch: membership.epoch + 1 };
  writeState(files, stateCounter + 1, {
    ...hardState,
    term: Math.max(term, hardState.term),
    commitIndex: index,
    // A learner may have the entries that are cut off.
    ...(isCut && {
      membership: membership.members.length > 1 ? alone : membership,
      configurationIndex: index,
      positions: undefined,
    }),
  });
  replaceFile(files, MANIFEST_FILE, encodeManifest({ ...manifest, damage: null, incoming: [] }));
}
