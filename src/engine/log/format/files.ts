// Names of the files in a data directory, and the version of their format.

import { OLD_LEVEL } from "../../../base/model/legacy.ts";

/** Version of the format of all files in the data directory. The program refuses other versions with a message. */
export const FORMAT_VERSION = 3;
/**
 * The format version of data directories and backups whose log has a feature level above 0. Ayder 0.1.0 refuses this
 * format with a message, instead of failing on an unknown command.
 */
const LEVELED_FORMAT = 4;
/** The format version in the header of backups that do not contain all files of their log. Ayder 0.1.0 refuses this format with a message. */
export const EXTENDED_FORMAT = 5;
/** The format version of a data directory that may have compressed files. Its backups have none, and keep their version. */
export const COMPRESSED_FORMAT = 6;
/**
 * The format version of data directories and of all backups whose log has feature level 6. Such a directory may have
 * compressed files. The offline tools up to Ayder 0.5.0 do not look at the level, so this number makes them refuse.
 */
export const SORTED_FORMAT = 7;

/** Returns the format version to write into a data directory or a backup, given the feature level of its log. */
export function dataFormat(featureLevel: number): number {
  if (featureLevel >= OLD_LEVEL.sortedArchives) return SORTED_FORMAT;
  return featureLevel === 0 ? FORMAT_VERSION : LEVELED_FORMAT;
}

/** Whether this program can open backups with the given format version. */
export const isKnownFormat = (format: number): boolean =>
  format === FORMAT_VERSION || format === LEVELED_FORMAT || format === SORTED_FORMAT;

/** The format version of a backup of a data directory with this version. */
export const backupFormat = (format: number): number =>
  format === COMPRESSED_FORMAT ? LEVELED_FORMAT : format;

/** Kinds of data files, which are also their name extensions. */
export const FILE_KINDS = ["log", "archive", "index", "delta", "base", "copy"] as const;
/** A kind of file in the data directory: segment (`log`), archive, index, state delta, state snapshot (`base`) or its second `copy`. */
export type FileKind = (typeof FILE_KINDS)[number];

/** Name of a data file: its sequence number in twelve digits, and its kind. */
export const fileName = (sequence: number, kind: FileKind): string =>
  `${String(sequence).padStart(12, "0")}.${kind}`;

/** Parses the name of a data file into its sequence number and kind; undefined for other file names. */
export function parseFileName(
  name: string,
): { readonly sequence: number; readonly kind: string } | undefined {
  const match = /^(\d{12})\.(log|index|delta|base|copy|archive)$/.exec(name);
  return match === null ? undefined : { sequence: Number(match[1]), kind: match[2] ?? "" };
}
