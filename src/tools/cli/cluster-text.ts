// Describes the clusters in a bucket, for people and for `--json`.

import { type Heirs, ownerOf, type Summary } from "../../engine/bucket/mod.ts";

/** A cluster in a bucket, and its relations to the others. */
export interface ClusterInfo extends Omit<Summary, "packFolders"> {
  readonly clusterId: string;
  /** The cluster that has taken it over. */
  readonly heir: string | null;
  readonly tookOver: readonly string[];
  /** The folders of other owners in which it reads packs. */
  readonly borrows: readonly string[];
}

/** The folders that a restored cluster uses after its take-over. */
export interface Folders {
  readonly owns: readonly string[];
  readonly borrows: readonly string[];
  /** Taken over by version 0.3.0, which may have been wrong. Nothing is deleted there. */
  readonly unclear: readonly string[];
}

/** Joins the summary of a cluster with what the heirs say. */
export function detailsOf(
  clusterId: string,
  { packFolders, ...summary }: Summary,
  heirs: Heirs,
): ClusterInfo {
  const owner = ownerOf(heirs, clusterId).id;
  return {
    clusterId,
    ...summary,
    heir: heirs.get(clusterId)?.id ?? null,
    tookOver: [...heirs.keys()].filter((folder) => heirs.get(folder)?.id === clusterId),
    borrows: packFolders.filter((folder) => ownerOf(heirs, folder).id !== owner),
  };
}

/** The lines below the heading of a cluster. */
export function factLines(details: ClusterInfo): readonly string[] {
  const { topics, topicCount, describedAtMs, lastWriteMs, heir } = details;
  const unnamed = topicCount - topics.length;
  const more = topics.length > 0 ? `and ${unnamed} more` : `${unnamed}, whose names are not listed`;
  const asOf = describedAtMs === lastWriteMs ? "" : ` at ${timeText(describedAtMs ?? 0)}`;
  const names = topicCount === 0 ? ["none"] : [...topics, ...(unnamed > 0 ? [more] : [])];
  return listLines([
    [`topics${asOf}`, describedAtMs === null ? [] : names],
    ["nodes", details.nodes],
    ["last write", lastWriteMs === null ? [] : [timeText(lastWriteMs)]],
    ["taken over by", heir === null ? [] : [heir]],
    ["took over", details.tookOver],
    ["borrows packs of", details.borrows],
  ]);
}

/** The lines below the heading of a take-over. */
export const folderLines = ({ owns, borrows, unclear }: Folders): readonly string[] =>
  listLines([
    ["owns the folders", owns],
    ["still borrows packs of", borrows],
    ["deletes nothing until ayder claim names the owner of", unclear],
  ]);

const timeText = (timeMs: number): string => new Date(timeMs).toISOString();

const listLines = (rows: readonly (readonly [string, readonly string[]])[]): readonly string[] =>
  rows.flatMap(([label, items]) => (items.length > 0 ? `  ${label}: ${items.join(", ")}` : []));
