// Reads the headers of a stored record in the plainest way.

import { eachHeader } from "../../src/base/model/record.ts";

const headerDecoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Decodes a record's headers into pairs of texts. Bytes that are not UTF-8 are replaced, and null becomes empty. */
export function decodeHeaders(
  bytes: Uint8Array,
  start: number,
  end: number,
  flags = 0,
): [string, string][] {
  const pairs: [string, string][] = [];
  const text = (from: number, to: number): string =>
    from < 0 ? "" : headerDecoder.decode(bytes.subarray(from, to));
  eachHeader(bytes, start, end, flags, (nameStart, nameEnd, valueStart, valueEnd) =>
    pairs.push([text(nameStart, nameEnd), text(valueStart, valueEnd)]),
  );
  return pairs;
}
