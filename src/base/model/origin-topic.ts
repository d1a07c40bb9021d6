// Finds the topic that a dead letter was first written to, by its headers.

import { headerTexts, packedHeadersOf } from "./packed-headers.ts";
import type { RecordCursor } from "./record.ts";

/** Those of Kafka Connect, Spring and Ayder. A letter that dies again keeps its older origin under a prefix. */
const HEADERS = [
  "__connect.errors.topic",
  "kafka_dlt-original-topic",
  "kafka_original-topic",
  "origin_header_origin_header_origin_topic",
  "origin_header_origin_topic",
  "origin_topic",
];

const firstName = (texts: readonly (string | undefined)[]): string | undefined =>
  texts.find((text) => text !== undefined && /^[!-~]{1,255}$/.test(text));

/** The origin of the record at a cursor; undefined if it names none. */
export const originTopicAt = (cursor: RecordCursor): string | undefined =>
  cursor.headersStart < 0 ? undefined : firstName(headerTexts(packedHeadersOf(cursor), HEADERS));

/** The same for the `headers` of a reply. */
export const originTopicIn = (headers: Readonly<Record<string, string>> = {}): string | undefined =>
  firstName(HEADERS.map((name) => headers[name]));
