// A log on a simulated disk with the state files that follow from it, for tests of state files.

import { fileName } from "../../../src/engine/log/format/files.ts";
import { scanSegment } from "../../../src/engine/log/format/segment-scan.ts";
import { deriveSegment } from "../../../src/engine/log/state/derive.ts";
import { mergeBase } from "../../../src/engine/log/state/merge.ts";
import { StateFileReader } from "../../../src/engine/log/state/state-file.ts";
import type { Applier } from "../../../src/engine/replica/entries/apply.ts";
import { TopicsState } from "../../../src/engine/topics/mod.ts";
import { Prng } from "../prng.ts";
import { SimDirectory } from "../sim/directory.ts";
import { CLUSTER_ID, SegmentBuilder } from "./segment-builder.ts";

/** Writes log segments, saves the state changes of each as an incremental snapshot, and merges those into full snapshots. */
export class DerivedLog {
  readonly files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
  /** Names of the current state files, oldest first: the full snapshot and the incremental snapshots after it. */
  names: readonly string[] = [];
  /** The log segment to which new entries are appended. */
  segment: SegmentBuilder;
  readonly #fileBytes: number;
  #baseSequence: number | undefined;

  constructor(fileBytes = 65_536) {
    this.#fileBytes = fileBytes;
    this.segment = new SegmentBuilder(1, { fileBytes });
  }

  /** Ends the current log segment unless it is empty: applies its entries and saves their state changes in a file. */
  endSegment(applier?: Applier): void {
    const { files, segment } = this;
    const { sequence, salt, position, previous, chain } = segment;
    if (chain === previous) return;
    segment.putInto(files);
    const range = { salt, from: 4096, end: position, chain: previous };
    scanSegment(files, segment.name, range, (bytes, view, at, header) =>
      applier?.apply(bytes, view, at, header),
    );
    deriveSegment(files, {
      kind: "derive_segment",
      sequence,
      salt,
      clusterId: CLUSTER_ID,
      validBytes: position,
      chain: previous,
      lastIndex: chain.index,
    });
    this.names = [...this.names, fileName(sequence, "delta")];
    this.segment = new SegmentBuilder(sequence + 1, { chain, fileBytes: this.#fileBytes });
  }

  /** Merges the oldest `count` incremental snapshots into a new full snapshot of the state. Returns false if there are none. */
  merge(count: number): boolean {
    const deltas = this.names.filter((name) => name.endsWith("delta"));
    if (deltas.length === 0) return false;
    const sequence = (this.#baseSequence ?? 499) + 1;
    mergeBase(this.files, {
      kind: "merge_base",
      sequence,
      clusterId: CLUSTER_ID,
      baseSequence: this.#baseSequence,
      deltaSequences: deltas.slice(0, count).map((name) => Number.parseInt(name, 10)),
    });
    this.#baseSequence = sequence;
    this.names = [fileName(sequence, "base"), ...deltas.slice(count)];
    return true;
  }

  /** Loads the state of all topics from the full and incremental snapshots, as after a restart. */
  loadTopics(): { readonly state: TopicsState; readonly topicIdMax: number } {
    const state = new TopicsState();
    let topicIdMax = 0;
    for (const name of this.names) {
      const reader = new StateFileReader(this.files, name, (message) => new Error(message));
      while (reader.next()) state.fold(reader.item);
      reader.beginWindow();
      while (reader.next()) state.fold(reader.item);
      topicIdMax = Math.max(topicIdMax, reader.header.topicIdMax);
    }
    return { state, topicIdMax };
  }
}
