// The AppendEntries messages that were sent to one follower and are not answered yet: a window limited by messages and by bytes.

/** The unacknowledged AppendEntries messages to one follower, oldest first: the last log index and the size of each. */
export class Inflights {
  readonly #bytesMax: number;
  readonly #messagesMax: number;
  #indexes: number[] = [];
  #sizes: number[] = [];
  #head = 0;
  #bytes = 0;

  /** @param messagesMax Limit of unacknowledged AppendEntries messages, at least 1. The last message may overshoot `bytesMax`. */
  constructor(bytesMax: number, messagesMax: number) {
    this.#bytesMax = bytesMax;
    this.#messagesMax = messagesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get messages(): number {
    return this.#indexes.length - this.#head;
  }

  get isFull(): boolean {
    return this.messages >= this.#messagesMax || this.#bytes >= this.#bytesMax;
  }

  /** Records an AppendEntries message that was sent to the follower, and whose last entry is `lastIndex`. */
  add(lastIndex: number, bytes: number): void {
    this.#indexes.push(lastIndex);
    this.#sizes.push(bytes);
    this.#bytes += bytes;
  }

  /** Removes the AppendEntries messages that the follower has acknowledged: those that end at or below `index`. */
  freeUpTo(index: number): void {
    while (this.messages > 0 && (this.#indexes[this.#head] as number) <= index) {
      this.#bytes -= this.#sizes[this.#head] as number;
      this.#head += 1;
    }
    // The arrays of in-flight messages are shortened only when more than half is free, so the cost per message stays constant.
    if (this.messages === 0) this.clear();
    else if (this.#head * 2 > this.#indexes.length) {
      this.#indexes = this.#indexes.slice(this.#head);
      this.#sizes = this.#sizes.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Forgets all unacknowledged AppendEntries messages to the follower. */
  clear(): void {
    if (this.#indexes.length > 0) {
      this.#indexes = [];
      this.#sizes = [];
    }
    this.#head = 0;
    this.#bytes = 0;
  }
}
