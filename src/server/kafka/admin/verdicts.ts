// What the admin requests share: the error of each item, the checks before a change, and changes of many topics at once.

import { limits } from "../../../base/config/mod.ts";
import { type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { Need } from "../../../base/model/rights.ts";
import { isName, NAME_RULE } from "../../../engine/topics/mod.ts";
import { type Call, topicDenial } from "../api.ts";
import { CODE, codeOf } from "../codes.ts";
import { Pace } from "../steps.ts";
import { STEP_CHARS, STEP_TOPICS } from "../tuning.ts";

/** The error of one item of a request, as the reply shows it. */
export interface Verdict {
  readonly error: number;
  readonly message?: string | undefined;
}

/** The verdict on an item that is done. */
export const DONE: Verdict = { error: CODE.none };
/** The verdict on an item that a request has more than once. */
export const REPEATED: Verdict = { error: CODE.invalidRequest, message: "The name is repeated" };
/** The verdict on a topic that Kafka's clients do not see. */
export const UNKNOWN: Verdict = {
  error: CODE.unknownTopicOrPartition,
  message: "The topic does not exist",
};

/** The verdict on a topic on which the client lacks a right; undefined if it has it. */
export function forbidden(call: Call, need: Need, topic: string): Verdict | undefined {
  const refusal = topicDenial(call, need, topic);
  return refusal && { error: CODE.topicAuthorizationFailed, message: refusal.message };
}

/** Most items of one request that are looked at. */
const ITEMS_MAX = limits.KAFKA_CHANGED_TOPICS_MAX;
const BEYOND: Verdict = {
  error: CODE.policyViolation,
  message: `One request changes at most ${ITEMS_MAX} topics`,
};

/** The verdict for a refusal of the broker. @param invalid The error for an invalid parameter. */
export const verdictOf = (refusal: Refusal, invalid: number = CODE.invalidRequest): Verdict => ({
  error: refusal.code === "invalid_parameter" ? invalid : codeOf(refusal, CODE.notController),
  message: refusal.message,
});

/** Milliseconds for which a change waits to be committed. Clients give 0 or little to mean "do not wait for every broker". */
export const commitMs = ({ serving }: Call, timeoutMs: number): number =>
  Math.max(timeoutMs, serving.config.writeTimeoutMs);

/** Returns a function that tells why a request may not change one of its topics; undefined when it may. */
export function changeCheck(
  call: Call,
  names: readonly string[],
): (name: string) => Verdict | undefined {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return (name) => {
    if (!isName(name)) return { error: CODE.invalidTopic, message: `A topic name ${NAME_RULE}` };
    return forbidden(call, "full", name) ?? (counts.get(name) === 1 ? undefined : REPEATED);
  };
}

type Outcomes<T> = Result<readonly Result<T, Refusal>[], Refusal>;

/** Passes on the outcomes of some changes of topics, and logs those that were made. @param action Undefined for a dry run. */
export async function logged<T>(
  { serving, grant }: Call,
  action: string | undefined,
  requests: readonly { readonly name: string }[],
  changing: Promise<Outcomes<T>>,
): Promise<Outcomes<T>> {
  const all = await changing;
  if (action !== undefined && all.ok)
    for (const [i, { ok }] of all.value.entries())
      if (ok) serving.audit.changed(grant, action, { topic: requests[i]?.name });
  return all;
}

/**
 * Submits those items that get no verdict from `prepare`, in steps. Resolves to the verdict of every item, in order.
 * @param invalid The error for an invalid parameter.
 * @param timeoutMs The request's own timeout, if it has one.
 */
export async function submitAll<Item, Request extends { readonly name: string }, T>(
  call: Call,
  items: readonly Item[],
  prepare: (item: Item) => Request | Verdict,
  submit: (requests: readonly Request[]) => Promise<Outcomes<T>>,
  invalid: number,
  timeoutMs = 0,
): Promise<readonly (Verdict & { readonly outcome?: T })[]> {
  const verdicts: (Verdict & { readonly outcome?: T })[] = [];
  const pace = new Pace();
  // After a timeout, the other steps would each wait as long.
  let givenUp: Result<never, Refusal> | undefined;
  for (const part of stepsOf(items.slice(0, ITEMS_MAX))) {
    if (verdicts.length > 0) await pace.rest();
    const step = part.map(prepare);
    const requests = step.filter((item): item is Request => !("error" in item));
    const all =
      requests.length === 0
        ? succeed([])
        : (givenUp ??
          (await call.serving.deadlines.bound(submit(requests), commitMs(call, timeoutMs))));
    if (!all.ok) givenUp = all;
    let next = 0;
    for (const item of step) {
      if ("error" in item) {
        verdicts.push(item);
        continue;
      }
      const one = all.ok ? (all.value[next++] as Result<T, Refusal>) : all;
      verdicts.push(one.ok ? { ...DONE, outcome: one.value } : verdictOf(one.error, invalid));
    }
  }
  while (verdicts.length < items.length) verdicts.push(BEYOND);
  return verdicts;
}

function* stepsOf<Item>(items: readonly Item[]): Iterable<readonly Item[]> {
  for (let from = 0, to = 0; from < items.length; from = to) {
    const end = Math.min(items.length, from + STEP_TOPICS);
    for (let chars = 0; to < end && chars < STEP_CHARS; )
      chars += JSON.stringify(items[to++]).length;
    yield items.slice(from, to);
  }
}
