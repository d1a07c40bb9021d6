// `ayder backup <from> <file>` takes a backup of a node or of a data directory. It writes to a temporary file, which is
// renamed to `<file>` only once the backup is complete and verified. `ayder verify <file>` checks an existing backup.

import { closeSync, existsSync, ftruncateSync, openSync, renameSync, rmSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { attempt, lockDirectory, platform, writeFully } from "../../adapters/io/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import {
  type BackupHead,
  type BackupOptions,
  BackupParser,
  backupOf,
  bytesOf,
  FileError,
  type FindBackup,
  type LeftOut,
  ownParts,
  partsOf,
  type StoredBackup,
  type VerifiedBackup,
  verifyBackup,
} from "../../engine/log/mod.ts";
import { asBackupFailure, BackupShelf, bucketAt, isBucket, storedIn } from "./backup-shelf.ts";
import { type Access, awaitReady, type Choice, staleText } from "./connection.ts";
import { dataDirectory } from "./data-directory.ts";
import { heldIn, wireOf } from "./earlier-files.ts";
import { usageOf } from "./help.ts";
import { missingDetails, missingLines, packedDetails, packedLines } from "./missing-records.ts";
import {
  NodeUnavailable,
  openDownload,
  readAuthorities,
  routeUrl,
  unavailable,
} from "./node-client.ts";
import { type Given, nodesIn } from "./parse.ts";
import type { Output } from "./terminal.ts";
import { type Token, tokenOf } from "./token.ts";

/** What a new backup lacks, besides the records that it names as missing. */
interface Shortfall {
  readonly leftOut?: LeftOut | undefined;
  readonly isStale?: boolean;
}

/** File mode of a backup: only the owner can read the file, because it contains the data of all clients. */
const FILE_MODE = 0o600;
const ACT = "take a backup";
/** Milliseconds between two progress updates on a terminal. */
const PROGRESS_MS = 200;
/** Number of downloads from a cluster member, which repairs the damage that each of them meets. */
const TRIES_MAX = 3;

/** Runs `ayder backup`. Returns the exit status; throws when no usable backup was written. */
export async function backup(given: Given<"backup">, output: Output): Promise<number> {
  const [from = "", file = ""] = given.words;
  const source = sourceOf(from);
  const { since, index, "skip-damaged": skipsDamage, json } = given.values;
  if (skipsDamage && since !== undefined)
    throw new FatalError(
      "invalid_arguments",
      `--skip-damaged --since: a backup that skips damaged records cannot be incremental\n${usageOf("backup")}`,
    );
  if (index !== undefined && typeof source !== "string")
    throw new FatalError(
      "invalid_arguments",
      `--index: needs the data directory of a stopped node\n${usageOf("backup")}`,
    );
  let leftOut: LeftOut | undefined;
  const until =
    index === undefined
      ? undefined
      : {
          index,
          report: (found: LeftOut): void => {
            leftOut = found;
          },
        };
  const ca = readAuthorities(given.values.ca);
  const held = since === undefined ? undefined : heldIn(since, file);
  const partial = `${file}.partial`;
  // Open the backup file before sending the request, so that the node does no work for a backup that cannot be written.
  const descriptor = attempt(`write ${partial}`, () => {
    // An existing temporary backup file may be a link to another user's file, or may be readable by others: delete the
    // file instead of writing to it.
    rmSync(partial, { force: true });
    return openSync(partial, "wx+", FILE_MODE);
  });
  let position = 0;
  /** Set if the backup is local without being asked to. */
  let isStale = false;
  const write = (bytes: Uint8Array): void => {
    attempt(`write ${partial}`, () => writeFully(descriptor, bytes, 0, bytes.length, position));
    position += bytes.length;
  };
  // A complete download may still contain data that was damaged on the node's disk.
  const verifyWritten = (): VerifiedBackup =>
    verified(storedIn(partial, descriptor), undefined, output);
  const fromNode = async (
    node: URL,
    token: Token,
    consistency: string,
  ): Promise<VerifiedBackup> => {
    const question = { act: ACT, token, ca, ...(held !== undefined && { body: wireOf(held) }) };
    const url = routeUrl(node, `/admin/backup?consistency=${consistency}`);
    if (skipsDamage) url.searchParams.set("skip_damaged", "1");
    for (let tries = 1; ; tries++) {
      const reply = await openDownload(url, question);
      attempt(`write ${partial}`, () => ftruncateSync(descriptor));
      position = 0;
      try {
        await download(reply, url, output, write);
        return verifyWritten();
      } catch (error) {
        const isRepaired = reply.headers.get("ayder-repairs-damage") === "true";
        if (!isRepaired || !mayBeDamage(error) || tries === TRIES_MAX) throw error;
      }
    }
  };
  const fromCluster = async (urls: Access["urls"]): Promise<VerifiedBackup> => {
    const choice = await chooseNode(given, { urls, token: tokenOf(given.values), ca }, output);
    const { consistency } = choice;
    isStale = consistency !== given.values.consistency;
    const [first, ...others] = choice.urls;
    let taking = fromNode(first, choice.token, consistency);
    for (const next of others)
      taking = taking.catch((error: unknown) => {
        if (!(error instanceof NodeUnavailable && error.isPassing)) throw error;
        output.complain(`${error.message}. Trying ${next.origin}`);
        return fromNode(next, choice.token, consistency);
      });
    return taking;
  };
  try {
    if (typeof source === "string")
      for (const piece of readStopped(source, { held, skipsDamage, until })) write(piece);
    const found = typeof source === "string" ? verifyWritten() : await fromCluster(source);
    const isReplaced = existsSync(file);
    attempt(`write ${file}`, () => {
      platform.sync(descriptor);
      renameSync(partial, file);
    });
    if (isReplaced && !json && output.isTerminal) output.print(`Replaced the earlier file ${file}`);
    return report(found, json, output, { leftOut, isStale });
  } catch (error) {
    rmSync(partial, { force: true });
    throw asBackupFailure(error);
  } finally {
    closeSync(descriptor);
  }
}

/** The nodes to ask, and the consistency to ask for. Unless the command names one, it is local if no node has a leader. */
async function chooseNode(
  { named, values, words: [, file = ""] }: Given<"backup">,
  access: Access,
  output: Output,
): Promise<Choice & { readonly consistency: string }> {
  const mayFallBack = !named.has("consistency");
  const choice = await awaitReady(access, !mayFallBack);
  const fallsBack = mayFallBack && choice.isStale;
  if (fallsBack && existsSync(file))
    throw new FatalError(
      "node_unavailable",
      `${staleText(choice)}, so its backup could be older than ${file}. Use another name, or --consistency local`,
    );
  const consistency = fallsBack ? "local" : values.consistency;
  if (choice.isStale && consistency === "local")
    output.complain(`${staleText(choice)}: the backup may lack the newest writes`);
  return { ...choice, consistency };
}

/**
 * Verifies one backup, together with the earlier backups on which it is based. Returns the exit status; throws when the
 * backup is damaged.
 */
export async function verify(
  given: Given<"verify">,
  env: Readonly<Record<string, string | undefined>>,
  output: Output,
): Promise<number> {
  const [file = ""] = given.words;
  const { earlier, cluster, json } = given.values;
  if (isBucket(file)) return (await bucketAt(file, env, output)).verify(cluster, json);
  using shelf = new BackupShelf(earlier ?? dirname(file));
  try {
    return report(verified(shelf.open(file), shelf.find, output), json, output);
  } catch (error) {
    throw asBackupFailure(error);
  }
}

/** Whether damage on the node can have caused the failure of a download. An unreadable sector breaks the stream off. */
const mayBeDamage = (error: unknown): boolean =>
  error instanceof NodeUnavailable || (error instanceof FileError && error.kind === "damaged");

/** Parses the source of a backup into the URLs of nodes or the path of a data directory. Throws when the argument is neither. */
function sourceOf(from: string): Access["urls"] | string {
  const urls = nodesIn(from);
  if (urls !== undefined) return urls;
  if (existsSync(from)) return resolve(from);
  throw new FatalError(
    "invalid_arguments",
    `<from> ${from}: must be an http or https address, or a data directory\n${usageOf("backup")}`,
  );
}

/** Yields the bytes of a backup of a stopped node's data directory. Holds the directory's lock meanwhile, so that no node can start on it. */
function* readStopped(directory: string, options: BackupOptions): Generator<Uint8Array> {
  const files = dataDirectory(directory, "back up");
  const lock = lockDirectory(directory);
  try {
    yield* backupOf(files, options);
  } finally {
    lock.release();
  }
}

function verified(
  backup: StoredBackup,
  find: FindBackup | undefined,
  output: Output,
): VerifiedBackup {
  let shownMs = 0;
  const found = verifyBackup(backup, find, (bytes) => {
    const now = performance.now();
    if (now - shownMs < PROGRESS_MS) return;
    shownMs = now;
    output.progress(`${megabytes(bytes)} verified`);
  });
  output.progress("");
  return found;
}

async function download(
  reply: Response,
  url: URL,
  output: Output,
  write: (bytes: Uint8Array) => void,
): Promise<void> {
  let head: BackupHead | undefined;
  const parser = new BackupParser({
    head: (read) => {
      head = read;
    },
    piece: () => undefined,
  });
  let shownMs = 0;
  for await (const bytes of piecesOf(reply, url)) {
    parser.feed(bytes);
    write(bytes);
    const now = performance.now();
    if (head === undefined || now - shownMs < PROGRESS_MS) continue;
    shownMs = now;
    output.progress(`${megabytes(parser.position)} of ${megabytes(bytesOf(ownParts(head)))}`);
  }
  output.progress("");
  parser.end();
}

/** Yields the body of an HTTP reply in chunks. A broken connection is reported as an unavailable node. */
async function* piecesOf(reply: Response, url: URL): AsyncGenerator<Uint8Array> {
  try {
    yield* reply.body ?? [];
  } catch (error) {
    throw unavailable(url, ACT, error, true);
  }
}

const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`;

/** Prints a summary of a backup and its missing records. Returns the exit status. */
function report(
  found: VerifiedBackup,
  asJson: boolean,
  output: Output,
  { leftOut, isStale = false }: Shortfall = {},
): number {
  const { missing, packed } = found;
  output.print(summaryOf(found, asJson, { leftOut, isStale }));
  if (leftOut !== undefined && !asJson) output.print(leftOutLine(leftOut));
  if (leftOut?.mayHaveRemoved === true)
    output.complain(
      "An older version wrote this directory. If it applied the entries that are left out, the backup may lack records that they deleted or replaced",
    );
  if (!asJson)
    for (const line of [...missingLines(missing), ...packedLines(packed)]) output.complain(line);
  return missing.length === 0 && !isStale ? EXIT_CODES.ok : EXIT_CODES.log_corrupt;
}

const leftOutDetails = (leftOut: LeftOut) => ({
  first_index: leftOut.firstIndex,
  last_index: leftOut.lastIndex,
  first_at: new Date(leftOut.firstMs).toISOString(),
  last_at: new Date(leftOut.lastMs).toISOString(),
  records: leftOut.records,
  key_changes: leftOut.keyChanges,
  other_commands: leftOut.otherCommands,
});

function leftOutLine(leftOut: LeftOut): string {
  const details = leftOutDetails(leftOut);
  return `Left out: entries ${details.first_index} to ${details.last_index}, written from ${details.first_at} to ${details.last_at}. Records: ${details.records}, changes of keys: ${details.key_changes}, other commands: ${details.other_commands}`;
}

/** The summary of a backup in one line. */
function summaryOf(
  { head, missing, packed }: VerifiedBackup,
  asJson: boolean,
  { leftOut, isStale }: Shortfall,
): string {
  const { applied, createdMs, nodeId, stateHash } = head;
  const takenAt = new Date(createdMs).toISOString();
  const bytes = bytesOf(ownParts(head));
  const earlierBytes = bytesOf(partsOf(head)) - bytes;
  if (asJson)
    return JSON.stringify({
      ok: !isStale,
      taken_at: takenAt,
      applied_index: applied.index,
      backup_bytes: bytes,
      earlier_bytes: earlierBytes,
      node_id: nodeId,
      state_hash: stateHash,
      missing: missingDetails(missing),
      ...packedDetails(packed),
      ...(leftOut !== undefined && { left_out: leftOutDetails(leftOut) }),
    });
  const rest = earlierBytes === 0 ? "" : ` and ${earlierBytes} in earlier backups`;
  return `Backup of ${nodeId} at ${takenAt}, index ${applied.index}: ${bytes} bytes${rest}, state hash ${stateHash ?? "not taken"}`;
}
