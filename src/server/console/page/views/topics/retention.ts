// The retention of a topic in words, and its limits as a user types them: `7 d`, `1.5 GiB`.

import { durationMs } from "../../../../../base/lib/text/duration.ts";
import { sizeBytes } from "../../../../../base/lib/text/size.ts";
import { duration, size } from "../../format.ts";

/** The limit that stands for none, even if there is a rule for all topics. */
export const UNLIMITED = Number.MAX_SAFE_INTEGER;

const UNITS = {
  ttl_ms: { ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000 },
  max_bytes: { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 },
};

/** The value of a unit in lower case. Beside the units of settings, a form takes weeks, `bytes` and plurals such as `GiBs`. */
const UNIT_OF: Readonly<Record<Limit, (name: string) => number | undefined>> = {
  ttl_ms: (name) => durationMs(/^(w|weeks?)$/.test(name) ? "7d" : `1${name}`),
  max_bytes: (name) => sizeBytes(/^bytes?$/.test(name) ? "1b" : `1${name.replace(/ibs$/, "ib")}`),
};

/** One of the two limits of a retention rule. */
export type Limit = keyof typeof UNITS;

/** The members of a topic's reply that decide what it keeps. */
interface Ruled {
  readonly retention: Readonly<Record<Limit, number>>;
  readonly default_retention?: Readonly<Record<Limit, number>>;
  readonly expire_after_ms?: number;
  readonly settings?: Readonly<Record<string, string>>;
}

/** A limit as a form shows it, without rounding. Empty if it is not set. */
export function typed(limit: Limit, value: number): string {
  if (value === 0 || value === UNLIMITED) return value === 0 ? "" : "unlimited";
  const [name, unit = 1] =
    Object.entries(UNITS[limit]).findLast(([, one]) => value % one === 0) ?? [];
  return `${value / unit} ${name}`;
}

/** Reads a typed limit; 0 if it is empty. Throws if it has no known unit. */
export function parsed(limit: Limit, text = ""): number {
  const lower = text.trim().toLowerCase();
  if (lower === "" || lower === "0") return 0;
  if (lower === "unlimited") return UNLIMITED;
  const [, number, name = ""] = /^(\d*\.?\d+) *([a-z]+)$/.exec(lower) ?? [];
  if (limit === "ttl_ms" && name === "m")
    throw new Error(
      `${text.trim()} could be minutes or months. Write min for minutes, or d for days`,
    );
  const unit = UNIT_OF[limit](name) ?? 0;
  const value = Math.ceil(Number(number) * unit);
  if (value > 0) return Math.min(value, UNLIMITED);
  throw new Error(
    `${text} is not a number above 0 with one of the units ${Object.keys(UNITS[limit]).join(", ")}`,
  );
}

/** Whether a `cleanup.policy` lets retention delete records. */
export const isDeleting = (policy = "delete"): boolean => policy.includes("delete");

/** Whether a `cleanup.policy` lets compaction delete records. */
export const isCompacting = (policy = ""): boolean => policy.includes("compact");

/** The limit that applies to a topic. @param own The topic's own limit, if it is to be another one. */
export const inEffect = (
  topic: Ruled,
  limit: Limit,
  own: number = topic.retention[limit],
): number => own || topic.default_retention?.[limit] || UNLIMITED;

/** How long, and how much, a topic keeps. */
export function keptOf(topic: Ruled): readonly string[] {
  const whole = topic.expire_after_ms === undefined ? "for ever" : "until it expires";
  if (!isDeleting(topic.settings?.["cleanup.policy"])) return [whole];
  const [ttlMs, bytes] = [inEffect(topic, "ttl_ms"), inEffect(topic, "max_bytes")];
  const limits = [
    ...(ttlMs < UNLIMITED ? [duration(ttlMs)] : []),
    ...(bytes < UNLIMITED ? [`${size(bytes)} per partition`] : []),
  ];
  return limits.length === 0 ? [whole] : limits;
}
