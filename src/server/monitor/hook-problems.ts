// The problems of the webhooks that a node receives.

import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import type { Hooks } from "../serving/mod.ts";
import { counted, problem } from "./problems.ts";

/** So many refusals in a row are a problem, until a request is accepted or none has come for a day. */
const STREAK_MIN = 3;
const STREAK_KEPT_MS = 86_400_000;
const EVENTS_SHARE_MAX = 0.8;

/** The hooks that keep refusing on a node, and at the leader a memory of events that is nearly full. */
export function* problemsOfHooks(
  node: string,
  hooks: Hooks | undefined,
  broker: Broker,
  wallMs: number,
): Iterable<Problem> {
  for (const [name, { streak }] of hooks?.counts ?? []) {
    if (streak === undefined || streak.count < STREAK_MIN) continue;
    if (wallMs - streak.atMs > STREAK_KEPT_MS) continue;
    const message = `Hook ${name} has refused its last ${counted(streak.count, "request")} on ${node}. ${streak.message}.`;
    // With its topic, only those who may read that learn of the hook.
    const topic = hooks?.get(name)?.topic;
    yield problem("hook_refusing", { node, ...(topic !== undefined && { topic }) }, message);
  }
  const { events, eventsMax } = broker.hooks.usage;
  if (broker.leaderGate() !== undefined || events < EVENTS_SHARE_MAX * eventsMax) return;
  const message = `Hooks remember ${counted(events, "event")}. At ${eventsMax} (RF_HOOK_EVENTS_MAX) they refuse new ones.`;
  yield problem("hook_memory_short", { node }, message);
}
