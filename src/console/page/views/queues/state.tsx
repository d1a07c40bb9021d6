// The state of a queue in one word, and why it is blocked or stuck.

import type { VNode } from "preact";
import { useReply } from "../../loading.ts";
import type { Fields } from "../../node.ts";
import { Badge } from "../../parts/layout.tsx";

/** Why a queue is blocked, and what helps. */
export function troubleOf({ trouble, dead_letter: letters }: Fields): string {
  const words: Readonly<Record<string, string>> = {
    dead_letter_topic_missing: `Failed jobs stay in the queue, because the dead-letter topic ${letters} is missing. Save the settings to create it.`,
    dead_letter_refused: `Failed jobs stay in the queue, because the settings of the dead-letter topic ${letters} refuse them.`,
    disk_full: "Failed jobs stay in the queue, because the disk is full.",
    records_damaged: "A failed job stays in the queue, because its record is damaged.",
    bucket_unavailable: "A failed job stays in the queue, because the bucket cannot be read.",
    too_many_messages:
      "The queue hands out no new jobs, because it holds too many leased and delayed ones.",
  };
  return words[trouble] ?? trouble;
}

/** Returns a function that says how a queue is stuck; undefined if it is not. */
export function useStuck(): (queue: Fields) => string | undefined {
  const problems: readonly Fields[] = useReply("/admin/problems").data?.problems ?? [];
  return ({ topic, group }) =>
    problems.find((one) => one.code === "queue_stuck" && one.topic === topic && one.queue === group)
      ?.message;
}

/** The badge of a queue. */
export function stateOf(queue: Fields, stuck: string | undefined): VNode {
  if (queue.trouble !== null)
    return (
      <span title={troubleOf(queue)}>
        <Badge tone="bad">blocked</Badge>
      </span>
    );
  if (queue.paused) return <Badge tone="info">paused</Badge>;
  if (stuck !== undefined) return <Badge tone="bad">stuck</Badge>;
  if (queue.leased > 0) return <Badge tone="good">working</Badge>;
  return queue.ready > 0 ? <Badge tone="warn">waiting</Badge> : <Badge>idle</Badge>;
}
