// `ayder restore <file> <data-dir>`: creates a data directory from a backup, for a new cluster with one node. Every part of
// the backup is checked against its checksum before it is used. A node refuses to start on a directory whose restore is not
// complete.

import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { NODE_ID, NODE_ID_RANGE } from "../config/mod.ts";
import { attempt, NodeFiles } from "../io/mod.ts";
import { EXIT_CODES, FatalError } from "../lib/fatal.ts";
import {
  FileError,
  type MissingRecords,
  missingIn,
  Restore,
  readParts,
  type StoredBackup,
} from "../log/mod.ts";
import { asBackupFailure, BackupShelf } from "./backup-shelf.ts";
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
) => Promise<{ readonly appliedIndex: number; readonly hash: string }>;

/** Runs `ayder restore`. Returns the exit status; throws when the data directory could not be restored. */
export async function restore(
  given: Given<"restore">,
  stateOf: StateOf,
  voice: Voice,
): Promise<number> {
  const { "node-id": nodeId, earlier, json } = given.values;
  const [file = "", path = ""] = given.words;
  if (!NODE_ID.test(nodeId))
    throw new FatalError(
      "invalid_arguments",
      `--node-id ${nodeId}: must be ${NODE_ID_RANGE}\n${usageOf("restore")}`,
    );
  const { topic } = given.values;
  const url = URL.parse(addressOf(path));
  const isNode = /^https?:$/.test(url?.protocol ?? "");
  if (isNode !== (topic !== undefined))
    throw new FatalError(
      "invalid_arguments",
      `<to> ${path}: must be an http or https address with --topic, and a directory without --topic\n${usageOf("restore")}`,
    );
  if (topic !== undefined) return restoreTopic(given, url as URL, topic, voice);
  const directory = resolve(path);
  using shelf = new BackupShelf(earlier ?? dirname(file));
  const backup = shelf.open(file);
  attempt(`make ${directory}`, () => mkdirSync(directory, MAKE_DIRECTORY));
  if (attempt(`list ${directory}`, () => contentOf(directory)).length > 0)
    throw new FatalError("data_unusable", `Cannot restore into ${directory}: it is not empty`);
  const made = await make({ backup, shelf, directory, nodeId, stateOf, voice });
  voice.print(
    json
      ? JSON.stringify({
          ok: true,
          applied_index: made.appliedIndex,
          state_hash: made.hash,
          node_id: nodeId,
          missing: missingFacts(made.missing),
        })
      : `Restored ${directory} for ${nodeId}: index ${made.appliedIndex}, state hash ${made.hash}`,
  );
  if (voice.isTerminal && !json) voice.print(`Start it: ayder --data ${path}`);
  if (!json) for (const line of missingLines(made.missing)) voice.complain(line);
  return EXIT_CODES.ok;
}

const contentOf = (directory: string): readonly string[] =>
  readdirSync(directory).filter((name) => name !== FILE_SYSTEM_DIRECTORY);

/** The parameters for restoring a backup into a data directory. */
interface Making {
  readonly backup: StoredBackup;
  /** The directory with the earlier backups on which an incremental backup is based. */
  readonly shelf: BackupShelf;
  /** The empty data directory into which the backup is restored. */
  readonly directory: string;
  readonly nodeId: string;
  readonly stateOf: StateOf;
  readonly voice: Voice;
}

/** Restores a backup into the data directory, or leaves the directory empty on failure. Returns the state that a node recovers from it. */
async function make(
  making: Making,
): Promise<Awaited<ReturnType<StateOf>> & { readonly missing: readonly MissingRecords[] }> {
  const { directory, nodeId, stateOf } = making;
  try {
    const expected = build(making);
    const state = await stateOf(directory, nodeId);
    const { appliedIndex, hash } = state;
    if (appliedIndex !== expected.index || (expected.hash !== null && hash !== expected.hash))
      throw new FileError(
        "damaged",
        `Cannot use the backup: at index ${expected.index} its state must have the hash ${expected.hash}, but the restored state has ${hash} at index ${appliedIndex}`,
      );
    return { ...state, missing: expected.missing };
  } catch (error) {
    for (const name of contentOf(directory)) rmSync(join(directory, name), { recursive: true });
    throw asBackupFailure(error);
  }
}

/** Writes the files of a data directory from a backup. Returns the state that a node must recover from the directory. */
function build({ backup, shelf, directory, nodeId, voice }: Making): {
  readonly index: number;
  readonly hash: string | null;
  readonly missing: readonly MissingRecords[];
} {
  const randomId = (): string => crypto.getRandomValues(new Uint8Array(16)).toHex();
  const files = new NodeFiles(directory);
  const restored = new Restore(files, { nodeId, randomId });
  let shownBytes = 0;
  readParts(backup, shelf.find, restored, (bytes) => {
    if (bytes - shownBytes < PROGRESS_BYTES) return;
    shownBytes = bytes;
    voice.progress(`${(bytes / 1e6).toFixed(0)} MB read`);
  });
  voice.progress("");
  const { applied, stateHash } = restored.finish();
  const missing = restored.isDamaged ? missingIn(files) : [];
  return { index: applied.index, hash: stateHash, missing };
}
