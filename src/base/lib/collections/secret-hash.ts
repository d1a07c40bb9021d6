// A hash function for hash tables whose keys are chosen by clients. Each process draws a secret of its own, so that a client cannot choose
// keys with equal hashes, which would make every search slow. It is HalfSipHash-1-3, which Linux uses for the same purpose.

const [SECRET_LOW = 0, SECRET_HIGH = 0] = crypto.getRandomValues(new Uint32Array(2));

const rotate = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits));

/**
 * A 32-bit hash of `bytes` and a number. It differs between processes: never write it to a file or send it.
 * @param low First half of the hash's secret key, drawn when the process started. Only tests pass another one.
 */
export function secretHash(
  bytes: Uint8Array,
  number?: number,
  low = SECRET_LOW,
  high = SECRET_HIGH,
): number {
  let v0 = low;
  let v1 = high;
  let v2 = low ^ 0x6c_79_67_65;
  let v3 = high ^ 0x74_65_64_62;
  const { length } = bytes;
  const whole = length >>> 2;
  // One loop hashes `number`, the whole words and the remaining bytes, and runs the three final rounds.
  // It uses no closures, which would move the hash state from registers to memory.
  for (let i = number === undefined ? 0 : -1; i < whole + 4; i++) {
    let word = 0;
    if (i < 0) word = number ?? 0;
    else if (i < whole) word = wordAt(bytes, i * 4);
    else if (i === whole) word = restOf(bytes, i * 4);
    else if (i === whole + 1) v2 ^= 0xff;
    v3 ^= word;
    v0 = (v0 + v1) | 0;
    v1 = rotate(v1, 5) ^ v0;
    v0 = rotate(v0, 16);
    v2 = (v2 + v3) | 0;
    v3 = rotate(v3, 8) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = rotate(v3, 7) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = rotate(v1, 13) ^ v2;
    v2 = rotate(v2, 16);
    v0 ^= word;
  }
  return (v1 ^ v3) >>> 0;
}

const wordAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at] as number) |
  ((bytes[at + 1] as number) << 8) |
  ((bytes[at + 2] as number) << 16) |
  ((bytes[at + 3] as number) << 24);

/** The last input word of HalfSipHash: the remaining bytes, with the length of the input in the highest byte. */
function restOf(bytes: Uint8Array, from: number): number {
  let word = bytes.length << 24;
  for (let at = from; at < bytes.length; at++) word |= (bytes[at] as number) << (8 * (at - from));
  return word;
}
