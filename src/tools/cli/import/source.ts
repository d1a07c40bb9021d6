// Opens a file or standard input so that it can be read several times, and checks its encoding.

import {
  closeSync,
  createReadStream,
  fstatSync,
  openSync,
  readSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { attempt } from "../../../adapters/io/mod.ts";
import { BadInput } from "./bad-input.ts";
import { type ByteChunks, decoded, openText, withPlainEnds } from "./text-stream.ts";

const PIECE_BYTES = 65_536;

/** The text of one input. */
export interface Source extends Disposable {
  /** The absolute path; undefined for a pipe. */
  readonly path: string | undefined;
  /** SHA-256 of the unpacked bytes. */
  readonly hash: string;
  readonly encoding: string;
  /** Reads the text from its start, with line feeds as line ends. */
  readonly read: () => AsyncIterable<string>;
}

/** What the readers of a file report while they work. */
export interface Listener {
  /** Something that was detected or left out, and that the user should know. A doubt is no note, but a `BadInput`. */
  readonly note: (sentence: string) => void;
  /** How much of the file the current pass has read, from 0 to 1. */
  readonly advance: (share: number) => void;
}

/** Opens a file, or standard input for `-`. Bytes that are appended later are not read. Throws `BadInput` or `FileError`. */
export async function openSource(
  name: string,
  givenEncoding: string | undefined,
  { note, advance }: Listener,
): Promise<Source> {
  using opened = new DisposableStack();
  const isFile = name !== "-" && attempt(`read ${name}`, () => isRegular(name));
  const fd = isFile
    ? attempt(`read ${name}`, () => openSync(name, "r"))
    : await copyOf(name === "-" ? process.stdin : createReadStream(name));
  opened.defer(() => closeSync(fd));
  const { size } = fstatSync(fd);
  async function* pieces(): ByteChunks {
    for (let at = 0; at < size; ) {
      const piece = Buffer.allocUnsafe(Math.min(PIECE_BYTES, size - at));
      const length = attempt(`read ${name}`, () => readSync(fd, piece, 0, piece.length, at));
      if (length === 0) throw new BadInput("The file has become shorter while it was read");
      at += length;
      advance(at / size);
      yield piece.subarray(0, length);
    }
  }
  const start = await openText(pieces());
  const encoding = start.markBytes > 0 ? start.encoding : (givenEncoding ?? start.encoding);
  if (givenEncoding !== undefined && givenEncoding !== encoding)
    note(`--encoding is ignored: the file begins with the byte order mark of ${encoding}`);
  const hasher = new Bun.CryptoHasher("sha256");
  async function* hashed(): ByteChunks {
    for await (const piece of start.bytes) {
      if (!encoding.startsWith("utf-16") && piece.includes(0))
        throw new BadInput(
          "The file has NUL bytes: save a spreadsheet as CSV, unpack an archive, or for UTF-16 without a byte order mark give --encoding utf-16le or utf-16be",
        );
      hasher.update(piece);
      yield piece;
    }
  }
  const cure = "fix it, or name its encoding with --encoding, like windows-1252";
  for await (const _ of decoded(hashed(), encoding, cure));
  const kept = opened.move();
  return {
    path: isFile && !/^\/(dev|proc)\//.test(name) ? resolve(name) : undefined,
    encoding,
    hash: hasher.digest("hex"),
    async *read() {
      yield* withPlainEnds(decoded((await openText(pieces())).bytes, encoding));
    },
    [Symbol.dispose]: () => kept.dispose(),
  };
}

function isRegular(name: string): boolean {
  const stats = statSync(name);
  if (stats.isDirectory()) throw new Error("It is a directory: name its files");
  return stats.isFile();
}

/** Copies a pipe to a temporary file without a name, which even a killed process does not leave behind. */
async function copyOf(pipe: ByteChunks): Promise<number> {
  const path = join(tmpdir(), `ayder-import-${crypto.randomUUID()}`);
  const act = `copy the input to ${tmpdir()}`;
  const fd = attempt(act, () => openSync(path, "wx+", 0o600));
  unlinkSync(path);
  for await (const piece of pipe) attempt(act, () => writeFileSync(fd, piece));
  return fd;
}
