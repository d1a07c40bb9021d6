// Checksums and hashes. CRC-32 (IEEE) detects every burst of up to 32 wrong bits, and can be continued from an earlier result.
// The short hashes place keys in hash tables. They never decide whether two keys are equal.

/** CRC-32 of `bytes`, continued from `seed`: `crc32(b, crc32(a))` is the checksum of `a` followed by `b`. */
export const crc32 = (bytes: Uint8Array, seed = 0): number => Bun.hash.crc32(bytes, seed) >>> 0;

/** A 32-bit hash (xxHash32). It must not change where `docs/design/format.md` makes it a part of the format. */
export const hash32 = (bytes: Uint8Array, seed = 0): number => Bun.hash.xxHash32(bytes, seed) >>> 0;

/** Writes the SHA-256 of `bytes` to the eight words of `into`. */
export function sha256Into(bytes: Uint8Array, into: Uint32Array): void {
  Bun.SHA256.hash(bytes, into);
}

/** A 64-bit hash over several values, stored as two 32-bit words. It tells whether two requests were the same. */
export class Fingerprint {
  low = 0;
  high = 0;

  /** Resets the hash function, to compute the fingerprint of other data. */
  reset(): this {
    this.low = 0x9e_37_79_b9;
    this.high = 0x85_eb_ca_6b;
    return this;
  }

  /** Adds a number, such as a length or a partition, to the fingerprint. */
  number(value: number): this {
    this.low = Math.imul(this.low ^ (value | 0), 0xc2_b2_ae_35) >>> 0;
    this.high = Math.imul(this.high + (value | 0), 0x27_d4_eb_2f) >>> 0;
    return this;
  }

  /** Adds bytes and their length to the fingerprint, so that `ab|c` and `a|bc` differ. Undefined differs from empty. */
  bytes(piece: Uint8Array | undefined): this {
    if (piece === undefined) return this.number(-1);
    this.number(piece.length);
    const hash = Bun.hash.xxHash3(piece);
    return this.number(Number(hash & 0xffffffffn)).number(Number(hash >> 32n));
  }
}

/** A sum of 64-bit fingerprints: a hash of a set of items that does not depend on their order. */
export class PrintSum {
  #low = 0;
  #high = 0;
  readonly #print = new Fingerprint();

  /** Returns an empty fingerprint for hashing the next item of the sum. Each call reuses the same object. */
  print(): Fingerprint {
    return this.#print.reset();
  }

  add(print: Fingerprint): void {
    this.#low = (this.#low + print.low) >>> 0;
    this.#high = (this.#high + Math.imul(print.high, 0x9e_37_79_b1)) >>> 0;
  }

  /** Removes a fingerprint from the sum, to which it was added before. */
  subtract(print: Fingerprint): void {
    this.#low = (this.#low - print.low) >>> 0;
    this.#high = (this.#high - Math.imul(print.high, 0x9e_37_79_b1)) >>> 0;
  }

  /** Merges another sum of hashes (fingerprints) into this sum. */
  addAll(other: PrintSum): void {
    this.#low = (this.#low + other.#low) >>> 0;
    this.#high = (this.#high + other.#high) >>> 0;
  }

  /** The sum of the fingerprints as sixteen hexadecimal digits. */
  text(): string {
    return this.#low.toString(16).padStart(8, "0") + this.#high.toString(16).padStart(8, "0");
  }
}

/** MurmurHash2 of `bytes`, with the seed of Kafka's clients. */
export const murmur2 = (bytes: Uint8Array): number => Bun.hash.murmur32v2(bytes, 0x97_47_b2_8c);
