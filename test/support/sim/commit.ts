// A test helper that commits a consumer group's offset for one partition.

import type { Broker } from "../../../src/broker/mod.ts";
import { succeed } from "../../../src/lib/result.ts";

type Request = Parameters<Broker["commit"]>[0];
type Committed = Extract<
  Awaited<ReturnType<Broker["commit"]>>,
  { readonly ok: true }
>["value"][number];

export async function commitOne(
  broker: Pick<Broker, "commit">,
  {
    partition,
    offset,
    ...group
  }: Omit<Request, "offsets"> & { readonly partition: number; readonly offset: number },
) {
  const outcome = await broker.commit({ ...group, offsets: [{ partition, offset }] });
  return outcome.ok ? succeed(outcome.value[0] as Committed) : outcome;
}
