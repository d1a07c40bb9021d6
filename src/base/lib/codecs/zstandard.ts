// Single Zstandard frames, and a check for truncated data, which the decompressor of the runtime accepts without an error.

const FRAME_MAGIC = 0xfd_2f_b5_28;
const SKIPPABLE_MAGIC = 0x18_4d_2a_50;
const DICTIONARY_ID_BYTES = [0, 1, 2, 4] as const;
const CONTENT_SIZE_BYTES = [0, 2, 4, 8] as const;
const RUN_BLOCK = 1;

/**
 * Whether the bytes are complete Zstandard frames (RFC 8878, 3.1). It checks the lengths in the headers and decompresses
 * nothing.
 */
export function isWholeZstandard(bytes: Uint8Array): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let at = 0;
  while (at + 8 <= bytes.length) {
    const magic = view.getUint32(at, true);
    if ((magic & ~15) >>> 0 === SKIPPABLE_MAGIC) {
      at += 8 + view.getUint32(at + 4, true);
      continue;
    }
    if (magic !== FRAME_MAGIC) return false;
    const descriptor = view.getUint8(at + 4);
    const isSingle = (descriptor & 32) !== 0;
    const sizeFlag = descriptor >> 6;
    const sizeBytes = sizeFlag === 0 && isSingle ? 1 : (CONTENT_SIZE_BYTES[sizeFlag] ?? 0);
    at += 5 + (isSingle ? 0 : 1) + (DICTIONARY_ID_BYTES[descriptor & 3] ?? 0) + sizeBytes;
    for (let isLast = false; !isLast; ) {
      if (at + 3 > bytes.length) return false;
      const header = view.getUint16(at, true) | (view.getUint8(at + 2) << 16);
      isLast = (header & 1) === 1;
      at += 3 + (((header >> 1) & 3) === RUN_BLOCK ? 1 : header >> 3);
    }
    if ((descriptor & 4) !== 0) at += 4;
  }
  return at === bytes.length && at > 0;
}

/** Compresses bytes to one Zstandard frame, at the fastest regular level. Blocks. */
export const compressFrame = (bytes: Uint8Array): Uint8Array =>
  Bun.zstdCompressSync(bytes, { level: 1 });

/** Decompresses a frame of `compressFrame`; undefined if it is invalid. Blocks, and has no limit of size, so it is not for a client's data. */
export function decompressFrame(frame: Uint8Array): Uint8Array | undefined {
  try {
    return Bun.zstdDecompressSync(frame);
  } catch {
    return undefined;
  }
}
