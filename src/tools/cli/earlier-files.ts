// `ayder backup --since <file>`: finds the files that a new incremental backup can leave out.

import { statSync } from "node:fs";
import { dirname } from "node:path";
import { FatalError } from "../../base/lib/fatal.ts";
import { type EarlierFiles, heldBy, identify } from "../../engine/log/mod.ts";
import { asBackupFailure, BackupShelf } from "./backup-shelf.ts";
import { usageOf } from "./help.ts";

/**
 * Lists the files that an earlier backup holds, together with the backups in its directory on which it is based. If one of
 * those backups is missing, its files are not listed, so the new incremental backup contains them again.
 */
export function heldIn(since: string, file: string): EarlierFiles {
  using shelf = new BackupShelf(dirname(since));
  try {
    const { head, mark } = identify(shelf.open(since));
    if (head.tables.length > 0)
      throw new FatalError(
        "invalid_arguments",
        `--since ${since}: an incremental backup cannot be based on a backup that was taken with --skip-damaged`,
      );
    const [own, ...others] = heldBy(head, mark).backups;
    const found = others.flatMap((backup) => {
      const path = shelf.pathOf(backup);
      return path === undefined ? [] : { backup, path };
    });
    if ([since, ...found.map(({ path }) => path)].some((path) => isSameFile(path, file)))
      throw new FatalError(
        "invalid_arguments",
        `<file> ${file}: the new backup would be based on this file, and cannot overwrite it\n${usageOf("backup")}`,
      );
    const backups = [...(own === undefined ? [] : [own]), ...found.map(({ backup }) => backup)];
    return { incarnation: head.incarnation, backups };
  } catch (error) {
    throw asBackupFailure(error);
  }
}

function isSameFile(one: string, other: string): boolean {
  const [left, right] = [one, other].map((path) => statSync(path, { throwIfNoEntry: false }));
  return left !== undefined && left.ino === right?.ino && left.dev === right.dev;
}

/** The request body of an incremental backup, which tells the node which files it need not send. */
export const wireOf = ({ incarnation, backups }: EarlierFiles): string =>
  JSON.stringify({
    incarnation,
    backups: backups.map(({ createdMs, ...rest }) => ({ created_ms: createdMs, ...rest })),
  });
