// Creates data directories as a node leaves them, for tests of recovery.

import { aloneAs } from "../../../src/base/model/cluster.ts";
import type { Files } from "../../../src/engine/log/disk.ts";
import { FORMAT_VERSION, fileName } from "../../../src/engine/log/format/files.ts";
import {
  EMPTY_MANIFEST,
  type Manifest,
  readManifest,
  type SealedSegment,
} from "../../../src/engine/log/format/manifest.ts";
import {
  encodeChecked,
  encodeStateSlot,
  type HardState,
  MANIFEST_FILE,
  META_FILE,
  STATE_FILE,
  STATE_SLOT_BYTES,
  stateSlotPosition,
} from "../../../src/engine/log/format/metadata.ts";
import { encodeSegmentHeader } from "../../../src/engine/log/format/segment.ts";
import { openIdentity } from "../../../src/engine/log/recovery/identity.ts";
import { type RecoveredLog, recover } from "../../../src/engine/log/recovery/recovery.ts";
import { replaceFile } from "../../../src/engine/log/run-job.ts";
import { Prng } from "../prng.ts";
import { SimDirectory } from "../sim/directory.ts";
import { CLUSTER_ID, type SegmentBuilder } from "./segment-builder.ts";

/** The saved Raft state, such as the term, in the data directories that the recovery tests build. */
export const HARD_STATE: HardState = {
  term: 1,
  vote: "node1",
  commitIndex: 0,
  configurationIndex: 0,
  membership: aloneAs("node1", CLUSTER_ID),
};

/** Creates a data directory with a node identity and the given segments. `sealed` lists the segments in the manifest. */
export function logDirectory(options: {
  readonly segments?: readonly SegmentBuilder[];
  readonly sealed?: readonly SealedSegment[];
  readonly manifest?: Partial<Manifest>;
  readonly hardState?: Partial<HardState>;
  readonly seed?: number;
}): SimDirectory {
  const files = new SimDirectory(new Prng(options.seed ?? 1), 4096, 2 ** 30);
  const slots = new Uint8Array(2 * STATE_SLOT_BYTES);
  const hardState = { ...HARD_STATE, ...options.hardState };
  slots.set(encodeStateSlot(1, hardState), stateSlotPosition(1));
  replaceFile(files, STATE_FILE, slots);
  const segments = options.sealed ?? [];
  replaceFile(
    files,
    MANIFEST_FILE,
    encodeChecked({ ...EMPTY_MANIFEST, segments, ...options.manifest }),
  );
  const meta = {
    format: FORMAT_VERSION,
    nodeId: "node1",
    clusterId: CLUSTER_ID,
    incarnation: CLUSTER_ID,
  };
  replaceFile(files, META_FILE, encodeChecked(meta));
  for (const segment of options.segments ?? []) segment.putInto(files);
  return files;
}

/** The entry of a sealed segment in the manifest. */
export const sealedEntry = (segment: SegmentBuilder, isDerived = false): SealedSegment => ({
  sequence: segment.sequence,
  firstIndex: segment.previous.index + 1,
  lastIndex: segment.chain.index,
  lastTerm: segment.chain.term,
  lastChecksum: segment.chain.checksum,
  lastTimestampMs: segment.chain.timestampMs,
  previousChecksum: segment.previous.checksum,
  terms: [[segment.previous.index + 1, segment.chain.term]],
  validBytes: segment.position,
  isDerived,
});

/** Creates a preallocated segment, filled with zeros. */
export function putSpare(files: SimDirectory, sequence: number, fileBytes = 65_536): void {
  const name = fileName(sequence, "log");
  files.create(name);
  files.write(name, 0, new Uint8Array(fileBytes));
  files.write(
    name,
    0,
    encodeSegmentHeader({ sequence, salt: 1000 + sequence, fileBytes, clusterId: CLUSTER_ID }),
  );
  files.sync(name);
  files.syncDirectory();
}

/** The result of recovering a log from a test data directory. */
export interface Recovered {
  readonly log: RecoveredLog;
  /** Indexes of the log entries that recovery replayed. */
  readonly replayed: readonly number[];
  /** The kind of each item that recovery loaded from the state files. */
  readonly folded: readonly number[];
  readonly events: readonly string[];
}

/** Recovers a log, and records which entries were replayed and which saved state was loaded. */
export function recoverFrom(files: SimDirectory): Recovered {
  const replayed: number[] = [];
  const folded: number[] = [];
  const events: string[] = [];
  let salt = 7;
  const log = recover(files, {
    identity: openIdentity(files, {
      nodeId: "node1",
      randomId: () => CLUSTER_ID,
      startsAlone: true,
    }),
    startSegmentBytes: 65_536,
    segmentBytes: 65_536,
    randomId: () => CLUSTER_ID,
    randomSalt: () => ++salt,
    fold: (item) => folded.push(item.kind),
    startOver: () => folded.splice(0),
    replay: (_bytes, _view, _at, header) => replayed.push(header.index),
    report: (event) => events.push(event),
  });
  return { log, replayed, folded, events };
}

/** Deletes a log file and removes it from the manifest. */
export function withoutFile(files: Files, sequence: number): void {
  const manifest = readManifest(files);
  const open = manifest.open.filter((one) => one !== sequence);
  replaceFile(files, MANIFEST_FILE, encodeChecked({ ...manifest, open }));
  files.remove(fileName(sequence, "log"));
}
