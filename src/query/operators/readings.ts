// Reads amounts, durations and times as people and exports write them, for SQL's `to_number` and `to_time`.

import { MONTHS } from "../../base/lib/text/calendar.ts";
import { instantOf } from "./time-filter.ts";

/** A value of SQL that is neither null nor bytes. */
export type Scalar = string | number | bigint;

/** A string that is a number from its start to its end. */
export const WHOLE_NUMBER = /^[ \t\r\n]*[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?[ \t\r\n]*$/i;
/** No longer string is read. */
export const READ_CHARS_MAX = 120;

const DAY = 86_400;
const SECONDS = new Map(
  Object.entries({ ns: 1e-9, us: 1e-6, µs: 1e-6, ms: 1e-3, s: 1, m: 60, min: 60, h: 3600, d: DAY }),
);
const ISO_DURATION =
  /^P(?=.*\d)(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?)?$/;
/** As PostgreSQL counts them. */
const ISO_SECONDS = [365.25 * DAY, 30 * DAY, DAY, 3600, 60, 1];
const CLOCK = /^(\d+):([0-5]\d)(?::([0-5]\d(?:\.\d+)?))?Z?$/;
const AMOUNT = /^[+-]?(?:\d*|[1-9]\d{0,2}(?:[,'’\s]\d{2,3})*[,'’\s]\d{3})(?:\.\d+)?$/;
let currencies: ReadonlySet<string> | undefined;

/** The number that a value stands for; a duration in seconds. @param mark The decimal mark. */
export function toNumber(value: Scalar, mark: unknown = "."): number | bigint | undefined {
  if (typeof value !== "string") return value;
  if (value.length > READ_CHARS_MAX) return undefined;
  // As `->` gives a string.
  if (/^".*"$/.test(value)) return toNumber(value.slice(1, -1), mark);
  if (value.startsWith("{")) return ofMessage(value);
  const text = (
    mark === "," ? value.replace(/[.,]/g, (one) => (one === "," ? "." : ",")) : value
  ).trim();
  if (/^(?:true|false)$/i.test(text)) return BigInt(text.length === 4);
  const digits = WHOLE_NUMBER.test(text) ? text : digitsOf(text);
  if (digits === undefined) return secondsOf(text);
  const integer = /^[+-]?\d+$/.test(digits) ? BigInt(digits) : undefined;
  return integer !== undefined && BigInt.asIntN(64, integer) === integer ? integer : Number(digits);
}

/** An amount without its currency and its separators. Accountants put a loss in parentheses, or its sign at the end. */
function digitsOf(text: string): string | undefined {
  currencies ??= new Set(Intl.supportedValuesOf("currency"));
  const bare = text
    .replace(/\s*(?:[A-Z]{0,2}\p{Sc}|%|([A-Z]{3}))\s*/u, (all, code) =>
      code && !currencies?.has(code) ? all : "¤",
    )
    .replace(/(?<!\d)¤|¤(?!\d)/, "")
    .replace(/^\((.*)\)$|^(.*)-$|^−(.*)/, "-$1$2$3");
  return /\d/.test(bare) && AMOUNT.test(bare) ? bare.replace(/[^\d.-]/g, "") : undefined;
}

function secondsOf(text: string): number | undefined {
  const parts = (ISO_DURATION.exec(text) ?? CLOCK.exec(text))?.slice(1);
  let seconds = parts?.reduce(
    (sum, part, i) => sum + Number(part ?? 0) * (ISO_SECONDS.at(i - parts.length) ?? 0),
    0,
  );
  if (/^-?(?:\d+(?:\.\d+)? ?[a-zµ]{1,3} ?)+$/.test(text))
    seconds =
      text
        .matchAll(/([\d.]+) ?([a-zµ]+)/g)
        .reduce(
          (sum, [, count, unit = ""]) => sum + Number(count) * (SECONDS.get(unit) ?? Number.NaN),
          0,
        ) * (text.startsWith("-") ? -1 : 1);
  return Number.isFinite(seconds) ? seconds : undefined;
}

/** Google's `Money` and `Decimal`. */
function ofMessage(json: string): number | bigint | undefined {
  try {
    const { value, units, nanos, currency_code: _, currencyCode: __, ...others } = JSON.parse(json);
    if (Object.keys(others).length > 0) return undefined;
    if ((units ?? nanos) === undefined)
      return typeof value === "string" ? toNumber(value) : undefined;
    const amount = Number(units ?? 0) + Number(nanos ?? 0) / 1e9;
    return Number.isFinite(amount) ? amount : undefined;
  } catch {
    return undefined;
  }
}

/** A time in UTC with nine decimals, so that such strings sort by time. @param order `dmy` or `mdy`, for dates with the year last. */
export function toTime(value: Scalar, order?: unknown): string | undefined {
  let given = value;
  if (typeof value !== "string") {
    // Lower numbers may be years.
    if (value >= 3000 && value < 100_000)
      given = `${Temporal.Instant.fromEpochMilliseconds(Math.round(Number(value) * DAY * 1000))}`;
  } else if (value.length <= READ_CHARS_MAX)
    given = yearFirst(value.replace(/^"(.*)"$/, "$1"), order);
  const nanos = instantOf(given)?.nanos;
  return nanos === undefined
    ? undefined
    : Temporal.Instant.fromEpochNanoseconds(nanos).toString({ fractionalSecondDigits: 9 });
}

const LOWER_MONTHS = MONTHS.map((name) => name.toLowerCase());
const TIME_OF_DAY = String.raw`(?:(?:,? |T| at )(?<hour>\d\d?)(?<rest>:[\d:.]+) ?(?<half>[ap]m)?)?`;
const ZONE = String.raw`(?: ?(?<zone>Z|UTC|GMT|[+-]\d\d(?::?\d\d)?))?`;
const WEEKDAY = "(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6},? )?";
/** Spellings of dates beyond those of queries. They leave out versions such as 1.2.10 and 2024.1.5. */
const SPELLINGS = [
  String.raw`(?!(?:\d\.\d+|\d+\.\d)\.\d\d$)${WEEKDAY}(?<first>\d\d?|[a-z]{3,9})[ ./-](?<second>\d\d?|[a-z]{3,9}),?[ ./-](?<year>\d{4}|\d\d)${TIME_OF_DAY}${ZONE}`,
  String.raw`(?<year>\d{4})(?:[/-]|\.(?=\d\d\.\d\d))(?<month>\d\d?)[./-](?<second>\d\d?)${TIME_OF_DAY}${ZONE}`,
  // As `date` and C's `ctime` print it.
  String.raw`${WEEKDAY}(?<first>[a-z]{3}) +(?<second>\d\d?)${TIME_OF_DAY}${ZONE} (?<year>\d{4})`,
].map((source) => new RegExp(`^${source}$`, "i"));

/** Rewrites a date as spreadsheets and programs show it, or a month, in ISO 8601. Other text stays. */
function yearFirst(text: string, order: unknown): string {
  if (/^\d{4}-\d\d(?:-\d\d(?:$|[T ]\d\d:[^M]*$)|$)/i.test(text))
    return text.replace(/^\d{4}-\d\d$/, "$&-01");
  const found = SPELLINGS.reduce<RegExpExecArray | null>(
    (one, next) => one ?? next.exec(text),
    null,
  );
  const {
    month: known,
    first = "",
    second = "",
    year,
    hour,
    rest,
    half,
    zone = "",
  } = found?.groups ?? {};
  const [one = 0, two = 0] = [first, second].map(
    (part) => LOWER_MONTHS.indexOf(part.slice(0, 3).toLowerCase()) + 1,
  );
  const isOpen = known === undefined && one + two === 0;
  if (year === undefined || (isOpen && order !== "dmy" && order !== "mdy")) return text;
  const isMonthFirst = known !== undefined || one > 0 || (two === 0 && order === "mdy");
  const date = isMonthFirst ? [known ?? (one || first), second] : [two || second, first];
  const hours = half ? (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0) : hour;
  const [month, day, clock] = [...date, hours].map((part) => `${part}`.padStart(2, "0"));
  return `${year.padStart(4, Number(year) < 69 ? "20" : "19")}-${month}-${day}${rest ? ` ${clock}${rest}${zone}` : ""}`;
}
