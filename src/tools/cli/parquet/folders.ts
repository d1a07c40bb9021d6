// Decides whether an export may continue a destination, and ties the destination's folders to its topic. Every refusal comes
// before the first mark is written.
//
// A position is checked against the partition's records, not against the id of the log. An older copy of a data directory has
// the same id and other records, and a restored log has another id and may have the same records.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../../base/lib/codecs/checksum.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Destination } from "./destination.ts";
import { COLUMNS, type ColumnTypes } from "./file.ts";
import { adoptOldFolder, OLD_COLUMNS } from "./legacy.ts";
import { Folder, MARK, type Position } from "./marks.ts";
import type { TopicReader } from "./reader.ts";

/** The end of the topic's mark in a decoded export. Versions that cannot decode take it for another topic, and so refuse the folder. */
export const DECODED = ".decoded";
/** The same in an export without a leader. Its node may be behind, so it neither continues an export nor is continued. */
export const LOCAL = ".local";

/** What an export reads. */
export interface Source {
  readonly topicId: number;
  readonly partitions: readonly Wire.Partition[];
  readonly kind: "" | typeof DECODED | typeof LOCAL;
  readonly group: string;
  readonly reader: TopicReader;
}

/** A destination that is ready for the files of an export. */
export interface Folders {
  readonly all: readonly Folder[];
  /** A destination keeps its column types, because readers refuse a mixture. */
  readonly columns: ColumnTypes;
  /** Whether the group shows this destination's progress. Any other group may have the position of an export of 0.10.0. */
  readonly hasGroup: boolean;
  /** Tells the user where a destination begins, if the user may expect another position. */
  readonly note: string | undefined;
}

/** Opens the folders of all partitions. Throws `FatalError` if the destination has something that this export cannot continue. */
export async function openFolders(destination: Destination, source: Source): Promise<Folders> {
  const { kind, group, reader } = source;
  const owner = `${MARK.topic}${source.topicId}${kind}`;
  const all: Folder[] = [];
  /** The folders of 0.10.0 or earlier. */
  const old = new Set<Folder>();
  for (const bounds of source.partitions) {
    const folder = await Folder.open(destination, bounds.partition);
    all.push(folder);
    const hasFiles = (await folder.filesFrom(0)).length > 0;
    if (hasFiles || folder.marks(MARK.topic).length > 0) {
      checkKind(folder, kind);
      if (!folder.keepsPosition) old.add(folder);
    }
    // A folder that has got no record begins again with any topic.
    const isUsed = hasFiles || old.has(folder) || (folder.position?.next ?? 0) > 0;
    if (isUsed && folder.marks(MARK.topic).some((mark) => mark !== owner))
      throw refusal(folder, "has the files of another topic, or of a deleted one with this name");
    await checkPosition(folder, bounds, reader);
  }
  const isNew = old.size === 0 && !all.some((folder) => folder.keepsPosition);
  const starts = await startsOf(all, old, source);
  const groupMark = MARK.group + hash32(encodeText(group)).toString(16).padStart(8, "0");
  const hasGroup =
    kind !== LOCAL &&
    (old.size > 0 || all[0]?.marks(groupMark).length === 1 || !(await reader.hasCommits(group)));
  if (hasGroup) await all[0]?.mark(groupMark);
  const plain = kind === DECODED ? [] : all.filter((one) => one.marks(MARK.topic).length > 0);
  const oldest = plain.filter((folder) => folder.marks(MARK.columns).length === 0);
  // The next run can complete these marks. It takes the group's positions only while an old folder is left, so those come last.
  for (const folder of [...all.filter((one) => !old.has(one)), ...old]) {
    if (starts.has(folder)) await folder.moveTo(starts.get(folder));
    if (kind !== DECODED && oldest.length === 0) await folder.mark(MARK.columns);
    await folder.mark(owner, MARK.topic);
    if (oldest.includes(folder)) await adoptOldFolder(destination, folder.name, owner);
  }
  let note: string | undefined;
  if (old.size > 0)
    note = `The destination is of 0.10.0 or earlier, so the export continues it at the commits of the group ${group}. If another --group has written it, records may be missing or repeated`;
  else if (isNew && !hasGroup && kind !== LOCAL)
    note = `The destination is new, so it gets every record. The export ignores the commits of the group ${group}, and leaves them as they are`;
  return { all, columns: oldest.length > 0 ? OLD_COLUMNS : COLUMNS, hasGroup, note };
}

/**
 * Throws `FatalError` if a partition contradicts the position of its folder. A last record that is gone contradicts nothing:
 * the read from the position reports the records that were deleted after it.
 */
export async function checkPosition(
  folder: Folder,
  { next_offset: end }: Wire.Partition,
  reader: TopicReader,
): Promise<void> {
  const { next = 0, last } = folder.position ?? {};
  const cause = "The log has lost exported records, as in a restore, or is of another cluster";
  if (next > end)
    throw refusal(
      folder,
      `continues at offset ${next}, but the partition ends at offset ${end}. ${cause}`,
    );
  if (next === 0) return;
  // The offsets between the last record and the position had no records, but this log may have filled them.
  const found = await reader.stampsBetween(folder.partition, last?.offset ?? 0, next);
  const other = found.find((stamp) => !Bun.deepEquals(stamp, last));
  if (other !== undefined)
    throw refusal(
      folder,
      `does not match the partition, which has another record at offset ${other.offset}. ${cause}`,
    );
}

/** Where the folders without a mark of their position begin. Undefined stands for the partition's first record. */
async function startsOf(
  all: readonly Folder[],
  old: ReadonlySet<Folder>,
  source: Source,
): Promise<ReadonlyMap<Folder, Position | undefined>> {
  // A partition that was added after the first run owes the destination all its records.
  const isBegun = all.some((folder) => folder.position !== undefined);
  const start = isBegun ? { next: 0, last: undefined } : undefined;
  const starts = new Map<Folder, Position | undefined>();
  // Up to 0.10.0, a folder was created with its first file, so the group also counts for the missing ones.
  for (const folder of all.filter((one) => !one.keepsPosition))
    starts.set(folder, old.size > 0 ? await positionOfGroup(folder, source) : start);
  return starts;
}

const refusal = ({ name }: Folder, why: string): FatalError =>
  new FatalError("invalid_arguments", `${name} ${why}. Use an empty destination`);

/** Refuses a used folder that was begun another way. */
function checkKind(folder: Folder, kind: Source["kind"]): void {
  const owners = folder.marks(MARK.topic);
  if (kind === LOCAL)
    throw new FatalError(
      "node_unavailable",
      `${folder.name} has files, which cannot be continued without a leader. Wait for one, or use an empty destination`,
    );
  if (owners.some((mark) => mark.endsWith(LOCAL)))
    throw refusal(folder, "was written without a leader, and cannot be continued");
  const isDecoded = owners.some((mark) => mark.endsWith(DECODED));
  if (isDecoded !== (kind === DECODED))
    throw new FatalError(
      "invalid_arguments",
      `${folder.name} was begun ${isDecoded ? "with" : "without"} --decode. Continue it that way, or use an empty destination`,
    );
}

/** Where a folder of 0.10.0 or earlier continues. */
async function positionOfGroup(
  folder: Folder,
  { group, reader }: Source,
): Promise<Position | undefined> {
  const next = await reader.positionOf(group, folder.partition);
  const way = "Name the --group that has written it, or use an empty destination";
  await folder.checkFree(next, 0, `the group ${group}. ${way}`);
  if (next === 0) return undefined;
  const [last] = await reader.stampsBetween(folder.partition, next - 1, next);
  // A position without a stamp would say that no record lies before it.
  return { next, last: last ?? { offset: next - 1, timeMs: 0 } };
}
