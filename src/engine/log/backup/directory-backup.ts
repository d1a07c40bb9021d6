// Makes a backup of the data directory of a stopped node, without changing the directory. The backup leaves out a torn tail, as
// recovery does. It includes entries that a cluster may not have committed: the directory does not say which those are.

import type { Files } from "../disk.ts";
import { scanArchive } from "../format/archive.ts";
import { corrupt, unusable, withDamage } from "../format/damage.ts";
import { extentOf } from "../format/extents.ts";
import { backupFormat, fileName } from "../format/files.ts";
import { readIndex } from "../format/index-file.ts";
import { endOf, knownDurable, readManifest } from "../format/manifest.ts";
import { META_FILE, type Meta, STATE_FILE } from "../format/metadata.ts";
import { CHAIN_START, type ChainEnd, SEGMENT_DATA_START } from "../format/segment.ts";
import {
  type EntryVisitor,
  findMarks,
  readSegmentHeader,
  scanSegment,
  visitEntries,
} from "../format/segment-scan.ts";
import { readChecked, readNewestState } from "../format/small-files.ts";
import {
  checkSizes,
  findUnsealed,
  missingFiles,
  type UnsealedSegments,
} from "../format/unsealed.ts";
import { TopicTally } from "../inspect/topics.ts";
import { refuseUnknownFormat } from "../recovery/identity.ts";
import { refuseMixed } from "../recovery/own-folder.ts";
import type { RecordRange } from "../repair/packed-tally.ts";
import { readAround } from "../repair/salvage.ts";
import type { SnapshotSegment } from "../snapshot-manifest.ts";
import { isUsableDelta } from "../state/state-file.ts";
import { cutAfter, type LeftOut } from "./cut.ts";
import {
  BACKUP_PIECE_BYTES,
  type BackupHead,
  BackupWriter,
  gapsField,
  type OpenPart,
  ownParts,
} from "./format.ts";
import { type EarlierFiles, referToEarlierBackups } from "./increment.ts";
import { tablesOf } from "./tables.ts";

/** Options for a backup of a stopped node's data directory. */
export interface BackupOptions {
  /** Files that earlier backups contain, and that the new incremental backup need not repeat. */
  readonly held?: EarlierFiles | undefined;
  /** Whether the backup may contain damaged log files. If so, it also gets their indexes and state-change files, to keep the intact parts usable. */
  readonly skipsDamage?: boolean;
  /** Ends the backup with the entry at `index`. `report` learns what the later entries contain, if there are any. */
  readonly until?: { readonly index: number; report(leftOut: LeftOut): void } | undefined;
}

/** Reads a data directory and yields it piece by piece as a backup stream. Returns the backup's header. Throws `FatalError`, `FileError`. */
export function* backupOf(
  files: Files,
  { held, skipsDamage = false, until }: BackupOptions,
): Generator<Uint8Array, BackupHead> {
  const whole = withDamage(() => headOf(files));
  const cut = until && withDamage(() => cutAfter(files, whole, until.index));
  if (cut?.leftOut !== undefined) until?.report(cut.leftOut);
  const rested = referToEarlierBackups(cut?.head ?? whole, held);
  // The verification of a full backup finds its gaps.
  const gaps = rested.earlier.length > 0 ? withDamage(() => gapsIn(files, rested)) : [];
  const found = { ...rested, ...gapsField(gaps) };
  const head = skipsDamage ? { ...found, tables: tablesOf(files, found.offer) } : found;
  const read = skipsDamage ? readAround : readPlainly;
  const writer = new BackupWriter();
  yield writer.head(head);
  const memory = new Uint8Array(BACKUP_PIECE_BYTES);
  for (const { part, name, bytes } of ownParts(head))
    for (let position = 0; position < bytes; position += BACKUP_PIECE_BYTES) {
      const piece = memory.subarray(0, Math.min(BACKUP_PIECE_BYTES, bytes - position));
      const count = withDamage(() => read(files, name, position, piece));
      if (count < piece.length)
        throw corrupt(`Cannot read ${name}: it ends at ${position + count}`);
      yield writer.piece(part, position, piece);
    }
  yield writer.end();
  return head;
}

/** The gaps of a backup's log. It reads a sealed file only if that file's index or delta cannot be used. */
function gapsIn(
  files: Files,
  { offer, open, applied, clusterId }: BackupHead,
): readonly RecordRange[] {
  const tally = new TopicTally();
  tally.readState(files, offer);
  const hasIndex = (sequence: number): boolean => {
    const index = readIndex(files, sequence, clusterId);
    for (const range of index?.ranges() ?? [])
      tally.cover(range.key, range.firstOffset, range.nextOffset);
    return index !== undefined;
  };
  for (const archive of offer.archives)
    if (!hasIndex(archive.sequence))
      scanArchive(files, { ...archive, clusterId }, tally.visitArchive);
  const unread = offer.segments.filter(
    (one) =>
      !hasIndex(one.sequence) ||
      (one.lastIndex > (offer.base?.lastIndex ?? 0) &&
        !isUsableDelta(files, { ...one, clusterId })),
  );
  const visit: EntryVisitor = (bytes, view, at, header, position) => {
    if (header.index <= applied.index) tally.visit(bytes, view, at, header, position);
  };
  for (const part of [...unread, ...open]) {
    const name = fileName(part.sequence, "log");
    const end = Math.min("bytes" in part ? part.bytes : part.validBytes, files.size(name) ?? 0);
    visitEntries(files, name, SEGMENT_DATA_START, end, visit);
  }
  return tally.gaps(applied.index, offer);
}

const readPlainly: typeof readAround = (files, name, position, into) =>
  files.read(name, position, into);

function headOf(files: Files): BackupHead {
  refuseUnknownFormat(files);
  const meta = readChecked(files, META_FILE) as Meta | undefined;
  const state = readNewestState(files)?.state;
  if (meta === undefined || state === undefined || meta.clusterId === "")
    throw unusable(`Cannot back the directory up: ${META_FILE} or ${STATE_FILE} cannot be used`);
  const manifest = readManifest(files);
  refuseMixed(files, manifest);
  const [missing] = missingFiles(files, manifest, meta.clusterId);
  if (missing !== undefined) throw corrupt(`Cannot find ${missing}, which the manifest lists`);

  const segments: SnapshotSegment[] = [];
  const open: OpenPart[] = [];
  const compacted = manifest.compacted ?? CHAIN_START;
  let end = compacted;
  let index = compacted.index;
  let term = compacted.term;
  for (const segment of manifest.segments) {
    const { sequence, firstIndex, validBytes, isDerived } = segment;
    const header = readSegmentHeader(files, fileName(sequence, "log"));
    // A segment file whose preallocation was interrupted contains no log entries.
    if (typeof header === "string" && header !== "empty")
      throw corrupt(`Cannot read ${fileName(sequence, "log")}: ${header}`);
    const salt = typeof header === "string" ? 0 : header.salt;
    // The first segment without an index, and all later ones, are backed up as open (still being written).
    if (isDerived && open.length === 0) {
      segments.push({ ...segment, salt });
      if (segment.lastIndex > index) ({ lastIndex: index, lastTerm: term } = segment);
    } else if (segment.lastIndex >= firstIndex)
      open.push({ sequence, salt, firstIndex, bytes: validBytes });
    if (segment.lastIndex > end.index) end = endOf(segment);
  }
  const unsealed = findUnsealed(files, manifest, meta.clusterId).open;
  const tail = scanTail(files, unsealed, end, knownDurable(state, manifest));
  open.push(...tail.parts);
  end = tail.end;
  const { archives, base } = manifest;
  return {
    format: backupFormat(meta.format),
    // The backup is dated by its last log entry, because the node may have been stopped long ago.
    createdMs: end.timestampMs,
    nodeId: meta.nodeId,
    clusterId: meta.clusterId,
    incarnation: meta.incarnation,
    epoch: state.membership.epoch,
    applied: end,
    stateHash: null,
    offer: {
      index,
      term,
      segments,
      archives,
      compacted: manifest.compacted,
      base,
      clean: manifest.clean,
      reclaimedAt: manifest.reclaimedAt,
    },
    open,
    tables: [],
    earlier: [],
  };
}

/** Reads the unsealed segments up to the first invalid data. Throws `FatalError` if a log entry after that point had been synced. */
function scanTail(
  files: Files,
  segments: UnsealedSegments["open"],
  sealedEnd: ChainEnd,
  durableIndex: number,
): { readonly parts: readonly OpenPart[]; readonly end: ChainEnd } {
  checkSizes(files, segments);
  const parts: OpenPart[] = [];
  let end = sealedEnd;
  let syncedIndex = durableIndex;
  let fault: string | undefined;
  for (const file of segments) {
    const { name, sequence, salt } = file;
    const range = { name, salt, from: SEGMENT_DATA_START, ...extentOf(files, file, segments) };
    if (fault === undefined) {
      const result = scanSegment(files, name, { ...range, chain: end }, () => undefined);
      if (result.entries > 0)
        parts.push({ sequence, salt, firstIndex: end.index + 1, bytes: result.position });
      end = result.chain;
      if (result.fault === undefined) continue;
      fault = `${name} at ${result.position}: ${result.fault}`;
    }
    syncedIndex = Math.max(syncedIndex, findMarks(files, range).syncedIndex);
  }
  if (end.index < syncedIndex)
    throw corrupt(
      `Cannot read ${fault ?? "the log: it ends early"}, after index ${end.index}, but index ${syncedIndex} was durable`,
    );
  return { parts, end };
}
