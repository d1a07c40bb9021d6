// Decodes JSON records: each must be one object.

import { isFramed } from "../../../base/lib/codecs/framing.ts";
import { parseExactJson } from "../../../base/lib/json/json.ts";
import type { Fields } from "../compare.ts";
import { unframe } from "./confluent.ts";
import { DecodeError, type Decoder } from "./decoder.ts";

const decoder = new TextDecoder("utf-8", { fatal: true });

const FRAMED_ADVICE = `Not JSON. Records from a schema registry's serializer need "decode":{"type":"registry"}, or "decode":{"type":"json","encoding":"confluent"} if they are JSON and their registry runs elsewhere`;

/** Decodes UTF-8 JSON objects. */
export const jsonDecoder: Decoder = {
  bytes: 0,
  decode(bytes, take) {
    if (isFramed(bytes)) return FRAMED_ADVICE;
    let value: unknown;
    try {
      value = parseExactJson(decoder.decode(bytes));
    } catch (error) {
      return error instanceof Error ? error.message : "Not JSON";
    }
    if (typeof value !== "object" || value === null || Array.isArray(value))
      return "Not a JSON object";
    take(value as Fields);
    return undefined;
  },
};

/** Decodes JSON objects in Confluent's wire format. Their schema id is ignored. */
export const framedJsonDecoder: Decoder = {
  bytes: 0,
  decode(bytes, take) {
    try {
      return jsonDecoder.decode(bytes.subarray(unframe(bytes).tap.at), take);
    } catch (error) {
      if (error instanceof DecodeError) return error.message;
      throw error;
    }
  },
};
