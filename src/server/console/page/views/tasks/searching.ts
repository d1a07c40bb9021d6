// Runs a search in steps, shows what it has so far, and repeats it the more rarely the longer it takes.

import { useState } from "preact/hooks";
import type { Found, Progress } from "../../../../../client/board/mod.ts";
import { whole } from "../../format.ts";
import { type Loaded, useLoaded } from "../../loading.ts";

/** A list stops after this time, and offers to go on. */
const SEARCH_MS_MAX = 20_000;
const REFRESH_MS = 2000;
const QUICK_MS = 300;
const REST_FACTOR = 20;

/** Like `useLoaded`. While it is slow or has no result yet, `data` is what `load` has last passed to `show`. */
export function useSearch<T>(
  key: string,
  load: (signal: AbortSignal, show: (partial: T) => void) => Promise<T>,
): Loaded<T> & { readonly isBusy: boolean } {
  const [partial, setPartial] = useState<{ key: string; data: T; isSlow: boolean }>();
  const loaded = useLoaded(
    key,
    async (signal) => {
      const slowMs = performance.now() + QUICK_MS;
      const show = (data: T): void =>
        void (signal.aborted || setPartial({ key, data, isSlow: performance.now() > slowMs }));
      try {
        return await load(signal, show);
      } finally {
        if (!signal.aborted) setPartial(undefined);
      }
    },
    REFRESH_MS,
    REST_FACTOR,
  );
  const isBusy = partial?.key === key && (partial.isSlow || loaded.data === undefined);
  return { ...loaded, ...(isBusy && { data: partial.data }), isBusy };
}

/** Joins the steps of a search, until it ends or its time is over. */
export async function joined<T>(
  steps: AsyncIterable<Found<T>>,
  show: (partial: Found<T>) => void,
): Promise<Found<T>> {
  const lateMs = performance.now() + SEARCH_MS_MAX;
  let all: Found<T> = { items: [], searched: 0, left: 0, after: undefined };
  for await (const step of steps) {
    all = { ...step, items: [...all.items, ...step.items] };
    show(all);
    if (performance.now() > lateMs) break;
  }
  return all;
}

/** How far a search has got. */
export const reachOf = ({ searched, left }: Progress): string =>
  `${whole(searched)}${left > 0 ? ` of ${whole(searched + left)}` : ""} records`;
