// All records that were ever committed to the compacted topic of a simulation, and its marks.

import { decodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { ChunkData } from "../../../src/base/model/batches/whole.ts";
import type { CommandCursor } from "../../../src/base/model/command-codec.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import type { TopicsState } from "../../../src/engine/topics/mod.ts";
import { decodeHeaders } from "../../support/headers.ts";
import { claim } from "../shadow.ts";
import type { Verdict } from "./readable.ts";

/** The name of the topic. */
export const COMPACTED = "compacted";

/** A record of a transaction has its number in this header. */
export const TRANSACTION_HEADER = "transaction";

export interface KeyedRecord {
  readonly transaction?: Verdict | undefined;
  readonly key: string;
  readonly value: string | null;
  readonly codec: number;
}

/** Decodes the record at the cursor. */
export const keyedRecordAt = (cursor: RecordCursor): KeyedRecord => ({
  key: decodeText(cursor.bytes.subarray(cursor.keyStart, cursor.keyEnd)),
  value: cursor.isNull
    ? null
    : decodeText(cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd)),
  codec: cursor.codec,
});

export class CompactedLedger {
  readonly #state: TopicsState;
  readonly #partitions: KeyedRecord[][] = [];

  readonly #wrote: (number: number) => Verdict;

  constructor(state: TopicsState, wrote: (number: number) => Verdict) {
    this.#wrote = wrote;
    this.#state = state;
  }

  get id(): number | undefined {
    return this.#state.byName(COMPACTED)?.id;
  }

  /** The records of a partition, by offset. */
  recordsOf(partition: number): KeyedRecord[] {
    this.#partitions[partition] ??= [];
    return this.#partitions[partition];
  }

  /** Whether a partition has these records from an offset on. */
  has(
    partition: number,
    firstOffset: number,
    sent: readonly Pick<KeyedRecord, "key" | "value">[],
    codec: number,
  ): boolean {
    return sent.every(({ key, value }, place) => {
      const stored = this.recordsOf(partition)[firstOffset + place];
      return stored?.key === key && stored.value === value && stored.codec === codec;
    });
  }

  /** The offset below which retention has deleted the records of a partition. */
  floor(partition: number): number {
    return this.#state.byName(COMPACTED)?.startOffset[partition] ?? 0;
  }

  /** Whether the topic's present policy includes `compact`. */
  get isCompacted(): boolean {
    return this.#state.byName(COMPACTED)?.settings.isCompacted === true;
  }

  purgeTo(partition: number): number {
    return this.#state.byName(COMPACTED)?.marks.get(partition)?.purgeTo ?? 0;
  }

  /** Takes a committed chunk with its records. */
  chunk(command: CommandCursor, { bytes, start, end }: ChunkData): void {
    const records = this.recordsOf(command.partition);
    claim(command.chunkBaseOffset === records.length, `${COMPACTED} does not go on at its end`);
    const cursor = new RecordCursor().reset(bytes, start, end);
    while (cursor.next()) {
      const headers = new Map(decodeHeaders(bytes, cursor.headersStart, cursor.headersEnd));
      const number = headers.get(TRANSACTION_HEADER);
      const transaction = number === undefined ? undefined : this.#wrote(Number(number));
      records.push({ ...keyedRecordAt(cursor), transaction });
    }
  }
}
