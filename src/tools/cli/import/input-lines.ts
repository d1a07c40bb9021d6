// Reads the input of `ayder produce` as the lines of the clean file. A line need not be UTF-8, so the texts here have one
// character per byte (Latin-1).

import {
  asJsonLines,
  firstLine,
  looksPretty,
  mayNeedJoining,
} from "../../../base/lib/json/saved-json.ts";
import { lineFeedsIn } from "../../../base/lib/text/lines.ts";
import { BadInput } from "./bad-input.ts";
import type { Located } from "./json-values.ts";
import { type ByteChunks, decoded, openText, withPlainEnds } from "./text-stream.ts";

/** No node stores a longer record. */
const LINE_BYTES_MAX = 67_108_864;
/** The first line is judged after at most this many bytes. */
const HEAD_BYTES_MAX = 1_048_576;
/** JSON is read in parts like the bodies of `produce-ndjson`: of this size, or what a slow pipe gives in this time. */
const PART_BYTES = 16_777_216;
const PART_MS = 500;

type Texts = AsyncIterable<string>;

/** Yields the lines that are not blank, as soon as they have arrived. JSON in another layout becomes one line per value. */
export async function* inputLines(
  input: ByteChunks,
  warn: (warning: string) => void,
): AsyncGenerator<readonly Located[]> {
  const [start, texts] = await headOf(bytesOf(input), (head) => head.includes("\n"));
  const hasReturnEnds = !start.includes("\n") && start.includes("\r");
  const [head, all] = await headOf(hasReturnEnds ? withPlainEnds(texts) : texts, (text) =>
    text.trimStart().includes("\n"),
  );
  const line = firstLine(Buffer.from(head, "latin1"));
  yield* mayNeedJoining(line)
    ? valuesOf(all, looksPretty(line) ? warn : undefined)
    : linesOf(all, 1);
}

async function* bytesOf(input: ByteChunks): Texts {
  const { encoding, bytes } = await openText(input);
  if (encoding === "utf-8") for await (const piece of bytes) yield piece.toString("latin1");
  else
    for await (const text of decoded(bytes, encoding)) yield Buffer.from(text).toString("latin1");
}

/** Returns the start of a stream, once it is enough, and the whole stream. */
async function headOf(
  texts: Texts,
  isEnough: (head: string) => boolean,
): Promise<readonly [string, Texts]> {
  const rest = texts[Symbol.asyncIterator]();
  let head = "";
  while (head.length < HEAD_BYTES_MAX && !isEnough(head)) {
    const next = await rest.next();
    if (next.done) break;
    head += next.value;
  }
  return [head, joined(head, rest)];
}

async function* joined(head: string, rest: AsyncIterator<string>): Texts {
  yield head;
  yield* { [Symbol.asyncIterator]: () => rest };
}

/** Joins the pieces of a stream to parts, and tells which one is the last. */
async function* partsOf(texts: Texts): AsyncGenerator<{ text: string; isLast: boolean }> {
  const pieces = texts[Symbol.asyncIterator]();
  let next = pieces.next();
  for (let isLast = false; !isLast; ) {
    let text = "";
    let piece: IteratorResult<string> | undefined = await next;
    const late = Promise.withResolvers<undefined>();
    const timer = setTimeout(late.resolve, PART_MS).unref();
    while (piece !== undefined && !piece.done) {
      text += piece.value;
      next = pieces.next();
      // The read ahead may fail while the caller stores a part. The next `await` reports that.
      next.catch(() => undefined);
      piece = text.length < PART_BYTES ? await Promise.race([next, late.promise]) : undefined;
    }
    clearTimeout(timer);
    isLast = piece !== undefined;
    yield { text, isLast };
  }
}

/** Yields a line for each JSON value. From the first part that is not JSON on, it yields the lines as they are. */
async function* valuesOf(
  texts: Texts,
  warn: ((warning: string) => void) | undefined,
): AsyncGenerator<readonly Located[]> {
  const parts = partsOf(texts);
  let [rest, line, isFirst] = ["", 1, true];
  for await (const { text, isLast } of parts) {
    rest += text;
    const part = Buffer.from(rest, "latin1");
    const starts: number[] = [];
    const json = asJsonLines(part, { isFirst, isLast, found: (at) => starts.push(at) });
    if (!json.ok) {
      const bad = line + lineFeedsIn(part, 0, json.at);
      warn?.(
        `The input looks like pretty-printed JSON, but is not valid in line ${bad}, so each line from line ${line} on is stored as a record`,
      );
      return yield* linesOf(joined(rest, textsOf(parts)), line);
    }
    const values = json.lines.toString("latin1").split("\n");
    yield starts.map((at, i) => {
      line += lineFeedsIn(part, starts[i - 1] ?? 0, at);
      return { text: values[i] ?? "", line };
    });
    line += lineFeedsIn(part, starts.at(-1) ?? 0, json.usedBytes);
    rest = rest.slice(json.usedBytes);
    isFirst &&= json.usedBytes === 0;
    if (rest.length > LINE_BYTES_MAX)
      throw new BadInput(
        `starts a value of more than ${LINE_BYTES_MAX} bytes: for a large array, use ayder import`,
        line,
      );
  }
}

async function* textsOf(parts: AsyncIterable<{ text: string }>): AsyncGenerator<string> {
  for await (const { text } of parts) yield text;
}

const hasText = ({ text }: Located): boolean => /[^ \t\r]/.test(text);

async function* linesOf(texts: Texts, firstNumber: number): AsyncGenerator<readonly Located[]> {
  let [rest, line] = ["", firstNumber];
  for await (const piece of texts) {
    const parts = piece.split("\n");
    parts[0] = rest + parts[0];
    rest = parts.pop() ?? "";
    const first = line;
    line += parts.length;
    yield parts.map((text, i) => ({ text, line: first + i })).filter(hasText);
    if (rest.length > LINE_BYTES_MAX)
      throw new BadInput(`has more than ${LINE_BYTES_MAX} bytes`, line);
  }
  // DOS programs end a file with Ctrl-Z.
  if (rest !== "\x1a") yield [{ text: rest, line }].filter(hasText);
}
