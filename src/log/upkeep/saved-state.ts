// Saves this node's term and vote, in two slots of a file that are used in turn.

import { writeFailed } from "../format/damage.ts";
import {
  encodeStateSlot,
  type HardState,
  STATE_FILE,
  stateSlotPosition,
} from "../format/metadata.ts";
import type { DiskJobs, LogEvent } from "./disk-jobs.ts";
import type { ManifestOwner } from "./manifest-owner.ts";
import type { DiskSpace } from "./space.ts";

/** The term and vote of one node on its disk. */
export class SavedState {
  #counter: number;
  #newest: HardState;
  /** The newest term and vote, if the disk had no room to save them. */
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

  /** Saves a term and vote. The event `state_saved` tells when they are durable. Until then, no message may depend on them. */
  save(state: HardState): void {
    this.#write(state, (isSaved) => (isSaved ? { kind: "state_saved", state } : undefined));
  }

  /**
   * Saves the newest term and vote again, with the number of the manifest that is on the disk now. Then calls `then`, also when
   * the disk has no room for it.
   */
  nameManifest(then: () => void): void {
    this.#write(this.#newest, () => {
      then();
      return undefined;
    });
  }

  #write(state: HardState, then: (isSaved: boolean) => LogEvent | undefined): void {
    this.#newest = state;
    this.#unsaved = undefined;
    this.#counter += 1;
    const counter = this.#counter;
    const { savedSequence } = this.#manifest;
    const bytes = encodeStateSlot(counter, { ...state, manifestSequence: savedSequence });
    const position = stateSlotPosition(counter);
    this.#jobs.run({ kind: "write_slot", name: STATE_FILE, position, bytes }, (error) => {
      if (error?.kind === "no_space") {
        // On a copy-on-write file system even an overwrite needs free space. Only the newest state has to be retried.
        this.#space.makeRoom();
        if (counter === this.#counter) this.#unsaved = state;
        return then(false);
      }
      if (error !== undefined) throw writeFailed("Cannot save the node's state", error);
      return then(true);
    });
  }

  /** Saves the newest term and vote again, if the disk had no room for them. */
  retry(): void {
    const state = this.#unsaved;
    if (state === undefined) return;
    // Retry in the same slot of the `state` file: the other slot holds the last durable state.
    this.#counter += 1;
    this.save(state);
  }
}
