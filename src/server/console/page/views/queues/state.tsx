// The state of a queue in one word, and why it is blocked or stuck.

import type { VNode } from "preact";
import type { QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { named, sentenceOf, unmarked } from "../../names.ts";
import { Badge } from "../../parts/layout.tsx";
import { useProblems } from "../../problems.ts";
import type { GroupName } from "../groups/reset.tsx";

/** Short jobs are done between two checks, so a queue works for this long after its last one. */
const WORKING_MS = 10_000;

/** Why a queue is blocked, and what helps. */
export function troubleOf({ trouble, dead_letter: letters }: QueueInfo): string {
  const words: Readonly<Record<string, string>> = {
    dead_letter_topic_missing: `Failed jobs stay in the queue, because the dead-letter topic ${named(letters)} is missing. Save the settings to create it.`,
    dead_letter_refused: `Failed jobs stay in the queue, because the settings of the dead-letter topic ${named(letters)} refuse them.`,
    disk_full: "Failed jobs stay in the queue, because the disk is full.",
    records_damaged: "A failed job stays in the queue, because its record is damaged.",
    bucket_unavailable: "A failed job stays in the queue, because the bucket cannot be read.",
    too_many_messages:
      "The queue hands out no new jobs, because it holds too many leased and delayed ones.",
  };
  return words[trouble ?? ""] ?? trouble ?? "";
}

/** Returns a function that says how a queue is stuck; undefined if it is not. */
export function useStuck(): (queue: GroupName) => string | undefined {
  const problems = useProblems();
  return ({ topic, group }) => {
    const stuck = problems.find(
      (one) => one.code === "queue_stuck" && one.topic === topic && one.queue === group,
    );
    return stuck && sentenceOf(stuck);
  };
}

/** The badge of a queue. */
export function stateOf(queue: QueueInfo, stuck: string | undefined): VNode {
  if (queue.trouble !== null)
    return (
      <span title={unmarked(troubleOf(queue))}>
        <Badge tone="bad">blocked</Badge>
      </span>
    );
  if (queue.paused) return <Badge tone="info">paused</Badge>;
  if (stuck !== undefined) return <Badge tone="bad">stuck</Badge>;
  if (queue.leased > 0 || (queue.done_ago_ms ?? Infinity) < WORKING_MS)
    return <Badge tone="good">working</Badge>;
  if (queue.ready > 0) return <Badge tone="warn">waiting</Badge>;
  if (queue.delayed > 0) return <Badge tone="info">delayed</Badge>;
  return queue.waiting_workers > 0 ? <Badge tone="good">caught up</Badge> : <Badge>idle</Badge>;
}
