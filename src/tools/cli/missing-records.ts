// Formats the lists of records that a CLI command could not read because they are damaged, or only in the bucket.

import type { MissingRecords } from "../../engine/log/mod.ts";

/** Converts the ranges of damaged, unreadable records into objects for `--json` output. */
export const missingDetails = (missing: readonly MissingRecords[]): readonly object[] =>
  missing.map(({ topicId, topic, partition, offset, endOffset }) => ({
    ...(topic === undefined ? { topic_id: topicId } : { topic }),
    partition,
    offset,
    end_offset: endOffset,
  }));

/** Formats each range of damaged, unreadable records as one line of text. */
export const missingLines = (missing: readonly MissingRecords[]): readonly string[] =>
  missing.map(
    ({ topicId, topic = `of id ${topicId}`, partition, offset, endOffset }) =>
      `Missing from topic ${topic}, partition ${partition}: offsets ${offset} to ${endOffset - 1}`,
  );

/** The member `packed` of `--json` output; none if no record is in the bucket. */
export const packedDetails = (packed: readonly MissingRecords[]): object =>
  packed.length === 0 ? {} : { packed: missingDetails(packed) };

/** Formats each range of records that are in the bucket as one line of text. */
export const packedLines = (packed: readonly MissingRecords[]): readonly string[] =>
  packed.map(
    ({ topicId, topic = `of id ${topicId}`, partition, offset, endOffset }) =>
      `Only in the bucket: topic ${topic}, partition ${partition}, offsets ${offset} to ${endOffset - 1}`,
  );
