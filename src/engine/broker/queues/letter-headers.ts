// The headers by which a dead letter names its origin, and by which the copy that a redrive appends names its queue.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import {
  type HeaderEdit,
  headerTexts,
  type PackedHeaders,
  packedHeadersOf,
} from "../../../base/model/packed-headers.ts";
import {
  DELAY_HEADER,
  type JobFailure,
  NOT_BEFORE_HEADER,
  REASON_CHARS_MAX,
  type TrackedJob,
} from "../../../base/model/queue.ts";
import { numberHeader, type RecordCursor } from "../../../base/model/record.ts";
import type { Queue } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { TimedRecord } from "./record-range.ts";

/** Where a dead letter says that it came from. Any writer of the dead-letter topic can say so. */
export interface Origin {
  readonly topic: string;
  readonly group: string;
  readonly partition: number;
  readonly offset: number;
}

/** `partition/offset/timestamp` of the record that a job was first stored as. A copy keeps it, so that its webhook keeps its id. */
const FIRST_RECORD = "origin_record";
const STACK_TRACE = "origin_stack_trace";
/** The headers that a dead letter gets in addition to those of its job. */
const ORIGIN = [
  "origin_topic",
  "origin_partition",
  "origin_offset",
  "origin_group",
  "attempts",
  "reason",
  FIRST_RECORD,
  STACK_TRACE,
];
const PLACE = ORIGIN.slice(0, 4);
/** The prefix under which a dead letter keeps those headers of its job that would mean something else in the letter. */
const KEPT = "origin_header_";
const DELAYS = [DELAY_HEADER, NOT_BEFORE_HEADER];

/** A copy names its own place, so that a worker which passes a job's headers on does not hide the new record from queues. */
const COPY_OFFSET = "redriven_offset";
const COPY_TO = "redriven_to";
const COPY_FROM = "redriven_from";
const COPY_OFFSET_NAME = encodeText(COPY_OFFSET);
const isCopyHeader = (name: string): boolean => [COPY_OFFSET, COPY_TO, COPY_FROM].includes(name);
const placeOf = (queue: Queue, partition: number): string => `${queue.topicName}/${partition}/`;

const isTaken = (name: string): boolean =>
  ORIGIN.includes(name) || DELAYS.includes(name) || name.startsWith(KEPT);

/** What identifies the job of a record, through all its letters and copies. */
function firstRecordOf(
  queue: Queue,
  { partition, offset }: PartitionOffset,
  { headers, timestampMs }: TimedRecord,
): string {
  const [to, at, from] = headerTexts(headers, [COPY_TO, COPY_OFFSET, COPY_FROM]);
  const isCopy = at === `${offset}` && to === placeOf(queue, partition) + queue.group;
  return (isCopy && from) || `${partition}/${offset}/${timestampMs}`;
}

/** Whether a letter was written for the record at its origin, and not for that of an earlier topic. Undefined if it does not say. */
export function isLetterOf(
  letter: PackedHeaders,
  queue: Queue,
  origin: Origin,
  record: TimedRecord,
): boolean | undefined {
  const [first] = headerTexts(letter, [FIRST_RECORD]);
  return first === undefined ? undefined : first === firstRecordOf(queue, origin, record);
}

/** How the headers of a job become those of its dead letter. */
export function letterHeaders(
  queue: Queue,
  job: TrackedJob,
  record: TimedRecord,
  { reason, stackTrace }: JobFailure,
): HeaderEdit {
  const { partition, offset, attempts } = job;
  const origin = [
    queue.topicName,
    partition,
    offset,
    queue.group,
    attempts,
    reason.slice(0, REASON_CHARS_MAX),
    firstRecordOf(queue, job, record),
    ...(stackTrace ? [stackTrace.slice(0, REASON_CHARS_MAX)] : []),
  ];
  return {
    rename: (name) => (isCopyHeader(name) ? undefined : isTaken(name) ? KEPT + name : name),
    added: ORIGIN.slice(0, origin.length).map((name, i) => [name, `${origin[i]}`]),
  };
}

/** How often the job of a dead letter was tried, and why it was given up. */
export function failureOf(headers: PackedHeaders): JobFailure & { attempts: number } {
  const [attempts = "", reason = "", trace] = headerTexts(headers, [
    "attempts",
    "reason",
    STACK_TRACE,
  ]);
  return {
    attempts: /^\d{1,9}$/.test(attempts) ? Number(attempts) : 0,
    reason: reason.slice(0, REASON_CHARS_MAX),
    stackTrace: trace?.slice(0, REASON_CHARS_MAX),
  };
}

/** The origin that a record names; undefined when it is not a dead letter. */
export function originOf(headers: PackedHeaders): Origin | undefined {
  const [topic, partition = "", offset = "", group] = headerTexts(headers, PLACE);
  const isWhole = /^\d{1,3}$/.test(partition) && /^\d{1,15}$/.test(offset);
  return topic === undefined || group === undefined || !isWhole
    ? undefined
    : { topic, group, partition: Number(partition), offset: Number(offset) };
}

/** How the headers of a dead letter become those of a copy of its job, for `queue` alone, at an offset of its topic. */
export const copyHeaders = (queue: Queue, partition: number, offset: number): HeaderEdit => ({
  rename: (name) => {
    if (ORIGIN.includes(name)) return name === FIRST_RECORD ? COPY_FROM : undefined;
    return name.startsWith(KEPT) ? name.slice(KEPT.length) : name;
  },
  added: [
    [COPY_TO, placeOf(queue, partition) + queue.group],
    [COPY_OFFSET, `${offset}`],
  ],
});

/** The group for which a redrive has appended the record at the cursor; undefined for any other record. */
export function groupOfCopy(
  cursor: RecordCursor,
  queue: Queue,
  partition: number,
  offset: number,
): string | undefined {
  const { bytes, headersStart, headersEnd, flags } = cursor;
  if (numberHeader(bytes, headersStart, headersEnd, COPY_OFFSET_NAME, flags) !== offset)
    return undefined;
  const [to] = headerTexts(packedHeadersOf(cursor), [COPY_TO]);
  const place = placeOf(queue, partition);
  return to?.startsWith(place) ? to.slice(place.length) : undefined;
}

/** Whether a redrive has appended the record with these headers for another queue, so that `queue` passes it. */
export function isCopyForOther(
  headers: PackedHeaders,
  queue: Queue,
  { partition, offset }: Origin,
): boolean {
  const [to = "", at] = headerTexts(headers, [COPY_TO, COPY_OFFSET]);
  const place = placeOf(queue, partition);
  return at === `${offset}` && to.startsWith(place) && to !== place + queue.group;
}
