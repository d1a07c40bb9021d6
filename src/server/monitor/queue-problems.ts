// Words the problems of a queue that can lose jobs, or that uses up what all queues share: the limit of dead jobs, or the
// disk. Each text continues the sentence "Queue send of mail …".

import type { QueueFinding, Survey } from "../../engine/broker/mod.ts";
import { counted, size } from "./problems.ts";

/** Retained records matter from this size on, and from this share of the space that is left for records. Also in `alerts.yml`. */
const RETAINED_BYTES_MIN = 16 << 20;
const RETAINED_SHARE_MIN = 0.1;

/** The text of `jobs_at_risk`; undefined if the queue does not have that problem. */
export function threatsInWords(queue: QueueFinding): string | undefined {
  const { topic, name, threats, deadKept, hasDeadLetterTopic } = queue;
  if (threats === undefined) return undefined;
  const { unfinished, dead, letters } = threats;
  const names = `${topic} ${shellWord(name)}`;
  const options = `${unfinished ? " --retain" : ""}${dead && !hasDeadLetterTopic ? ` --dead-letter ${topic}.dead` : ""}`;
  const steps = [
    options !== "" && `\`ayder queue create ${names}${options}\``,
    letters !== undefined &&
      `\`ayder topics set ${letters} --setting retention.ms=-1 --setting retention.bytes=-1\``,
    dead && deadKept > 0 && `\`ayder queue retry ${names}\` for the jobs that are dead already`,
  ];
  const kinds = [unfinished && "unfinished", (dead || letters !== undefined) && "dead"];
  return `can lose its ${kinds.filter(Boolean).join(" and ")} jobs to retention. Run ${steps.filter(Boolean).join(", and ")}`;
}

/** The text of `dead_jobs_near_limit`; undefined if the queue does not have that problem. */
export function deadLimitInWords(queue: QueueFinding): string | undefined {
  const { topic, name, deadKept, deadLimit, hasDeadLetterTopic } = queue;
  if (deadLimit === undefined) return undefined;
  const { used, max, isExposed } = deadLimit;
  const names = `${topic} ${shellWord(name)}`;
  const advice = hasDeadLetterTopic
    ? `Run \`ayder queue retry ${names}\` or discard them, and give all queues a dead-letter topic`
    : `Run \`ayder queue create ${names} --dead-letter ${topic}.dead\` to keep further ones in a topic`;
  const use = `${Math.floor((100 * used) / max)}% of the limit of ${counted(max, "job")}`;
  return `keeps ${counted(deadKept, "dead job")}. All queues together are at ${use}, beyond which the oldest are forgotten. ${isExposed ? "The limit falls as the memory fills. " : ""}${advice}`;
}

/** The text of `retention_blocked`; undefined if the queue does not have that problem. */
export function retainedInWords({ status }: QueueFinding, survey: Survey): string | undefined {
  if (status === undefined || status.retainedBytes < RETAINED_BYTES_MIN) return undefined;
  const { retainedBytes, retainingJob: job } = status;
  const { freeBytes = Infinity, reserveBytes } = survey.node.own;
  if (retainedBytes < RETAINED_SHARE_MIN * (freeBytes - reserveBytes)) return undefined;
  const total = `keeps about ${size(retainedBytes)} on the disk beyond the retention`;
  if (job === undefined) return total;
  // `toJSON` gives null for a time that no date can show.
  const until = new Date(job.untilMs ?? Number.NaN).toJSON();
  return `${total}, ${size(job.bytes)} of it behind job ${job.partition}:${job.offset}, which is ${job.state}${until ? ` until ${until}` : ""}`;
}

const shellWord = (text: string): string =>
  /^[\w.:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
