// Turns the bytes of a JSON body into a value, and says why when that fails.

import type { JsonShape } from "../../../base/lib/json/json-shape.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { asUtf8, encodingNamed, UNICODE } from "../../../base/lib/text/user-text.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";

/** How much of a body or a parser's message a reply shows. */
const CHARS_MAX = 64;

const NOT_TEXT = refuse(
  "invalid_json",
  `Request body is not valid text: send ${UNICODE}, or name its charset in Content-Type`,
);

/** The text of a body in UTF-8, without a byte order mark. A charset that no decoder knows counts as none. */
export function bodyAsUtf8(
  saved: Uint8Array,
  contentType?: string | null,
): Result<Uint8Array, Refusal> {
  const label = contentType && /;\s*charset="?([^\s";]+)/i.exec(contentType)?.[1];
  const utf8 = asUtf8(saved, label ? encodingNamed(label) : undefined);
  return utf8 === undefined ? fail(NOT_TEXT) : succeed(utf8);
}

const decoder = new TextDecoder();

/** Parses JSON from a request body in UTF-8. The caller has checked its limits. */
export function parseBody(
  bytes: Uint8Array,
  parse: (text: string) => unknown,
): Result<unknown, Refusal> {
  relieveMemory();
  const text = decoder.decode(bytes);
  try {
    return succeed(parse(text));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    const hint = HINTS.find(([start]) => start.test(text.slice(0, CHARS_MAX)))?.[1] ?? "";
    return fail(
      refuse(
        "invalid_json",
        `Request body is not valid JSON: ${reason.slice(0, CHARS_MAX)}${hint}`,
      ),
    );
  }
}

/** Causes that the start of an invalid body reveals. */
const HINTS: readonly (readonly [RegExp, string])[] = [
  [
    /^\s*(?:'\{|\{\s*[\w\\'])/,
    ". Names need double quotes, which a shell may have changed: put the JSON in a file, and send it with curl --data-binary @FILE",
  ],
  [/^\s*\{\s*[“„”‘]/, ". It has typographic quotes: use straight ones"],
  [/^\w+=|^--/, ". It is a form: send a JSON object, with curl -d"],
];

/** Limits that all JSON is within. */
export const ANY_SHAPE: JsonShape = {
  depth: Infinity,
  items: Infinity,
  containers: Infinity,
  exponents: Infinity,
};
