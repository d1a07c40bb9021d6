// Tells whether the compressed records of a batch are in a form that the decoders of all common Kafka clients read alike.
// The decoders of `unpack` accept more. This file checks only what they let pass.

/** The magic, the method deflate, and flags that announce no optional field. */
const GZIP_HEAD = Buffer.of(0x1f, 0x8b, 8, 0);
const GZIP_MAGIC = GZIP_HEAD.subarray(0, 3);
const GZIP_FLAGS_RESERVED = 0xe0;

/** The magic of snappy-java's stream, and the only two version numbers that kafka-python recognises. */
const SNAPPY_HEAD = Buffer.from("\x82SNAPPY\0\0\0\0\x01\0\0\0\x01", "latin1");
const SNAPPY_MAGIC_BYTES = 8;

const LZ4_FLAG = { contentChecksum: 4, contentSize: 8, blockChecksum: 16 } as const;
const LZ4_OPTIONS = LZ4_FLAG.contentChecksum | LZ4_FLAG.contentSize | LZ4_FLAG.blockChecksum;
/** Version 1 with independent blocks. Java refuses linked ones. */
const LZ4_FLAGS_FIXED = 0x60;
const LZ4_STORED = 2 ** 31;

const ZSTD_MAGIC = 0xfd_2f_b5_28;
const ZSTD_FLAG = { checksum: 4, singleSegment: 32, dictionaryOrReserved: 0x1b } as const;
const ZSTD_BLOCK = { run: 1, compressed: 2 } as const;
const ZSTD_BLOCK_BYTES_MAX = 131_072;
/** The window that every decoder should support (RFC 8878, 3.1.1.1.2). */
const ZSTD_WINDOW_BYTES_MAX = 8_388_608;
/** The size of kafka-python's buffer for a frame without a content size. */
const ZSTD_UNSIZED_BYTES = 1_048_576;

/**
 * Whether every common client decodes `packed` to `unpacked`, which `unpack` has returned for it. False in case of doubt,
 * and for empty output. Takes linear time and never throws.
 */
export function isPortable(codec: number, packed: Uint8Array, unpacked: Uint8Array): boolean {
  if (unpacked.length === 0) return false;
  const input = Buffer.from(packed.buffer, packed.byteOffset, packed.length);
  if (codec === 1) return isPortableGzip(input, unpacked);
  if (codec === 2) return isPortableSnappy(input);
  if (codec === 3) return isPortableLz4(input, unpacked);
  return codec === 4 && isPortableZstd(input, unpacked.length);
}

/**
 * Makes a zstd frame declare a window that covers its output, if it can be portable. franz-go's is only 64 KiB, and decoders
 * return different bytes for a match beyond the window. For the same reason this must precede `unpack`, so that the stored frame
 * is the checked one. No checksum of the frame covers this field.
 */
export function widenWindow(frame: Uint8Array): void {
  const flags = numberAt(frame, 4, 1);
  const isOther = (flags & (ZSTD_FLAG.singleSegment | ZSTD_FLAG.dictionaryOrReserved)) !== 0;
  if (isOther || numberAt(frame, 0, 4) !== ZSTD_MAGIC) return;
  const sizeCode = flags >> 6;
  // A content size of two bytes counts from 256.
  const bytes =
    sizeCode === 0
      ? ZSTD_UNSIZED_BYTES
      : numberAt(frame, 6, 1 << sizeCode) + (sizeCode === 1 ? 256 : 0);
  if (bytes > ZSTD_WINDOW_BYTES_MAX) return;
  const exponent = Math.max(0, Math.ceil(Math.log2(bytes)) - 10);
  frame[5] = Math.max(numberAt(frame, 5, 1), exponent << 3);
}

/** A little-endian number. Bytes after the end count as 0. */
function numberAt(input: Uint8Array, at: number, count: number): number {
  let value = 0;
  for (let i = count - 1; i >= 0; i--) value = value * 256 + (input[at + i] ?? 0);
  return value;
}

const beginsWith = (input: Buffer, head: Buffer): boolean =>
  head.equals(input.subarray(0, head.length));

/** One member and nothing after it. Only inflating finds a member's end, so anything like a second header or an early trailer counts as one. */
function isPortableGzip(input: Buffer, unpacked: Uint8Array): boolean {
  if (!beginsWith(input, GZIP_HEAD)) return false;
  for (let at = input.indexOf(GZIP_MAGIC, 1); at >= 0; at = input.indexOf(GZIP_MAGIC, at + 1))
    if ((numberAt(input, at + 3, 1) & GZIP_FLAGS_RESERVED) === 0) return false;
  const trailer = Buffer.allocUnsafe(8);
  trailer.writeUInt32LE(Bun.hash.crc32(unpacked), 0);
  trailer.writeUInt32LE(unpacked.length, 4);
  return input.indexOf(trailer) === input.length - trailer.length;
}

function isPortableSnappy(input: Buffer): boolean {
  // Sarama refuses input that is shorter than the magic.
  if (input.length < SNAPPY_MAGIC_BYTES) return false;
  if (!beginsWith(input, SNAPPY_HEAD.subarray(0, SNAPPY_MAGIC_BYTES)))
    return isPortableSnappyBlock(input, 0, input.length);
  if (!beginsWith(input, SNAPPY_HEAD)) return false;
  let at = SNAPPY_HEAD.length;
  while (at + 4 < input.length) {
    // A second header reads as a length beyond the end.
    const end = at + 4 + input.readUInt32BE(at);
    if (end > input.length || !isPortableSnappyBlock(input, at + 4, end)) return false;
    at = end;
  }
  return at === input.length;
}

/** The block is not empty, and its lengths have their shortest form: snappyjs refuses a padded one near the end. */
function isPortableSnappyBlock(input: Buffer, start: number, end: number): boolean {
  let at = start;
  while (numberAt(input, at, 1) >= 128) at++;
  if (input[at++] === 0) return false;
  while (at < end) {
    const tag = input[at++] as number;
    if ((tag & 3) !== 0) at += 1 << ((tag & 3) - 1);
    else if (tag >> 2 < 60) at += 1 + (tag >> 2);
    else {
      const lengthBytes = (tag >> 2) - 59;
      const length = numberAt(input, at, lengthBytes);
      if (length < 60 || input[at + lengthBytes - 1] === 0) return false;
      at += lengthBytes + 1 + length;
    }
  }
  return at === end;
}

function isPortableLz4(input: Buffer, unpacked: Uint8Array): boolean {
  const sumOf = (start: number, end: number): number =>
    Bun.hash.xxHash32(input.subarray(start, end));
  const flags = numberAt(input, 4, 1);
  const sizeCode = numberAt(input, 5, 1);
  if ((flags & ~LZ4_OPTIONS) !== LZ4_FLAGS_FIXED || (sizeCode & ~0x30) !== 0x40) return false;
  const blockBytesMax = 1 << (8 + 2 * (sizeCode >> 4));
  const hasSize = (flags & LZ4_FLAG.contentSize) !== 0;
  if (hasSize && numberAt(input, 6, 8) !== unpacked.length) return false;
  let at = hasSize ? 15 : 7;
  if (input[at - 1] !== ((sumOf(4, at - 1) >> 8) & 255)) return false;
  for (let size = numberAt(input, at, 4); size !== 0; size = numberAt(input, at, 4)) {
    const start = at + 4;
    at = start + (size % LZ4_STORED);
    if (at > input.length || at - start > blockBytesMax) return false;
    const bytes = size >= LZ4_STORED ? at - start : lz4BlockBytes(input, start, at);
    if (bytes === 0 || bytes > blockBytesMax) return false;
    if ((flags & LZ4_FLAG.blockChecksum) === 0) continue;
    if (numberAt(input, at, 4) !== sumOf(start, at)) return false;
    at += 4;
  }
  if ((flags & LZ4_FLAG.contentChecksum) === 0) return at + 4 === input.length;
  return at + 8 === input.length && numberAt(input, at + 4, 4) === Bun.hash.xxHash32(unpacked);
}

/**
 * The size of a block's output, or 0 if the block repeats bytes of another or ends wrongly. Its last 5 bytes must be literal,
 * its last match must begin 12 bytes or more before its end, and its last token must announce no match.
 */
function lz4BlockBytes(input: Buffer, start: number, end: number): number {
  let bytes = 0;
  let lastMatch = -1;
  for (let at = start; at < end; ) {
    const token = input[at++] as number;
    let literals = token >> 4;
    if (literals === 15)
      do literals += input[at] as number;
      while (input[at++] === 255);
    at += literals;
    bytes += literals;
    if (at === end) {
      const hasRoom = lastMatch < 0 || (literals >= 5 && bytes - lastMatch >= 12);
      return hasRoom && (token & 15) === 0 ? bytes : 0;
    }
    if ((input[at] as number) + 256 * (input[at + 1] as number) > bytes) return 0;
    at += 2;
    lastMatch = bytes;
    bytes += 4 + (token & 15);
    if ((token & 15) === 15)
      do bytes += input[at] as number;
      while (input[at++] === 255);
  }
  return 0;
}

/**
 * One frame (RFC 8878, 3.1.1). The runtime has verified its content size and its checksum. The inside of compressed blocks
 * is not checked, because that takes a second decoder. So damage in the Huffman coding of literals passes if the runtime
 * accepts it, which other decoders may not.
 */
function isPortableZstd(input: Buffer, bytes: number): boolean {
  const flags = numberAt(input, 4, 1);
  if (numberAt(input, 0, 4) !== ZSTD_MAGIC || flags & ZSTD_FLAG.dictionaryOrReserved) return false;
  const isSingle = (flags & ZSTD_FLAG.singleSegment) !== 0;
  const sizeBytes = flags >> 6 === 0 ? Number(isSingle) : 1 << (flags >> 6);
  if (sizeBytes === 0 && bytes >= ZSTD_UNSIZED_BYTES) return false;
  const code = numberAt(input, 5, 1);
  const windowBytes = isSingle ? bytes : 2 ** (7 + (code >> 3)) * (8 + (code & 7));
  if (windowBytes < bytes || windowBytes > ZSTD_WINDOW_BYTES_MAX) return false;
  const blockBytesMax = Math.min(windowBytes, ZSTD_BLOCK_BYTES_MAX);
  let at = (isSingle ? 5 : 6) + sizeBytes;
  let bytesMax = 0;
  for (let isLast = false; !isLast; ) {
    const header = numberAt(input, at, 3);
    const kind = (header >> 1) & 3;
    const size = header >> 3;
    at += 3 + (kind === ZSTD_BLOCK.run ? 1 : size);
    if (at > input.length || size > blockBytesMax) return false;
    // Older versions of libzstd refuse a compressed block of fewer than 3 bytes.
    if (kind === ZSTD_BLOCK.compressed && size < 3) return false;
    bytesMax += kind === ZSTD_BLOCK.compressed ? blockBytesMax : size;
    isLast = (header & 1) === 1;
  }
  return bytes <= bytesMax && at + (flags & ZSTD_FLAG.checksum ? 4 : 0) === input.length;
}
