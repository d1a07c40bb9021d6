// Watches of keys that resume at any index on any node. They may learn that entries are gone, but never skip a change.

import { decodeText, viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { COMMAND, CommandCursor } from "../../../src/base/model/command-codec.ts";
import { KvReader } from "../../../src/base/model/kv-codec.ts";
import type { KeyChangesFound } from "../../../src/engine/broker/mod.ts";
import { ENTRY_HEADER_BYTES, ENTRY_KIND, type EntryHeader } from "../../../src/engine/log/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

interface Change {
  readonly index: number;
  readonly namespace: string;
  readonly key: string;
  readonly cas: number;
}

/** The committed changes of keys, and the watches that are judged by them. */
export class Watches {
  /** `skips` counts the watches that went on although their entry was gone. */
  readonly counts = { changes: 0, skips: 0 };
  readonly changes: Change[] = [];
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #names = new Map<number, string>();

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    world.ledger.onEntry.push((_index, _state, header, bytes) => this.#applied(header, bytes));
  }

  #applied({ kind, index, dataBytes, commandBytes }: EntryHeader, bytes: Uint8Array): void {
    if (kind !== ENTRY_KIND.commands) return;
    const start = ENTRY_HEADER_BYTES + dataBytes;
    const commands = new CommandCursor().reset(bytes, viewOf(bytes), start, start + commandBytes);
    const reader = new KvReader();
    while (commands.next()) {
      const control = commands.kind === COMMAND.namespaceCreated ? commands.control() : undefined;
      if (control?.kind === "namespaceCreated") this.#names.set(control.namespaceId, control.name);
      if (!reader.read(commands)) continue;
      const namespace = this.#names.get(reader.namespaceId) ?? "";
      const key = decodeText(reader.bytes.subarray(reader.keyStart, reader.keyEnd));
      this.changes.push({ index, namespace, key, cas: reader.cas });
    }
  }

  /** Reads one page at a node that is ready, from shortly before or after a drawn change. */
  resume(node: ClusterNode): void {
    const { broker } = node;
    const drawn = this.changes[this.#prng.below(Math.max(1, this.changes.length))];
    if (broker === undefined || drawn === undefined) return;
    const from = Math.max(1, drawn.index - 2 + this.#prng.below(5));
    const judge = ({ changes, nextIndex, firstIndex }: KeyChangesFound): void => {
      const found = changes.map(({ index, key, cas }) => `${index} ${decodeText(key)} ${cas}`);
      const wanted = this.changes
        .filter(({ namespace }) => namespace === drawn.namespace)
        .filter(({ index }) => from <= index && index < nextIndex)
        .map(({ index, key, cas }) => `${index} ${key} ${cas}`);
      claim(
        found.join() === wanted.join(),
        `A watch of ${drawn.namespace} at ${node.id} from ${from} to ${nextIndex} gets [${found}], not [${wanted}]`,
      );
      this.counts.changes += found.length;
      if (from < firstIndex && nextIndex >= firstIndex) this.counts.skips += 1;
    };
    const page = broker.keyChanges.read(drawn.namespace, from);
    if (page instanceof Promise) this.#world.later(node, page, judge);
    else judge(page);
  }
}
