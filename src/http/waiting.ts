// Long polls: a request waits until there is data, the wait times out, the client disconnects, or the node stops.

import { limits } from "../config/mod.ts";
import { fail, type Result, succeed } from "../lib/result.ts";
import { type Refusal, refuse } from "../model/errors.ts";
import type { HttpServices } from "./services.ts";

/** The refusal of an offset whose record was deleted by retention. */
export const offsetRemoved = (offset: number, firstOffset: number): Refusal =>
  refuse(
    "offset_out_of_range",
    `Offset ${offset} was removed by retention: the first is ${firstOffset}`,
    {
      first_offset: firstOffset,
    },
  );

/** The refusal when too many requests already wait for records. */
export const tooManyReaders = (): Refusal =>
  refuse("overloaded", `More than ${limits.TAIL_READERS_MAX} readers wait for records`);

/**
 * Long poll: waits until there may be new data, the wait times out, the client disconnects, or the node stops.
 * @param subscribe Asks the broker to call `wake`, and returns a function that cancels the call.
 */
export function longPoll(
  services: HttpServices,
  request: Request,
  waitMs: number,
  subscribe: (wake: () => void) => () => void,
): Promise<Result<undefined, Refusal>> {
  const { alarms, lifecycle, stats } = services;
  if (stats.tailReaders + stats.longPolls >= limits.TAIL_READERS_MAX) {
    return Promise.resolve(fail(tooManyReaders()));
  }
  if (lifecycle.isStopping) return Promise.resolve(succeed(undefined));
  const { promise, resolve } = Promise.withResolvers<Result<undefined, Refusal>>();
  stats.longPolls += 1;
  const ends: (() => void)[] = [];
  let isDone = false;
  const wake = (): void => {
    if (isDone) return;
    isDone = true;
    stats.longPolls -= 1;
    for (const end of ends) end();
    resolve(succeed(undefined));
  };
  ends.push(alarms.after(waitMs, wake), lifecycle.onStop(wake), subscribe(wake));
  request.signal.addEventListener("abort", wake, { once: true });
  return promise;
}
