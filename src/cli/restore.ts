// `ayder restore <file> <data-dir>`: creates a data directory from a backup in a file or a bucket, for a new cluster with one
// node. Every part of the backup is checked against its checksum before it is used. A node refuses to start on a directory
// whose restore is not complete.

import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { NamedPacks, Target } from "../bucket/mod.ts";
import { NODE_ID, NODE_ID_RANGE } from "../config/mod.ts";
import { attempt, NodeFiles } from "../io/mod.ts";
import { EXIT_CODES, FatalError } from "../lib/fatal.ts";
import { PAST_TIME_RULE, pastTimeIn, resolveTime } from "../lib/time-text.ts";
import {
  type ChainEnd,
  FileError,
  type MissingRecords,
  missingIn,
  Restore,
  readParts,
  type StoredBackup,
} from "../log/mod.ts";
import { asBackupFailure, BackupShelf, bucketAt, isBucket } from "./backup-shelf.ts";
import type { BucketBackup } from "./bucket-backup.ts";
import { usageOf } from "./help.ts";
import { missingFacts, missingLines } from "./missing-records.ts";
import { addressOf, type Given } from "./parse.ts";
import { restoreTopic } from "./restore-topic.ts";
import type { Voice } from "./terminal.ts";

const MAKE_DIRECTORY = { recursive: true, mode: 0o700 } as const;
/** Bytes that a restore processes between two progress updates on a terminal. */
const PROGRESS_BYTES = 64 << 20;
/**
 * ext4 creates `lost+found` in the root of every file system. A restore treats a target directory with only this entry as
 * empty, and never deletes the entry.
 */
const FILE_SYSTEM_DIRECTORY = "lost+found";

/** Opens a data directory as a node would, and returns the state that the node recovers. */
export type StateOf = (
  directory: string,
  nodeId: string,
) => Promise<{ readonly appliedIndex: number; readonly hash: string; readonly packs: NamedPacks }>;

/** What a restore needs besides its command line. */
interface Surroundings {
  readonly stateOf: StateOf;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly voice: Voice;
}

/** The files of a restored directory are written. */
interface Built {
  /** The new cluster, and the one that the backup is of. */
  readonly clusterId: string;
  readonly sourceId: string;
  /** The state that a node must recover from the directory. */
  readonly applied: ChainEnd;
  readonly stateHash: string | null;
  readonly missing?: readonly MissingRecords[];
}

const randomId = (): string => crypto.getRandomValues(new Uint8Array(16)).toHex();

const wrong = (what: string): FatalError =>
  new FatalError("invalid_arguments", `${what}\n${usageOf("restore")}`);

/** Runs `ayder restore`. Returns the exit status; throws when the data directory could not be restored. */
export async function restore(
  given: Given<"restore">,
  surroundings: Surroundings,
): Promise<number> {
  const { env, voice } = surroundings;
  const { "node-id": nodeId, earlier, json, topic, cluster, list } = given.values;
  const [from = "", path = ""] = given.words;
  checkOptions(given);
  const target = targetOf(given);
  const bucket = isBucket(from) ? await bucketAt(from, env, voice) : undefined;
  if (bucket !== undefined && list) return bucket.list(cluster, json);
  const url = URL.parse(addressOf(path));
  const isNode = /^https?:$/.test(url?.protocol ?? "");
  if (isNode !== (topic !== undefined) || isBucket(path))
    throw wrong(
      `<to> ${path}: must be an http or https address with --topic, and a directory without --topic`,
    );
  if (topic !== undefined) return restoreTopic(given, url as URL, topic, voice);
  const directory = resolve(path);
  using shelf = new BackupShelf(earlier ?? dirname(from));
  const source = bucket ?? shelf.open(from);
  attempt(`make ${directory}`, () => mkdirSync(directory, MAKE_DIRECTORY));
  if (attempt(`list ${directory}`, () => contentOf(directory)).length > 0)
    throw new FatalError("data_unusable", `Cannot restore into ${directory}: it is not empty`);
  try {
    const files = new NodeFiles(directory);
    const built: Built =
      "restore" in source
        ? await source.restore(cluster, { files, nodeId, randomId, target })
        : build(source, shelf, { files, nodeId, voice });
    const { hash, packs } = await checkedState(built, surroundings.stateOf(directory, nodeId));
    const missingPacks = await settlePacks(given, surroundings, { bucket, built, packs });
    const { applied, missing = [] } = built;
    const time = new Date(applied.timestampMs).toISOString();
    voice.print(
      json
        ? JSON.stringify({
            ok: true,
            applied_index: applied.index,
            state_hash: hash,
            node_id: nodeId,
            missing: missingFacts(missing),
            ...(bucket !== undefined && { applied_at: time, missing_packs: missingPacks }),
          })
        : `Restored ${directory} for ${nodeId}: index ${applied.index}${bucket === undefined ? "" : ` of ${time}`}, state hash ${hash}`,
    );
    if (voice.isTerminal && !json) voice.print(`Start it: ayder --data ${path}`);
    if (!json) for (const line of missingLines(missing)) voice.complain(line);
    return EXIT_CODES.ok;
  } catch (error) {
    for (const name of contentOf(directory)) rmSync(join(directory, name), { recursive: true });
    throw asBackupFailure(error);
  }
}

const contentOf = (directory: string): readonly string[] =>
  readdirSync(directory).filter((name) => name !== FILE_SYSTEM_DIRECTORY);

/** Throws unless the options fit each other and the kind of backup. */
function checkOptions({ values, words: [from = "", path] }: Given<"restore">): void {
  const has = (name: keyof typeof values): boolean =>
    values[name] !== undefined && values[name] !== false;
  if (path === undefined && !values.list) throw wrong("<to> is missing");
  if (!NODE_ID.test(values["node-id"]))
    throw wrong(`--node-id ${values["node-id"]}: must be ${NODE_ID_RANGE}`);
  const misplaced = isBucket(from)
    ? (["topic", "earlier"] as const).find(has)
    : (["to", "index", "cluster", "list"] as const).find(has);
  if (misplaced !== undefined)
    throw wrong(
      `--${misplaced}: needs a backup in ${isBucket(from) ? "a file" : "a bucket, s3://bucket/prefix"}`,
    );
  for (const [one, other] of [
    ["to", "index"],
    ["borrow", "take-over"],
    ["topic", "take-over"],
  ] as const)
    if (has(one) && has(other)) throw wrong(`--${one} --${other}: give only one of them`);
}

function targetOf({ values: { to, index } }: Given<"restore">): Target {
  if (to === undefined) return { index };
  const time = pastTimeIn(to);
  if (time === undefined) throw wrong(`--to ${to}: must be ${PAST_TIME_RULE}`);
  return { timeMs: resolveTime(time, Date.now()) };
}

/** Returns the state that a node recovers from a restored directory. Throws if it is not that of the backup. */
async function checkedState(
  { applied, stateHash }: Built,
  recovering: ReturnType<StateOf>,
): ReturnType<StateOf> {
  const state = await recovering;
  const { appliedIndex, hash } = state;
  if (appliedIndex !== applied.index || (stateHash !== null && hash !== stateHash))
    throw new FileError(
      "damaged",
      `Cannot use the backup: at index ${applied.index} its state must have the hash ${stateHash}, but the restored state has ${hash} at index ${appliedIndex}`,
    );
  return state;
}

/** Borrows or takes over the packs that a restored state names. Returns how many of them are known to be missing. */
async function settlePacks(
  { values }: Given<"restore">,
  { env, voice }: Surroundings,
  {
    bucket,
    built,
    packs,
  }: {
    readonly bucket: BucketBackup | undefined;
    readonly built: Built;
    readonly packs: NamedPacks;
  },
): Promise<number> {
  if (!values["take-over"]) {
    if (!values.borrow && packs.topics.some(({ series }) => series.length > 0))
      throw new FatalError(
        "invalid_arguments",
        "Cannot restore without --borrow or --take-over: older records are in packs in the bucket. Use --take-over if the restored cluster replaces the old one, and --borrow for a drill",
      );
    return (await bucket?.checkPacks(packs)) ?? 0;
  }
  const url = env["RF_BUCKET"] ?? "";
  if (bucket === undefined && url === "")
    throw wrong("--take-over: set RF_BUCKET to the bucket with the packs");
  const owned = bucket ?? (await bucketAt(url, env, voice));
  const missing = await owned.checkPacks(packs);
  await owned.takeOver(packs, built, values["instead-of"]);
  return missing;
}

/** Writes the files of a data directory from a backup file. @param shelf Has the earlier backups on which it is based. */
function build(
  backup: StoredBackup,
  shelf: BackupShelf,
  {
    files,
    nodeId,
    voice,
  }: { readonly files: NodeFiles; readonly nodeId: string; readonly voice: Voice },
): Built {
  const restored = new Restore(files, { nodeId, randomId });
  let shownBytes = 0;
  readParts(backup, shelf.find, restored, (bytes) => {
    if (bytes - shownBytes < PROGRESS_BYTES) return;
    shownBytes = bytes;
    voice.progress(`${(bytes / 1e6).toFixed(0)} MB read`);
  });
  voice.progress("");
  const { applied, stateHash, clusterId: sourceId } = restored.finish();
  const missing = restored.isDamaged ? missingIn(files) : [];
  return { clusterId: restored.clusterId, sourceId, applied, stateHash, missing };
}
