// Finds values in the body of a webhook.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { parseJson } from "../../../base/lib/json/json.ts";
import { asUtf8, startOf } from "../../../base/lib/text/user-text.ts";
import { formFields, jsonMembers, multipartFields } from "./scan.ts";

const SHORT_BYTES_MAX = 1024;
const FORM = /^[\w.%-]+=/;

/** Whether a body begins like a URL-encoded form. */
export const isForm = (body: Uint8Array): boolean =>
  FORM.test(decodeText(body.subarray(0, SHORT_BYTES_MAX)));

/** The JSON of a body; undefined if it has none. `mayBeForm`: of a form, the JSON in its field `payload`, or else its fields. */
export function jsonOf(body: Uint8Array, mayBeForm = false): unknown {
  try {
    const parts = mayBeForm ? multipartFields(body) : undefined;
    if (parts) return Object.fromEntries(parts.map(([name, value]) => [name, decodeText(value)]));
    const text = decodeText(asUtf8(body) ?? body.subarray(startOf(body).markBytes));
    if (!(mayBeForm && FORM.test(text))) return parseJson(text);
    const fields = Object.fromEntries(new URLSearchParams(text));
    return fields["payload"] === undefined ? fields : parseJson(fields["payload"]);
  } catch {
    return undefined;
  }
}

/** Some short top-level fields of JSON, a form or a multipart body. It parses nothing else, so the body may be unverified. */
export function shortFields(body: Uint8Array, names: readonly string[]): Record<string, unknown> {
  const isJson = /^\s*\{/.test(decodeText(body.subarray(0, SHORT_BYTES_MAX)));
  const parts = multipartFields(body);
  const fields = parts ?? (isJson ? jsonMembers(body) : formFields(body));
  const read = (name: string): unknown => {
    const value = fields.findLast(([own]) => own === name)?.[1];
    if (value === undefined || value.length > SHORT_BYTES_MAX) return undefined;
    if (parts) return decodeText(value);
    return isJson ? plainJson(value) : new URLSearchParams(`v=${decodeText(value)}`).get("v");
  };
  return Object.fromEntries(names.map((name) => [name, read(name)]));
}

/** `parseJson` is far slower for large numbers. */
function plainJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decodeText(bytes));
  } catch {
    return undefined;
  }
}

/** The string or number at a path; undefined for anything else, and for an empty string. */
export function textAt(json: unknown, path: readonly string[] | undefined): string | undefined {
  if (path === undefined) return undefined;
  let at = json;
  for (const step of path)
    at =
      typeof at === "object" && at !== null && Object.hasOwn(at, step)
        ? Reflect.get(at, step)
        : undefined;
  return ["string", "number", "bigint"].includes(typeof at) && at !== "" ? String(at) : undefined;
}
