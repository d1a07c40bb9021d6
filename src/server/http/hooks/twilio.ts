// The texts that Twilio may have signed for a request: the public address, the query, and the sorted fields of a form.
// Its servers differ in how they spell the port and the query, so its own libraries also try several spellings.

import { createHash } from "node:crypto";
import { parse, stringify } from "node:querystring";
import { decodeLatin1, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { queryUrlOf } from "../query-url.ts";
import { FIELDS_MAX } from "./scan.ts";

/** A form is decoded and sorted before it is verified. A message of Conversations has up to 32 KB, which encoding can triple. */
const FORM_BYTES_MAX = 128 << 10;
/** By byte; -1 for one that is no digit. */
const HEX_DIGITS = Int8Array.from({ length: 256 }, (_, byte) =>
  "0123456789abcdef".indexOf(String.fromCharCode(byte).toLowerCase()),
);

/** For JSON, the query has the hash of the body. */
const bodyHashOf = (url: string): string | null => queryUrlOf(url).searchParams.get("bodySHA256");

/** The largest body of a request to `url`. */
export const twilioBytesMax = (url: string): number =>
  bodyHashOf(url) === null ? FORM_BYTES_MAX : Number.POSITIVE_INFINITY;

/** At most six texts, each with the id of its event. `address` is the hook's public one, and `url` that of the request. */
export function twilioTexts(
  address: string,
  url: string,
  body: Uint8Array,
): { readonly lead: string; readonly text: Uint8Array; readonly idOf: () => string }[] {
  const hash = bodyHashOf(url);
  if (hash !== null && hash !== createHash("sha256").update(body).digest("hex")) return [];
  const text = hash === null ? sortedFields(body) : new Uint8Array(0);
  if (text === undefined) return [];
  return queriesOf(queryUrlOf(url).search).flatMap((query) => {
    // The order and spelling of fields are not signed, so the body's bytes cannot identify the event.
    const idOf = (): string => createHash("sha256").update(query).update(text).digest("hex");
    return addressesOf(address).map((spelled) => ({
      lead: decodeLatin1(encodeText(spelled + query)),
      text,
      idOf,
    }));
  });
}

/** Without a port, and with its own or the standard one. */
function addressesOf(address: string): string[] {
  const pathStart = address.indexOf("/", "https://".length);
  const [origin, path] = [address.slice(0, pathStart), address.slice(pathStart)];
  const bare = origin.replace(/:\d+$/, "");
  const standard = `${bare}:${bare.startsWith("https:") ? 443 : 80}`;
  return [bare + path, (bare === origin ? standard : origin) + path];
}

/** As parsed, with the apostrophes that the parser of URLs has encoded, and encoded anew. */
function queriesOf(search: string): string[] {
  const anew = search && `?${stringify(parse(search.slice(1), "&", "=", { maxKeys: 0 }))}`;
  return [...new Set([search, search.replaceAll("%27", "'"), anew])];
}

/** Each distinct field once, by name and then by value. Texts have one character per byte, which is the cheapest to sort. */
function sortedFields(body: Uint8Array): Uint8Array | undefined {
  const pairs = decodeLatin1(body).split("&", FIELDS_MAX + 1);
  if (pairs.length > FIELDS_MAX) return undefined;
  const scratch = Buffer.allocUnsafe(body.length);
  const form = new Map<string, Set<string>>();
  let start = 0;
  for (const pair of pairs) {
    const nameEnd = start + (pair.includes("=") ? pair.indexOf("=") : pair.length);
    const name = unescaped(body, start, nameEnd, scratch);
    const value = unescaped(body, nameEnd + 1, start + pair.length, scratch);
    form.set(name, (form.get(name) ?? new Set<string>()).add(value));
    start += pair.length + 1;
  }
  const fields = [...form.keys()]
    .sort()
    .flatMap((name) => [...(form.get(name) ?? [])].sort().map((value) => name + value));
  return Buffer.from(fields.join(""), "latin1");
}

/** Decodes a part of a form. `URLSearchParams` takes many times as long, above all for invalid UTF-8. */
function unescaped(body: Uint8Array, start: number, end: number, scratch: Buffer): string {
  let length = 0;
  for (let i = start; i < end; i++) {
    const byte = body[i] ?? 0;
    const escaped =
      byte === 0x25 /* % */ && i + 2 < end ? (digit(body[i + 1]) << 4) | digit(body[i + 2]) : -1;
    if (escaped >= 0) i += 2;
    scratch[length++] = escaped >= 0 ? escaped : byte === 0x2b /* + */ ? 0x20 : byte;
  }
  return scratch.toString("latin1", 0, length);
}

const digit = (byte = 0): number => HEX_DIGITS[byte] ?? -1;
