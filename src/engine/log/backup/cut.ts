// Ends the backup of a stopped node before an entry that the node cannot apply. Only applied segments get an index and a
// delta, so such an entry is in the open parts of the backup, and no saved state includes it. But older files may lack
// records because of an entry there: a deletion, the end of a transaction, a pack, a setting. A backup cannot end before that.

import { FatalError } from "../../../base/lib/fatal.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { isOfGroup } from "../../../base/model/group-commands.ts";
import type { Files } from "../disk.ts";
import { corrupt } from "../format/damage.ts";
import { fileName } from "../format/files.ts";
import { chainOf, ENTRY_HEADER_BYTES, SEGMENT_DATA_START } from "../format/segment.ts";
import { type EntryVisitor, scanSegment } from "../format/segment-scan.ts";
import { endOfSnapshot } from "../snapshot-manifest.ts";
import type { BackupHead } from "./format.ts";

/** The entries of a directory after the end of its backup, and what they contain. */
export interface LeftOut {
  firstIndex: number;
  lastIndex: number;
  firstMs: number;
  lastMs: number;
  records: number;
  keyChanges: number;
  otherCommands: number;
  /** Set if they may have made a version that kept no note of it remove records from the files. */
  mayHaveRemoved?: true;
}

/** Returns the header of a backup that ends with the entry at `index`. Throws `FatalError` if the log cannot end there. */
export function cutAfter(
  files: Files,
  whole: BackupHead,
  index: number,
): { readonly head: BackupHead; readonly leftOut: LeftOut | undefined } {
  let chain = endOfSnapshot(whole.offer);
  if (index < chain.index || index > whole.applied.index)
    throw new FatalError(
      "invalid_arguments",
      `--index ${index}: must be from ${chain.index}, where the saved state of this directory ends, to ${whole.applied.index}, its last entry`,
    );
  let applied = chain;
  let lowest = index;
  let leftOut: LeftOut | undefined;
  const commands = new CommandCursor();
  const visit: EntryVisitor = (bytes, view, at, header) => {
    if (header.index === index) applied = chainOf(header);
    if (header.index <= index) return;
    const { index: lastIndex, timestampMs: lastMs } = whole.applied;
    leftOut ??= {
      firstIndex: header.index,
      lastIndex,
      firstMs: header.timestampMs,
      lastMs,
      records: 0,
      keyChanges: 0,
      otherCommands: 0,
    };
    const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
    commands.reset(bytes, view, start, start + header.commandBytes);
    while (commands.next()) {
      count(commands, leftOut);
      if (keepsRecords(commands.kind)) continue;
      const { reclaimedAt, compacted } = whole.offer;
      if (header.index <= (reclaimedAt ?? 0)) lowest = header.index;
      if (reclaimedAt === undefined && compacted !== null) leftOut.mayHaveRemoved = true;
    }
  };
  for (const { sequence, salt, bytes } of whole.open) {
    const scan = { salt, from: SEGMENT_DATA_START, end: bytes, chain };
    chain = scanSegment(files, fileName(sequence, "log"), scan, visit).chain;
  }
  if (applied.index !== index) throw corrupt(`Cannot read the log up to index ${index}`);
  if (lowest > index)
    throw new FatalError(
      "invalid_arguments",
      `--index ${index}: must be at least ${lowest}, because the node has since removed records from its files that an earlier state may have had. Restore an older backup instead`,
    );
  const open = whole.open.filter(({ firstIndex }) => firstIndex <= index);
  return { head: { ...whole, applied, createdMs: applied.timestampMs, open }, leftOut };
}

const HARMLESS: ReadonlySet<number> = new Set([
  COMMAND.chunk,
  COMMAND.remembered,
  COMMAND.topicCreated,
  COMMAND.configured,
  COMMAND.rocketReserved,
  COMMAND.namespaceCreated,
  COMMAND.namespaceFloor,
  COMMAND.namespaceRemoved,
]);

/** Whether a command cannot make a node remove records of older files. A record replaces others only once its file is sealed. */
const keepsRecords = (kind: number): boolean =>
  HARMLESS.has(kind) || isOfKey(kind) || isOfGroup(kind);

const isOfKey = (kind: number): boolean => kind === COMMAND.kvPut || kind === COMMAND.kvDeleted;

function count(command: CommandCursor, into: LeftOut): void {
  if (command.kind === COMMAND.chunk) into.records += command.chunkCount;
  else if (isOfKey(command.kind)) into.keyChanges += 1;
  else into.otherCommands += 1;
}
