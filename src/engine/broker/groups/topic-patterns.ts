// Finds the topics of a subscription by regular expression. The syntax is RE2's, as in Kafka, and matching takes linear time.
// The size of a pattern and the work of one step of its search are limited, so that no pattern stalls the node.

import { RE2JS, RE2JSException } from "re2js";
import type { ReadableTopic } from "./partition-sets.ts";

/** Whether a pattern is valid, and has at most `sizeMax` characters with its repetitions written out. */
export const isPattern = (pattern: string, sizeMax: number): boolean =>
  // Names of topics are ASCII, and classes of other characters are slow to compile.
  !/[^ -~]|\\x\{|\\p/i.test(pattern) &&
  sizeOf(pattern) <= sizeMax &&
  compiled(pattern) !== undefined;

/** Tests topics until it has done `stepsMax` of work, with a pattern that `isPattern` has passed. Returns those whose whole name matches, and how many it has tested. */
export function searchTopics(
  pattern: string,
  topics: readonly ReadableTopic[],
  stepsMax: number,
): { readonly found: readonly ReadableTopic[]; readonly tested: number } {
  // Compiled patterns are not kept: their caches would count for no limit, and topics are seldom created.
  const program = topics.length === 0 ? undefined : compiled(pattern);
  if (program === undefined) return { found: [], tested: topics.length };
  const found: ReadableTopic[] = [];
  let [tested, steps] = [0, 0];
  for (const topic of topics) {
    if (steps > stepsMax) break;
    if (program.matcher(topic.name).matches()) found.push(topic);
    steps += program.programSize() * topic.name.length;
    tested += 1;
  }
  return { found, tested };
}

function compiled(pattern: string): RE2JS | undefined {
  try {
    return RE2JS.compile(pattern);
  } catch (error) {
    if (error instanceof RE2JSException) return undefined;
    throw error;
  }
}

/** An upper bound that needs no parser: the repetition of a group counts as that of everything before it. */
function sizeOf(pattern: string): number {
  let added = 0;
  for (const { index, 1: least, 2: most } of pattern.matchAll(/\{(\d+)(?:,(\d*))?\}/g)) {
    const times = Math.max(1, Number(least), Number(most ?? 0));
    const isOfGroup = pattern.endsWith(")", index) || pattern.endsWith("\\E", index);
    added += isOfGroup ? (index + added) * (times - 1) : times;
  }
  return pattern.length + added;
}
