// Writes what follows `count` in the reply to a consume. Every form of the reply ends here, so a new field needs only this file,
// and the schemas `ConsumeReply` and `ConsumeTopicReply`. After the records 3 and 4 of partition 0:
//
//   of a partition   ,"next_offset":5,"committed_offset":2,"truncated":false}
//   of a topic       ,"next_offsets":{"0":5},"commit":{"0":4},"truncated":false}
//   for a member     ,"next_offsets":{"0":5},"commit":{"0":4},"generation":1,"partitions":[0,1],"truncated":false}

import type { MemberAssignment } from "../../../engine/broker/mod.ts";
import type { PagePart } from "../../serving/mod.ts";

/** Where the reader stands after a page. */
export type ReadPosition =
  | { readonly kind: "partition"; readonly nextOffset: number; readonly committed: number | null }
  | {
      readonly kind: "topic";
      /** The partitions whose next offset the reply states. */
      readonly listed: readonly PagePart[];
      /** False for a read by key: committing it would skip the records of other keys. */
      readonly mayCommit: boolean;
    };

/** What a reply says besides its records. */
interface Ending {
  readonly position: ReadPosition;
  /** Set for a member of a group. */
  readonly share: MemberAssignment | undefined;
  /** Undefined if the topic does not exist. */
  readonly page: { readonly isTruncated: boolean; readonly isClosed: boolean } | undefined;
}

/** The JSON from after `count` to the end of the reply. */
export function endingOf({ position, share, page }: Ending): string {
  const offsets = offsetsOf(position);
  const assignment =
    share === undefined
      ? ""
      : `,"generation":${share.generation},"partitions":[${share.partitions}]`;
  if (page === undefined) return `${offsets},"truncated":false${assignment}}`;
  const closed = page.isClosed ? ',"closed":true' : "";
  return `${offsets}${assignment}${closed},"truncated":${page.isTruncated}}\n`;
}

function offsetsOf(position: ReadPosition): string {
  if (position.kind === "partition")
    return `,"next_offset":${position.nextOffset},"committed_offset":${position.committed}`;
  const { listed, mayCommit } = position;
  const next = listed.map(({ partition, nextOffset }) => `"${partition}":${nextOffset}`);
  // A commit names the last offset that was read.
  const commit = listed
    .filter(({ nextOffset }) => nextOffset > 0 && mayCommit)
    .map(({ partition, nextOffset }) => `"${partition}":${nextOffset - 1}`);
  return `,"next_offsets":{${next}},"commit":{${commit}}`;
}
