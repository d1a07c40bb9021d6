// Assigns the times of records to a query's time windows. Tumbling and hopping windows are aligned to the epoch; they
// include their start and exclude
// their end. A session ends when there is no record for longer than `gap_ms`.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { TimeUnit } from "../../base/lib/text/time-number.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalid } from "./path.ts";
import { TIME_MS_MAX, Times } from "./time.ts";

/** The time window of a query, as its HTTP request specifies it. */
export interface WindowSpec {
  readonly type: "tumbling" | "hopping" | "session";
  readonly size_ms?: number | undefined;
  readonly hop_ms?: number | undefined;
  readonly gap_ms?: number | undefined;
  readonly field?: string | undefined;
  readonly unit?: TimeUnit | undefined;
  readonly allowed_lateness_ms?: number | undefined;
}

/** The compiled time window of a query. If `latenessMs` is undefined, no record is too late. */
export interface Window {
  readonly kind: "aligned" | "session";
  readonly sizeMs: number;
  /** Milliseconds between the starts of two tumbling or hopping windows; equal to `sizeMs` for tumbling windows. */
  readonly hopMs: number;
  readonly times: Times;
  readonly latenessMs: number | undefined;
}

/** Maximum number of time windows that one record may belong to: each window needs its own state. */
export const WINDOWS_PER_RECORD_MAX = 1000;

const isLength = (ms: number | undefined): ms is number =>
  ms !== undefined && Number.isSafeInteger(ms) && ms >= 1 && ms <= TIME_MS_MAX;
const LENGTH_RULE = `must be a whole number of milliseconds from 1 to ${TIME_MS_MAX}`;

/** Validates and compiles the time window of a query. */
export function compileWindow(spec: WindowSpec): Result<Window, Refusal> {
  const { field, unit, allowed_lateness_ms: latenessMs } = spec;
  const times = Times.compile({
    field,
    unit,
    fieldParameter: "window.field",
    unitParameter: "window.unit",
  });
  if (!times.ok) return times;
  const shared = { times: times.value, latenessMs };
  if (spec.type === "session") {
    if (!isLength(spec.gap_ms)) return fail(invalid("window.gap_ms", LENGTH_RULE));
    return succeed({ kind: "session", sizeMs: spec.gap_ms, hopMs: spec.gap_ms, ...shared });
  }
  if (!isLength(spec.size_ms)) return fail(invalid("window.size_ms", LENGTH_RULE));
  if (spec.type === "tumbling")
    return succeed({ kind: "aligned", sizeMs: spec.size_ms, hopMs: spec.size_ms, ...shared });
  if (!isLength(spec.hop_ms)) return fail(invalid("window.hop_ms", LENGTH_RULE));
  if (spec.size_ms / spec.hop_ms > WINDOWS_PER_RECORD_MAX)
    return fail(
      invalid("window.hop_ms", `must put a record into at most ${WINDOWS_PER_RECORD_MAX} windows`),
    );
  return succeed({ kind: "aligned", sizeMs: spec.size_ms, hopMs: spec.hop_ms, ...shared });
}

/** The start of the first tumbling or hopping window that contains a time. Further windows start every `hopMs`, up to that time. */
export function firstStart({ sizeMs, hopMs }: Window, timeMs: number): number {
  return (Math.floor((timeMs - sizeMs) / hopMs) + 1) * hopMs;
}
