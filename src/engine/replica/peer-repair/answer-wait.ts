// Which peer a repair asks, and how long it waits. With a fixed wait, peers whose disks are all slower than that would get
// ever more requests, and most of their answers would come too late.

import type { ReplicaTuning } from "../tuning.ts";

/** The wait doubles with each of `silences`: the times that waiting was in vain. */
export const answerWaitMs = (tuning: ReplicaTuning, silences: number): number =>
  tuning.repairAnswerMs * 2 ** Math.min(tuning.repairDoublingsMax, Math.floor(silences));

/** Dependencies of `AnswerWait`. */
interface WaitOptions {
  readonly tuning: ReplicaTuning;
  readonly nowMs: () => number;
  readonly peers: () => readonly string[];
}

/** The wait of a repair that asks its peers in turn. */
export class AnswerWait {
  /** The peer that was asked last during this repair. */
  peer: string | undefined;
  readonly #options: WaitOptions;
  #askedMs = 0;
  #turn = 0;
  /** How often all peers in turn were asked in vain during this repair. */
  #silentRounds = 0;

  constructor(options: WaitOptions) {
    this.#options = options;
  }

  /** Must be called when a repair begins. */
  reset(): void {
    this.peer = undefined;
    this.#silentRounds = 0;
  }

  /** Takes the next peer in turn; undefined if none is connected. */
  nextPeer(): string | undefined {
    const peers = this.#options.peers();
    return peers[this.#turn++ % Math.max(1, peers.length)];
  }

  begin(peer: string): void {
    this.peer = peer;
    this.#askedMs = this.#options.nowMs();
  }

  /** Returns whether the next peer must be asked: none was, or the last one has not answered in time. */
  expire(): boolean {
    const { nowMs, peers, tuning } = this.#options;
    if (this.peer === undefined) return true;
    if (nowMs() - this.#askedMs < answerWaitMs(tuning, this.#silentRounds)) return false;
    this.#silentRounds += 1 / peers().length;
    return true;
  }
}
