// Creates the topics and queues of a set of tasks. It changes no queue or retention that exists, so an operator's settings stay.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { type CallOptions, type Limits, withOutcome } from "../cluster.ts";
import { AyderError, unless } from "../errors.ts";
import { groupPathOf, queryOf, segmentOf } from "../paths.ts";
import type { QueueSettings } from "../queue.ts";
import { endsWithin } from "../waiting.ts";
import { type Client, DAY_MS, GROUP, PRIORITIES } from "./record.ts";

/** For how long a new set keeps its finished tasks. */
export const RETENTION_MS = 7 * DAY_MS;
/** A call with less time left shares the failure of another's set-up. */
const RETRY_MS_MIN = 500;
/** Unlike 0, this also overrides a rule for all topics. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER;
const DEAD: QueueSettings = { maxAttempts: 5, backoffMs: [0], retain: true, deadLetter: null };
/** Each task counts its own attempts and pauses. Those of the queue hold after a crash. */
const LIVE: QueueSettings = {
  order: "key",
  coalesce: true,
  coalesceHeader: "task",
  retain: true,
  maxAttempts: 1000,
  backoffMs: [1000],
};

const hasQueue = async (
  { cluster }: Client,
  topic: string,
  limits: CallOptions,
): Promise<boolean> => {
  // With `members`, the leader answers: a follower may not know a new queue yet.
  const path = `${groupPathOf(topic, GROUP)}?members=1`;
  const found = await cluster
    .json<Wire.GroupOrQueue>({ ...limits, path })
    .catch(unless("not_found", "topic_not_found"));
  return found?.mode === "queue";
};

/** Creates the queue of a priority, or that of the dead letters, unless it exists. */
async function setUpQueue(
  ayder: Client,
  set: string,
  part: string,
  limits: CallOptions,
): Promise<void> {
  const [topic, isDead] = [`${set}.${part}`, part === "dead"];
  // Read first, so that none of them can be of a queue that another process creates meanwhile.
  const outcomes = isDead ? [] : await outcomePrefixes(ayder, set, part, limits);
  if (await hasQueue(ayder, topic, limits)) return;
  const found = await ayder.cluster
    .json<Wire.Topic>({ ...limits, path: `/broker/topics/${topic}?consistency=linearizable` })
    .catch(unless("topic_not_found"));
  if (found === undefined)
    await ayder.topics.create(topic, { ...limits, partitions: 1 }).catch(unless("topic_exists"));
  const rule = isDead ? { ttl_ms: NO_LIMIT, max_bytes: NO_LIMIT } : { ttl_ms: RETENTION_MS };
  const own = Object.entries(found?.retention ?? {}).filter(([, limit]) => limit > 0);
  await ayder.cluster.text({
    ...limits,
    path: "/broker/retention",
    body: { topic, ...rule, ...Object.fromEntries(own) },
    isRepeatable: true,
  });
  // The queue will run every task from offset 0, and an older outcome would pass for its own.
  if ((found?.partition_details ?? []).every((it) => it.start_offset === 0))
    for (const prefix of outcomes) await deleteKeys(ayder, set, prefix, limits);
  await ayder.queues.put(
    topic,
    GROUP,
    isDead ? DEAD : { ...LIVE, deadLetter: `${set}.dead` },
    limits,
  );
}

async function isSetUp(ayder: Client, set: string, limits: CallOptions): Promise<boolean> {
  for (const part of PRIORITIES)
    if (!(await hasQueue(ayder, `${set}.${part}`, limits))) return false;
  return true;
}

/** Each step may be repeated, also by another process at the same time. */
export async function setUp(
  ayder: Client,
  set: string,
  limits: CallOptions = ayder.cluster.limits(),
): Promise<void> {
  if (await isSetUp(ayder, set, limits)) return;
  try {
    for (const part of ["dead", ...PRIORITIES]) await setUpQueue(ayder, set, part, limits);
  } catch (cause) {
    if (!(cause instanceof AyderError && cause.code === "forbidden")) throw cause;
    const message = `The tasks ${set} are not set up, which needs the right admin on ${set}.* once: ${cause.message}`;
    throw new AyderError("forbidden", message, { ...cause, cause });
  }
}

/** Returns what sets a set up once. One call does that within its limits; the others wait within theirs, and go on if it gives up. */
export function setUpOnce(ayder: Client, set: string): (limits: Limits) => Promise<void> {
  let running: Promise<void> | undefined;
  let isDone = false;
  const run = async (limits: Limits): Promise<void> => {
    try {
      // A sender may have only `produce`.
      await setUp(ayder, set, limits).catch(unless("forbidden"));
      isDone = true;
    } finally {
      running = undefined;
    }
  };
  return async (limits) => {
    while (!isDone) {
      const isOwn = running === undefined;
      running ??= run(limits);
      const shared = running;
      const hasEnded = await endsWithin(shared, limits.timeoutMs, limits.signal);
      limits.signal?.throwIfAborted();
      if (!hasEnded)
        throw unsent(new AyderError("unreachable", "The deadline of the call has passed"));
      if (isDone) return;
      await shared.catch((error: unknown) => {
        const isFinal =
          error instanceof AyderError && (!error.isPassing || limits.timeoutMs < RETRY_MS_MIN);
        if (isOwn || isFinal) throw unsent(error);
      });
    }
  };
}

/** Whatever has become of the set-up's own writes, the call's has not begun. */
const unsent = (error: unknown): unknown =>
  error instanceof AyderError ? withOutcome(error, false) : error;

/** The prefixes of a priority's results and progress that have keys. */
async function outcomePrefixes(
  { cluster }: Client,
  set: string,
  priority: string,
  limits: CallOptions,
): Promise<string[]> {
  const used: string[] = [];
  for (const prefix of [`r/${priority}/`, `p/${priority}/`]) {
    const path = `/kv/${segmentOf(`${set}.results`)}${queryOf({ prefix, limit: 1 })}`;
    const page = await cluster.json<Wire.KeyPage>({ ...limits, path }).catch(unless("forbidden"));
    if (page?.count) used.push(prefix);
  }
  return used;
}

/** Deletes the keys of a set that have a prefix. */
export async function deleteKeys(
  { cluster }: Client,
  set: string,
  prefix: string,
  limits?: CallOptions,
): Promise<void> {
  const path = `/kv/${segmentOf(`${set}.results`)}${queryOf({ prefix })}`;
  while ((await cluster.json<Wire.KeysDeleted>({ ...limits, method: "DELETE", path })).truncated);
}
