// Conditions that must hold after every step of a single-node simulation. The checks only read and use no random numbers,
// so that they do not change
// the simulation.

import { encodeText } from "../../src/base/lib/codecs/bytes.ts";
import type { Node } from "./node.ts";
import { hasRules } from "./settle.ts";
import { claim, type Shadow } from "./shadow.ts";

/** The highest log indexes (commit, applied, ...) seen since a node started. They must never decrease. */
export interface Watermarks {
  commitIndex: number;
  appliedIndex: number;
  syncedIndex: number;
}

export const newWatermarks = (): Watermarks => ({
  commitIndex: 0,
  appliedIndex: 0,
  syncedIndex: 0,
});

/** Checks the order of the node's written, synced, committed and applied log indexes. */
export function checkIndexes(node: Node, marks: Watermarks): void {
  const { replica } = node;
  const { appliedIndex } = replica;
  const { commitIndex, lastIndex } = replica.raft;
  const { syncedIndex } = replica.log;
  const all = `applied ${appliedIndex}, committed ${commitIndex}, synced ${syncedIndex}, last ${lastIndex}`;
  claim(
    appliedIndex <= syncedIndex && commitIndex <= lastIndex && syncedIndex <= lastIndex,
    `Out of order: ${all}`,
  );
  claim(!node.isSettled || appliedIndex <= commitIndex, `Applied before it was committed: ${all}`);
  claim(
    commitIndex >= marks.commitIndex &&
      appliedIndex >= marks.appliedIndex &&
      syncedIndex >= marks.syncedIndex,
    `Went back: ${all}`,
  );
  marks.commitIndex = commitIndex;
  marks.appliedIndex = appliedIndex;
  marks.syncedIndex = syncedIndex;
}

/** Compares the state of a recovered node with the simulation's model of the expected state. */
export function checkState(node: Node, shadow: Shadow): void {
  const { state } = node.replica;
  for (const topic of state.topics()) {
    const known = shadow.topics.get(topic.id);
    claim(known?.isAlive === true, `Topic ${topic.name} (${topic.id}) is there and should not be`);
    for (const [partition, wanted] of known.partitions.entries()) {
      const where = `${topic.name} (${topic.id}) partition ${partition}`;
      const start = topic.startOffset[partition] ?? -1;
      const next = topic.nextOffset[partition] ?? -1;
      const reserved = topic.reservedOffset[partition] ?? -1;
      claim(
        start >= 0 && start <= next && next <= reserved,
        `${where}: ${start} ${next} ${reserved}`,
      );
      claim(
        next === wanted.records.length,
        `${where} ends at ${next}, not ${wanted.records.length}`,
      );
      claim(start >= wanted.floor, `The floor of ${where} went back to ${start}`);
      const isAsked = ({ upTo }: { readonly upTo: number }): boolean => start <= upTo;
      claim(
        start === wanted.floor || shadow.mayRetain || wanted.floorsAsked.some(isAsked),
        `The floor of ${where} rose to ${start}, which nobody asked for`,
      );
      wanted.floor = start;
      const total = topic.bytesTotal[partition];
      const below = topic.bytesBelow[partition];
      claim(
        total === wanted.bytesUpTo[next] && below === wanted.bytesUpTo[start],
        `${where} counts ${total} and ${below} bytes, not ${wanted.bytesUpTo[next]} and ${wanted.bytesUpTo[start]}`,
      );
    }
  }
  for (const topic of shadow.topics.values()) {
    if (!topic.isAlive) continue;
    claim(state.byId(topic.id) !== undefined, `Topic ${topic.name} (${topic.id}) is gone`);
    claim(state.byName(topic.name)?.id === topic.id, `Topic ${topic.name} is another`);
    for (const [key, { committed }] of topic.groups) {
      const [partition = "", group = ""] = key.split("/");
      const found = state.groups.get(topic.id, Number(partition), encodeText(group));
      claim(
        found === committed,
        `Group ${group} of ${topic.name}/${partition} stands at ${found}, not ${committed}`,
      );
    }
  }
}

/** Compares the node's retention rules with the simulation's model. This is the slow part of `checkState`. */
export function checkRules(node: Node, shadow: Shadow): void {
  claim(hasRules(node, shadow), "The retention rules are not the ones that were set");
}
