// Decides whether an export may continue a destination, and ties the destination's folders to its topic and its log. Every
// refusal comes before the first mark is written.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../../base/lib/codecs/checksum.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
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
  readonly logId: string;
  readonly topicId: number;
  readonly partitions: number;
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
}

/** Opens the folders of all partitions. Throws `FatalError` if the destination has something that this export cannot continue. */
export async function openFolders(destination: Destination, source: Source): Promise<Folders> {
  const { kind, group, reader } = source;
  const [owner, log] = [`${MARK.topic}${source.topicId}${kind}`, MARK.log + source.logId];
  const all: Folder[] = [];
  const inherited = new Map<Folder, Position | undefined>();
  for (let partition = 0; partition < source.partitions; partition++) {
    const folder = await Folder.open(destination, partition);
    all.push(folder);
    const hasFiles = (await folder.filesFrom(0)).length > 0;
    if (!hasFiles && folder.marks(MARK.topic).length === 0) continue;
    checkKind(folder, kind);
    const isOld = folder.marks(MARK.log).length === 0;
    // A folder that has got no record begins again with any topic and log.
    if (!isOld && !hasFiles && (folder.position?.next ?? 0) === 0) continue;
    if (folder.marks(MARK.topic).some((mark) => mark !== owner))
      throw refusal(folder, "has the files of another topic, or of a deleted one with this name");
    if (isOld) inherited.set(folder, await positionOfGroup(folder, source));
    else if (folder.marks(MARK.log).some((mark) => mark !== log)) await checkLog(folder, reader);
  }
  const groupMark = MARK.group + hash32(encodeText(group)).toString(16).padStart(8, "0");
  const hasGroup =
    kind !== LOCAL &&
    (inherited.size > 0 ||
      all[0]?.marks(groupMark).length === 1 ||
      !(await reader.hasCommits(group)));
  if (hasGroup) await all[0]?.mark(groupMark);
  const isBegun = all.some((folder) => folder.marks(MARK.log).length > 0 && folder.position);
  const plain = kind === DECODED ? [] : all.filter((one) => one.marks(MARK.topic).length > 0);
  const oldest = plain.filter((folder) => folder.marks(MARK.columns).length === 0);
  for (const folder of all) {
    const isAdded = isBegun && folder.marks(MARK.log).length === 0 && !inherited.has(folder);
    // The order of the marks lets the next run complete them.
    const position = isAdded ? { next: 0, last: undefined } : inherited.get(folder);
    if (position !== undefined) await folder.moveTo(position);
    await folder.mark(log, MARK.log);
    if (kind !== DECODED && oldest.length === 0) await folder.mark(MARK.columns);
    await folder.mark(owner, MARK.topic);
    if (oldest.includes(folder)) await adoptOldFolder(destination, folder.name, owner);
  }
  return { all, columns: oldest.length > 0 ? OLD_COLUMNS : COLUMNS, hasGroup };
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
  const [first] = await reader.stampsFrom(folder.partition, next - 1);
  return { next, last: first?.offset === next - 1 ? first : undefined };
}

/** A restored or repaired log continues a folder only if it has the folder's last record, and so all before it. */
async function checkLog(folder: Folder, reader: TopicReader): Promise<void> {
  const { next = 0, last } = folder.position ?? {};
  const found = last && (await reader.stampsFrom(folder.partition, last.offset));
  const [same, following] = found ?? [];
  // The offsets between the last record and the position had no records, but this log may have filled them, or may yet.
  const isContinued = last?.offset === next - 1 || (following?.offset ?? 0) >= next;
  const isKept = same !== undefined && Bun.deepEquals(same, last) && isContinued;
  if (!isKept || (await folder.filesFrom(next)).length > 0)
    throw refusal(
      folder,
      "is from another cluster, or from the log before a restore or a repair, and this log lacks its last record",
    );
}
