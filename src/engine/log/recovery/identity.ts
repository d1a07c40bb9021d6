// Reads the metadata files at start: the node's identity, its term and vote, and the manifest; refuses with a message if they
// cannot be used. If metadata is missing or damaged, no data is changed.

import { assert } from "../../../base/lib/assert.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { aloneAs, type Membership } from "../../../base/model/cluster.ts";
import type { Files, ReadableFiles } from "../disk.ts";
import { unusable } from "../format/damage.ts";
import {
  backupFormat,
  FORMAT_VERSION,
  fileName,
  isKnownFormat,
  parseFileName,
} from "../format/files.ts";
import { EMPTY_MANIFEST, encodeManifest, type Manifest, readManifest } from "../format/manifest.ts";
import {
  encodeChecked,
  encodeStateSlot,
  type HardState,
  MANIFEST_FILE,
  META_FILE,
  type Meta,
  RESTORE_FOLDER,
  SET_ASIDE_FILE,
  STATE_FILE,
  STATE_SLOT_BYTES,
  stateSlotPosition,
} from "../format/metadata.ts";
import {
  copyOf,
  hasSmallFile,
  isSmallFile,
  readChecked,
  readNewestState,
  removeCopies,
  replaceFile,
} from "../format/small-files.ts";
import { ownFolders } from "./own-folder.ts";

/** The options for initializing a node's data directory. */
interface IdentityOptions {
  readonly nodeId: string;
  /** Generates a random id of 32 hexadecimal digits. */
  readonly randomId: () => string;
  /** Whether a node with an empty data directory starts as a single-node cluster. Otherwise it waits until it is told which cluster it joins. */
  readonly startsAlone: boolean;
}

/** The identity of a node, and its saved term and vote. */
export interface Identity {
  readonly meta: Meta;
  readonly hardState: HardState;
  readonly stateCounter: number;
}

/** The membership of a node that belongs to no cluster yet. */
const NO_MEMBERS: Membership = {
  epoch: 0,
  voters: [],
  learners: [],
  members: [],
};

/** Reads the node's identity from its data directory. Creates a new identity if the directory is empty. Throws `FatalError`, `FileError`. */
export function openIdentity(files: Files, options: IdentityOptions): Identity {
  const meta = readMeta(files);
  if (meta === undefined) return createIdentity(files, options);
  if (meta.nodeId !== options.nodeId) {
    throw new FatalError(
      "data_foreign",
      `Cannot open a data directory of node ${meta.nodeId} as node ${options.nodeId}`,
    );
  }
  const { state, counter } = readPromises(files);
  return { meta, hardState: state, stateCounter: counter };
}

/** Reads the node's identity from `meta.json`; undefined if neither it nor its copy exists. Throws `FatalError`. */
export function readMeta(files: ReadableFiles): Meta | undefined {
  if (!hasSmallFile(files, META_FILE)) return undefined;
  const meta = readChecked(files, META_FILE) as Meta | undefined;
  if (meta === undefined) throw unusable(`Cannot read ${META_FILE}: its checksum does not match`);
  checkFormat(meta);
  return meta;
}

/** Throws `FatalError` if an intact `meta.json` names an unknown format. For readers that can do without that file. */
export function refuseUnknownFormat(files: ReadableFiles): void {
  const meta = readChecked(files, META_FILE) as Meta | undefined;
  if (meta !== undefined) checkFormat(meta);
}

function checkFormat(meta: Meta): void {
  if (!isKnownFormat(backupFormat(meta.format)))
    throw new FatalError(
      "data_format",
      `Cannot open a data directory of format ${meta.format}: this version of the program does not know it`,
    );
}

/** Gives a closed directory at least this format version. One that is being restored has no `meta.json` yet, and gets none. */
export function raiseFormat(files: Files, format: number): void {
  const meta = readMeta(files);
  if (meta !== undefined && meta.format < format)
    replaceFile(files, META_FILE, encodeChecked({ ...meta, format }));
}

/** Reads the saved term and vote. Throws `FatalError` if they are unreadable: the node could otherwise vote twice in a term. */
export function readPromises(files: Files): {
  readonly counter: number;
  readonly state: HardState;
} {
  const slot = readNewestState(files);
  if (slot === undefined)
    throw unusable(`Cannot read ${STATE_FILE}: it is missing, or both of its slots are damaged`);
  return slot;
}

/** Throws `FatalError` if a directory without `meta.json` has data files. */
export function refuseOrphans(files: Files): void {
  const found = files.list().filter((name) => parseFileName(name) !== undefined);
  if (found.length > 0) {
    // A directory with data files but no `meta.json` must not be initialized: the existing data must stay untouched.
    throw unusable(
      `Cannot start: ${META_FILE} is missing, yet there is data, such as ${found.sort()[0]}`,
    );
  }
}

/** Initializes an empty data directory. `meta.json` is written last, so its presence shows that the other files are complete. */
function createIdentity(files: Files, options: IdentityOptions): Identity {
  if (files.size(RESTORE_FOLDER) !== undefined)
    throw unusable(
      `Cannot start: ${RESTORE_FOLDER} has an incomplete restore. Run ayder restore again`,
    );
  refuseOrphans(files);
  const { nodeId, startsAlone, randomId } = options;
  const incarnation = randomId();
  const membership = startsAlone ? aloneAs(nodeId, incarnation) : NO_MEMBERS;
  const hardState = { term: 0, vote: "", commitIndex: 0, configurationIndex: 0, membership };
  removeCopies(files);
  writeState(files, 1, hardState);
  replaceFile(files, MANIFEST_FILE, encodeChecked(EMPTY_MANIFEST));
  const clusterId = startsAlone ? randomId() : "";
  const meta: Meta = { format: FORMAT_VERSION, nodeId, clusterId, incarnation };
  replaceFile(files, META_FILE, encodeChecked(meta));
  return { meta, hardState, stateCounter: 1 };
}

/** Writes a node's identity and Raft state into a directory that holds a complete log. `meta.json` is written last. */
export function writeIdentity(
  files: Files,
  node: Omit<Meta, "format"> & { readonly hardState: HardState; readonly format?: number },
): void {
  const { nodeId, clusterId, incarnation, hardState, format = FORMAT_VERSION } = node;
  writeState(files, 1, hardState);
  const meta: Meta = { format, nodeId, clusterId, incarnation };
  replaceFile(files, META_FILE, encodeChecked(meta));
}

/** Changes the membership of a restored directory, on which no node has run. */
export function changeMembership(files: Files, change: (stored: Membership) => Membership): void {
  const { state, counter } = readPromises(files);
  writeState(files, counter + 1, { ...state, membership: change(state.membership) });
}

/** Whether the disk has room for the Raft state and the manifest that `dropLog` writes. */
export const canDropLog = (files: Files): boolean =>
  files.freeBytes() >= 3 * STATE_SLOT_BYTES + 8 * files.list().length;

/** Empties the log of a closed directory that has just got a new incarnation. Recovery then deletes its files. */
export function dropLog(files: Files): void {
  const { state, counter } = readPromises(files);
  writeState(files, counter + 1, { ...state, commitIndex: 0 });
  const incoming = [
    ...new Set(files.list().flatMap((name) => parseFileName(name)?.sequence ?? [])),
  ];
  const next = incoming.reduce((a, b) => Math.max(a, b + 1), readManifest(files).nextSequence);
  const empty = { ...EMPTY_MANIFEST, nextSequence: next, openFrom: next, incoming };
  replaceFile(files, MANIFEST_FILE, encodeManifest(empty));
}

/** Replaces `state` and its copy, with one slot filled. `counter` must be above the saved one, or an old copy could count after a crash. */
export function writeState(files: Files, counter: number, hardState: HardState): void {
  const slots = new Uint8Array(2 * STATE_SLOT_BYTES);
  slots.set(encodeStateSlot(counter, hardState), stateSlotPosition(counter));
  replaceFile(files, STATE_FILE, slots);
}

/** Saves that a node without a cluster has joined one. `meta.json` is written last, so its cluster id shows that the membership is saved. */
export function joinCluster(
  files: Files,
  identity: Identity,
  clusterId: string,
  membership: Membership,
): Identity {
  assert(identity.meta.clusterId === "", "A node must not join a second cluster");
  const hardState = { ...identity.hardState, membership };
  const stateCounter = identity.stateCounter + 1;
  // Replace the whole Raft `state` file instead of writing one of its two slots. After a failed sync, the slot that was
  // read may be in memory only, and a slot write would overwrite the other, durable slot.
  writeState(files, stateCounter, hardState);
  const meta = { ...identity.meta, clusterId };
  replaceFile(files, META_FILE, encodeChecked(meta));
  files.remove(SET_ASIDE_FILE);
  return { meta, hardState, stateCounter };
}

/**
 * Whether this node moved its data to `quarantine/` and has not re-synced since. Such a node must not found a new cluster,
 * although its directory looks empty.
 */
export const hasSetAside = (files: Files): boolean => files.size(SET_ASIDE_FILE) !== undefined;

/** Moves all data of a node to `quarantine/`, so that it can re-sync from its peers. Nothing is deleted. */
export function setAside(files: Files): void {
  replaceFile(files, SET_ASIDE_FILE, encodeChecked({}));
  // `meta.json` is quarantined last. After an interruption, the next start finds the remaining files unusable and quarantines them too.
  const names = files
    .list()
    .filter(
      (name) =>
        parseFileName(name) !== undefined || (isSmallFile(name) && !name.startsWith(META_FILE)),
    );
  const folderOf = ownFolders(files, names);
  for (const name of [...names.sort(), copyOf(META_FILE), META_FILE])
    if (files.size(name) !== undefined) files.quarantine(name, folderOf(name));
}

/**
 * Deletes files that the manifest does not list and that can be rebuilt: leftovers of interrupted jobs, and replaced files.
 * Unlisted archives (files of compacted records) are moved to `quarantine/` instead.
 */
export function removeLeftovers(files: Files, manifest: Manifest): void {
  const known = new Set([META_FILE, MANIFEST_FILE, STATE_FILE]);
  for (const { sequence } of manifest.archives) {
    known.add(fileName(sequence, "archive"));
    known.add(fileName(sequence, "index"));
  }
  if (manifest.base !== null) {
    known.add(fileName(manifest.base.sequence, "base"));
    known.add(fileName(manifest.base.sequence, "copy"));
  }
  for (const segment of manifest.segments) {
    known.add(fileName(segment.sequence, "log"));
    if (segment.isDerived) known.add(fileName(segment.sequence, "index"));
    if (segment.isDerived && segment.lastIndex > (manifest.base?.lastIndex ?? 0))
      known.add(fileName(segment.sequence, "delta"));
  }
  const leftovers = files.list().filter((name) => {
    const isDerived = ["index", "delta", "base", "copy"].includes(parseFileName(name)?.kind ?? "");
    return name.endsWith(".tmp") || (isDerived && !known.has(name));
  });
  for (const name of files.list())
    if (parseFileName(name)?.kind === "archive" && !known.has(name)) files.quarantine(name);
  for (const name of leftovers) files.remove(name);
  if (leftovers.length > 0) files.syncDirectory();
}
