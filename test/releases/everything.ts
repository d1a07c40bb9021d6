// Runs a step of all parts that a release has. Each is stored twice: early, so that it ends in bases, archives and packs, and
// late, so that its commands are replayed from the open segment.

import { bulk } from "./parts/bulk.ts";
import { group, producer, scopedTransactions, transactions } from "./parts/kafka.ts";
import { keys } from "./parts/keys.ts";
import type { Part } from "./parts/part.ts";
import { lossyQueue, orderedQueue, queue } from "./parts/queues.ts";
import { repeats } from "./parts/repeats.ts";
import { schedules } from "./parts/schedules.ts";
import { compacted, expired, settings, topics } from "./parts/topics.ts";
import type { Session } from "./session.ts";

const PARTS: Readonly<Record<string, Part>> = {
  ...{ topics, settings, compacted, keys, repeats, queue, orderedQueue, schedules },
  ...{ producer, transactions, scopedTransactions, group, bulk, expired, lossyQueue },
};
const ROUNDS = ["early", "late"] as const;

/** What a step has returned, by round and part. */
export type Answers = Record<string, unknown>;

async function eachPart(
  node: Session,
  rounds: readonly string[],
  step: (part: Part, name: string) => Promise<unknown> | undefined,
): Promise<Answers> {
  const answers: Answers = {};
  for (const round of rounds)
    for (const [name, part] of Object.entries(PARTS))
      if (node.since(part.since))
        answers[`${round}.${name}`] = await step(part, `${round}.${name}`);
  return JSON.parse(JSON.stringify(answers));
}

export const writeAll = (node: Session, round: (typeof ROUNDS)[number]) =>
  eachPart(node, [round], (part, name) => part.write(node, name));

export const readAll = (node: Session) =>
  eachPart(node, ROUNDS, (part, name) => part.read(node, name));

/** Reads everything, and then uses it. @param resumes False for a restored node: see `Part.resume`. */
export const examine = async (node: Session, notes: Answers, resumes: boolean) => ({
  read: await readAll(node),
  used: await eachPart(node, ROUNDS, (part, name) => part.use?.(node, name, notes[name])),
  resumed: resumes
    ? await eachPart(node, ROUNDS, (part, name) => part.resume?.(node, name, notes[name]))
    : undefined,
});
