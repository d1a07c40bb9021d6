// Decodes given keys and values by the schemas of the registry.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { writeJson } from "../../../base/lib/json/json.ts";
import { searchFor } from "../../../base/lib/text/text-search.ts";
import type { RegistryDecoder } from "../../operators/mod.ts";
import type { DecodedPart, DecodeRequest, EncodedRecord } from "../decode-request.ts";
import type { NodeChannel } from "./node-channel.ts";
import { NAME_CHARS_MAX, REASON_CHARS_MAX } from "./record-decoder.ts";
import { openRegistry } from "./registry-topic.ts";
import { ReplyWriter } from "./reply-writer.ts";

/** Defaults can make a small record huge, and the node holds each piece of a reply whole. */
const JSON_CHARS_MAX = 16_777_216;

/** Decodes records. The last chunk of the reply stays in `node.body`, for the caller to send. */
export async function runDecode(
  node: NodeChannel,
  { topic, context, search, key: wanted, charsMax = Infinity }: DecodeRequest,
  body: Uint8Array,
): Promise<void> {
  const records = JSON.parse(decodeText(body)) as readonly EncodedRecord[];
  const registry = await openRegistry(node, topic, context);
  const has = search === undefined ? undefined : searchFor(search);
  const reply = new ReplyWriter(node);
  reply.write('{"ok":true,"records":[');
  let chars = 0;
  const partOf = (name: "key" | "value", record: EncodedRecord): DecodedPart | undefined => {
    const part = decodedOf(registry, name, record);
    chars += part?.json?.length ?? 0;
    if ((part?.json?.length ?? 0) <= JSON_CHARS_MAX) return part;
    return { error: `Has over ${JSON_CHARS_MAX} characters as JSON` };
  };
  for (const [i, record] of records.entries()) {
    // The caller asks again for the rest, so each request ends in time.
    if (chars > JSON_CHARS_MAX) break;
    const [key, value] = [partOf("key", record), partOf("value", record)];
    const isFound = [key, value].some((part) => has?.(part?.json ?? "")) || undefined;
    const hasKey =
      (wanted && [wanted, JSON.stringify(wanted)].includes(key?.json ?? "")) || undefined;
    const shown = { key: cut(key, charsMax), value: cut(value, charsMax), isFound, hasKey };
    reply.write(`${i === 0 ? "" : ","}${JSON.stringify(shown)}`);
  }
  reply.write("]}\n");
  reply.end();
}

function decodedOf(
  registry: RegistryDecoder,
  name: "key" | "value",
  record: EncodedRecord,
): DecodedPart | undefined {
  const bytes = Uint8Array.fromBase64(record[`${name}_b64`] ?? "");
  const decoded = registry[name](bytes, record.origin_topic ?? undefined);
  if (decoded === undefined) return undefined;
  if (typeof decoded === "string") return { error: decoded.slice(0, REASON_CHARS_MAX) };
  const { id, subject, version } = decoded.version;
  const type = decoded.schema.typeOf?.(bytes).slice(0, NAME_CHARS_MAX);
  const json = writeJson(decoded.value);
  return { json, schema_id: id, subject: subject.slice(0, NAME_CHARS_MAX), version, type };
}

const cut = (part: DecodedPart | undefined, charsMax: number): DecodedPart | undefined =>
  part?.json === undefined || part.json.length <= charsMax
    ? part
    : { ...part, json: part.json.slice(0, charsMax).toWellFormed(), truncated: true };
