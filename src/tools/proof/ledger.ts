// The crash test's checker: tracks which records were sent, acknowledged and read, and detects every contradiction. It is pure and does no I/O.
// The value of a record contains its request id and its position in the request, and determines the remaining bytes.

/** A write of one record, or of several records that must be stored together. */
export interface WriteRequest {
  readonly id: string;
  /** The writer that sent the request. Each writer waits for a reply before it sends the next request. */
  readonly writer: number;
  /** The partition to write to. Undefined: the node selects one. */
  readonly partition: number | undefined;
  readonly count: number;
  readonly idempotencyKey: string | undefined;
}

/** The partition and offset at which a write was stored, according to the node's reply. */
export interface Placement {
  readonly partition: number;
  readonly offset: number;
  readonly count: number;
  readonly isDuplicate: boolean;
}

/** A record that one of the crash test's consumers has read from a node. */
export interface ReadRecord {
  readonly offset: number;
  readonly value: string;
}

/** The kinds of faults (violated guarantees) that the crash test detects, with their names in the report. */
export const FAULT_KINDS = [
  "lost",
  "doubled",
  "reordered",
  "altered",
  "gaps",
  "commits_lost",
  "nodes_differ",
] as const;

/** A kind of violated guarantee that the crash test can detect, such as a lost record. */
export type FaultKind = (typeof FAULT_KINDS)[number];

/** Number of violated guarantees (faults) that the crash test found, by kind. */
export type FaultCounts = Readonly<Record<FaultKind, number>>;

/** Maximum number of violated guarantees that the crash test's report describes in detail. All violations are counted. */
const FAULTS_TOLD_MAX = 20;
const FILLER_CHARS = 80;
const FILLER = "abcdefghijklmnopqrstuvwxyz0123456789".repeat(4);

const nameOf = (id: string, place: number, count: number): string => `${id}/${place}/${count}`;

/** Builds the value of record number `place` in the crash test's write request `id`, which has `count` records. */
export function recordValue(id: string, place: number, count: number): string {
  const name = nameOf(id, place, count);
  let sum = 0;
  for (let i = 0; i < name.length; i++) sum = (sum * 31 + name.charCodeAt(i)) % 36;
  return `${name}:${FILLER.slice(sum, sum + FILLER_CHARS)}`;
}

/** Builds the values of all records in a write request of the crash test. */
export const recordValues = ({ id, count }: WriteRequest): string[] =>
  Array.from({ length: count }, (_, place) => recordValue(id, place, count));

/** Extracts request id, position and count from a record's value; undefined if no writer creates such a value. */
function parseValue(value: string) {
  const match = /^([^/]+)\/(\d+)\/(\d+):/.exec(value);
  if (match === null) return undefined;
  const [, id = "", placeText, countText] = match;
  const place = Number(placeText);
  const count = Number(countText);
  return value === recordValue(id, place, count) ? { id, place, count } : undefined;
}

const at = (partition: number, offset: number): string => `offset ${offset} of ${partition}`;

/** Tracks the writes and reads of one topic during the whole crash test, and detects violated guarantees. */
export class Ledger {
  /** Descriptions of the first violations that the crash test found, for the report. */
  readonly faults: string[] = [];
  readonly #counts = Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 0])) as Record<
    FaultKind,
    number
  >;
  readonly #sent = new Set<string>();
  /** The id (`request/position/count`) of the record that was acknowledged or consumed at each partition and offset. */
  readonly #known: Map<number, string>[];
  /** The acknowledged partition and offset of each record, by record id (`request/position/count`). */
  readonly #acknowledged = new Map<
    string,
    { readonly partition: number; readonly offset: number }
  >();
  /** The highest acknowledged offset so far, by writer and partition. */
  readonly #last = new Map<string, number>();

  constructor(partitions: number) {
    this.#known = Array.from({ length: partitions }, () => new Map());
  }

  /** Number of acknowledged records. */
  get acknowledgedRecords(): number {
    return this.#acknowledged.size;
  }

  get counts(): FaultCounts {
    return { ...this.#counts };
  }

  get isClean(): boolean {
    return FAULT_KINDS.every((kind) => this.#counts[kind] === 0);
  }

  /** Counts a violated guarantee, and keeps its description if it is among the first ones. */
  fault(kind: FaultKind, words: string): void {
    this.#counts[kind] += 1;
    if (this.faults.length < FAULTS_TOLD_MAX) this.faults.push(words);
  }

  /** Notes that a write request was sent, possibly as a retry. */
  sent(request: WriteRequest): void {
    this.#sent.add(request.id);
  }

  /** Notes that a node acknowledged a write request, possibly after a retry. */
  acknowledge(request: WriteRequest, placement: Placement): void {
    const { id, count, writer } = request;
    const { partition, offset } = placement;
    if (placement.count !== count)
      this.fault("altered", `${id}: ${placement.count} of ${count} records were acknowledged`);
    if (request.partition !== undefined && request.partition !== partition)
      this.fault("altered", `${id}: acknowledged in partition ${partition}, not in its own`);
    for (let place = 0; place < count; place++)
      this.#acknowledgeRecord(nameOf(id, place, count), partition, offset + place);
    const order = `${writer} ${partition}`;
    const last = this.#last.get(order) ?? -1;
    if (offset <= last && !placement.isDuplicate)
      this.fault("reordered", `${id}: ${at(partition, offset)} comes after ${last}`);
    this.#last.set(order, Math.max(last, offset));
  }

  #acknowledgeRecord(name: string, partition: number, offset: number): void {
    const before = this.#acknowledged.get(name);
    if (before !== undefined) {
      if (before.partition !== partition || before.offset !== offset)
        this.fault(
          "doubled",
          `${name}: acknowledged at ${at(before.partition, before.offset)} and ${at(partition, offset)}`,
        );
      return;
    }
    this.#acknowledged.set(name, { partition, offset });
    this.#know(name, partition, offset, "acknowledged");
  }

  /** Records that a consumer read these consecutive records of a partition. */
  shown(partition: number, records: readonly ReadRecord[]): void {
    let next = records[0]?.offset ?? 0;
    for (const { offset, value } of records) {
      if (offset !== next) this.fault("gaps", `${at(partition, offset)}: expected ${next}`);
      next = offset + 1;
      const name = this.#nameOf(partition, offset, value);
      if (name !== undefined) this.#know(name, partition, offset, "shown");
    }
  }

  #nameOf(partition: number, offset: number, value: string): string | undefined {
    const parsed = parseValue(value);
    if (parsed !== undefined && this.#sent.has(parsed.id))
      return nameOf(parsed.id, parsed.place, parsed.count);
    this.fault("altered", `${at(partition, offset)}: not what was sent: ${value.slice(0, 60)}`);
    return undefined;
  }

  #know(name: string, partition: number, offset: number, how: string): void {
    const known = this.#known[partition];
    const other = known?.get(offset);
    if (other !== undefined && other !== name)
      this.fault(
        "lost",
        `${at(partition, offset)}: ${how} for ${name}, and before that for ${other}`,
      );
    known?.set(offset, name);
  }

  /**
   * Checks the whole topic against the acknowledged writes. `partitions` must hold all records, read while no client wrote.
   * @returns the number of acknowledged records that were checked.
   */
  check(partitions: readonly (readonly ReadRecord[])[]): number {
    const found = new Map<string, { readonly partition: number; readonly offset: number }>();
    for (const [partition, records] of partitions.entries())
      this.#checkPartition(partition, records, found);
    for (const [name, { partition, offset }] of this.#acknowledged) {
      const place = found.get(name);
      if (place === undefined)
        this.fault("lost", `${name}: acknowledged at ${at(partition, offset)}, but missing`);
      else if (place.partition !== partition || place.offset !== offset)
        this.fault(
          "reordered",
          `${name}: acknowledged at ${at(partition, offset)}, and found at ${at(place.partition, place.offset)}`,
        );
    }
    return this.#acknowledged.size;
  }

  #checkPartition(
    partition: number,
    records: readonly ReadRecord[],
    found: Map<string, { readonly partition: number; readonly offset: number }>,
  ): void {
    let next = 0;
    let rest = 0;
    let batch = "";
    for (const { offset, value } of records) {
      if (offset !== next) this.fault("gaps", `${at(partition, offset)}: expected ${next}`);
      next = offset + 1;
      const name = this.#nameOf(partition, offset, value);
      if (name === undefined) continue;
      const { id = "", place = 0, count = 1 } = parseValue(value) ?? {};
      if (rest > 0 ? id !== batch || count - place !== rest : place !== 0)
        this.fault(
          "altered",
          `${at(partition, offset)}: record ${place} of ${id} is separated from its batch`,
        );
      batch = id;
      rest = count - place - 1;
      if (found.has(name))
        this.fault("doubled", `${at(partition, offset)}: ${name} is stored twice`);
      found.set(name, { partition, offset });
      this.#know(name, partition, offset, "read");
    }
    if (rest > 0) this.fault("altered", `${batch}: its last ${rest} records are missing`);
    let seen = -1;
    for (const offset of this.#known[partition]?.keys() ?? []) seen = Math.max(seen, offset);
    if (seen >= next)
      this.fault(
        "lost",
        `${partition}: ends before offset ${next}, but ${at(partition, seen)} was known`,
      );
  }
}
