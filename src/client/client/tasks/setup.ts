// Creates the topics and queues of a set of tasks. It changes no queue that exists, so an operator's settings stay.

import { AyderError, unless } from "../errors.ts";
import { groupPathOf, queryOf, segmentOf } from "../paths.ts";
import type { QueueSettings } from "../queue.ts";
import { type Client, DAY_MS, GROUP, PRIORITIES } from "./record.ts";

/** For how long a new set keeps its finished tasks. */
export const RETENTION_MS = 7 * DAY_MS;
/** Unlike 0, this also overrides a rule for all topics. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER;
const DEAD: QueueSettings = { maxAttempts: 5, backoffMs: [0], retain: true };
/** Each task counts its own attempts and pauses. Those of the queue hold after a crash. */
const LIVE: QueueSettings = {
  order: "key",
  coalesce: true,
  coalesceHeader: "task",
  retain: true,
  maxAttempts: 1000,
  backoffMs: [1000],
};

const hasQueue = async ({ cluster }: Client, topic: string): Promise<boolean> => {
  const path = groupPathOf(topic, GROUP);
  const found = await cluster
    .json<{ mode?: string }>({ path })
    .catch(unless("not_found", "topic_not_found"));
  return found?.mode === "queue";
};

/** Each step may be repeated, also by another process at the same time. The last queue shows that all are done. */
export async function setUp(ayder: Client, set: string): Promise<void> {
  if (await hasQueue(ayder, `${set}.low`)) return;
  try {
    for (const part of ["dead", ...PRIORITIES]) {
      const topic = `${set}.${part}`;
      if (await hasQueue(ayder, topic)) continue;
      const isDead = part === "dead";
      const isMissing = !(await ayder.topics.get(topic).catch(unless("topic_not_found")));
      if (isMissing && !isDead) await forgetOutcomes(ayder, set, part);
      if (isMissing)
        await ayder.topics.create(topic, { partitions: 1 }).catch(unless("topic_exists"));
      const rule = isDead ? { ttl_ms: NO_LIMIT, max_bytes: NO_LIMIT } : { ttl_ms: RETENTION_MS };
      await ayder.cluster.text({
        path: "/broker/retention",
        body: { topic, ...rule },
        isRepeatable: true,
      });
      await ayder.queues.put(topic, GROUP, isDead ? DEAD : { ...LIVE, deadLetter: `${set}.dead` });
    }
  } catch (cause) {
    if (!(cause instanceof AyderError && cause.code === "forbidden")) throw cause;
    const message = `The tasks ${set} are not set up, which needs the right admin on ${set}.* once: ${cause.message}`;
    throw new AyderError("forbidden", message, { ...cause, cause });
  }
}

/** A new topic begins at offset 0 again, so the keys of an earlier one would be taken for its own. */
async function forgetOutcomes(ayder: Client, set: string, priority: string): Promise<void> {
  for (const kind of ["r", "p"]) await deleteKeys(ayder, set, `${kind}/${priority}/`);
}

/** Deletes the keys of a set that have a prefix. */
export async function deleteKeys({ cluster }: Client, set: string, prefix: string): Promise<void> {
  const path = `/kv/${segmentOf(`${set}.results`)}${queryOf({ prefix })}`;
  while ((await cluster.json<{ truncated: boolean }>({ method: "DELETE", path })).truncated);
}
