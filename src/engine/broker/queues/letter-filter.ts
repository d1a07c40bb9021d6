// Chooses the letters that a redrive or a discard asks for. For example, `{ group: "mailer", cause: "timeout" }` matches the jobs
// that have died of a timeout in any queue with that name.

import { causeOf, comparedOf } from "../../../base/model/failure-cause.ts";
import { headerTexts, type PackedRecord } from "../../../base/model/packed-headers.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { Origin } from "./letter-headers.ts";

/** Which letters of a dead-letter topic a redrive sends back. What is left out matches all. */
export interface LetterFilter {
  /** The topic and the queue in which the job died. */
  readonly topic?: string | undefined;
  readonly group?: string | undefined;
  readonly key?: Uint8Array | undefined;
  /** The place of the letter in the dead-letter topic. */
  readonly partition?: number | undefined;
  readonly offset?: number | undefined;
  /** Makes `offset` the first of a range of letters. */
  readonly lastOffset?: number | undefined;
  readonly header?: { readonly name: string; readonly value: string } | undefined;
  readonly cause?: string | undefined;
  /** One letter. Unlike with `offset`, the redrive reads those before it, and frees the marks that it passes. */
  readonly letter?: PartitionOffset | undefined;
}

/** Whether a letter passes a filter. The ranges of `partition` and `offset` are not checked here: a redrive reads only those. */
export function matches(
  { topic, group, key, letter: wanted, header, cause }: LetterFilter = {},
  place: PartitionOffset,
  letter: PackedRecord,
  origin: Origin | undefined,
): boolean {
  const hasKey =
    key === undefined || (letter.key !== undefined && Buffer.compare(key, letter.key) === 0);
  const isOfQueue =
    (topic === undefined || topic === origin?.topic) &&
    (group === undefined || group === origin?.group);
  const isAtPlace =
    wanted === undefined ||
    (wanted.partition === place.partition && wanted.offset === place.offset);
  const textOf = (name: string) => headerTexts(letter.headers, [name])[0];
  const hasHeader = header === undefined || comparedOf(textOf(header.name)) === header.value;
  const hasCause = cause === undefined || causeOf(textOf("reason")) === cause;
  return hasKey && isOfQueue && isAtPlace && hasHeader && hasCause;
}
