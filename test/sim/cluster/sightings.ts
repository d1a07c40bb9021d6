// How each planted bug of a cluster must be found: by which violation, and in seeds with which features and faults.

import { Prng } from "../../support/prng.ts";
import { only } from "../features.ts";
import type { Findable } from "../search.ts";
import { planOf } from "./circumstances.ts";
import { CLUSTER_FEATURES, type ClusterFeature } from "./features.ts";
import type { ClusterPlan } from "./plan.ts";
import type { ClusterBug } from "./planted.ts";

type Sighting = readonly [
  hint: number,
  violation: RegExp,
  features?: readonly ClusterFeature[],
  canShow?: (plan: ClusterPlan) => boolean,
];

const restarts = ({ faults }: ClusterPlan): boolean =>
  faults.power || faults.kill || faults.primitive;
const hasLearners = ({ faults }: ClusterPlan): boolean => faults.members || faults.wipe;

const LOST_ENTRY = /had entry \d+, which was agreed on, and has it no more/;
const NO_QUORUM = /to be committed, and too few of/;
const STALE_LEADER = /leads term \d+ without entry|which lacks it, could lead/;
const STORED_AGAIN = /stores e\d+ again, whose period ends/;
const DUE_JOB = /Job .* has been due for/;
const LOST_GROUP = /generation \d+ was assigned by|answers k\d+ of a stable group/;

const SIGHTINGS: Record<ClusterBug, Sighting> = {
  vote_not_synced: [
    361,
    /Both .* lead term|Cannot trust state: the log ends in term/,
    [],
    ({ faults }) => faults.power,
  ],
  candidate_log_not_compared: [44, STALE_LEADER],
  old_term_committed_by_counting: [
    106,
    /which lacks it, could lead|is ready at \d+; \d+ was agreed on/,
  ],
  commit_before_own_sync: [3, NO_QUORUM],
  two_writes_in_flight: [
    303,
    /lost what nobody took|which was agreed on, and has it no more/,
    [],
    ({ faults }) => faults.power,
  ],
  truncation_in_place: [
    69,
    /Cannot read \d+\.log at|not what produce \d+ put there/,
    [],
    (plan) => plan.faults.partition && restarts(plan),
  ],
  configuration_not_persisted: [
    559,
    /went by membership \d+, and goes by/,
    [],
    (plan) => hasLearners(plan) && restarts(plan),
  ],
  wiped_voter_votes: [
    3,
    /votes with a directory that the cluster has not accepted/,
    [],
    ({ faults }) => faults.wipe,
  ],
  refusal_from_pending_state: [5, /Produce \d+ expected \d+ and is told/],
  stale_term_append_accepted: [
    1374,
    LOST_ENTRY,
    [],
    ({ faults }) => faults.partition && (faults.clogs || faults.pause),
  ],
  ack_with_corrupt_entry: [1, /not what produce \d+ put there/],
  learner_counted_as_voter: [322, NO_QUORUM, [], hasLearners],
  read_without_barrier: [
    7,
    /and its stable end was|A linearizable read/,
    ["keys"],
    ({ faults }) => faults.partition,
  ],
  pending_state_ignored: [11, /has cas \d+ twice/, ["keys"]],
  missing_log_unnoticed: [
    35,
    /starts without .*, and does not notice/,
    [],
    ({ faults }) => faults.lose,
  ],
  old_copy_unnoticed: [
    571,
    /does not come to rest: .* on an old copy/,
    [],
    ({ faults }) => faults.copy,
  ],
  lease_not_logged: [7, /and the log does not say so/, ["queues"]],
  late_worker_counts: [22, /changes without its worker|by a worker that lost it/, ["queues"]],
  dead_letter_copied_again: [9, /copies message .*, and does not give it up/, ["queues"]],
  producer_state_not_applied: [7, /Produce \d+ is stored twice/, ["producers"]],
  producer_answered_before_commit: [4, /is said to be at .*, and is nowhere/, ["producers"]],
  bucket_time_search_local: [4, /finds \d+ for the time/, ["bucket"]],
  bucket_evicted_before_commit: [25, /ends at \d+ of \d+|has a hole at|has a gap/, ["bucket"]],
  bucket_writer_reused: [5, /is replaced by other bytes/, ["bucket"]],
  bucket_deleted_by_current_state: [29, /is deleted, although a restore/, ["bucket"]],
  tombstones_early: [63, /its tombstone may be gone/, ["compaction"]],
  kafka_members_forgotten: [10, LOST_GROUP, ["groups"]],
  http_members_forgotten: [5, /answers member s\d+: partition_reassigned/, ["groups"]],
  assignment_before_commit: [28, LOST_GROUP, ["groups"]],
  epoch_raised_by_leader: [68, /has epoch \d+ for a stable group/, ["groups", "epochs"]],
  epoch_without_revocation: [44, /gets a partition of/, ["groups", "epochs"]],
  block_per_key: [
    27,
    /bytes for keys that count/,
    ["limits"],
    ({ tuning }) => !tuning.kv?.blockAddressesMax,
  ],
  members_hold_nothing: [8, /begins copy \d+ of the log/, ["recovery", "compaction"]],
  deletion_credited_again: [22, /makes \d+ bytes of keys of/, ["limits"]],
  stale_compaction_point: [
    126,
    /compaction point must not move back|had compacted up to/,
    ["recovery", "compaction"],
    ({ recovery }) => recovery?.repairs !== 0,
  ],
  rejected_file_unchecked: [
    26,
    /does not become a ready voter under load/,
    ["recovery"],
    ({ recovery }) =>
      recovery?.isWiped === true && recovery.damagedShare > 0 && recovery.repairs === 0,
  ],
  set_records_unhidden: [
    143,
    /of a set at \w+ shows \d+, which is/,
    ["txn"],
    ({ partitionsMax }) => partitionsMax > 1,
  ],
  queue_leases_holes: [5, /is a copy for another queue, or not committed/, ["txn", "queues"]],
  aborted_record_replaces: [27, /has lost k\d+ at/, ["txn", "compaction"]],
  aborted_end_not_passed: [20, /ends at \d+ of \d+/, ["txn"]],
  aborted_records_exported: [7, /An export .* which is aborted/, ["txn"]],
  full_names_missed: [4, /does not fence its predecessor/, ["txn"]],
  restored_epochs_trusted: [5, /commits after a restore/, ["txn", "bucket"]],
  steering_start_forgotten: [14, /is leased for \d+ ms, and its limit is/, ["queues", "steering"]],
  steering_rate_per_request: [71, /hands out \d+ jobs in/, ["queues", "steering"]],
  steering_pause_ignored: [21, /is handed out in a pause/, ["queues", "steering"]],
  steering_leases_undercounted: [11, /leased jobs, and the limit is/, ["queues", "steering"]],
  steering_merged_by_hash: [
    11,
    /merges job \d+ without a later one|must not be merged/,
    ["queues", "steering"],
  ],
  steering_unapplied_mark_ignored: [11, /is marked after it was marked/, ["queues", "steering"]],
  wake_by_record_forgotten: [12, DUE_JOB, ["queues"]],
  wake_by_time_forgotten: [7, DUE_JOB, ["queues"]],
  wake_by_rate_forgotten: [8, DUE_JOB, ["queues", "steering"]],
  wake_of_timer_late: [2, /Timer .* has been due for/, ["schedules"]],
  orphan_by_index_alone: [17, /is said to be at .* and is nowhere/],
  orphan_sent_again: [247, /is stored twice|refused, and (is )?stored/],
  schedule_progress_apart: [2, /has \S+ due at .*, not at/, ["schedules"]],
  schedule_pending_ignored: [17, /fires \S+ for \d+ again/, ["schedules"]],
  schedule_survives_topic: [4, /has \d+ schedules, not/, ["schedules"]],
  retention_ignores_jobs: [5, /has deleted the unfinished job/, ["queues", "retention"]],
  holes_count_as_lost: [31, /are told of a loss/, ["txn", "retention"]],
  hook_pending_ignored: [2, STORED_AGAIN, ["hooks"]],
  hook_forgotten_early: [5, STORED_AGAIN, ["hooks"]],
  expiry_not_renewed: [20, /expires early/, ["ends"]],
  compressed_not_synced: [22, /lost what nobody took: Cannot find all of/, ["zstd"], restarts],
  compressed_table_unchecked: [3, /does not repair \S+\.zst/, ["zstd"]],
  index_trusted: [
    10,
    /has a gap|are missing from the log|Cannot find \d+\.(log|archive)/,
    [],
    ({ faults }) => faults.derived,
  ],
  opened_batches_kept: [
    28,
    /its tombstone may be gone|without its tombstone/,
    ["compaction", "batches"],
  ],
  index_counts_stored: [7, /counts \d+ bytes below/, ["producers", "retention", "batches"]],
  sort_ignores_absent: [
    167,
    /sorts away .* and member \w+ ends at/,
    ["sorting", "wide"],
    ({ tuning, limits }) =>
      limits.segmentsKept === 0 &&
      (tuning.replica?.absenceMsMax === 0 || limits.holdBytesMax === 0),
  ],
  sort_counts_as_reclaiming: [7, /drops no record, and moves reclaimedAt/, ["sorting", "wide"]],
  run_rounds_times: [5, /has at \d+ the time/, ["sorting", "wide"]],
  newcomer_refused: [4, /does not find the new member/, ["newcomers"]],
  dead_letters_wait_for_space: [6, /Dead jobs keep the disks full/, ["queues", "dying"]],
  watch_skips_keys: [4, /A watch of .* gets/, ["keys"]],
  set_skips_chunk: [7, /of a set at \w+ does not go on at/, ["wide"]],
};

function findable([hint, violation, names = [], canShow]: Sighting): Findable<ClusterFeature> {
  const features = only(CLUSTER_FEATURES, names);
  return {
    hint,
    violation,
    features,
    canShow: (seed) => canShow?.(planOf(new Prng(seed), features)) ?? true,
  };
}

export const CLUSTER_PLANTED = Object.fromEntries(
  Object.entries(SIGHTINGS).map(([bug, sighting]) => [bug, findable(sighting)]),
) as Record<ClusterBug, Findable<ClusterFeature>>;
