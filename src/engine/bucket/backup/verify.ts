// Reads every object of a cluster's backup, and every pack, and names those that are damaged or missing.

import { COMMAND } from "../../../base/model/command-codec.ts";
import { KEYED_TABLE } from "../../../base/model/keyed-commands.ts";
import { decodeSeries } from "../../../base/model/pack-commands.ts";
import type { MissingRecords } from "../../log/mod.ts";
import { checkLevel } from "../../log/mod.ts";
import { logFolder, logKey, type PackName, packKey } from "../layout.ts";
import { isBlock, parseBlock, parseHead, parseTable } from "../packs/format.ts";
import { readPack } from "../packs/versions.ts";
import { readDone } from "./catalog.ts";
import {
  asDamage,
  type BackupLocation,
  type Contents,
  controlsIn,
  damage,
  isDamage,
  type LogObject,
  readCheckpoint,
  readLogs,
} from "./stored.ts";

/** What a verification has found. */
export interface Verified {
  readonly packs: number;
  /** One message for each damaged or missing object. */
  readonly problems: readonly string[];
  /** The gaps of the newest checkpoint, which its node had too. */
  readonly missing: readonly MissingRecords[];
}

/** The packs that a restore may need, by key. */
type NeededPacks = Map<string, PackName>;

/** Verifies a backup. Rejects only if the bucket does not answer, or has an unknown format or feature level. */
export async function verifyBucket(place: BackupLocation, contents: Contents): Promise<Verified> {
  const { bucket, clusterId } = place;
  const problems = [...contents.problems, ...gapsIn(clusterId, contents)];
  const note = (error: unknown): void => {
    if (!isDamage(error)) throw error;
    problems.push(error.message);
  };
  if (contents.checkpoints.length === 0)
    problems.push(`Cannot restore cluster ${clusterId}: it has no complete checkpoint`);
  const packs: NeededPacks = new Map();
  let missing: readonly MissingRecords[] = [];
  for (const checkpoint of contents.checkpoints) {
    // The node verified the records before it completed the checkpoint, so the checksums of the stream are enough.
    await readCheckpoint(place, checkpoint, {
      head: ({ gaps = [] }) => {
        missing = gaps;
      },
      piece: () => undefined,
    }).catch(note);
    const done = await readDone(bucket, clusterId, checkpoint);
    for (const { topicId, series } of typeof done === "string" ? [] : done.topics)
      for (const { first, last, writer, clusterId: folder } of series)
        for (let number = first; number <= last; number++)
          need(packs, folder, { topicId, number, writer });
  }
  const checksums = new Map(
    contents.checkpoints.map(({ applied }) => [applied.index, applied.checksum]),
  );
  for (const { last, checksum } of contents.log)
    if (!checksums.has(last)) checksums.set(last, checksum);
  const from = contents.checkpoints[0]?.index ?? 0;
  const later = contents.log.filter(({ last }) => last > from);
  for (const [name, reading] of readLogs(place, later))
    await reading
      .then((read) => verifyLog(logKey(clusterId, name), read, { checksums, packs, from }))
      .catch(note);
  for (const [key, name] of packs) await verifyPack(place, key, name).catch(note);
  return { packs: packs.size, problems, missing };
}

function need(packs: NeededPacks, folder: string, name: PackName): void {
  packs.set(packKey(folder, name.topicId, name.number, name.writer), name);
}

/** Names the entries that no log object has, unless a checkpoint says that they were never uploaded. */
function* gapsIn(clusterId: string, { checkpoints, log }: Contents): Generator<string> {
  let reach = checkpoints[0]?.index ?? Infinity;
  for (const name of log) {
    const last = name.first - 1;
    const isKnown = checkpoints.some(
      ({ gap }) => gap !== null && gap.first <= last && last <= gap.last,
    );
    if (last > reach && !isKnown)
      yield damage(
        logFolder(clusterId),
        `the entries ${reach + 1} to ${last} are missing before ${logKey(clusterId, name)}`,
      ).message;
    reach = Math.max(reach, name.last);
  }
}

/** Verifies a log object against the known checksums by index, and notes the packs that its entries after `from` record. */
function verifyLog(
  key: string,
  read: LogObject,
  known: {
    readonly checksums: ReadonlyMap<number, number>;
    readonly packs: NeededPacks;
    readonly from: number;
  },
): void {
  const differs = (index: number, checksum: number): boolean =>
    (known.checksums.get(index) ?? checksum) !== checksum;
  for (const { index, checksum, previousChecksum } of read.entries)
    if (differs(index - 1, previousChecksum) || differs(index, checksum))
      throw damage(
        key,
        `entry ${index} differs from other objects: a copy of the cluster wrote here`,
      );
  for (const [{ index }, command] of controlsIn(read, [COMMAND.keyedSet, COMMAND.featureLevel])) {
    if (command.kind === "featureLevel") checkLevel(command.level);
    if (index <= known.from) continue;
    if (command.kind !== "keyedSet" || command.table !== KEYED_TABLE.packStored) continue;
    const { last, writer, clusterId } = decodeSeries(command.key, command.value);
    need(known.packs, clusterId, { topicId: command.topicId, number: last, writer });
  }
}

async function verifyPack(
  { bucket, zstd }: BackupLocation,
  key: string,
  name: PackName,
): Promise<void> {
  const bytes = await readPack(bucket, key, (found) => bucket.get(found)).catch(asDamage(key));
  const head = parseHead(bytes, name);
  if (head === undefined) throw damage(key, "its directory is damaged");
  for (const [partition, row] of head.rows.entries()) {
    const blocks = parseTable(bytes.subarray(row.position), row);
    if (blocks === undefined) throw damage(key, `the table of partition ${partition} is damaged`);
    for (const block of blocks) {
      const stored = bytes.subarray(block.position, block.position + block.length);
      const plain =
        isBlock(stored, block) &&
        (await zstd.decompress(stored, block.plainBytes).catch(asDamage(key)));
      if (!plain || parseBlock(plain, name.topicId, partition, block) === undefined)
        throw damage(key, `partition ${partition} is damaged at offset ${block.firstOffset}`);
    }
  }
}
