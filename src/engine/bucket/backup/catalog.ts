// The checkpoints of a cluster in a bucket, and the description `done` that completes each: eight hexadecimal digits of a
// checksum, then JSON.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FEATURE } from "../../../base/model/features.ts";
import type { PackSeries } from "../../../base/model/pack-commands.ts";
import { type ChainEnd, dataFormat, SORTED_FORMAT } from "../../log/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import {
  type CheckpointName,
  checkpointFolder,
  checkpointKey,
  checkpointsFolder,
  parseCheckpointKey,
} from "../layout.ts";
import { type Bucket, BucketError, isMissing, listAll, listLevel } from "../port.ts";

/** The format of descriptions below feature level 6. */
const FORMAT = 1;
const CHECKSUM_DIGITS = 8;
const TOPIC_NAMES_MAX = 20;

/** The packs of one topic. */
export interface TopicPacks {
  readonly topicId: number;
  readonly firstKept: number;
  readonly series: readonly PackSeries[];
}

/** What a state says about packs. */
export interface NamedPacks {
  /** A topic up to this id that both lists lack is deleted. */
  readonly topicIdMax: number;
  /** The topics that have packs or had some. Below `FEATURE.manyTopics`, all topics. */
  readonly topics: readonly TopicPacks[];
  /** The ids of the other topics, in ascending runs: by turns the number of ids that are left out, and of those that follow. */
  readonly otherIds?: readonly number[];
}

/** The last purge before a checkpoint. */
export interface Erased {
  readonly atMs: number;
  /** The start offsets at that time, of the topics that have packs and deleted records. */
  readonly topics: readonly {
    readonly topicId: number;
    readonly startOffsets: readonly number[];
  }[];
}

/** The log entries from `first` to `last`. */
export interface IndexRange {
  readonly first: number;
  readonly last: number;
}

/** What tells one cluster from another, for people. */
export interface Portrait {
  readonly nodeIds: readonly string[];
  /** The oldest topics. */
  readonly topicNames: readonly { readonly topicId: number; readonly name: string }[];
}

/** The description of a complete checkpoint. Version 0.3.0 wrote no portrait. */
export interface Done extends NamedPacks, Partial<Portrait> {
  /** Absent below feature level 6. Older programs refuse a folder that has such a description, and so also its log objects. */
  readonly format?: number;
  /** Its last entry. */
  readonly applied: ChainEnd;
  /** The time of the log when it began. On an idle cluster this is much later than its last entry. */
  readonly takenMs: number;
  readonly parts: number;
  readonly bytes: number;
  /** The log objects with later entries begin at this index or after it. */
  readonly logFrom: number;
  /** The entries up to this index needed no upload when it began. */
  readonly shipped: number;
  /** Entries before it that were reclaimed before their upload, or whose objects were lost. */
  readonly gap: IndexRange | null;
  /** Version 0.3.0 wrote none. */
  readonly erased?: Erased | undefined;
  /** See `Claims.lineage`. */
  readonly lineage?: string | undefined;
}

/** The `format` of a description of this state. */
export function formatOf({ featureLevel }: Replica["state"]): Pick<Done, "format"> {
  const format = dataFormat(featureLevel);
  return format >= SORTED_FORMAT ? { format } : {};
}

/** The packs that a state names now. */
export function packsOf(state: Replica["state"]): NamedPacks {
  const { packs, topicIdMax } = state;
  const all = Array.from(state.topics(), ({ id }) => id);
  const isBrief = state.featureLevel >= FEATURE.manyTopics;
  const listed = new Set(isBrief ? packs.topicIds() : all);
  const topics = Array.from(listed, (topicId) => ({
    topicId,
    firstKept: packs.firstKept(topicId),
    series: packs.seriesOf(topicId),
  }));
  if (!isBrief) return { topicIdMax, topics };
  return { topicIdMax, topics, otherIds: runsOf(all.filter((id) => !listed.has(id))) };
}

function runsOf(ids: readonly number[]): number[] {
  const runs: number[] = [];
  let next = 0;
  for (const id of new Float64Array(ids).sort()) {
    if (id > next) runs.push(id - next, 1);
    else runs.push((runs.pop() ?? 0) + 1);
    next = id + 1;
  }
  return runs;
}

/** The ids of the topics that exist besides those in `topics`, in ascending order. */
export function otherIdsOf({ otherIds = [] }: NamedPacks): number[] {
  const ids: number[] = [];
  for (let at = 0, id = 0; at < otherIds.length; at += 2) {
    id += otherIds[at] ?? 0;
    for (let left = otherIds[at + 1] ?? 0; left > 0; left--) ids.push(id++);
  }
  return ids;
}

/** The portrait of a running cluster. */
export const portraitOf = ({ membership, state }: Replica): Portrait => ({
  nodeIds: membership.members.map(({ nodeId }) => nodeId),
  topicNames: Iterator.from(state.topics())
    .take(TOPIC_NAMES_MAX)
    .map(({ id, name }) => ({ topicId: id, name }))
    .toArray(),
});

/** The ids of the clusters whose folders have the named packs. */
export const foldersOf = ({ topics }: NamedPacks): ReadonlySet<string> =>
  new Set(topics.flatMap(({ series }) => series.map(({ clusterId }) => clusterId)));

const checksumOf = (text: Uint8Array): string =>
  crc32(text).toString(16).padStart(CHECKSUM_DIGITS, "0");

/** Encodes the object `done`. */
export function encodeDone(done: Done): Uint8Array {
  const text = JSON.stringify({ format: FORMAT, ...done });
  return encodeText(checksumOf(encodeText(text)) + text);
}

/** Reads the description of a checkpoint. It is `missing` while the checkpoint is incomplete. */
export async function readDone(
  bucket: Bucket,
  clusterId: string,
  name: CheckpointName,
): Promise<Done | "missing" | "damaged"> {
  const key = checkpointKey(clusterId, name, "done");
  // Some services answer a GET of an absent key with 403.
  const { objects } = await bucket.list(key, { limit: 1 });
  return objects[0]?.key === key ? getDone(bucket, key, name) : "missing";
}

/** Reads the description of a checkpoint, if it and all parts are there, have their size, and can be read at once. */
export async function readWholeDone(
  bucket: Bucket,
  clusterId: string,
  name: CheckpointName,
): Promise<Done | undefined> {
  const key = checkpointKey(clusterId, name, "done");
  let [hasDone, bytes] = [false, 0];
  for await (const listed of listAll(bucket, checkpointFolder(clusterId, name))) {
    if (listed.archive !== undefined) return undefined;
    if (listed.key === key) hasDone = true;
    else bytes += listed.bytes;
  }
  const done = hasDone ? await getDone(bucket, key, name) : "missing";
  return typeof done !== "string" && done.bytes === bytes ? done : undefined;
}

async function getDone(
  bucket: Bucket,
  key: string,
  name: CheckpointName,
): Promise<Done | "missing" | "damaged"> {
  // The first damage may have happened on the way.
  for (let tries = 0; tries < 2; tries++) {
    const bytes = await bucket.get(key).catch((error: unknown) => {
      if (!isMissing(error)) throw error;
    });
    if (bytes === undefined) return "missing";
    const text = bytes.subarray(CHECKSUM_DIGITS);
    if (text.length === 0 || decodeText(bytes.subarray(0, CHECKSUM_DIGITS)) !== checksumOf(text))
      continue;
    const { format, ...done } = JSON.parse(decodeText(text)) as Done;
    if (format !== FORMAT && format !== SORTED_FORMAT)
      throw new BucketError(
        "denied",
        `Cannot use ${key}: it has format ${format}, which this version of the program does not know`,
      );
    if (done.applied.index === name.index) return format === FORMAT ? done : { format, ...done };
  }
  return "damaged";
}

const listFolders = async (bucket: Bucket, prefix: string): Promise<readonly string[]> =>
  (await listLevel(bucket, prefix)).folders;

/** The ids of all clusters that have a folder under the prefix. */
export const listClusters = async (bucket: Bucket): Promise<readonly string[]> =>
  (await listFolders(bucket, "")).flatMap((folder) => /^([0-9a-f]{32})\/$/.exec(folder)?.[1] ?? []);

/** The complete and incomplete checkpoints of a cluster, oldest first. */
export const listCheckpoints = async (
  bucket: Bucket,
  clusterId: string,
): Promise<readonly CheckpointName[]> =>
  (await listFolders(bucket, checkpointsFolder(clusterId))).flatMap(
    (folder) => parseCheckpointKey(folder) ?? [],
  );
