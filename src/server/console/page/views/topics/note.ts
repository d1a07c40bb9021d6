// The line above a page of messages, which says where the page lies in its topic.

import { counted, moment, whole } from "../../format.ts";

interface Topic {
  readonly settings?: Readonly<Record<string, string>>;
}

interface Page {
  readonly messages: readonly unknown[];
  readonly older: number;
  readonly searched: number;
  readonly newer: number;
  readonly searched_to_ms: number | null;
  readonly isStale?: boolean;
  readonly isUnfinished?: boolean;
}

/** Whether a topic keeps only the last record of each key. Its counts are then counts of offsets. */
export const isCompacted = ({ settings }: Topic): boolean =>
  settings?.["cleanup.policy"]?.includes("compact") === true;

/** The node counts offsets. In a compacted topic most of them may have no message, so a page has no rank there. */
export function noteOf(
  topic: Topic,
  page: Page,
  { key, text, live }: Readonly<Record<string, string | undefined>>,
  isPaused: boolean,
): string {
  const { messages, older, newer, searched, searched_to_ms: reachedMs } = page;
  const [count, total] = [counted(messages.length, "message"), older + searched + newer];
  if (page.isStale) return key || text ? "Searching…" : "Loading…";
  if (live)
    return `${count}, ${isPaused ? "paused while one is open" : "new ones appear as they arrive"}`;
  if (key || text) {
    const reached =
      page.isUnfinished && reachedMs !== null ? `, as far as ${moment(reachedMs)}` : "";
    const all = counted(total, isCompacted(topic) ? "offset" : "record");
    return `${count} found in ${searched < total ? `${whole(searched)} of ` : ""}${all}${reached}`;
  }
  // A topic that was compacted earlier still has its holes.
  const hasHoles = isCompacted(topic) || searched > messages.length;
  return hasHoles || searched === total || searched === 0
    ? count
    : `${whole(newer + 1)}–${whole(newer + searched)} of ${counted(total, "message")}`;
}
