// Cuts the rows of one topic into batches in which no row can overtake a refused one of its key.
// The node stores the rest of a batch when it refuses a record, and what it refuses within one key depends only on sizes. So a
// row may travel behind another if each size of that one is known to pass, or is no larger than its own: then both are refused.

/** A row as a relay takes it. */
export interface Row {
  readonly id: string;
  readonly version: string;
  readonly uuid: string;
  readonly topic: string;
  readonly key: string | null;
  readonly headers: string;
  readonly value: string;
}

/** Each size that the node limits. */
type Sizes = readonly [request: number, value: number, headers: number, record: number];

/** The producer sends this much in one request, so an outage cannot fail only the first part. */
const BATCH_BYTES = 1_000_000;
const UNREADABLE: Sizes = [0, 0, Infinity, 0];

/** The rows of one topic that a round has yet to send. */
export class Batches {
  readonly #sizes: Map<Row, Sizes>;
  readonly #refusedKeys = new Set<string | null>();
  #left: readonly Row[];
  #passed = [0, 0, 0, 0];

  constructor(rows: readonly Row[]) {
    this.#left = rows;
    this.#sizes = new Map(rows.map((row) => [row, sizesOf(row)]));
  }

  /** Removes the next batch. The oldest row goes alone, which makes a failure of the whole topic cheap. */
  take(): Row[] {
    const [batch, left]: [Row[], Row[]] = [[], []];
    const last = new Map<string | null, Sizes | "waits">();
    let room = this.#left.length === this.#sizes.size ? 0 : BATCH_BYTES;
    for (const row of this.#left) {
      if (this.isHeld(row)) continue;
      const [sizes, before = []] = [this.#sizes.get(row) as Sizes, last.get(row.key)];
      const goes =
        before !== "waits" &&
        (batch.length === 0 || sizes[0] <= room) &&
        before.every((size, at) => size <= Math.max(sizes[at] ?? 0, this.#passed[at] ?? 0));
      (goes ? batch : left).push(row);
      if (goes) room -= sizes[0];
      if (row.key !== null) last.set(row.key, goes ? sizes : "waits");
    }
    this.#left = left;
    return batch;
  }

  /** Notes that the node has checked and stored a row. It does not check a duplicate. */
  pass(row: Row): void {
    const sizes = this.#sizes.get(row) as Sizes;
    this.#passed = sizes.map((size, at) => Math.max(size, this.#passed[at] ?? 0));
  }

  /** Holds back the later rows of a refused row's key. */
  refuse({ key }: Row): void {
    if (key !== null) this.#refusedKeys.add(key);
  }

  /** Whether an earlier row of its key is refused. */
  isHeld({ key }: Row): boolean {
    return this.#refusedKeys.has(key);
  }
}

const encoder = new TextEncoder();
const bytesOf = (text: string): number =>
  /[^ -~]/.test(text) ? encoder.encode(text).length : text.length;

function sizesOf(row: Row): Sizes {
  const headers = headersOf(row);
  if (headers === undefined) return UNREADABLE;
  const request = JSON.stringify({
    key: row.key ?? undefined,
    value: row.value,
    headers,
    uuid: row.uuid,
  });
  const value = bytesOf(row.value);
  let record = value + bytesOf(row.key ?? "");
  // The node stores each name and text after a varint of its length.
  for (const bytes of Object.entries(headers).flat().map(bytesOf))
    record += bytes + Math.ceil(bytes.toString(2).length / 7);
  return [bytesOf(request), value, JSON.stringify(headers).length, record];
}

/** Undefined if they are invalid, as those of a row that was written with plain SQL can be. */
export function headersOf(row: Row): Record<string, string> | undefined {
  try {
    return checkedHeaders(JSON.parse(row.headers));
  } catch {
    return undefined;
  }
}

/** Throws unless a row can have these headers. */
export function checkedHeaders(headers: unknown): Record<string, string> {
  const isObject = typeof headers === "object" && headers !== null && !Array.isArray(headers);
  if (isObject && Object.values(headers).every((text) => typeof text === "string"))
    return headers as Record<string, string>;
  throw new TypeError("The headers of an outbox row must be an object of strings");
}
