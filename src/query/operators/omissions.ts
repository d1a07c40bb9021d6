// Tells when an answer rests on fewer records than its request suggests: a field is in no record, or many records were left out.

import { nearField } from "../../base/lib/text/nearest.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Value } from "./compare.ts";
import { compilePath, isFields, type Read } from "./path.ts";
import type { Condition } from "./predicate.ts";
import type { StreamRecord } from "./record.ts";

/** The names that are suggested come from so many records, and are at most so many. */
const SAMPLE_RECORDS = 100;
const NAMES_MAX = 1000;
const DEPTH_MAX = 6;
const LARGE_SHARE = 0.1;

/** The fields that conditions test. */
export const fieldsIn = (conditions: readonly Condition[] = []): string[] =>
  conditions.flatMap(({ field, any = [], all = [], not }) =>
    field === undefined ? fieldsIn([...any, ...all, ...(not ? [not] : [])]) : field,
  );

/** The fields of a request that no record has had so far. */
export class MissingFields {
  #missing: readonly (readonly [path: string, read: Read])[];
  readonly #names = new Set<string>();
  readonly #needed: readonly (string | undefined)[];
  #records = 0;

  /** @param needed The fields without which the answer would mean nothing. */
  constructor(needed: readonly (string | undefined)[], others: readonly (string | undefined)[]) {
    this.#needed = needed;
    this.#missing = [...new Set([...needed, ...others])].flatMap((path = "") => {
      const read = compilePath(path, "field");
      return read.ok ? [[path, read.value] as const] : [];
    });
  }

  take(record: StreamRecord): void {
    if (this.#missing.length === 0) return;
    if (this.#missing.some(([, read]) => read(record) !== undefined))
      this.#missing = this.#missing.filter(([, read]) => read(record) === undefined);
    if (this.#records++ < SAMPLE_RECORDS) this.#collect(record.value, "", DEPTH_MAX);
  }

  get hasRecords(): boolean {
    return this.#records > 0;
  }

  get paths(): string[] {
    return this.#missing.map(([path]) => path);
  }

  /** Takes over what earlier pages have found. */
  keepOnly(paths: readonly string[]): void {
    this.#missing = this.#missing.filter(([path]) => paths.includes(path));
  }

  /** @param records What the records are called in a sentence. */
  warnings(records = "records"): string[] {
    if (!this.hasRecords) return [];
    return this.paths.map((path) => this.#sentence(path, `${records} that were read`));
  }

  /** The refusal of a request that has read a whole topic, if a needed field is missing. */
  refusal(records = "records"): Refusal | undefined {
    const field = this.paths.find((path) => this.#needed.includes(path));
    if (field === undefined) return undefined;
    return refuse("unknown_field", this.#sentence(field, records), { field });
  }

  #sentence(path: string, records: string): string {
    const near = this.#nearest(path);
    return `Field ${path} is in none of the ${records}${near === undefined ? "" : `: did you mean ${near}?`}`;
  }

  #nearest(path: string): string | undefined {
    // SQL spells `$.commits[0].sha` for `commits.0.sha`.
    const plain = path.replace(/\[(\d+)\]/g, ".$1");
    if (plain !== path) return plain;
    const near = nearField(path, [...this.#names]);
    return near === path ? undefined : near;
  }

  #collect(value: Value | undefined, prefix: string, depth: number): void {
    const fields = Array.isArray(value) ? value[0] : value;
    if (depth === 0 || !isFields(fields)) return;
    for (const [key, inner] of Object.entries(fields)) {
      if (this.#names.size >= NAMES_MAX) return;
      this.#names.add(prefix + key);
      this.#collect(inner, `${prefix}${key}.`, depth - 1);
    }
  }
}

/** The numbers of records that were left out, by cause. */
interface LeftOut {
  readonly late: number;
  readonly withoutTime: number;
  readonly withoutKey?: number;
}

/** One warning for each cause that has left out a large share of the records. @param records What these are called. */
export function warningsOfShares(
  { late, withoutTime, withoutKey = 0 }: LeftOut,
  total: number,
  records = "records",
): string[] {
  const causes = [
    [late, "came too late, and were left out: raise allowed_lateness_ms, or omit it"],
    [withoutTime, "have no time, and were left out"],
    [withoutKey, "lack a key, and match nothing"],
  ] as const;
  return causes
    .filter(([count]) => count > 0 && count >= LARGE_SHARE * total)
    .map(([count, cause]) => `${count} of ${total} ${records} ${cause}`);
}
