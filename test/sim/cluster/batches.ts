// Batches that the log may keep whole: how simulated producers draw them, and how readers take them.

import { opened } from "../../../src/base/model/batches/open.ts";
import { isBatch, packedCodecOf } from "../../../src/base/model/batches/whole.ts";
import { CODEC, type RecordSlice } from "../../../src/base/model/record.ts";
import type { RecordRead } from "../../../src/engine/broker/record-reads.ts";
import type { KafkaRecord } from "../../support/kafka-batch.ts";
import type { Prng } from "../../support/prng.ts";
import { type BatchBody, storedBatch } from "../../support/sim/batches.ts";
import { claim } from "../shadow.ts";
import { recordOf } from "./codecs.ts";
import type { Produce } from "./operations.ts";
import type { ClusterWorld } from "./world.ts";

const RECORDS_MAX = 14;

type Read = Pick<RecordRead, "offset" | "keepsBatch">;

/** Draws batches and the reads that take them whole. Without the feature it draws nothing. */
export class WholeBatches {
  /** Number of batches that reads have returned whole. */
  readonly counts = { fetched: 0 };
  readonly prng: Prng;
  readonly #world: ClusterWorld;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.prng = prng;
  }

  /** The number of records of the next batch if it is sent in Kafka's format, and otherwise 0. */
  drawCount(): number {
    const { plan } = this.#world;
    const isAllowed = plan.features.batches > 0;
    return isAllowed && this.prng.chance(0.6) ? 1 + this.prng.below(RECORDS_MAX) : 0;
  }

  /** Sizes of values for a batch in Kafka's format, together about those of three others; undefined for another batch. */
  drawSizes(bytesMax: number): number[] | undefined {
    const length = this.drawCount();
    if (length === 0) return undefined;
    return Array.from({ length }, () => 8 + this.prng.below(Math.ceil((2 * bytesMax) / length)));
  }

  /** Encodes records in Kafka's format. They get event times, and a header that lets most batches shrink. */
  encode(records: readonly KafkaRecord[], codec: number): BatchBody {
    const { prng } = this;
    // Records name no codec in a topic that is served in a fixed one.
    const packedCodec = codec !== 0 || prng.chance(0.5) ? codec : 1 + prng.below(CODEC.zstd);
    const filler = ["filler", "-".repeat(prng.below(150))] as const;
    const sent = records.map((record, place) => ({
      timeMs: place,
      ...record,
      headers: [...(record.headers ?? []), filler],
    }));
    return storedBatch(sent, packedCodec, codec);
  }

  /** Encodes the records of a produce, in Kafka's format if it has `drawSizes`'s sizes. */
  bodyOf(produce: Produce, isDrawn: boolean): BatchBody {
    const values = produce.sizes.map((_, place) => produce.value(place));
    if (!isDrawn) {
      const records = values.map((value) => recordOf(undefined, undefined, value, produce.codec));
      return { body: Buffer.concat(records), count: records.length };
    }
    // A simulated clock may be set back to 1970, and a time far ahead of it would be refused.
    const eventMs = values.map(() => 10 * produce.id + this.prng.below(300));
    produce.eventMs = eventMs;
    const records = values.map((value, place) => ({ value, timeMs: eventMs[place] as number }));
    return this.encode(records, produce.codec);
  }

  /** Lets some reads take whole batches as a fetch does: all, or those in one codec. */
  drawKeeping(): Pick<Read, "keepsBatch"> {
    if (this.#world.plan.features.batches === 0 || this.prng.chance(0.5)) return {};
    const codec = this.prng.chance(0.7) ? undefined : this.prng.below(CODEC.zstd + 1);
    return { keepsBatch: (batch) => codec === undefined || packedCodecOf(batch) === codec };
  }

  /** Opens the whole batches that a read has returned, so that each of their records is judged like any other. */
  open(read: Read, slices: readonly RecordSlice[], where: string): RecordSlice[] {
    for (const batch of slices.filter(isBatch)) {
      claim(
        read.keepsBatch?.(batch) === true && batch.baseOffset >= read.offset,
        `${where} has a whole batch at ${batch.baseOffset} that a read from ${read.offset} does not want`,
      );
      this.counts.fetched += 1;
    }
    return slices.map(opened);
  }
}
