// Lets requests name a group that a Kafka client has created with characters which HTTP refuses in the name of a new group.

import type { Result } from "../../base/lib/result.ts";
import { succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { isLabel } from "../../engine/topics/mod.ts";
import type { HttpServices } from "./services.ts";

/** Checks the values of a request with `check`, but accepts any name of a group that exists in the topic. */
export function checkWithGroup<
  Values extends { readonly topic?: string | undefined; readonly group?: string | undefined },
  Checked extends { readonly group: string },
>(
  { broker }: HttpServices,
  values: Values,
  check: (values: Values) => Result<Checked, Refusal>,
): Result<Checked, Refusal> {
  const { topic = "", group } = values;
  if (group === undefined || isLabel(group)) return check(values);
  const topicId = broker.topic(topic)?.id ?? 0;
  const exists =
    broker.groupOffsets(topicId, group).some((offset) => offset !== undefined) ||
    broker.groupMembers.count(topicId, group).members > 0;
  if (!exists) return check(values);
  const checked = check({ ...values, group: "g" });
  return checked.ok ? succeed({ ...checked.value, group }) : checked;
}
