// Reads the body of `produce-ndjson` as people save such files, and warns about what is legal but probably a mistake. A clean
// body costs one UTF-8 validation and an inspection of its first line.

import { isUtf8 } from "node:buffer";
import { OPEN_LIST, OPEN_OBJECT, QUOTE } from "../../../base/lib/json/json-scanner.ts";
import {
  asJsonLines,
  firstLine,
  isOneArray,
  looksPretty,
  mayNeedJoining,
  trimmed,
} from "../../../base/lib/json/saved-json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { lineFeedsIn } from "../../../base/lib/text/lines.ts";
import { asUtf8, startOf } from "../../../base/lib/text/user-text.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";

const [NEWLINE, RETURN, DASH] = [10, 13, 45];
/** How much of a body is searched for the header of a table. */
const TABLE_HEAD_BYTES = 1024;
const NAME = String.raw`(?:"[^"\n]+"|[\p{L}_][^,;\t"{}\n]{0,63})`;
const WORD = String.raw`[\p{L}_][\p{L}\d_]*`;
/** Up to three title rows, a row of names, and a row with the same separator or with an open quote. */
const TABLE = new RegExp(
  String.raw`^(?:.*\r?\n){0,3}${NAME}(?:([,;\t])${NAME}(?:\1${NAME}?)*\r?\n.*(?:\1(?! )|")|(?:, ${WORD}){2,}\r?\n.*, )`,
  "u",
);
/** The opening line of pretty-printed JSON. */
const PRETTY = /^(?:\[ ?\{?|\{)\r?\n[ \t]*["{[\d-]/m;
const SEPARATORS = [...Buffer.from(",;\t")];

/** A body with one record per line, in UTF-8 if it is text. */
export interface CleanLines {
  readonly body: Uint8Array;
  readonly warnings: readonly string[];
}

const MULTIPART = refuse(
  "invalid_parameter",
  "Request body is a multipart form: send the file itself, with curl --data-binary @FILE instead of -F",
  { parameter: "Content-Type" },
);
const ONE_ARRAY =
  "The body is one JSON array, and was stored as one record. For a record per item, send one item per line (jq -c '.[]'), or use ayder import";
const A_TITLE = "The first line is not JSON like the next one, and was stored as a record too";
const A_TABLE =
  "The body looks like CSV, and each line was stored as text, the header too. For a JSON object per row, use ayder import";

/** Converts a body to what a clean file with the same content would be. It may change `bytes`. */
export function cleanLines(bytes: Uint8Array, headers: Headers): Result<CleanLines, Refusal> {
  const decoded = savedText(bytes, headers);
  if (!decoded.ok) return decoded;
  const { buffer, byteOffset, length } = decoded.value;
  const body = Buffer.from(buffer, byteOffset, length);
  const warnings = isUtf8(body) ? [] : ["The body is not UTF-8, and was stored as it is"];
  if (!body.includes(NEWLINE) && body.includes(RETURN))
    for (let at = 0; at < length; at++) if (body[at] === RETURN) body[at] = NEWLINE;

  const line = firstLine(body);
  const start = line.byteOffset - byteOffset;
  if (line[0] !== OPEN_OBJECT && line[0] !== OPEN_LIST) {
    const newline = body.indexOf(NEWLINE, start);
    const head = body.subarray(start, start + TABLE_HEAD_BYTES);
    const isTable = SEPARATORS.some((byte) => head.includes(byte)) && TABLE.test(head.toString());
    const hasBracket = head.includes(OPEN_LIST) || head.includes(OPEN_OBJECT);
    const prettyAt = hasBracket ? head.toString("latin1").search(PRETTY) : -1;
    if (prettyAt >= 0) warnings.push(jsonInText(1 + lineFeedsIn(body, 0, start + prettyAt)));
    else if (isTable || headers.get("content-type")?.startsWith("text/csv")) warnings.push(A_TABLE);
    else if (line[0] !== QUOTE && body[newline + 1] === OPEN_OBJECT && body[newline + 2] === QUOTE)
      warnings.push(A_TITLE);
  } else if (mayNeedJoining(line)) {
    const json = asJsonLines(body);
    if (json.ok) return succeed({ body: json.lines, warnings });
    if (looksPretty(line)) warnings.push(brokenJson(1 + lineFeedsIn(body, 0, json.at)));
  } else if (trimmed(body).length === start + line.length && isOneArray(line))
    warnings.push(ONE_ARRAY);
  return succeed({ body, warnings });
}

const jsonInText = (line: number): string =>
  `The body looks like pretty-printed JSON from line ${line} on, but begins with other text, so each line was stored as a record. Send only the JSON`;

const brokenJson = (line: number): string =>
  `The body looks like pretty-printed JSON, but is not valid in line ${line}, so each line was stored as a record. Send one record per line`;

/** A body without its byte order mark, and converted from the UTF-16 that the mark names. Other bytes stay as they are. */
export function savedText(bytes: Uint8Array, headers: Headers): Result<Uint8Array, Refusal> {
  if (bytes[0] === DASH && /^\s*multipart\//i.test(headers.get("content-type") ?? ""))
    return fail(MULTIPART);
  const { encoding, markBytes } = startOf(bytes);
  if (encoding === "utf-8") return succeed(markBytes === 0 ? bytes : bytes.subarray(markBytes));
  return succeed(asUtf8(bytes) ?? bytes);
}
