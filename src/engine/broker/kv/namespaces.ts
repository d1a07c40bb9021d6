// Decides on the leader when a namespace of keys is created and removed, and where the `cas` of its new keys starts. A new
// namespace starts above every `cas` of every removed one, so a `cas` never repeats.

import {
  COMMAND_HEADER_BYTES,
  type ControlCommand,
  encodeCommand,
  putCommand,
} from "../../../base/model/command-codec.ts";
import {
  namespacesRemoved,
  type RemovedNamespaces,
  removedNamespacesIn,
} from "../../../base/model/removed-namespaces.ts";
import type { Namespace } from "../../kv/mod.ts";
import type { Pending, Replica } from "../../replica/mod.ts";

/** The id of a namespace is a u32. */
const ID_MAX = 0xff_ff_ff_ff;
const FLOOR_BYTES = encodeCommand({ kind: "namespaceFloor", namespaceId: 0, floor: 0 }).length;

/** Upper bound of the bytes that the creation of a namespace takes in a log entry. */
export const creationBytes = (name: string): number => namedBytes(name) + FLOOR_BYTES;

const namedBytes = (name: string): number => COMMAND_HEADER_BYTES + 4 + Buffer.byteLength(name);

/** The namespaces as the leader sees them: the applied ones, with the changes in unapplied log entries. */
export class Namespaces {
  readonly #replica: Replica;
  /** By name: the ids of unapplied creations, and of unapplied removals. */
  readonly #created: Pending<number>;
  readonly #removed: Pending<number>;
  /** By name: unapplied raises of the floor. */
  readonly #floors: Pending<number>;
  /** The newest unapplied sum of removals, and the newest unapplied id, each under the empty key. */
  readonly #sum: Pending<RemovedNamespaces>;
  readonly #lastId: Pending<number>;

  constructor(replica: Replica) {
    this.#replica = replica;
    this.#created = replica.leadership.pending();
    this.#removed = replica.leadership.pending();
    this.#floors = replica.leadership.pending();
    this.#sum = replica.leadership.pending();
    this.#lastId = replica.leadership.pending();
  }

  /** Number of namespaces whose creation is not applied yet. */
  get createdCount(): number {
    return this.#created.size;
  }

  /** Number of namespaces whose removal is not applied yet. */
  get removedCount(): number {
    return this.#removed.size;
  }

  /** Number of namespaces that can still get an id. */
  get idsLeft(): number {
    return ID_MAX - this.#idMax;
  }

  get #idMax(): number {
    const applied = this.#replica.kv.lastNamespaceId;
    return this.#lastId.get("") ?? Math.max(applied, this.#removals.idMax);
  }

  get #removals(): RemovedNamespaces {
    return this.#sum.get("") ?? removedNamespacesIn(this.#replica.state.keyed);
  }

  /** Whether the creation of a namespace is not applied yet. */
  isNew(name: string): boolean {
    return this.#created.get(name) !== undefined;
  }

  /** The id of a namespace; undefined if it does not exist, or is being removed. */
  idOf(name: string): number | undefined {
    const id = this.#replica.kv.namespace(name)?.id;
    return id === undefined || id === this.#removed.get(name) ? this.#created.get(name) : id;
  }

  /** The `cas` above which new keys of an existing namespace start. */
  floorOf(name: string): number {
    const applied = this.#replica.kv.namespace(name)?.floor ?? 0;
    return Math.max(applied, this.#floors.get(name) ?? 0);
  }

  /** Returns the id of a namespace. A missing one is created in the log entry being built, which must have space for it. */
  ensure(name: string): number {
    const known = this.idOf(name);
    if (known !== undefined) return known;
    const namespaceId = this.#idMax + 1;
    const { openIndex } = this.#replica.writes;
    this.#add({ kind: "namespaceCreated", namespaceId, name });
    this.#created.set(name, namespaceId, openIndex);
    this.#lastId.set("", namespaceId, openIndex);
    const { floor } = this.#removals;
    if (floor > 0) this.#setFloor(namespaceId, name, floor);
    return namespaceId;
  }

  /** Replaces the tombstones of a namespace by their highest `cas`, from which its new keys continue. */
  forgetTombstones({ id, name, tombstoneCasMax }: Namespace): void {
    if (this.idOf(name) !== id || tombstoneCasMax <= this.floorOf(name)) return;
    this.#replica.writes.together(FLOOR_BYTES, () => this.#setFloor(id, name, tombstoneCasMax));
  }

  /** Removes a namespace that has neither keys nor unapplied changes of keys. */
  remove({ id, name, tombstoneCasMax }: Namespace): void {
    const { writes } = this.#replica;
    const removal = { kind: "namespaceRemoved", namespaceId: id, name } as const;
    const sumBytes = encodeCommand(namespacesRemoved(this.#removals)).length;
    // The sum holds the index of its own entry, which is known only after the reservation.
    writes.together(sumBytes + encodeCommand(removal).length, () => {
      const { floor, idMax } = this.#removals;
      const sum = {
        floor: Math.max(floor, tombstoneCasMax, this.floorOf(name)),
        index: writes.openIndex,
        idMax: Math.max(idMax, id),
      };
      this.#add(namespacesRemoved(sum));
      this.#add(removal);
      this.#sum.set("", sum, sum.index);
      this.#removed.set(name, id, sum.index);
    });
  }

  #setFloor(namespaceId: number, name: string, floor: number): void {
    this.#add({ kind: "namespaceFloor", namespaceId, floor });
    this.#floors.set(name, floor, this.#replica.writes.openIndex);
  }

  #add(command: ControlCommand): void {
    this.#replica.batcher.addCommand((writer) => putCommand(writer, command));
  }
}
