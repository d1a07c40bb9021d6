// Names of the files in a data directory, and the version of their format.

/** Version of the format of all files in the data directory. The program refuses other versions with a message. */
export const FORMAT_VERSION = 3;
/**
 * The format stated by directories and backups whose log has a feature level. Version 0.1.0 refuses it with a message,
 * instead of failing on an unknown command.
 */
const LEVELED_FORMAT = 4;
/**
 * The format stated at the beginning of backups that do not contain all files of their log. Version 0.1.0 refuses it with a
 * message.
 */
export const EXTENDED_FORMAT = 5;

/** The format that a directory or a backup states, given the feature level of its log. */
export const dataFormat = (featureLevel: number): number =>
  featureLevel === 0 ? FORMAT_VERSION : LEVELED_FORMAT;

/** Whether this program can open directories and backups of a format. */
export const isKnownFormat = (format: number): boolean =>
  format === FORMAT_VERSION || format === LEVELED_FORMAT;

/** Kinds of data files, which are also their name extensions. */
export const FILE_KINDS = ["log", "archive", "index", "delta", "base"] as const;
/** A kind of data file. */
export type FileKind = (typeof FILE_KINDS)[number];

/** Name of a data file: its sequence number in twelve digits, and its kind. */
export const fileName = (sequence: number, kind: FileKind): string =>
  `${String(sequence).padStart(12, "0")}.${kind}`;

/** Sequence number and kind in the name of a data file; undefined for other names. */
export function parseFileName(
  name: string,
): { readonly sequence: number; readonly kind: string } | undefined {
  const match = /^(\d{12})\.(log|index|delta|base|archive)$/.exec(name);
  return match === null ? undefined : { sequence: Number(match[1]), kind: match[2] ?? "" };
}
