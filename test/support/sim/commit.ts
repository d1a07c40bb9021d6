// A test helper that commits a consumer group's offset for one partition.

import { succeed } from "../../../src/base/lib/result.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";

type Request = Parameters<Broker["groupChanges"]["commit"]>[0];
type Committed = Extract<
  Awaited<ReturnType<Broker["groupChanges"]["commit"]>>,
  { readonly ok: true }
>["value"][number];

export async function commitOne(
  broker: Pick<Broker, "groupChanges">,
  {
    partition,
    offset,
    ...group
  }: Omit<Request, "offsets"> & { readonly partition: number; readonly offset: number },
) {
  const outcome = await broker.groupChanges.commit({ ...group, offsets: [{ partition, offset }] });
  return outcome.ok ? succeed(outcome.value[0] as Committed) : outcome;
}
