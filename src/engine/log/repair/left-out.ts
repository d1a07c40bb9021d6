// What lies behind the cut of a repair, and can be written again: topics, committed records, and the last change of each key.

import { COMMAND, type CommandCursor } from "../../../base/model/command-codec.ts";
import { KvReader } from "../../../base/model/kv-codec.ts";
import { Salvage, type SalvageableFiles, type SalvagedRecords } from "./salvage.ts";

/** The last change of a key. */
export interface KeyChange {
  readonly namespaceId: number;
  /** Undefined if the command that created it is lost. */
  readonly namespace: string | undefined;
  readonly key: Uint8Array;
  /** Undefined if the key was deleted. */
  readonly value: Uint8Array | undefined;
  /** 0: never. */
  readonly expiresMs: number;
}

/** One thing to write again. Of `records`, that applies to the offsets which `isLeftOut` accepts. */
export type LeftOutItem =
  | { readonly topic: string; readonly partitions: number }
  | { readonly records: SalvagedRecords; readonly isLeftOut: (offset: number) => boolean }
  | { readonly change: KeyChange };

/**
 * Yields what came after an index, in the order in which it can be written.
 * @param isLeftOut Whether a reader of the repaired log lacks a record.
 */
export function* leftOutAfter(
  files: SalvageableFiles,
  cutIndex: number,
  isLeftOut: (topicId: number, partition: number, offset: number) => boolean,
): Generator<LeftOutItem> {
  const namespaces = new Map<number, string>();
  const topics = new Map<number, { topic: string; partitions: number } | undefined>();
  const changes = new Map<string, Omit<KeyChange, "namespace"> & { readonly index: number }>();
  const kv = new KvReader();
  const onCommand = (item: CommandCursor, index: number): void => {
    if (item.kind === COMMAND.chunk) return;
    if (!kv.read(item)) {
      const command = item.control();
      if (command?.kind === "namespaceCreated" || command?.kind === "namespaceRemoved")
        namespaces.set(command.namespaceId, command.name);
      if (command?.kind === "topicDeleted") topics.set(command.topicId, undefined);
      if (command?.kind !== "topicCreated" || index <= cutIndex || command.mode !== 0) return;
      const known = topics.get(command.topicId);
      const partitions = Math.max(command.partitions, known?.partitions ?? 0);
      if (known !== undefined || !topics.has(command.topicId))
        topics.set(command.topicId, { topic: command.name, partitions });
    } else if (index > cutIndex) {
      const { namespaceId, bytes, deadlineMs: expiresMs } = kv;
      const key = bytes.slice(kv.keyStart, kv.keyEnd);
      const value = kv.isPut ? bytes.slice(kv.valueStart, kv.valueEnd) : undefined;
      const name = `${namespaceId} ${key.toHex()}`;
      if (index >= (changes.get(name)?.index ?? 0))
        changes.set(name, { namespaceId, key, value, expiresMs, index });
    }
  };
  const salvage = new Salvage(files, { onCommand });
  salvage.look();
  for (const topic of topics.values()) if (topic !== undefined) yield topic;
  for (const records of salvage.records()) {
    const { topicId, partition } = records;
    yield { records, isLeftOut: (offset) => isLeftOut(topicId, partition, offset) };
  }
  // A namespace that was removed and made again has two ids.
  for (const change of [...changes.values()].sort((left, right) => left.index - right.index))
    yield { change: { ...change, namespace: namespaces.get(change.namespaceId) } };
}
