// The output of LZ4 and Snappy, which both consist of literal bytes and of repetitions of earlier output.

/** Up to this many bytes, a loop is faster than a native copy. */
const LOOP_BYTES_MAX = 48;

/** Makes the errors of a decoder, in the terms of its caller. */
export interface UnpackErrors {
  readonly damaged: (why: string) => Error;
  readonly tooLarge: (bytesMax: number) => Error;
}

/** Decompressed bytes, up to a limit. */
export class Unpacked {
  length = 0;
  readonly errors: UnpackErrors;
  readonly #input: Uint8Array;
  readonly #bytesMax: number;
  #bytes: Uint8Array;

  constructor(
    errors: UnpackErrors,
    input: Uint8Array,
    bytesMax: number,
    expectedBytes = 4 * input.length,
  ) {
    this.errors = errors;
    this.#input = input;
    this.#bytesMax = bytesMax;
    this.#bytes = Buffer.allocUnsafe(Math.min(bytesMax, expectedBytes));
  }

  /** The output so far. */
  written(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  /** The little-endian number of `count` bytes of the input at a position, which must lie before `end`. */
  numberAt(at: number, count: number, end: number): number {
    if (at + count > end) throw this.errors.damaged("it is cut short");
    let value = 0;
    for (let i = count - 1; i >= 0; i--) value = value * 256 + (this.#input[at + i] as number);
    return value;
  }

  /** Throws if `count` more bytes would exceed the limit. */
  expect(count: number): void {
    if (this.length + count > this.#bytesMax) throw this.errors.tooLarge(this.#bytesMax);
  }

  /** Appends `count` bytes of the input from `start` on, which must lie before `end`. Returns the position after them. */
  literal(start: number, count: number, end: number): number {
    if (start + count > end) throw this.errors.damaged("it is cut short");
    const at = this.#reserve(count);
    const input = this.#input;
    const bytes = this.#bytes;
    if (count > LOOP_BYTES_MAX) bytes.set(input.subarray(start, start + count), at);
    else for (let i = 0; i < count; i++) bytes[at + i] = input[start + i] as number;
    return start + count;
  }

  /** Appends `count` bytes that begin `distance` bytes before the end, and not before `floor`. They may overlap with themselves. */
  repeat(distance: number, count: number, floor: number): void {
    const from = this.length - distance;
    if (distance === 0 || from < floor) throw this.errors.damaged("it repeats missing bytes");
    const at = this.#reserve(count);
    const bytes = this.#bytes;
    if (count <= LOOP_BYTES_MAX)
      for (let i = 0; i < count; i++) bytes[at + i] = bytes[from + i] as number;
    else
      for (let to = at; to < at + count; to += to - from)
        bytes.copyWithin(to, from, Math.min(to, from + at + count - to));
  }

  #reserve(count: number): number {
    const at = this.length;
    if (at + count > this.#bytes.length) {
      this.expect(count);
      const grown = Buffer.allocUnsafe(Math.min(this.#bytesMax, 2 * (at + count)));
      grown.set(this.written());
      this.#bytes = grown;
    }
    this.length = at + count;
    return at;
  }
}
