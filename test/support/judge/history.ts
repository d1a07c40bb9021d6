// Checks that a history of client operations on a log is linearizable: one order must explain all operations and respect
// real time. An append returns its offset, so the order is known: an append is at its offset, a read at the end offset
// that it returned. One pass by time finds operations that are ordered before one that had already returned.
// Times are any increasing numbers; equal times count as concurrent. The history must contain every append.

interface Write {
  readonly calledAt: number;
  /** Time of the reply to this client operation; undefined if the client received no reply. */
  readonly returnedAt: number | undefined;
  /** A write's outcome. `stored`: acknowledged as committed. `refused`: certainly not stored. `unknown`: stored now, later or never. */
  readonly outcome: "stored" | "refused" | "unknown";
}

interface Read {
  /** Whether the read must be linearizable. If false, it may return a stale state of the same log. */
  readonly isLinearizable: boolean;
  readonly calledAt: number;
  readonly returnedAt: number;
}

/** An append of one or more records to a partition. Ids are unique; record 3 of append `a` has the name `a/3`. */
export interface AppendOperation extends Write {
  readonly kind: "append";
  readonly partition: string;
  readonly id: string;
  readonly count: number;
  /** Offset of the first record if the append is `stored`. */
  readonly offset?: number;
  /** Idempotency key: of several appends with the same key, at most one is stored. */
  readonly key?: string | undefined;
  /** Condition of the append: it is stored only if this is the partition's next offset. */
  readonly expectedOffset?: number | undefined;
}

/** A read of a partition: its end offset, and the records from `from` on. */
export interface ReadOperation extends Read {
  readonly kind: "read";
  readonly partition: string;
  readonly from: number;
  readonly nextOffset: number;
  /** The partition's first readable offset, if the reply contained it. It never decreases. */
  readonly startOffset?: number | undefined;
  /** Names (`<append id>/<position>`) of the records that the read returned, from offset `from` on, without a gap. */
  readonly records: readonly string[];
  /** The node that answered the read. Reads from one node never go back in time, at any consistency level. */
  readonly source?: string | undefined;
}

/** A write to a number that only increases, such as the committed offset of a group. */
export interface RaiseOperation extends Write {
  readonly kind: "raise";
  readonly register: string;
  readonly value: number;
}

/** A read of a number that only increases, such as a committed offset; -1 if it has no value. */
export interface RegisterRead extends Read {
  readonly kind: "registerRead";
  readonly register: string;
  readonly value: number;
}

/** A put of a key, or a deletion if `value` is undefined. All values of a key are unique. */
export interface KeyWrite extends Write {
  readonly kind: "keyWrite";
  readonly key: string;
  readonly value: string | undefined;
  /** The key's new version (`cas`) in the reply, if the write is `stored`. */
  readonly cas?: number | undefined;
  /** Compare-and-set: the write succeeds only if the key has this version; 0 means that the key must have no value. */
  readonly expected?: number | undefined;
}

/** A client's read of a key in the key-value store. */
export interface KeyRead extends Read {
  readonly kind: "keyRead";
  readonly key: string;
  /** The version of the key that was read; 0: the key has no value. */
  readonly cas: number;
  /** The value of the key that was read, if the reply contained it. */
  readonly value?: string | undefined;
}

/** All versions that a key of the key-value store has had, taken from the log. */
export interface KeyStates {
  readonly kind: "keyStates";
  readonly key: string;
  /** The key's value at each version; undefined if the key had no value at that version. */
  readonly states: ReadonlyMap<number, string | undefined>;
}

/** One operation of a client and its result. */
export type Operation =
  AppendOperation | ReadOperation | RaiseOperation | RegisterRead | KeyWrite | KeyRead | KeyStates;

/** Checks that a history of client operations is linearizable. Returns a description of each violation; empty if there is none. */
export function checkHistory(operations: readonly Operation[]): string[] {
  const faults: string[] = [];
  const logs = new Map<string, (AppendOperation | ReadOperation)[]>();
  const registers = new Map<string, (RaiseOperation | RegisterRead)[]>();
  const keys = new Map<string, (KeyWrite | KeyRead | KeyStates)[]>();
  for (const operation of operations) {
    if (operation.kind === "append" || operation.kind === "read")
      listOf(logs, operation.partition).push(operation);
    else if (
      operation.kind === "keyWrite" ||
      operation.kind === "keyRead" ||
      operation.kind === "keyStates"
    )
      listOf(keys, operation.key).push(operation);
    else listOf(registers, operation.register).push(operation);
  }
  for (const [key, ofIt] of keys) checkKey(key, ofIt, faults);
  checkIdentities(operations, faults);
  for (const [partition, ofIt] of logs) checkLog(partition, ofIt, faults);
  for (const [register, ofIt] of registers) checkRegister(register, ofIt, faults);
  return faults;
}

function listOf<T>(lists: Map<string, T[]>, key: string): T[] {
  const list = lists.get(key) ?? [];
  lists.set(key, list);
  return list;
}

/** Checks that each append in the history of client operations has a unique id. */
function checkIdentities(operations: readonly Operation[], faults: string[]): void {
  const ids = new Set<string>();
  for (const operation of operations) {
    if (operation.kind !== "append") continue;
    if (ids.has(operation.id)) faults.push(`Append ${operation.id} is there twice in the history`);
    ids.add(operation.id);
  }
}

/** An operation with its real-time interval and its position in the linearization order. */
interface Span {
  readonly what: string;
  readonly calledAt: number;
  /** Time of the operation's reply. `Infinity`: the operation may take effect at any later time. */
  readonly returnedAt: number;
  /** An operation's start in the linearization order. An operation that returned before this one was called must not end after this position. */
  readonly from: number;
  /** An operation's end in the linearization order. An operation called after this one returned must not start before this position. */
  readonly to: number;
  /** Whether the operation may be a stale read. Only its end in the linearization order is then used. */
  readonly isStaleAllowed: boolean;
}

/** The known record at each offset of a partition. */
class Contents {
  readonly #records: (string | undefined)[] = [];
  readonly #offsetOf = new Map<string, number>();
  readonly #partition: string;
  readonly #faults: string[];

  constructor(partition: string, faults: string[]) {
    this.#partition = partition;
    this.#faults = faults;
  }

  put(offset: number, record: string, who: string): void {
    const known = this.#records[offset];
    if (known === undefined) this.#records[offset] = record;
    else if (known !== record)
      this.#faults.push(
        `${who}: offset ${offset} of ${this.#partition} has ${record}, and had ${known}`,
      );
    const other = this.#offsetOf.get(record);
    if (other === undefined) this.#offsetOf.set(record, offset);
    else if (other !== offset)
      this.#faults.push(
        `${who}: record ${record} is at ${offset} of ${this.#partition}, and at ${other}`,
      );
  }

  offsetOf(record: string): number | undefined {
    return this.#offsetOf.get(record);
  }

  /** Counts the partition's offsets before `end` at which no client has seen a record. */
  missing(end: number): number {
    let known = 0;
    for (let offset = 0; offset < end; offset++)
      if (this.#records[offset] !== undefined) known += 1;
    return end - known;
  }
}

function checkLog(
  partition: string,
  operations: readonly (AppendOperation | ReadOperation)[],
  faults: string[],
): void {
  const contents = new Contents(partition, faults);
  const appends = new Map<string, AppendOperation>();
  const spans: Span[] = [];
  for (const operation of operations) {
    if (operation.kind !== "append") continue;
    appends.set(operation.id, operation);
    if (operation.outcome !== "stored") continue;
    const { id, count, offset = -1, expectedOffset } = operation;
    if (expectedOffset !== undefined && expectedOffset !== offset)
      faults.push(
        `Append ${id} expected offset ${expectedOffset} of ${partition} and got ${offset}`,
      );
    for (let place = 0; place < count; place++)
      contents.put(offset + place, `${id}/${place}`, `Append ${id}`);
  }
  for (const operation of operations) {
    if (operation.kind !== "read") continue;
    checkRead(operation, appends, contents, faults);
    const { calledAt, returnedAt, nextOffset, isLinearizable, source } = operation;
    spans.push({
      what: `the ${isLinearizable ? "" : "local "}read${source === undefined ? "" : ` of ${source}`} that ends at ${nextOffset}`,
      calledAt,
      returnedAt,
      from: nextOffset,
      to: nextOffset,
      isStaleAllowed: !isLinearizable,
    });
  }
  for (const append of appends.values()) checkAppend(append, partition, contents, spans, faults);
  checkGaps(partition, [...appends.values()], contents, spans, faults);
  checkKeys(partition, [...appends.values()], contents, faults);
  checkOrder(partition, spans, faults);
  checkSources(partition, operations, faults);
}

/** Checks that each record of a read was sent before the read, was not refused, and agrees with the other known records. */
function checkRead(
  read: ReadOperation,
  appends: ReadonlyMap<string, AppendOperation>,
  contents: Contents,
  faults: string[],
): void {
  const { partition, from, records, nextOffset } = read;
  if (records.length > 0 && from + records.length > nextOffset)
    faults.push(
      `A read of ${partition} shows ${records.length} from ${from}, and ends at ${nextOffset}`,
    );
  for (const [i, record] of records.entries()) {
    const offset = from + i;
    contents.put(offset, record, "A read");
    const append = appends.get(record.slice(0, record.lastIndexOf("/")));
    if (append === undefined) {
      faults.push(`A read of ${partition} shows ${record} at ${offset}, which nobody sent`);
      continue;
    }
    if (append.outcome === "refused")
      faults.push(`A read of ${partition} shows ${record} at ${offset}, which was refused`);
    if (append.calledAt > read.returnedAt)
      faults.push(`A read of ${partition} shows ${record} at ${offset} before it was sent`);
  }
}

/** Checks that the records of an append are adjacent and in order. Adds a stored append to the linearization order. */
function checkAppend(
  append: AppendOperation,
  partition: string,
  contents: Contents,
  spans: Span[],
  faults: string[],
): void {
  const { id, count, calledAt, returnedAt, outcome } = append;
  let first: number | undefined;
  for (let place = 0; place < count; place++) {
    const offset = contents.offsetOf(`${id}/${place}`);
    if (offset === undefined) continue;
    first ??= offset - place;
    if (first !== offset - place)
      faults.push(
        `Record ${id}/${place} is at ${offset} of ${partition}, its append begins at ${first}`,
      );
  }
  if (first === undefined) return;
  // An append's records are adjacent, so the offset of one gives the offsets of the others, even if no read has returned them.
  for (let place = 0; place < count; place++)
    if (contents.offsetOf(`${id}/${place}`) === undefined)
      contents.put(first + place, `${id}/${place}`, "An append");
  const isKnown = outcome === "stored" && returnedAt !== undefined;
  spans.push({
    what: `append ${id} at ${first}`,
    calledAt,
    returnedAt: isKnown ? returnedAt : Number.POSITIVE_INFINITY,
    from: first,
    to: first + count,
    isStaleAllowed: false,
  });
}

/** Checks that the offsets that no client has seen can belong to appends with an unknown outcome, because offsets have no gaps. */
function checkGaps(
  partition: string,
  appends: readonly AppendOperation[],
  contents: Contents,
  spans: readonly Span[],
  faults: string[],
): void {
  const end = spans.reduce((furthest, { to }) => Math.max(furthest, to), 0);
  const missing = contents.missing(end);
  const unseen = appends
    .filter(
      ({ id, outcome }) => outcome === "unknown" && contents.offsetOf(`${id}/0`) === undefined,
    )
    .reduce((sum, { count }) => sum + count, 0);
  if (missing > unseen)
    faults.push(
      `${partition} reaches to ${end} with ${missing} offsets of which nobody knows, and ${unseen} records that could lie there`,
    );
}

/** Checks that of several appends with the same idempotency key, at most one is stored. */
function checkKeys(
  partition: string,
  appends: readonly AppendOperation[],
  contents: Contents,
  faults: string[],
): void {
  const owners = new Map<string, AppendOperation>();
  for (const append of appends) {
    if (append.key === undefined || contents.offsetOf(`${append.id}/0`) === undefined) continue;
    const owner = owners.get(append.key);
    if (owner === undefined) owners.set(append.key, append);
    else
      faults.push(
        `Key ${append.key} is stored twice in ${partition}: as ${owner.id} and as ${append.id}`,
      );
  }
}

/** Checks real-time order: if operation A returned before B was called, B must not be linearized before A. */
function checkOrder(where: string, spans: readonly Span[], faults: string[]): void {
  const byCall = [...spans].sort((left, right) => left.calledAt - right.calledAt);
  const byReturn = spans
    .filter(({ returnedAt }) => returnedAt !== Number.POSITIVE_INFINITY)
    .sort((left, right) => left.returnedAt - right.returnedAt);
  let over = 0;
  let furthest: Span | undefined;
  for (const span of byCall) {
    for (; (byReturn[over]?.returnedAt ?? Number.POSITIVE_INFINITY) < span.calledAt; over++) {
      const ended = byReturn[over] as Span;
      if (furthest === undefined || ended.to > furthest.to) furthest = ended;
    }
    if (furthest === undefined || span.isStaleAllowed || span.from >= furthest.to) continue;
    faults.push(
      `${where}: ${span.what} began at ${span.calledAt}, after ${furthest.what} was over at ${furthest.returnedAt}, and stands before it`,
    );
  }
}

/** Checks that the end offsets that one node reports, and the start offsets of linearizable reads, never decrease. */
function checkSources(
  partition: string,
  operations: readonly (AppendOperation | ReadOperation)[],
  faults: string[],
): void {
  const ends = new Map<string, Span[]>();
  const floors: Span[] = [];
  for (const operation of operations) {
    if (operation.kind !== "read") continue;
    const { calledAt, returnedAt, nextOffset, startOffset, source, isLinearizable } = operation;
    const at = { calledAt, returnedAt, isStaleAllowed: false };
    const what = `a read that ends at ${nextOffset}`;
    if (source !== undefined)
      listOf(ends, source).push({ ...at, what, from: nextOffset, to: nextOffset });
    if (startOffset !== undefined)
      floors.push({
        ...at,
        isStaleAllowed: !isLinearizable,
        what: `a read that begins at ${startOffset}`,
        from: startOffset,
        to: startOffset,
      });
  }
  for (const [source, spans] of ends) checkOrder(`${partition} at ${source}`, spans, faults);
  checkOrder(`The floor of ${partition}`, floors, faults);
}

function checkRegister(
  register: string,
  operations: readonly (RaiseOperation | RegisterRead)[],
  faults: string[],
): void {
  const spans: Span[] = [];
  const raises = operations.filter((operation) => operation.kind === "raise");
  for (const operation of operations) {
    const { calledAt, value } = operation;
    if (operation.kind === "registerRead") {
      const { returnedAt, isLinearizable } = operation;
      const isAsked = raises.some(
        (raise) =>
          raise.value === value && raise.calledAt <= returnedAt && raise.outcome !== "refused",
      );
      if (value >= 0 && !isAsked)
        faults.push(`${register} is shown to be ${value}, which nobody made it by then`);
      const what = `the read of ${value}`;
      spans.push({
        what,
        calledAt,
        returnedAt,
        from: value,
        to: value,
        isStaleAllowed: !isLinearizable,
      });
    } else if (operation.outcome === "stored" && operation.returnedAt !== undefined) {
      const { returnedAt } = operation;
      const what = `the raise to ${value}`;
      // The number (such as a committed offset) only increases, so a write of a lower value correctly has no effect.
      spans.push({ what, calledAt, returnedAt, from: value, to: value, isStaleAllowed: true });
    }
  }
  checkOrder(register, spans, faults);
}

/**
 * Checks that the operations on one key are linearizable. The key's version (`cas`) orders its states. A write is placed at the
 * state that it created, a read at the state that it returned. A read that found no value may be at any state without a
 * value; it gets the earliest one that respects real time.
 */
function checkKey(
  key: string,
  operations: readonly (KeyWrite | KeyRead | KeyStates)[],
  faults: string[],
): void {
  const states = new Map<number, string | undefined>([[0, undefined]]);
  for (const operation of operations) {
    if (operation.kind !== "keyStates") continue;
    for (const [cas, value] of operation.states) states.set(cas, value);
  }
  const casOf = new Map<string, number>();
  for (const [cas, value] of states) {
    if (value === undefined) continue;
    const other = casOf.get(value);
    if (other !== undefined) faults.push(`${key}: ${value} is there as cas ${other} and as ${cas}`);
    casOf.set(value, cas);
  }
  const spans: Span[] = [];
  for (const operation of operations)
    if (operation.kind === "keyWrite") checkKeyWrite(operation, states, casOf, spans, faults);
  /** For each version of the key: when the write that created it was first sent, if known. */
  const begunAt = new Map(spans.map(({ from, calledAt }) => [from, calledAt]));
  const reads = operations
    .filter((operation) => operation.kind === "keyRead")
    .sort((one, other) => one.calledAt - other.calledAt);
  const empty = [...states]
    .filter(([, value]) => value === undefined)
    .map(([cas]) => cas)
    .sort((one, other) => one - other);
  for (const read of reads) {
    const { cas, value, calledAt, returnedAt, isLinearizable } = read;
    const what = `the read of ${cas === 0 ? "no value" : `cas ${cas}`}`;
    if (
      cas > 0 &&
      (states.get(cas) === undefined || (value ?? states.get(cas)) !== states.get(cas))
    )
      faults.push(`${key}: ${what} shows ${value}, and the log has ${states.get(cas)}`);
    if (cas > 0 && (begunAt.get(cas) ?? 0) > returnedAt)
      faults.push(`${key}: ${what} was over at ${returnedAt}, before anybody asked for it`);
    let at: number | undefined = cas;
    if (cas === 0) {
      const over = spans.filter((span) => span.returnedAt < calledAt);
      const least = over.reduce((furthest, { to }) => Math.max(furthest, to), 0);
      const isPossible = (state: number): boolean =>
        state >= least && (begunAt.get(state) ?? 0) <= returnedAt;
      at = isLinearizable ? empty.find(isPossible) : 0;
      if (at === undefined) {
        faults.push(`${key}: ${what} began at ${calledAt}, after cas ${least} was there to stay`);
        continue;
      }
    }
    spans.push({ what, calledAt, returnedAt, from: at, to: at, isStaleAllowed: !isLinearizable });
  }
  checkOrder(key, spans, faults);
}

/** Checks that a stored write of a key has the versions that it returned and expected, and that a refused write left no version. */
function checkKeyWrite(
  write: KeyWrite,
  states: ReadonlyMap<number, string | undefined>,
  casOf: ReadonlyMap<string, number>,
  spans: Span[],
  faults: string[],
): void {
  const { key, value, calledAt, returnedAt, outcome, expected } = write;
  const what = value === undefined ? "the deletion" : `the put of ${value}`;
  const found = value === undefined ? undefined : casOf.get(value);
  if (outcome === "refused" && found !== undefined)
    faults.push(`${key}: ${what} was refused, and is there as cas ${found}`);
  const at = outcome === "stored" ? (write.cas ?? found) : found;
  if (at === undefined) {
    if (outcome === "stored" && value !== undefined)
      faults.push(`${key}: ${what} was stored, and is nowhere`);
    return;
  }
  if (!states.has(at) || states.get(at) !== value)
    faults.push(`${key}: ${what} is said to be cas ${at}, where the log has ${states.get(at)}`);
  const before = states.get(at - 1);
  const isExpected =
    expected === undefined || (expected === 0 ? before === undefined : at === expected + 1);
  if (!isExpected) faults.push(`${key}: ${what} expected cas ${expected} and became ${at}`);
  const isKnown = outcome === "stored" && returnedAt !== undefined;
  spans.push({
    what: `${what} as cas ${at}`,
    calledAt,
    returnedAt: isKnown ? returnedAt : Number.POSITIVE_INFINITY,
    from: at,
    to: at,
    isStaleAllowed: false,
  });
}
