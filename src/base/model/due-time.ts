// Keeps the due time of a delayed job whose record is appended again, as by a reload or a restore.

import { decodeLatin1 } from "../lib/codecs/bytes.ts";
import { type Header, textHeader } from "./header-list.ts";
import { DELAY_HEADER, NOT_BEFORE_HEADER } from "./queue.ts";

/** Replaces a delay, which would count from the new append, by the time at which it ends. Queues read only the first such header. */
export function withDueTime(headers: readonly Header[], appendedMs: number): readonly Header[] {
  const delay = headers.find(({ name }) => decodeLatin1(name) === DELAY_HEADER);
  const digits = delay?.value ? decodeLatin1(delay.value) : "";
  if (!/^\d+$/.test(digits) || !Number.isSafeInteger(Number(digits))) return headers;
  const dueMs = Math.min(appendedMs + Number(digits), Number.MAX_SAFE_INTEGER);
  return headers.flatMap((header) => {
    if (header === delay) return textHeader([NOT_BEFORE_HEADER, `${dueMs}`]);
    return [DELAY_HEADER, NOT_BEFORE_HEADER].includes(decodeLatin1(header.name)) ? [] : header;
  });
}
