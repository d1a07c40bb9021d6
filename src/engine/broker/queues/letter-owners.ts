// Which letters of a dead-letter topic are dead jobs, and of which queue. Counts, lists, redrives
// and discards all ask here, so that they mean the same jobs.
//
// A letter *waits* until a redrive or a discard has taken it, or retention has deleted it. A waiting
// letter belongs to the queue with the topic and the name that its headers state. While there is no
// such queue, it belongs to none.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { REDRIVE_GROUP, REDRIVEN_QUEUE } from "../../../base/model/queue.ts";
import type { Queue, Topic, TopicsState } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { Origin } from "./letter-headers.ts";

const REDRIVE = encodeText(REDRIVE_GROUP);

/** The queue that a letter names, if that queue names the letter's topic too: anybody can write headers. */
export function ownerOf(state: TopicsState, letters: Topic, origin: Origin): Queue | undefined {
  const topic = state.byName(origin.topic);
  if (topic === undefined || topic.isBeingDeleted) return undefined;
  const queue = state.queues.byName(topic.id, origin.group);
  return queue?.settings.deadLetter === letters.name ? queue : undefined;
}

/** The first offset of a partition that neither a redrive nor retention has passed. */
export function firstLetterOf(state: TopicsState, letters: Topic, partition: number): number {
  const passed = state.groups.get(letters.id, partition, REDRIVE) + 1;
  return Math.max(passed, letters.startOffset[partition] ?? 0);
}

/** Whether a letter after the first was taken out of turn. */
export function isMarked(state: TopicsState, letters: Topic, letter: PartitionOffset): boolean {
  const marks = state.queues.byName(letters.id, REDRIVEN_QUEUE)?.tracked;
  return marks?.find(letter.partition, letter.offset) !== undefined;
}

/** Whether any record of a topic waits for a redrive. */
export function hasWaitingLetters(state: TopicsState, letters: Topic): boolean {
  return letters.nextOffset.some((end, partition) => {
    let offset = firstLetterOf(state, letters, partition);
    while (offset < end && isMarked(state, letters, { partition, offset })) offset++;
    return offset < end;
  });
}
