// How far the upload is, as every node knows it. The leader tells its followers. Each holds its log from there, so that it can
// continue the backup without a gap if it becomes the leader.

import type { Hold } from "../../log/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";

/** The longest pause between two reports. */
const REPORT_MS = 1000;

/** One node's knowledge of the upload. */
export class Progress {
  readonly #deps: BucketDependencies;
  /** The last entry that needs no upload; 0 if it is not known. */
  #shipped = 0;
  #lackingMs: number | undefined;
  /** When the node stops relying on these. Its leader may have no bucket, or be fenced. */
  #endMs: number;
  #reportMs = 0;

  constructor(deps: BucketDependencies) {
    this.#deps = deps;
    this.#endMs = this.#nowMs + deps.tuning.checkIntervalMs;
    deps.replica.log.holds.add(() => this.holds());
  }

  get #nowMs(): number {
    return this.#deps.replica.clock.monotonicMs();
  }

  get #isFenced(): boolean {
    return (this.#deps.status.fence ?? "unchecked") !== "unchecked";
  }

  /** See `Shipper.lackingMs`; the present if the node has heard nothing. */
  get lackingMs(): number {
    return this.#lackingMs ?? this.#deps.replica.time.now();
  }

  /** The entries that wait for their upload. */
  holds(): readonly Hold[] {
    const isLeader = this.#deps.replica.raft.role === "leader";
    if (isLeader && this.#isFenced) return [];
    const isExpired = !isLeader && this.#nowMs >= this.#endMs;
    return [{ holder: "bucket", index: this.#shipped && this.#shipped + 1, isExpired }];
  }

  /** Notes this leader's own progress, and tells the followers. */
  lead(shipped: number, lackingMs: number): void {
    const { replica, tuning } = this.#deps;
    const isDue = shipped !== this.#shipped || this.#nowMs >= this.#reportMs;
    this.#note(shipped, lackingMs);
    if (!isDue || this.#isFenced) return;
    this.#reportMs = this.#nowMs + Math.min(REPORT_MS, tuning.checkIntervalMs / 4);
    for (const { nodeId } of replica.membership.members)
      if (nodeId !== replica.self.nodeId)
        replica.consensus.sendControl(nodeId, { kind: "uploaded", index: shipped, lackingMs });
  }

  /** Takes the leader's last report. */
  follow(): void {
    const { replica, tuning } = this.#deps;
    const report = replica.uploadReport;
    replica.uploadReport = undefined;
    if (report !== undefined) this.#note(report.index, report.lackingMs);
    else if (this.#nowMs >= this.#endMs) [this.#shipped, this.#lackingMs] = [0, undefined];
    // Without a leader nobody can report, and the log does not grow.
    else if (replica.raft.leaderId === undefined)
      this.#endMs = this.#nowMs + tuning.checkIntervalMs;
  }

  #note(shipped: number, lackingMs: number): void {
    this.#shipped = shipped;
    this.#lackingMs = lackingMs;
    this.#endMs = this.#nowMs + this.#deps.tuning.checkIntervalMs;
  }
}
