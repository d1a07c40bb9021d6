// Keeps the log's copy of the groups equal to the leader's. A coordinator says which group has
// changed; the store writes the rows that differ, and tells when they are committed. It knows no
// protocol, and sessions are not stored.
//
// A group is a head row, and rows for each member and its assignment (`model/group-rows.ts`).
//
// 1. `changed` only marks a group, so many changes share one write.
// 2. At the next tick, or when a request calls `stored`, `#write` asks for the group's image and
//    compares it with the rows in the leader's log.
// 3. It writes the head first, then the removals, then the other rows. A large change takes several
//    steps, each of which waits until the one before is applied.
//
// A leader can therefore fail with only a part of a change committed. The head has a sum of the
// checksums of all other rows, by which `load` recognises that case and reports `isWhole: false`.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { COMMAND_HEADER_BYTES } from "../../../base/model/command-codec.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import {
  decodeHead,
  encodeHead,
  GROUP_PART,
  type GroupAddress,
  placeOfRow,
  type RowName,
  rowAt,
} from "../../../base/model/group-rows.ts";
import {
  KEYED_FIXED_BYTES,
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  type KeyedCommand,
} from "../../../base/model/keyed-commands.ts";
import { logIdOf } from "../../../base/model/repair-commands.ts";
import { logTagOf } from "../../../base/model/transaction-commands.ts";
import type { Replica } from "../../replica/mod.ts";

/** A member in the encoding of its coordinator. The bytes must never change: the store keeps them. */
export interface MemberImage {
  readonly id: string;
  readonly state: Uint8Array;
  readonly assignment?: Uint8Array | undefined;
}

/** A group in the encoding of its coordinator. */
export interface GroupImage {
  readonly kind: number;
  readonly state: Uint8Array;
  readonly members: readonly MemberImage[];
}

/** A group as a new leader finds it. It has no members if the log was restored from a backup. */
export interface LoadedGroup extends GroupImage, GroupAddress {
  /** False: the last change is committed only in part, so some members are older than the state, or missing. */
  readonly isWhole: boolean;
}

type Stored = Promise<Result<undefined, Refusal>>;
type Row = RowName & { readonly value: Uint8Array };
type SummedRow = Row & { readonly checksum: number };
type Rows = Map<string, SummedRow>;

/** A row to write, or to remove if `row` is missing. */
interface Change {
  readonly name: string;
  readonly row?: SummedRow;
  readonly command: KeyedCommand;
}

const HEAD: RowName = { part: GROUP_PART.head, member: "" };
const NO_BYTES: Uint8Array = new Uint8Array(0);
const DONE: Stored = Promise.resolve(succeed(undefined));
/** The space of an entry that a row's value cannot use: headers, the key, and what a head has more than a member. */
const ROW_RESERVED_BYTES = 4096;

const keyOf = ({ topicId, group }: GroupAddress): string => `${topicId} ${group}`;
const nameOf = ({ part, member }: RowName): string => `${part} ${member}`;

/** The groups in the log, during one time as the leader. */
export class GroupStore {
  readonly #replica: Replica;
  readonly #stepBytes: number;
  readonly #imageOf: (place: GroupAddress) => GroupImage | undefined;
  /** The rows in the leader's log, applied or not. */
  readonly #written = new Map<string, Rows>();
  readonly #changed = new Map<string, GroupAddress>();
  /** Resolves when the newest rows are applied. */
  #applied = DONE;
  /** What resolves `#applied` and its predecessors, for the rows that are not applied yet. */
  readonly #unapplied = new Set<(outcome: Stored) => void>();
  /** Groups whose change is written in part, until that part is applied. */
  readonly #stepping = new Set<string>();
  /** Requests whose group has changed and cannot be written whole yet. */
  #held: (() => void)[] = [];

  /** @param imageOf Undefined: the group does not exist. */
  constructor(
    replica: Replica,
    stepBytes: number,
    imageOf: (place: GroupAddress) => GroupImage | undefined,
  ) {
    this.#replica = replica;
    this.#stepBytes = stepBytes;
    this.#imageOf = imageOf;
  }

  /** The largest state or assignment of a member that fits an entry. */
  static valueBytesMax({ log }: Replica): number {
    return log.writeBytesMax - ROW_RESERVED_BYTES;
  }

  /** Reads the groups that earlier leaders have left. Rows that no coordinator takes over are removed at the next tick. */
  load(): readonly LoadedGroup[] {
    const { state } = this.#replica;
    for (const topicId of state.groupRows.topicIds(KEYED_TABLE.groupRow))
      for (const held of state.groupRows.all(KEYED_TABLE.groupRow, topicId)) {
        const row = { ...rowAt(held), value: held.value };
        const rows: Rows = this.#written.get(keyOf(row)) ?? new Map();
        this.#written.set(keyOf(row), rows.set(nameOf(row), summed(row)));
        this.#changed.set(keyOf(row), { topicId, group: row.group });
      }
    return [...this.#changed].flatMap(([key, place]) => {
      const rows: Rows = this.#written.get(key) ?? new Map();
      const value = rows.get(nameOf(HEAD))?.value;
      if (value === undefined) return [];
      const head = decodeHead(value);
      const members = head.logTag === logTagOf(logIdOf(this.#replica)) ? membersIn(rows) : [];
      return { ...place, ...head, members, isWhole: head.rowsSum === sumOf(rows) };
    });
  }

  /** Notes that the image of a group may have changed. */
  changed(place: GroupAddress): void {
    this.#changed.set(keyOf(place), place);
  }

  /**
   * Resolves once a group is committed as it is now. It does not wait while the disk has no space at all, because consumers must
   * go on then.
   */
  stored(place: GroupAddress): Stored {
    const { gate, isLeading, log } = this.#replica;
    if (!isLeading) return Promise.resolve(fail(gate.refusalOfOthers));
    if (log.space.isOut) return DONE;
    if (!this.#changed.has(keyOf(place)) || this.#write(place)) return this.#applied;
    return new Promise((resolve) => this.#held.push(() => resolve(this.stored(place))));
  }

  /** Writes all changed groups. */
  tick(): void {
    if (this.#replica.isLeading) for (const place of this.#changed.values()) this.#write(place);
    if (this.#replica.log.space.isOut) for (const end of this.#unapplied) end(DONE);
    if (this.#held.length > 0) for (const retry of this.#held.splice(0)) retry();
  }

  /** This node is no longer the leader. */
  end(): void {
    this.#written.clear();
    this.#changed.clear();
    this.#stepping.clear();
    this.#applied = DONE;
    this.tick();
  }

  /**
   * Adds the rows of a group that differ to the log. False: some are left, because the log takes no writes now, or because copying
   * them all would hold up the leader's heartbeats.
   */
  #write(place: GroupAddress): boolean {
    const { gate, state } = this.#replica;
    const key = keyOf(place);
    if (this.#stepping.has(key)) return false;
    // The rows of a topic are deleted with it.
    const isGone =
      place.topicId !== KEYED_NO_TOPIC && state.byId(place.topicId)?.isBeingDeleted !== false;
    const rows: Rows = (isGone ? undefined : this.#written.get(key)) ?? new Map();
    const image = isGone ? undefined : this.#imageOf(place);
    const after = image === undefined ? new Map() : this.#rowsOf(image, rows);
    const changes = differenceOf(place, rows, after);
    if (changes.length > 0 && gate.refusal !== undefined) return false;
    const step = stepOf(changes, this.#stepBytes);
    if (step.length > 0) this.#add(step.map(({ command }) => command));
    for (const { name, row } of step)
      if (row === undefined) rows.delete(name);
      else rows.set(name, row);
    if (rows.size > 0) this.#written.set(key, rows);
    else this.#written.delete(key);
    if (step.length === changes.length) {
      this.#changed.delete(key);
      return true;
    }
    this.#stepping.add(key);
    void this.#applied.then(() => this.#stepping.delete(key));
    return false;
  }

  /** The rows of an image. Those that have not changed are the objects of `before`. */
  #rowsOf({ kind, state, members }: GroupImage, before: Rows): Rows {
    const rows: Rows = new Map();
    const set = (row: Row): void => {
      const old = before.get(nameOf(row));
      const isSame = old && (old.value === row.value || Buffer.compare(old.value, row.value) === 0);
      rows.set(nameOf(row), isSame ? old : summed(row));
    };
    for (const { id: member, state: value, assignment = NO_BYTES } of members) {
      set({ part: GROUP_PART.member, member, value });
      if (assignment.length > 0) set({ part: GROUP_PART.assignment, member, value: assignment });
    }
    const logTag = logTagOf(logIdOf(this.#replica));
    set({ ...HEAD, value: encodeHead({ kind, logTag, rowsSum: sumOf(rows), state }) });
    return rows;
  }

  /** Adds commands to one entry, or to several if they do not fit. */
  #add(commands: readonly KeyedCommand[]): void {
    const { callbacks, consensus, writes } = this.#replica;
    const bytes = commands.reduce((sum, command) => sum + bytesOf(command), 0);
    const isOneEntry =
      bytes <=
      Math.min(GroupStore.valueBytesMax(this.#replica), consensus.tuning.entryDataBytesMax);
    if (isOneEntry) writes.add(...commands);
    else for (const command of commands) writes.add(command);
    this.#applied = new Promise((resolve) => {
      const end = (outcome: Stored): void => {
        this.#unapplied.delete(end);
        resolve(outcome);
      };
      this.#unapplied.add(end);
      const lost = (): void => end(Promise.resolve(fail(this.#replica.gate.refusalOfOthers)));
      callbacks.add(writes.openIndex, () => end(DONE), lost);
    });
  }
}

const summed = ({ part, member, value }: Row): SummedRow => ({
  part,
  member,
  value,
  checksum: crc32(value, crc32(Buffer.from(nameOf({ part, member })))),
});

function sumOf(rows: Rows): number {
  let sum = 0;
  for (const { part, checksum } of rows.values())
    if (part !== GROUP_PART.head) sum = (sum + checksum) >>> 0;
  return sum;
}

const membersIn = (rows: Rows): readonly MemberImage[] =>
  [...rows.values()]
    .filter(({ part }) => part === GROUP_PART.member)
    .map(({ member, value }) => ({
      id: member,
      state: value,
      assignment: rows.get(nameOf({ part: GROUP_PART.assignment, member }))?.value,
    }));

/** The head comes first, so no row is newer than its generation. Removals come next, so no two members have one instance id. */
function differenceOf(place: GroupAddress, before: Rows, after: Rows): readonly Change[] {
  const [heads, removals, others]: [Change[], Change[], Change[]] = [[], [], []];
  for (const [name, row] of before)
    if (!after.has(name))
      removals.push({ name, command: { kind: "keyedRemoved", ...placeOfRow(place, row) } });
  for (const [name, row] of after) {
    if (before.get(name) === row) continue;
    const list = row.part === GROUP_PART.head ? heads : others;
    list.push({
      name,
      row,
      command: { kind: "keyedSet", ...placeOfRow(place, row), value: row.value },
    });
  }
  return [...heads, ...removals, ...others];
}

/** The first changes, up to the one that reaches `bytesMin`. */
function stepOf(changes: readonly Change[], bytesMin: number): readonly Change[] {
  let bytes = 0;
  for (const [i, { command }] of changes.entries()) {
    bytes += bytesOf(command);
    if (bytes >= bytesMin) return changes.slice(0, i + 1);
  }
  return changes;
}

const bytesOf = (command: KeyedCommand): number =>
  COMMAND_HEADER_BYTES +
  KEYED_FIXED_BYTES +
  command.key.length +
  (command.kind === "keyedSet" ? command.value.length : 0);
