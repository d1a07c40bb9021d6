// `ayder restore <file> <data-dir>`: creates a data directory from a backup in a file or a bucket, for a new cluster with one
// node. Every part of the backup is checked against its checksum before it is used. A node refuses to start on a directory
// whose restore is not complete. What can be refused is refused before the download.

import { dirname, resolve } from "node:path";
import { NodeFiles } from "../../adapters/io/mod.ts";
import {
  type ConfigInput,
  compressesFiles,
  NODE_ID,
  NODE_ID_RANGE,
} from "../../base/config/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { PAST_TIME_RULE, pastTimeIn, resolveTime } from "../../base/lib/text/time-text.ts";
import type { NamedPacks, Target } from "../../engine/bucket/mod.ts";
import {
  type ChainEnd,
  FileError,
  identify,
  type MissingRecords,
  missingIn,
  PlainFiles,
  Restore,
  readParts,
  type StoredBackup,
} from "../../engine/log/mod.ts";
import { asBackupFailure, BackupShelf, bucketAt, isBucket } from "./backup-shelf.ts";
import type { BucketBackup } from "./bucket-backup.ts";
import { usageOf } from "./help.ts";
import { missingDetails, missingLines } from "./missing-records.ts";
import { addressOf, type Given } from "./parse.ts";
import { type Founder, founderOf } from "./restore-bootstrap.ts";
import { RestoreSite } from "./restore-site.ts";
import { restoreTopic } from "./restore-topic.ts";
import type { Output } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

/** Bytes that a restore processes between two progress updates on a terminal. */
const PROGRESS_BYTES = 64 << 20;

/** Opens a data directory as a node would, and returns the state that the node recovers. */
export type StateOf = (
  directory: string,
  nodeId: string,
) => Promise<{
  readonly appliedIndex: number;
  readonly hash: string;
  readonly packs: NamedPacks;
  readonly gaps: readonly MissingRecords[];
}>;

/** What a restore needs besides its command line. */
interface Surroundings extends Omit<ConfigInput, "argv"> {
  readonly stateOf: StateOf;
  readonly founder?: Founder;
  readonly output: Output;
}

/** The files of a restored directory are written. */
interface Built {
  /** The new cluster, and the one that the backup is of. */
  readonly clusterId: string;
  readonly sourceId: string;
  /** The state that a node must recover from the directory. */
  readonly applied: ChainEnd;
  readonly stateHash: string | null;
  readonly fence: () => void;
  readonly missing?: readonly MissingRecords[];
}

/** A backup that is about to be restored. */
interface Source {
  /** The bucket with its packs, if that is known. */
  readonly bucket: BucketBackup | undefined;
  /** The clusters that `--take-over` replaces. */
  readonly replaced: readonly object[] | undefined;
  readonly build: (site: RestoreSite) => Built | Promise<Built>;
}

const randomId = (): string => crypto.getRandomValues(new Uint8Array(16)).toHex();

const needsFlag = (): FatalError =>
  new FatalError(
    "invalid_arguments",
    "Cannot restore without --borrow or --take-over: older records are in packs in the bucket. Use --take-over if the restored cluster replaces the old one, and --borrow for a drill",
  );

const wrong = (what: string): FatalError =>
  new FatalError("invalid_arguments", `${what}\n${usageOf("restore")}`);

/** Runs `ayder restore`. Returns the exit status; throws when the data directory could not be restored. */
export async function restore(
  given: Given<"restore">,
  surroundings: Surroundings,
): Promise<number> {
  checkOptions(given);
  const { bootstrap, list, json } = given.values;
  if (!bootstrap || list) return restoreAs(given, surroundings);
  const founder = await founderOf(
    { ...surroundings, argv: [] },
    given.words[1] ?? "",
    surroundings.output,
  );
  if (typeof founder !== "string") {
    const values = { ...given.values, "node-id": founder.nodeId ?? given.values["node-id"] };
    return restoreAs({ ...given, values }, { ...surroundings, founder });
  }
  surroundings.output.print(
    json ? JSON.stringify({ ok: true, skipped: founder }) : `Nothing is restored: ${founder}`,
  );
  return EXIT_CODES.ok;
}

async function restoreAs(given: Given<"restore">, surroundings: Surroundings): Promise<number> {
  const { env, output } = surroundings;
  const { earlier, json, topic, cluster, list } = given.values;
  const [from = "", path = ""] = given.words;
  const target = targetOf(given);
  const bucket = isBucket(from) ? await bucketAt(from, env, output) : undefined;
  if (bucket !== undefined && list) return bucket.list(cluster, json);
  const url = URL.parse(addressOf(path));
  const isNode = /^https?:$/.test(url?.protocol ?? "");
  if (isNode !== (topic !== undefined) || isBucket(path))
    throw wrong(
      `<to> ${path}: must be an http or https address with --topic, and a directory without --topic`,
    );
  if (topic !== undefined) return restoreTopic(given, url as URL, topic, output);
  using shelf = new BackupShelf(earlier ?? dirname(from));
  const origin = bucket ?? shelf.open(from);
  const site = new RestoreSite(resolve(path));
  try {
    const source =
      "restore" in origin
        ? await fromBucket(given, origin, { target, compresses: compressesFiles(env) })
        : await fromFile(given, surroundings, origin, shelf);
    if (site.objectCount > 0)
      output.complain(`Resuming with ${site.objectCount} downloaded objects`);
    await restoreInto(site, source, given, surroundings);
    return EXIT_CODES.ok;
  } catch (error) {
    // Damage may have happened on the way, so the next restore must not find it again.
    if (site.abandon(!(error instanceof FileError)))
      output.complain(`The download stays in ${path}: run the restore again to resume it`);
    throw asBackupFailure(error);
  }
}

/** Makes all checks that are possible before the download. */
async function fromBucket(
  { values }: Given<"restore">,
  bucket: BucketBackup,
  { target, compresses }: { readonly target: Target; readonly compresses: boolean },
): Promise<Source> {
  const opened = await bucket.openToRestore(values.cluster);
  if (!values.borrow && !values["take-over"] && (await bucket.namesPacks(opened, target)))
    throw needsFlag();
  const replaced = values["take-over"]
    ? await bucket.announceTakeOver(opened.place.clusterId, values["instead-of"], opened)
    : undefined;
  const options = { nodeId: values["node-id"], randomId, target, compresses };
  const build: Source["build"] = (site) =>
    bucket.restore(opened, {
      ...options,
      files: new NodeFiles(site.data),
      keeping: (remote) => site.keeping(remote),
    });
  return { bucket, replaced, build };
}

/** Checks a take-over before the file is read. */
async function fromFile(
  { values }: Given<"restore">,
  { env, output }: Surroundings,
  backup: StoredBackup,
  shelf: BackupShelf,
): Promise<Source> {
  const build: Source["build"] = ({ data }) =>
    buildFrom(backup, shelf, {
      files: new NodeFiles(data),
      nodeId: values["node-id"],
      output,
      compresses: compressesFiles(env),
    });
  if (!values["take-over"]) return { bucket: undefined, replaced: undefined, build };
  const url = env["RF_BUCKET"] ?? "";
  if (url === "") throw wrong("--take-over: set RF_BUCKET to the bucket with the packs");
  const bucket = await bucketAt(url, env, output);
  const { clusterId } = identify(backup).head;
  const replaced = await bucket.announceTakeOver(clusterId, values["instead-of"], undefined);
  return { bucket, replaced, build };
}

/** Writes and checks the directory, borrows or takes over its packs, and prints the outcome. */
async function restoreInto(
  site: RestoreSite,
  { bucket, replaced, build }: Source,
  { values, words: [from = "", path = ""] }: Given<"restore">,
  { stateOf, output, founder }: Surroundings,
): Promise<void> {
  const { "node-id": nodeId, json, borrow } = values;
  const built = await build(site);
  const { hash, packs, gaps } = await checkedState(built, stateOf(site.data, nodeId));
  built.fence();
  founder?.addOthers(new NodeFiles(site.data));
  const hasFlag = borrow || replaced !== undefined;
  if (!hasFlag && packs.topics.some(({ series }) => series.length > 0)) throw needsFlag();
  const taken = replaced && (await bucket?.takeOver(packs, built, values["instead-of"]));
  // Until the take-over is written, the source may delete packs.
  const missingPacks = await bucket?.checkPacks(packs);
  site.complete();
  const { applied, sourceId } = built;
  // The search for damaged records also finds the gaps.
  const missing = built.missing?.length ? built.missing : gaps;
  const time = new Date(applied.timestampMs).toISOString();
  output.print(
    json
      ? JSON.stringify({
          ok: true,
          applied_index: applied.index,
          state_hash: hash,
          node_id: nodeId,
          cluster_id: built.clusterId,
          source_id: sourceId,
          missing: missingDetails(missing),
          ...(bucket !== undefined && { applied_at: time, missing_packs: missingPacks }),
          ...(taken && { take_over: inSnakeCase({ clusters: replaced, ...taken.folders }) }),
        })
      : `Restored ${resolve(path)} for ${nodeId}: index ${applied.index}${isBucket(from) ? ` of ${time}` : ""}, state hash ${hash}`,
  );
  if (isBucket(from) && !hasFlag)
    output.complain(
      `Nothing will delete the folder of cluster ${sourceId} once that cluster has stopped. If this one replaces it, restore with --take-over, or start it and run: ayder claim ${sourceId} --force`,
    );
  if (json) return;
  for (const line of taken?.lines ?? []) output.print(line);
  if (output.isTerminal) output.print(`Start it: ayder --data ${path}`);
  for (const line of missingLines(missing)) output.complain(line);
}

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
    ["topic", "bootstrap"],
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

/** Writes the files of a data directory from a backup file. @param shelf Has the earlier backups on which it is based. */
function buildFrom(
  backup: StoredBackup,
  shelf: BackupShelf,
  {
    files,
    nodeId,
    output,
    compresses,
  }: {
    readonly compresses: boolean;
    readonly files: NodeFiles;
    readonly nodeId: string;
    readonly output: Output;
  },
): Built {
  const restored = new Restore(files, { nodeId, randomId, compresses });
  let shownBytes = 0;
  readParts(backup, shelf.find, restored, (bytes) => {
    if (bytes - shownBytes < PROGRESS_BYTES) return;
    shownBytes = bytes;
    output.progress(`${(bytes / 1e6).toFixed(0)} MB read`);
  });
  output.progress("");
  const { applied, stateHash, clusterId: sourceId } = restored.finish();
  const missing = restored.isDamaged ? missingIn(PlainFiles.of(files)) : [];
  return {
    clusterId: restored.clusterId,
    sourceId,
    applied,
    stateHash,
    missing,
    fence: () => restored.fence(),
  };
}
