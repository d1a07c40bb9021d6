// What the key-value store keeps of all the namespaces that were removed: one value of a keyed table.
//
//   floor u64 | index u64 | highest id u32

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import {
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  type KeyedAddress,
  type KeyedCommand,
  NO_KEY,
} from "./keyed-commands.ts";

/** The sum of all removals of namespaces. Every field is 0 before the first one. */
export interface RemovedNamespaces {
  /** The highest `cas` that a key of a removed namespace had. It is the floor of each new namespace. */
  readonly floor: number;
  /** Index of the log entry with the last removal. */
  readonly index: number;
  /** The highest id of a removed namespace. No id is used twice. */
  readonly idMax: number;
}

const PLACE: KeyedAddress = {
  table: KEYED_TABLE.namespacesRemoved,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key: NO_KEY,
};
const NONE: RemovedNamespaces = { floor: 0, index: 0, idMax: 0 };

/** The command that belongs into each entry with a `namespaceRemoved` command. */
export const namespacesRemoved = ({ floor, index, idMax }: RemovedNamespaces): KeyedCommand => ({
  kind: "keyedSet",
  ...PLACE,
  value: new ByteWriter(20).u64(floor).u64(index).u32(idMax).written(),
});

/** Reads the applied value from the keyed tables. */
export function removedNamespacesIn(keyed: {
  get(place: KeyedAddress): Uint8Array | undefined;
}): RemovedNamespaces {
  const value = keyed.get(PLACE);
  if (value === undefined) return NONE;
  const view = viewOf(value);
  return { floor: getU64(view, 0), index: getU64(view, 8), idMax: view.getUint32(16, true) };
}
