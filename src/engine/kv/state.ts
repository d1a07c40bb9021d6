// All keys, values and tombstones, as the log defines them. `apply` handles commands of entries, in log order; `fold`
// handles items of saved state (snapshots and deltas). Logged changes are applied even if a leader would refuse them
// today: an older version of the program may have written it.
//
// A key's `cas` (version) grows by one with each change, deletions included, but not when only its expiry time moves. A
// deleted key leaves a tombstone, which remembers its last `cas`. A namespace's floor (a `cas` threshold) replaces all
// tombstones whose `cas` is not above it: these expire at the moment when the floor rises, and later changes free their
// memory.
//
// slot: namespace u32 | key length u16, kind u16 | cas f64 | then, of a live key,
//       deadline f64 | value length u32, position in the heap of deadlines u32 | key | value
//       and of a tombstone, in a list from the oldest deletion of its namespace to the newest,
//       address of the previous one f64 | address of the next one f64 | key

import { assert } from "../../base/lib/assert.ts";
import { DeadlineHeap } from "../../base/lib/collections/deadline-heap.ts";
import { OrderedAddresses } from "../../base/lib/collections/ordered-addresses.ts";
import { positionOf, SlotArena } from "../../base/lib/collections/slot-arena.ts";
import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
} from "../../base/model/command-codec.ts";
import { KvReader } from "../../base/model/kv-codec.ts";
import {
  type KeyEntry,
  type KeyItem,
  type KeyView,
  type KeyWalk,
  type Namespace,
  NONE,
  newNamespace,
} from "./namespace.ts";
import { KV_TUNING, type KvTuning } from "./tuning.ts";

const FIXED_BYTES = 32;
/** States of a stored key. `DELETED` and `EXPIRED` are tombstones. */
const DELETED = 0;
const LIVE = 1;
const EXPIRED = 2;

/** The empty key, which sorts before all other keys of the key-value store. */
const NO_KEY = new Uint8Array(0);

/** The in-memory state of the key-value store: all keys of all namespaces. */
export class KvState {
  readonly #tuning: KvTuning;
  readonly #arena: SlotArena;
  /** The key that a lookup searches for is in this buffer, from `#wantedStart` to `#wantedEnd`. */
  #wanted: Uint8Array = NO_KEY;
  #wantedStart = 0;
  #wantedEnd = 0;
  readonly #byName = new Map<string, Namespace>();
  readonly #byId = new Map<number, Namespace>();
  readonly #deadlines: DeadlineHeap;
  readonly #reader = new KvReader();
  /** Last log index included in the snapshot loaded from disk. For keys changed up to that index, the exact index of the change is unknown. */
  foldedIndex = 0;
  readonly #empty = new Set<Namespace>();
  /** Number of keys with a value, in all namespaces. */
  liveCount = 0;
  /** Total bytes of keys and values, in all namespaces. */
  liveBytes = 0;
  /** About the stored size of the values and tombstones that were removed or replaced since the base was loaded. */
  deadBytes = 0;
  /** Number of applied key changes that break the current rules: an older version wrote them, or there is a bug. */
  irregularChanges = 0;
  /** Tombstones in memory, the bytes of their keys (counted for `RF_KV_BYTES`), and how many of them may have expired. */
  #tombstones = 0;
  #tombstoneBytes = 0;
  #unswept = 0;
  /** Namespaces that have unexpired tombstones; the namespace with the oldest tombstone comes first. */
  readonly #remembering = new Set<Namespace>();
  /** Namespaces whose expired tombstones are still in memory. */
  readonly #sweeping = new Set<Namespace>();
  /** Bytes of memory used by the sorted key lists of all namespaces. */
  readonly #order = { bytes: 0 };
  /** Number of keys in the key-value store that have expired since startup. */
  expiredCount = 0;
  /** Number of keys visited by key iterations and by tombstone cleanup. Measures the extra work per event-loop iteration. */
  walkedKeys = 0;
  /** The highest id that a namespace of the key-value store has received. */
  lastNamespaceId = 0;
  /** Scans of the key-value store that are in progress. Each is notified before every change of a key. */
  readonly walks = new Set<KeyWalk>();

  /** @param tuning Overrides for the default thresholds of the key-value store. */
  constructor(tuning: Partial<KvTuning> = {}) {
    const whole = { ...KV_TUNING, ...tuning };
    const sharedSlotBytesMax = Math.min(whole.sharedSlotBytesMax, whole.pageBytes);
    this.#tuning = { ...whole, sharedSlotBytesMax };
    this.#arena = new SlotArena(this.#tuning);
    this.#deadlines = new DeadlineHeap(this.#tuning.deadlinesCapacityMin, (address, place) => {
      this.#arena.seek(address);
      this.#arena.view.setUint32(this.#arena.at + 28, place, true);
    });
  }

  /** Number of namespaces in the key-value store. */
  get namespaceCount(): number {
    return this.#byId.size;
  }

  /** The namespaces without a key that has a value. The one that has been empty longest comes first. */
  get empty(): ReadonlySet<Namespace> {
    return this.#empty;
  }

  /** Number of namespaces with at least one key that has a value. */
  get occupiedCount(): number {
    return this.#byId.size - this.#empty.size;
  }

  /** Number of keys in the key-value store that have an expiry time. */
  get deadlineCount(): number {
    return this.#deadlines.size;
  }

  /** Number of tombstones (markers of deleted or expired keys) that the key-value store has in memory. */
  get tombstoneCount(): number {
    return this.#tombstones;
  }

  /** Approximate number of tombstones in the key-value store that have not expired. */
  get rememberedCount(): number {
    return this.#tombstones - this.#unswept;
  }

  /** Total size in bytes of the keys of all tombstones in the key-value store. */
  get tombstoneBytes(): number {
    return this.#tombstoneBytes;
  }

  /** Bytes of memory that keys, values and tombstones take, including free space and the ordered lists. */
  get memoryBytes(): number {
    return this.#arena.pageBytes + this.#deadlines.bytes + this.#order.bytes;
  }

  /** Namespaces that have unexpired tombstones; the namespace with the oldest tombstone comes first. */
  remembering(): Iterable<Namespace> {
    return this.#remembering;
  }

  namespace(name: string): Namespace | undefined {
    return this.#byName.get(name);
  }

  byId(id: number): Namespace | undefined {
    return this.#byId.get(id);
  }

  /** All namespaces of the key-value store, in order of creation. */
  namespaces(): Iterable<Namespace> {
    return this.#byId.values();
  }

  /** Returns the version, expiry time and size of one key in the key-value store. */
  view(namespace: Namespace, key: Uint8Array): KeyView {
    return this.#viewAt(namespace, this.#find(namespace, key));
  }

  #viewAt(namespace: Namespace, address: number): KeyView {
    if (address < 0) return { cas: namespace.floor, isLive: false, deadlineMs: 0, bytes: 0 };
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    const isLive = view.getUint16(at + 6, true) === LIVE;
    const cas = view.getFloat64(at + 8, true);
    return {
      cas: isLive ? cas : Math.max(cas, namespace.floor),
      isLive,
      deadlineMs: isLive ? view.getFloat64(at + 16, true) : 0,
      bytes: isLive ? view.getUint16(at + 4, true) + view.getUint32(at + 24, true) : 0,
    };
  }

  /** Whether a key has no value because it expired. Known only until its tombstone expires. */
  hasExpired(namespace: Namespace, key: Uint8Array): boolean {
    const address = this.#find(namespace, key);
    if (address < 0) return false;
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    return (
      view.getUint16(at + 6, true) === EXPIRED && view.getFloat64(at + 8, true) > namespace.floor
    );
  }

  /** Looks up a key in the key-value store, and returns it with its value; undefined if it has no value. */
  get(namespace: Namespace, key: Uint8Array): KeyEntry | undefined {
    const address = this.#find(namespace, key);
    return address < 0 ? undefined : this.#entry(address);
  }

  /**
   * Iterates over a namespace's keys from `first` on, tombstones included, in byte order. The state must not change during the iteration.
   * @param isAfter Leaves out `first` itself.
   */
  *items(namespace: Namespace, first: Uint8Array = NO_KEY, isAfter = false): Iterable<KeyItem> {
    const compare = (address: number): number => this.#compare(address, first, 0, first.length);
    for (const address of namespace.keys.from(compare)) {
      this.walkedKeys += 1;
      if (!isAfter || compare(address) !== 0) yield this.#item(address);
    }
  }

  #item(address: number): KeyItem {
    const entry = this.#entry(address);
    if (entry !== undefined) return entry;
    const { bytes, view, at } = this.#arena;
    const keyStart = at + FIXED_BYTES;
    const key = bytes.subarray(keyStart, keyStart + view.getUint16(at + 4, true));
    const cas = view.getFloat64(at + 8, true);
    return { isLive: false, key, value: undefined, cas, deadlineMs: 0 };
  }

  /** Tells all scans in progress that a key is about to change, to be created (`address` -1), or to be removed from memory. */
  #notifyScans(namespace: Namespace, key: Uint8Array, address: number): void {
    for (const walk of this.walks)
      walk.beforeChange(namespace.id, key, address < 0 ? undefined : this.#item(address));
  }

  /** Applies a key-value command of a committed log entry. Returns the namespace that the command changed. */
  apply(command: CommandCursor, index: number): Namespace {
    const reader = this.#reader;
    if (!reader.read(command)) return this.#control(command, index);
    const namespace = this.#byId.get(reader.namespaceId);
    assert(namespace !== undefined, "The namespace of a key must exist");
    this.#want(reader.bytes, reader.keyStart, reader.keyEnd);
    const known = namespace.keys.find(this.#compareWanted);
    const before = this.#viewAt(namespace, known);
    // A TTL renewal changes only the key's expiry time, and keeps its `cas` version.
    const isRenewal = reader.isPut && before.isLive && reader.cas === before.cas;
    if (!isRenewal && (reader.cas !== before.cas + 1 || !(reader.isPut || before.isLive)))
      this.irregularChanges += 1;
    if (reader.isExpired) this.expiredCount += 1;
    this.#change(namespace, reader, known);
    namespace.changedIndex = index;
    return namespace;
  }

  /** Loads one key-value item from a full or an incremental state snapshot. */
  fold(item: CommandCursor): void {
    const reader = this.#reader;
    // In a delta, the removal of a namespace comes before the last changes of its keys and of its floor.
    const isOfNamespace = item.kind !== COMMAND.namespaceCreated;
    if (isOfNamespace && item.topicId <= this.lastNamespaceId && !this.#byId.has(item.topicId))
      return;
    if (!reader.read(item)) {
      this.#control(item, 0);
      return;
    }
    const namespace = this.#byId.get(reader.namespaceId);
    assert(namespace !== undefined, "The namespace of a key must exist");
    this.#want(reader.bytes, reader.keyStart, reader.keyEnd);
    this.#change(namespace, reader, namespace.keys.find(this.#compareWanted));
  }

  #control(command: CommandCursor, index: number): Namespace {
    const control: ControlCommand | undefined = command.control();
    assert(control !== undefined, `Command kind ${command.kind} must be known`);
    if (control.kind === "namespaceCreated")
      return this.#create(control.namespaceId, control.name, index);
    if (control.kind === "namespaceRemoved") return this.#remove(control.namespaceId, control.name);
    assert(
      control.kind === "namespaceFloor",
      `The command ${control.kind} does not belong to the key-value store`,
    );
    const namespace = this.#byId.get(control.namespaceId);
    assert(namespace !== undefined, `Namespace ${control.namespaceId} must exist`);
    for (const walk of this.walks) walk.beforeFloor(namespace);
    namespace.floor = Math.max(namespace.floor, control.floor);
    namespace.changedIndex = Math.max(namespace.changedIndex, index);
    this.#unswept += namespace.tombstones - namespace.unswept;
    namespace.unswept = namespace.tombstones;
    if (namespace.tombstones > 0) this.#sweeping.add(namespace);
    if (namespace.tombstoneCasMax <= namespace.floor) this.#remembering.delete(namespace);
    return namespace;
  }

  #create(id: number, name: string, index: number): Namespace {
    const known = this.#byId.get(id);
    // The namespace may exist already: a full state snapshot and the incremental snapshot after it may both contain its creation.
    if (known !== undefined) return known;
    assert(!this.#byName.has(name), `Namespace ${name} must be created only once`);
    const keys = new OrderedAddresses(this.#tuning.blockAddressesMax, this.#order);
    const namespace = newNamespace(id, name, keys, index);
    this.#empty.add(namespace);
    this.#byId.set(id, namespace);
    this.lastNamespaceId = Math.max(this.lastNamespaceId, id);
    this.#byName.set(name, namespace);
    return namespace;
  }

  /** Removes a namespace. In saved state it may not exist yet, or have keys whose deletions come later in the same file. */
  #remove(id: number, name: string): Namespace {
    this.lastNamespaceId = Math.max(this.lastNamespaceId, id);
    const namespace = this.#byId.get(id);
    if (namespace === undefined)
      return newNamespace(id, name, new OrderedAddresses(2, this.#order), 0);
    for (const walk of this.walks) walk.beforeFloor(namespace);
    for (const address of [...namespace.keys.all()]) {
      this.#detach(namespace, address);
      this.#free(namespace, address);
    }
    this.#byId.delete(id);
    this.#byName.delete(namespace.name);
    this.#empty.delete(namespace);
    this.#sweeping.delete(namespace);
    return namespace;
  }

  /** Applies a put or a deletion to one key. @param known Memory address of the stored key; -1 if the key is new. */
  #change(namespace: Namespace, reader: KvReader, known: number): void {
    const wasEmpty = namespace.live === 0;
    this.#put(namespace, reader, known);
    if (namespace.live === 0) this.#empty.add(namespace);
    else if (wasEmpty) this.#empty.delete(namespace);
    if (this.#sweeping.size > 0) this.#sweep(this.#tuning.sweptPerChange);
    this.#compact(this.#tuning.movedPerChange);
  }

  #put(namespace: Namespace, reader: KvReader, known: number): void {
    const { isPut, cas, keyStart, keyEnd } = reader;
    if (this.walks.size > 0)
      this.#notifyScans(namespace, reader.bytes.subarray(keyStart, keyEnd), known);
    if (known >= 0) this.#detach(namespace, known);
    if (!isPut && cas <= namespace.floor) {
      if (known < 0) return;
      namespace.keys.remove(known);
      this.#arena.release(known);
      return;
    }
    const valueBytes = isPut ? reader.valueEnd - reader.valueStart : 0;
    const keyBytes = keyEnd - keyStart;
    const bytes = FIXED_BYTES + keyBytes + valueBytes;
    let address = known;
    if (known < 0 || !this.#arena.fits(known, bytes)) {
      address = this.#arena.take(bytes);
      if (known < 0) namespace.keys.insert(address);
      else {
        namespace.keys.replace(known, address);
        this.#arena.release(known);
      }
    }
    this.#arena.seek(address);
    const { bytes: slot, view, at } = this.#arena;
    view.setUint32(at, namespace.id, true);
    view.setUint16(at + 4, keyBytes, true);
    view.setUint16(at + 6, isPut ? LIVE : reader.isExpired ? EXPIRED : DELETED, true);
    view.setFloat64(at + 8, cas, true);
    // The value follows the key in the command as in the slot.
    slot.set(reader.bytes.subarray(keyStart, keyEnd + valueBytes), at + FIXED_BYTES);
    if (!isPut) {
      this.#bury(namespace, address, cas, keyBytes);
      return;
    }
    view.setFloat64(at + 16, reader.deadlineMs, true);
    view.setUint32(at + 24, valueBytes, true);
    namespace.live += 1;
    this.liveCount += 1;
    namespace.liveBytes += keyBytes + valueBytes;
    this.liveBytes += keyBytes + valueBytes;
    if (reader.deadlineMs > 0) this.#deadlines.add(reader.deadlineMs, address);
  }

  /**
   * Removes a key from the counters, the expiry heap and the tombstone list, before the key is changed or freed. The key
   * stays in the sorted key list.
   */
  #detach(namespace: Namespace, address: number): void {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    if (view.getUint16(at + 6, true) !== LIVE) {
      this.#unearth(namespace, address);
      return;
    }
    namespace.live -= 1;
    this.liveCount -= 1;
    const bytes = view.getUint16(at + 4, true) + view.getUint32(at + 24, true);
    namespace.liveBytes -= bytes;
    this.liveBytes -= bytes;
    this.deadBytes += FIXED_BYTES + bytes;
    if (view.getFloat64(at + 16, true) > 0) this.#deadlines.remove(view.getUint32(at + 28, true));
  }

  // -- each namespace's linked list of tombstones

  /** Appends a tombstone to the list of its namespace. */
  #bury(namespace: Namespace, address: number, cas: number, keyBytes: number): void {
    this.#link(namespace, namespace.newestTombstone, address);
    this.#link(namespace, address, NONE);
    namespace.tombstones += 1;
    namespace.tombstoneCasMax = Math.max(namespace.tombstoneCasMax, cas);
    this.#tombstones += 1;
    this.#tombstoneBytes += keyBytes;
    if (cas > namespace.floor) this.#remembering.add(namespace);
  }

  /** Removes a tombstone from its namespace's linked list of tombstones. */
  #unearth(namespace: Namespace, address: number): void {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    this.#tombstoneBytes -= view.getUint16(at + 4, true);
    this.deadBytes += FIXED_BYTES + view.getUint16(at + 4, true);
    this.#link(namespace, view.getFloat64(at + 16, true), view.getFloat64(at + 24, true));
    namespace.tombstones -= 1;
    this.#tombstones -= 1;
    if (namespace.unswept > namespace.tombstones) {
      namespace.unswept -= 1;
      this.#unswept -= 1;
    }
    if (namespace.tombstones === 0) this.#remembering.delete(namespace);
  }

  /** Makes two tombstones neighbours in their namespace's linked list; -1 stands for an end of the list. */
  #link(namespace: Namespace, older: number, newer: number): void {
    if (older === NONE) namespace.oldestTombstone = newer;
    else {
      this.#arena.seek(older);
      this.#arena.view.setFloat64(this.#arena.at + 24, newer, true);
    }
    if (newer === NONE) namespace.newestTombstone = older;
    else {
      this.#arena.seek(newer);
      this.#arena.view.setFloat64(this.#arena.at + 16, older, true);
    }
  }

  /** Frees the memory of expired tombstones and of sparse pages. Checks at most `max` tombstones, and moves at most `max` keys. */
  sweep(max: number): void {
    this.#sweep(max);
    this.#compact(max);
  }

  #sweep(max: number): void {
    let left = max;
    for (const namespace of this.#sweeping) {
      for (; namespace.unswept > 0; left--) {
        if (left <= 0) return;
        this.#sweepOldest(namespace);
      }
      this.#sweeping.delete(namespace);
    }
  }

  #sweepOldest(namespace: Namespace): void {
    const address = namespace.oldestTombstone;
    this.walkedKeys += 1;
    namespace.unswept -= 1;
    this.#unswept -= 1;
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    const cas = view.getFloat64(at + 8, true);
    const keyBytes = view.getUint16(at + 4, true);
    this.#unearth(namespace, address);
    // A tombstone that has not expired yet moves to the end of its namespace's tombstone list.
    if (cas > namespace.floor) this.#bury(namespace, address, cas, keyBytes);
    else this.#free(namespace, address);
  }

  /** Frees the slot of a key that is detached. */
  #free(namespace: Namespace, address: number): void {
    this.#findSlot(namespace, address);
    if (this.walks.size > 0) this.#notifyScans(namespace, this.#item(address).key, address);
    namespace.keys.remove(address);
    this.#arena.release(address);
  }

  // -- compaction of memory pages, and key lookup

  /** Moves at most `max` keys out of memory pages that are mostly empty, so that these pages can be freed. */
  #compact(max: number): void {
    for (let i = 0; i < max; i++) {
      const address = this.#arena.stray();
      if (address < 0) return;
      this.#move(address);
    }
  }

  #move(from: number): void {
    this.#arena.seek(from);
    const { bytes, view, at } = this.#arena;
    const namespace = this.#byId.get(view.getUint32(at, true));
    assert(namespace !== undefined, "The namespace of a key must exist");
    const isLive = view.getUint16(at + 6, true) === LIVE;
    const valueBytes = isLive ? view.getUint32(at + 24, true) : 0;
    const slotBytes = FIXED_BYTES + view.getUint16(at + 4, true) + valueBytes;
    this.#findSlot(namespace, from);
    const to = this.#arena.take(slotBytes);
    namespace.keys.replace(from, to);
    this.#arena.seek(to);
    this.#arena.bytes.set(bytes.subarray(at, at + slotBytes), this.#arena.at);
    if (!isLive) {
      this.#link(namespace, view.getFloat64(at + 16, true), to);
      this.#link(namespace, to, view.getFloat64(at + 24, true));
    } else if (view.getFloat64(at + 16, true) > 0)
      this.#deadlines.readdress(view.getUint32(at + 28, true), to);
    this.#arena.release(from);
  }

  /** Moves the cursor of the namespace's sorted key list to the key stored at `address`, for a following `remove` or `replace`. */
  #findSlot(namespace: Namespace, address: number): void {
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    const keyStart = at + FIXED_BYTES;
    this.#want(bytes, keyStart, keyStart + view.getUint16(at + 4, true));
    const found = namespace.keys.find(this.#compareWanted);
    assert(found === address, "The key of a slot must be in the list of keys");
  }

  /**
   * Calls `expired` for keys whose deadline has passed, soonest first, at most `max` of them. The keys stay: only a command
   * in the log removes one. The state must not change during the call.
   */
  forExpired(
    nowMs: number,
    max: number,
    expired: (namespace: Namespace, key: Uint8Array) => void,
  ): void {
    for (const address of this.#deadlines.due(nowMs, max)) {
      const entry = this.#entry(address);
      const namespace = this.#byId.get(this.#arena.view.getUint32(this.#arena.at, true));
      if (entry !== undefined && namespace !== undefined) expired(namespace, entry.key);
    }
  }

  #entry(address: number): (KeyEntry & { readonly isLive: true }) | undefined {
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    if (view.getUint16(at + 6, true) !== LIVE) return undefined;
    const keyStart = at + FIXED_BYTES;
    const valueStart = keyStart + view.getUint16(at + 4, true);
    const valueEnd = valueStart + view.getUint32(at + 24, true);
    return {
      key: bytes.subarray(keyStart, valueStart),
      value: bytes.subarray(valueStart, valueEnd),
      bytes: valueEnd - keyStart,
      cas: view.getFloat64(at + 8, true),
      deadlineMs: view.getFloat64(at + 16, true),
      isLive: true,
    };
  }

  #find(namespace: Namespace, key: Uint8Array): number {
    this.#want(key, 0, key.length);
    return namespace.keys.find(this.#compareWanted);
  }

  #want(bytes: Uint8Array, start: number, end: number): void {
    this.#wanted = bytes;
    this.#wantedStart = start;
    this.#wantedEnd = end;
  }

  /** All key lookups share this comparator: allocating a closure per lookup costs four times as much as the lookup. */
  readonly #compareWanted = (address: number): number =>
    this.#compare(address, this.#wanted, this.#wantedStart, this.#wantedEnd);

  /** Compares the key that is stored at a memory address with `key[keyStart, keyEnd)`, byte by byte. */
  #compare(address: number, key: Uint8Array, keyStart: number, keyEnd: number): number {
    const bytes = this.#arena.bytesOf(address);
    const at = positionOf(address);
    const start = at + FIXED_BYTES;
    const length = (bytes[at + 4] as number) | ((bytes[at + 5] as number) << 8);
    const wanted = keyEnd - keyStart;
    const common = Math.min(length, wanted);
    for (let i = 0; i < common; i++) {
      const difference = (bytes[start + i] as number) - (key[keyStart + i] as number);
      if (difference !== 0) return difference;
    }
    return length - wanted;
  }
}

/** Whether a kind of log command belongs to the key-value store: it changes a key or a namespace. */
export const isKvCommand = (kind: number): boolean =>
  kind >= COMMAND.namespaceCreated && kind <= COMMAND.namespaceRemoved;
