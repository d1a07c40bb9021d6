// Deletes a topic, after a question that counts all that goes with it.

import type { VNode } from "preact";
import type { QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { go } from "../../address.ts";
import { counted, recordsIn } from "../../format.ts";
import { allGroups } from "../../groups.ts";
import { named } from "../../names.ts";
import { ask, askAll, path } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import { Card } from "../../parts/layout.tsx";
import { useMay } from "../../rights.ts";
import { recordsOf, unreadableIn } from "./partitions.tsx";

const LIST = new Intl.ListFormat("en-GB");

async function lossesOf(topic: string): Promise<string> {
  const route = path`/broker/topics/${topic}`;
  const [shown, groups, queues, schedules] = await Promise.all([
    ask({ path: `${route}?consistency=linearizable` }),
    allGroups(topic),
    askAll<QueueInfo>("/broker/queues", "queues"),
    askAll(`${route}/schedules`, "schedules"),
  ]);
  const records: number[] = shown.partition_details.map(recordsOf);
  const total = records.reduce((sum, count) => sum + count, unreadableIn(shown.partition_details));
  const lost = LIST.format([
    recordsIn(total),
    counted(groups.length, "group"),
    counted(queues.filter((queue) => queue.topic === topic).length, "queue"),
    counted(schedules.length, "schedule"),
  ]);
  const senders = queues.filter((queue) => queue.dead_letter === topic).length;
  const letters =
    senders > 0 ? ` It is the dead-letter topic of ${counted(senders, "queue")}.` : "";
  return `The topic ${named(topic)} is deleted with ${lost}.${letters}`;
}

/** The card with the button. */
export function Deletion({ topic }: { readonly topic: string }): VNode | null {
  if (!useMay("admin")) return null;
  const done = (): string => {
    go(["topics"]);
    return `The topic ${named(topic)} is deleted`;
  };
  const action = (
    <Action
      label="Delete topic"
      needs="admin"
      warning={() => lossesOf(topic)}
      call={() => ({ method: "DELETE", path: path`/broker/topics/${topic}` })}
      done={done}
    />
  );
  return (
    <Card title="Delete this topic" actions={action}>
      <p class="quiet">
        Its records, groups, queues and schedules are deleted with it. This cannot be undone.
      </p>
    </Card>
  );
}
