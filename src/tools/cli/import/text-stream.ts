// Turns a stream of bytes into text, piece by piece: unpacks gzip and zstd, and decodes the encoding.

import { Readable } from "node:stream";
import { startOf, type TextStart } from "../../../base/lib/text/user-text.ts";
import { BadInput } from "./bad-input.ts";

/** A stream of bytes. */
export type ByteChunks = AsyncIterable<Buffer>;

/** Enough bytes to recognise a compression or a byte order mark. */
const START_BYTES = 4;
const PACKINGS = [
  { name: "gzip", magic: "1f8b08" },
  { name: "zstd", magic: "28b52ffd" },
] as const;

/** Returns the first bytes of a stream, and the whole stream. A first line that is typed is not held back. */
async function peek(input: ByteChunks): Promise<readonly [Buffer, ByteChunks]> {
  const rest = input[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  while (head.length < START_BYTES && !head.includes("\n")) {
    const next = await rest.next();
    if (next.done) break;
    head = Buffer.concat([head, next.value]);
  }
  async function* whole(): ByteChunks {
    yield head;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
  return [head, whole()];
}

async function* unpacked(input: ByteChunks): ByteChunks {
  const [head, whole] = await peek(input);
  const packing = PACKINGS.find(({ magic }) => head.subarray(0, 4).toHex().startsWith(magic));
  if (packing === undefined) return yield* whole;
  try {
    // Unlike the zstd stream of node:zlib, this one fails for data that is cut off.
    const unpacker = new DecompressionStream(packing.name);
    const packed = Readable.toWeb(
      Readable.from(whole, { objectMode: false }),
    ) as unknown as ReadableStream;
    for await (const piece of packed.pipeThrough<Uint8Array>(unpacker))
      yield Buffer.from(piece.buffer, piece.byteOffset, piece.length);
  } catch (error) {
    throw new BadInput(
      `The ${packing.name} data is damaged or cut off: ${(error as Error).message}`,
    );
  }
}

/** Unpacks a stream if it is compressed, and takes off its byte order mark. Throws `BadInput` for UTF-32. */
export async function openText(
  input: ByteChunks,
): Promise<TextStart & { readonly bytes: ByteChunks }> {
  const [head, whole] = await peek(unpacked(input));
  const start = startOf(head);
  if (start.encoding === "utf-32") throw new BadInput("The text is in UTF-32: save it as UTF-8");
  async function* bytes(): ByteChunks {
    for await (const piece of whole) yield piece === head ? head.subarray(start.markBytes) : piece;
  }
  return { ...start, bytes: bytes() };
}

/** Decodes a stream. Throws `BadInput` for bytes that the encoding does not have. @param cure Ends that message. */
export async function* decoded(
  bytes: ByteChunks,
  encoding: string,
  cure = "save it as UTF-8",
): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding as "utf-8", { fatal: true });
  const decode = (piece?: Buffer): string => {
    try {
      return decoder.decode(piece, { stream: piece !== undefined });
    } catch {
      throw new BadInput(`The text is not valid ${encoding.toUpperCase()}: ${cure}`);
    }
  };
  for await (const piece of bytes) yield decode(piece);
  yield decode();
}

/** Turns CRLF and CR into line feeds, and drops the Ctrl-Z with which DOS programs end a file. */
export async function* withPlainEnds(texts: AsyncIterable<string>): AsyncGenerator<string> {
  let held = "";
  for await (const piece of texts) {
    const text = held + piece;
    held = text.endsWith("\r") || text.endsWith("\x1a") ? text.slice(-1) : "";
    yield text.slice(0, text.length - held.length).replaceAll(/\r\n?/g, "\n");
  }
  if (held === "\r") yield "\n";
}
