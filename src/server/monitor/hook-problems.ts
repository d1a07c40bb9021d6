// The problems of the webhooks that a node receives.

import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import type { HookCounts, Hooks } from "../serving/mod.ts";
import { counted, problem } from "./problems.ts";

/** So many refusals in a row are a problem, until a request is accepted or none has come for a day. */
const STREAK_MIN = 3;
const KEPT_MS = 86_400_000;
const EVENTS_SHARE_MAX = 0.8;

/** The hooks that keep refusing on a node or have refused a reused id, and at the leader a memory of events that is nearly full. */
export function* problemsOfHooks(
  node: string,
  hooks: Hooks | undefined,
  broker: Broker,
  wallMs: number,
): Iterable<Problem> {
  for (const [name, counts] of hooks?.counts ?? []) {
    const refused = refusedBy(counts, node, wallMs);
    if (refused === undefined) continue;
    const message = `Hook ${name} has refused ${refused}.`;
    // With its topic, only those who may read that learn of the hook.
    const topic = hooks?.get(name)?.topic;
    yield problem("hook_refusing", { node, ...(topic !== undefined && { topic }) }, message);
  }
  const { events, eventsMax } = broker.hooks.usage;
  if (broker.leaderGate() !== undefined || events < EVENTS_SHARE_MAX * eventsMax) return;
  const message = `Hooks remember ${counted(events, "event")}. At ${eventsMax} (RF_HOOK_EVENTS_MAX) they refuse new ones.`;
  yield problem("hook_memory_short", { node }, message);
}

function refusedBy(
  { streak, reusedIdMs }: HookCounts,
  node: string,
  wallMs: number,
): string | undefined {
  if (streak !== undefined && streak.count >= STREAK_MIN && wallMs - streak.atMs <= KEPT_MS)
    return `its last ${counted(streak.count, "request")} on ${node}. ${streak.message}`;
  if (reusedIdMs === undefined || wallMs - reusedIdMs > KEPT_MS) return undefined;
  return `another body under a known id on ${node}. Choose an id that is unique for each event, or set retries_differ = true if the sender changes its retries`;
}
