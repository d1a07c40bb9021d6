// A group whose records an operator or retention deletes before the faults. After them it must get 410 exactly if it has lost one.

import { deepStrictEqual, ok } from "node:assert";
import type { Prng } from "../../support/prng.ts";
import type { HttpRequest } from "./http-requests.ts";

/** No drawn request names this topic, or its group of the same name. */
export const PASSED_TOPIC = "team.passed";

interface Page {
  readonly error?: string;
  readonly messages?: readonly { readonly offset: number }[];
}

/** Writes, commits and deletes. Returns a function that judges the group's next read. */
export async function passReader(prng: Prng, call: (request: HttpRequest) => Promise<unknown>) {
  const post = (path: string, body: object) => call({ method: "POST", path, body });
  const place = { topic: PASSED_TOPIC, partition: 0 };
  const retain = (ttl_ms: number) =>
    post("/broker/retention", { topic: PASSED_TOPIC, ttl_ms, max_bytes: Number.MAX_SAFE_INTEGER });
  const write = (length: number) =>
    post("/broker/txn", { produce: Array.from({ length }, () => ({ ...place, value: "v" })) });
  const read = (query: object) => {
    const params = { topic: PASSED_TOPIC, group: PASSED_TOPIC };
    const request = { method: "GET", path: "/broker/consume/:topic/:group", params, query };
    return call(request) as Promise<Page>;
  };
  const count = 1 + prng.below(5);
  const [next, deleted] = [1 + prng.below(count), prng.below(count + 1)];
  const expires = prng.chance(0.6);

  await post("/broker/topics", { name: PASSED_TOPIC, partitions: 1 });
  await write(count);
  await post("/broker/commit", { ...place, group: PASSED_TOPIC, offset: next - 1 });
  await post("/broker/delete-before", { ...place, before_offset: deleted });
  if (expires) await retain(1);
  while (expires && (await read({ offset: 0 })).messages?.length !== 0)
    await read({ offsets: `0:${count}`, wait_ms: 200 });
  await retain(Number.MAX_SAFE_INTEGER);
  await write(1);

  const first = expires ? count : Math.max(next, deleted);
  const isLost = expires && Math.max(next, deleted) < count;
  return async (): Promise<void> => {
    const [page, skipping] = [await read({}), await read({ strict: 0 })];
    // A drawn request may have applied its own limits to all topics.
    const left = skipping.messages?.[0]?.offset ?? count + 1;
    ok(left >= first, `A reader goes on at ${left}, before ${first}`);
    deepStrictEqual(
      page.error ?? page.messages?.[0]?.offset,
      isLost || left > first ? "offset_out_of_range" : first,
      "A reader is not told exactly of its loss",
    );
  };
}
