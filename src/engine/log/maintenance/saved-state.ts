// Saves this node's Raft term and vote in the `state` file, whose two slots are written alternately.

import { writeFailed } from "../format/damage.ts";
import {
  encodeStateSlot,
  type HardState,
  STATE_FILE,
  stateSlotPosition,
} from "../format/metadata.ts";
import type { DiskJobs } from "./disk-jobs.ts";
import type { ManifestOwner } from "./manifest-owner.ts";
import type { DiskSpace } from "./space.ts";

/** Persists the Raft term and vote of one node. */
export class SavedState {
  /** Number of writes that have ended. */
  saves = 0;
  #pending = 0;
  #counter: number;
  #newest: HardState;
  /** The newest Raft term and vote, if they could not be saved because the disk was full. */
  #unsaved: HardState | undefined;
  readonly #jobs: DiskJobs;
  readonly #space: DiskSpace;
  readonly #manifest: ManifestOwner;

  /** @param recovered The Raft state that recovery read from the `state` file, and its save counter. */
  constructor(
    recovered: { readonly stateCounter: number; readonly hardState: HardState },
    jobs: DiskJobs,
    space: DiskSpace,
    manifest: ManifestOwner,
  ) {
    this.#counter = recovered.stateCounter;
    this.#newest = recovered.hardState;
    this.#jobs = jobs;
    this.#space = space;
    this.#manifest = manifest;
  }

  get isSaving(): boolean {
    return this.#pending > 0;
  }

  /** Saves a Raft term and vote. The event `state_saved` tells when they are durable. Until then, no message may depend on them. */
  save(state: HardState): void {
    this.#write(state, () => undefined);
  }

  /**
   * Saves the newest Raft term and vote again, together with the next file sequence number of the manifest now on disk, so that
   * recovery can detect an older manifest. Then calls `then`, even if the disk is full.
   */
  nameManifest(then: () => void): void {
    this.#write(this.#newest, then);
  }

  #write(state: HardState, then: () => void): void {
    this.#newest = state;
    this.#unsaved = undefined;
    this.#counter += 1;
    const counter = this.#counter;
    const { savedSequence, current } = this.#manifest;
    const bytes = encodeStateSlot(counter, {
      ...state,
      manifestSequence: savedSequence,
      clusterId: current.clusterId,
    });
    const position = stateSlotPosition(counter);
    this.#pending += 1;
    this.#jobs.run({ kind: "write_slot", name: STATE_FILE, position, bytes }, (error) => {
      this.#pending -= 1;
      this.saves += 1;
      if (error?.kind === "no_space") {
        // The disk is full: on a copy-on-write file system even an overwrite needs free space. Free some, and retry only the newest Raft state.
        this.#space.makeRoom();
        if (counter === this.#counter) this.#unsaved = state;
        then();
        return undefined;
      }
      if (error !== undefined) throw writeFailed("Cannot save the node's state", error);
      then();
      return { kind: "state_saved", state };
    });
  }

  /** Retries saving the newest Raft term and vote, if that failed because the disk was full. */
  retry(): void {
    const state = this.#unsaved;
    if (state === undefined) return;
    // Retry in the same slot of the `state` file: the other slot holds the last durable state.
    this.#counter += 1;
    this.save(state);
  }
}
