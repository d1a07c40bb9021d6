// Loads what a view shows, and keeps it up to date while the page is visible.

import { useEffect, useState } from "preact/hooks";
import type { Call } from "../../../client/mod.ts";
import { leavePage } from "./address.ts";
import { ask, type Fields } from "./node.ts";

const REFRESH_MS = 2000;
const REST_MS_MAX = 60_000;
const refreshers = new Set<() => void>();

/** Loads everything on the page again at once, as after an action. */
export function refreshAll(): void {
  for (const refresh of refreshers) refresh();
}

document.addEventListener("visibilitychange", () => document.hidden || refreshAll());

/** The latest result. It stays when a later attempt fails. */
export interface Loaded<T> {
  readonly data?: T | undefined;
  readonly error?: unknown;
}

/**
 * Runs `load` when `key` changes, and again after every action and `everyMs` after each result. Undefined as key: nothing is loaded.
 * @param everyMs `Infinity`: only when the key changes.
 * @param restFactor The pause is at least so many times as long as the load.
 */
export function useLoaded<T>(
  key: string | undefined,
  load: (signal: AbortSignal) => Promise<T>,
  everyMs = REFRESH_MS,
  restFactor = 0,
): Loaded<T> {
  const [state, setState] = useState<Loaded<T> & { readonly key?: string }>({});
  useEffect(() => {
    if (key === undefined) return undefined;
    let control = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = (): void => {
      control.abort();
      clearTimeout(timer);
    };
    const refresh = (): void => {
      stop();
      control = new AbortController();
      const [{ signal }, beganMs] = [control, performance.now()];
      const end = (outcome: Loaded<T>): void => {
        if (signal.aborted) return;
        setState((old) => ({ key, data: old.key === key ? old.data : undefined, ...outcome }));
        const restMs = "data" in outcome ? restFactor * (performance.now() - beganMs) : 0;
        if (everyMs < Infinity)
          timer = setTimeout(
            () => document.hidden || refresh(),
            Math.max(everyMs, Math.min(restMs, REST_MS_MAX)),
          );
      };
      load(signal).then(
        (data) => end({ data }),
        (error: unknown) => end({ error }),
      );
    };
    if (everyMs < Infinity) refreshers.add(refresh);
    refresh();
    return () => {
      refreshers.delete(refresh);
      stop();
    };
  }, [key, everyMs]);
  return state.key === key ? state : {};
}

/** Whether a page of a list has no items, and none follow. */
const isPastEnd = (page: Fields): boolean =>
  page?.next_after === null &&
  Object.values(page).every((part) => !Array.isArray(part) || part.length === 0);

/** The reply to a call, kept up to date. A last page that has lost its items gives way to the first. `replies.ts` has its types. */
export function useReply<Reply = Fields>(
  call: Call | string | undefined,
  everyMs?: number,
): Loaded<Reply> {
  const whole = typeof call === "string" ? { path: call } : call;
  const load = (signal: AbortSignal): Promise<Reply> =>
    ask({ path: "", attemptsMax: 3, ...whole, signal });
  const loaded = useLoaded(whole && JSON.stringify(whole), load, everyMs);
  useEffect(() => {
    const after = new URLSearchParams(whole?.path.split("?")[1]).get("after");
    if (after !== null && isPastEnd(loaded.data)) leavePage(after);
  }, [loaded.data]);
  return loaded;
}
