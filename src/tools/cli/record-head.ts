// Puts all of a record but its value into the head of a produce request, for a value that fills a whole body.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import type { CopiedRecord } from "../../base/model/header-list.ts";

/** Maximum characters of a key and headers in the head of a request, which may have 16 KiB. */
const HEAD_CHARS = 12_000;
const HEADERS_MAX = 50;

/** The headers of such a request; undefined if its head cannot carry the record unchanged. A node reads them sorted by name. */
export function headersFor({
  key,
  headers,
  isNull,
}: CopiedRecord): Readonly<Record<string, string>> | undefined {
  if (isNull || key?.length === 0 || headers.length > HEADERS_MAX) return undefined;
  const pairs = headers.map(
    ({ name, value }) => [decodeText(name), value ? decodeText(value) : ""] as const,
  );
  const fits =
    3 * (key?.length ?? 0) + JSON.stringify(pairs).length < HEAD_CHARS &&
    pairs.every(
      ([name, text], i) =>
        /^[a-z0-9_.-]+$/.test(name) &&
        /^[!-~]+( +[!-~]+)*$/.test(text) &&
        name > (pairs[i - 1]?.[0] ?? ""),
    );
  return fits
    ? Object.fromEntries(pairs.map(([name, text]) => [`record-${name}`, text]))
    : undefined;
}
