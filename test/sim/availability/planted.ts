// Faults that make a cluster on slow disks unavailable, without losing a record.

import { Consensus } from "../../../src/engine/replica/consensus.ts";
import { WaitingReaders } from "../../../src/engine/replica/entries/waiters.ts";
import { HandOver } from "../../../src/engine/replica/leader/hand-over.ts";
import { Health } from "../../../src/engine/replica/leader/health.ts";
import { Replica } from "../../../src/engine/replica/replica.ts";
import { DiskPace } from "../../support/sim/paced-disk.ts";
import { replace } from "../listeners/replace.ts";

const { drive } = Consensus.prototype;
const { tick } = Replica.prototype;
const { diskQueueOf } = DiskPace.prototype;

const behindMaintenance = (queue) => () =>
  replace(DiskPace.prototype, {
    diskQueueOf: (job) => (diskQueueOf(job) === queue ? "maintenance" : diskQueueOf(job)),
  });

export const AVAILABILITY_PLANTED = {
  /** All fsyncs of an election must fit into one round, which never gets longer. */
  hasty_rounds: {
    violation: /No write commits/,
    hint: 11,
    plant: () =>
      replace(Consensus.prototype, {
        drive(input) {
          const { raft } = this;
          raft.options.backoffsMax = 0;
          if (raft.role === "preCandidate") raft.votes.clear();
          if (input.kind === "tick" && !raft.isStateSaved) raft.electionElapsedTicks += 2;
          return drive.call(this, input);
        },
      }),
  },
  vote_behind_upkeep: { violation: /No write commits/, hint: 7, plant: behindMaintenance("state") },
  log_behind_upkeep: { violation: /No write commits/, hint: 41, plant: behindMaintenance("log") },
  /** A leader yields after 600 ms, whatever the other disks do. */
  yields_to_anybody: {
    violation: /A healthy leader is deposed/,
    hint: 2,
    plant: () =>
      replace(Replica.prototype, {
        tick() {
          tick.call(this);
          const to = this.membership.voters.find((nodeId) => nodeId !== this.raft.nodeId);
          if (this.diskWatch.overdueMs >= 600)
            this.consensus.drive({ kind: "transfer", to, isAtOnce: true });
        },
      }),
  },
  never_yields: {
    violation: /No write commits/,
    hint: 45,
    plant: () => replace(HandOver.prototype, { tick: () => undefined }),
  },
  readers_stay_asleep: {
    violation: /gets neither its record nor an error/,
    hint: 1,
    features: { partitions: true },
    plant: () => replace(WaitingReaders.prototype, { wakeAll: () => undefined }),
  },
  priority_forgets_stalls: {
    violation: /gets the lead back/,
    hint: 17,
    features: { priorities: true },
    plant: () => replace(Health.prototype, { isTrusted: () => true }),
  },
};
