// Fences the transactional producers of a restored log whose ids do not name the log that wrote them. A
// transaction that began after the backup could otherwise commit its second half.

import { decodeText, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { COMMAND, type CommandCursor, encodeCommand } from "../../../base/model/command-codec.ts";
import {
  KEYED_TABLE,
  keyedAddressOf,
  keyedTableOf,
  keyedValueOf,
} from "../../../base/model/keyed-commands.ts";
import { idTagOf, valueAfterLoss } from "../../../base/model/transactional-id.ts";
import type { Files } from "../disk.ts";
import { fileName } from "../format/files.ts";
import type { Manifest } from "../format/manifest.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  entryBytes,
  newEntryHeader,
  sealEntry,
} from "../format/segment.ts";
import { StateFileReader } from "../state/state-file.ts";
import { LOG_TUNING } from "../tuning.ts";

/** An encoded command, with its data if it is a chunk. */
export interface EntryPart {
  readonly command: Uint8Array;
  readonly data?: Uint8Array;
}

/** The fences that the state in these files needs. */
export function fencesIn(
  files: Files,
  { base, segments }: Pick<Manifest, "base" | "segments">,
): EntryPart[] {
  const deltas = segments
    .filter(({ lastIndex }) => lastIndex > (base?.lastIndex ?? 0))
    .map(({ sequence }) => fileName(sequence, "delta"));
  const fences = new Map<string, Uint8Array>();
  for (const name of base === null ? deltas : [fileName(base.sequence, "base"), ...deltas])
    for (const reader = new StateFileReader(files, name); reader.next(); )
      take(reader.item, fences);
  return [...fences.values()].map((command) => ({ command }));
}

/** Encodes commands as the entries that follow `end`, with its term and time. */
export function* entriesOf(all: readonly EntryPart[], end: ChainEnd): Generator<Uint8Array> {
  for (let at = 0, last = end; at < all.length; at += LOG_TUNING.fencesPerEntry) {
    const commands = all.slice(at, at + LOG_TUNING.fencesPerEntry);
    const data = Buffer.concat(commands.flatMap((part) => part.data ?? []));
    const body = Buffer.concat(commands.map(({ command }) => command));
    const entry = new Uint8Array(entryBytes(data.length, body.length));
    entry.set(Buffer.concat([data, body]), ENTRY_HEADER_BYTES);
    const header = {
      ...newEntryHeader(),
      ...last,
      kind: ENTRY_KIND.commands,
      index: last.index + 1,
      previousChecksum: last.checksum,
      dataBytes: data.length,
      commandBytes: body.length,
      commandCount: commands.length,
    };
    sealEntry(entry, viewOf(entry), 0, header);
    last = chainOf(header);
    yield entry;
  }
}

/** Keeps the encoded fence of each id whose newest value has no tag. */
function take(item: CommandCursor, fences: Map<string, Uint8Array>): void {
  const isSet = item.kind === COMMAND.keyedSet;
  if (!isSet && item.kind !== COMMAND.keyedRemoved) return;
  if (keyedTableOf(item) !== KEYED_TABLE.transactionState) return;
  const place = keyedAddressOf(item);
  const id = decodeText(place.key);
  fences.delete(id);
  if (!isSet || idTagOf(keyedValueOf(item)) !== undefined) return;
  const value = valueAfterLoss(keyedValueOf(item));
  fences.set(id, encodeCommand({ kind: "keyedSet", ...place, value }));
}
