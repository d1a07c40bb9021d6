// The alert rules for Prometheus: each alert fires in the situation that it describes, and not on a healthy node.

import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { YAML } from "bun";
import { hasTools } from "../../../support/available.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

const RULES = join(import.meta.dir, "../../../../docs/operating/alerts.yml");

interface Rule {
  readonly alert: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

/** Values of time series with one value per minute: `3` is constant, `0+1` increases by one. */
type Series = Readonly<Record<string, string>>;

const LEADER = 'ramforge_ha_role{job="ayder_ha",instance="a"}';
const FOLLOWER = 'ramforge_ha_role{job="ayder_ha",instance="b"}';
const DAY_S = 86_400;

/** For each alert: time series for which it fires, time series for which it does not, and its labels. */
const CASES: Readonly<Record<string, readonly [Series, Series, labels?: Series]>> = {
  AyderNodeDown: [{ 'up{job="ayder"}': "0" }, { 'up{job="ayder"}': "1" }, { job: "ayder" }],
  AyderLeaderMissing: [
    { [LEADER]: "2", [FOLLOWER]: "1" },
    { [LEADER]: "0", [FOLLOWER]: "1" },
    { job: "ayder_ha" },
  ],
  AyderQuorumLost: [{ ramforge_ha_fresh_quorum: "0" }, { ramforge_ha_fresh_quorum: "1" }],
  AyderFollowerBehind: [{ ayder_ha_peer_lag_entries: "20000" }, { ayder_ha_peer_lag_entries: "9" }],
  AyderDiskFillsUp: [{ ayder_disk_free_bytes: "4e9" }, { ayder_disk_free_bytes: "6e9" }],
  AyderGroupBehind: [
    {
      'ayder_group_lag_records{partition="0"}': "60000",
      'ayder_group_lag_records{partition="1"}': "60000",
    },
    { ayder_group_lag_records: "1000" },
  ],
  AyderGroupsPileUp: [{ ayder_groups: "450000" }, { ayder_groups: "100" }],
  AyderQueueInTrouble: [{ ayder_queue_trouble: "1" }, { ayder_queue_trouble: "0" }],
  AyderQueueStuck: [{ ayder_queue_stuck_seconds: "400" }, { ayder_queue_stuck_seconds: "60" }],
  AyderQueuePilesUp: [
    { 'ayder_queue_messages{state="ready"}': "200000" },
    { 'ayder_queue_messages{state="leased"}': "200000" },
    { state: "ready" },
  ],
  AyderDeadLetters: [{ ayder_queue_dead_total: "0+1" }, { ayder_queue_dead_total: "7" }],
  AyderDeadJobsNearLimit: [
    {
      'ayder_queue_dead_kept_messages{topic="a"}': "30000",
      'ayder_queue_dead_kept_messages{topic="b"}': "20000",
      'ayder_share_allowed{table="dead_jobs"}': "100000",
    },
    { ayder_queue_dead_kept_messages: "49999", 'ayder_share_allowed{table="dead_jobs"}': "100000" },
  ],
  AyderMemoryPoolFilling: [
    {
      'ayder_memory_pool_used_bytes{owner="keys"}': "50",
      'ayder_memory_pool_used_bytes{owner="queues"}': "26",
      ayder_memory_pool_bytes: "100",
    },
    { 'ayder_memory_pool_used_bytes{owner="keys"}': "75", ayder_memory_pool_bytes: "100" },
    { owner: "keys" },
  ],
  AyderRetentionBlocked: [
    {
      'ayder_queue_retained_bytes{topic="a"}': "1e9",
      ayder_disk_free_bytes: "11e9",
      ayder_disk_reserve_bytes: "1e9",
    },
    {
      'ayder_queue_retained_bytes{topic="a"}': "1e9",
      ayder_disk_free_bytes: "12e9",
      ayder_disk_reserve_bytes: "1e9",
    },
    { topic: "a" },
  ],
  AyderJobsLost: [{ ayder_queue_lost_total: "0+1" }, { ayder_queue_lost_total: "7" }],
  AyderTransactionHoldsReaders: [
    { ayder_kafka_transaction_hold_seconds: "600" },
    { ayder_kafka_transaction_hold_seconds: "30" },
  ],
  AyderIdempotencyKeysLeaveEarly: [
    { ayder_idempotency_evictions_total: "0+1" },
    { ayder_idempotency_evictions_total: "7" },
  ],
  AyderSharedTableFull: [
    {
      'ayder_share_used{scope="a"}': "1",
      'ayder_share_used{scope="b"}': "9",
      ayder_share_full: "1",
    },
    { 'ayder_share_used{scope="b"}': "9", ayder_share_full: "0" },
    { scope: "b" },
  ],
  AyderDamageNotRepaired: [{ ayder_ha_damaged_segments: "1" }, { ayder_ha_damaged_segments: "0" }],
  AyderTurnTooLong: [{ ayder_turn_longest_seconds: "2" }, { ayder_turn_longest_seconds: "0.01" }],
  AyderLeadChangesOften: [{ ayder_ha_elections_total: "0+1" }, { ayder_ha_elections_total: "9" }],
  AyderExpiredRecordsStay: [
    { ayder_retention_overdue_seconds: "900" },
    { ayder_retention_overdue_seconds: "5" },
  ],
  AyderClockOff: [
    { ayder_log_clock_offset_seconds: "-20" },
    { ayder_log_clock_offset_seconds: "1" },
  ],
  AyderDiskNearReserve: [
    { ayder_disk_free_bytes: "3e8", ayder_disk_reserve_bytes: "2e8" },
    { ayder_disk_free_bytes: "5e8", ayder_disk_reserve_bytes: "2e8" },
  ],
  AyderDiskSlow: [{ ayder_disk_wait_seconds: "1.5" }, { ayder_disk_wait_seconds: "0.4" }],
  AyderDiskTooSmall: [{ ayder_disk_lacking_bytes: "1e6" }, { ayder_disk_lacking_bytes: "0" }],
  AyderMemoryNearLimit: [
    { ayder_memory_used_bytes: "9e8", ayder_memory_limit_bytes: "1e9" },
    { ayder_memory_used_bytes: "8e8", ayder_memory_limit_bytes: "1e9" },
  ],
  AyderReaderLostRecords: [
    { ayder_readers_lost_records: "1" },
    { ayder_readers_lost_records: "0" },
  ],
  AyderWritesRefused: [{ ayder_writes_refused: "1" }, { ayder_writes_refused: "0" }],
  AyderRecordsMissing: [{ ayder_missing_records: "1" }, { ayder_missing_records: "0" }],
  AyderRecordsDamaged: [{ ayder_damaged_segments: "1" }, { ayder_damaged_segments: "0" }],
  AyderBackupLate: [
    { ayder_bucket_backup_lag_seconds: "400" },
    { ayder_bucket_backup_lag_seconds: "10" },
  ],
  AyderBackupBroken: [{ ayder_bucket_backup_broken: "1" }, { ayder_bucket_backup_broken: "0" }],
  AyderBackupGap: [
    { ayder_bucket_backup_gaps_total: "0+1" },
    { ayder_bucket_backup_gaps_total: "7" },
  ],
  AyderCheckpointLate: [
    { ayder_bucket_checkpoint_late_seconds: "30000" },
    { ayder_bucket_checkpoint_late_seconds: "1800" },
  ],
  AyderBucketWorkFails: [
    { 'ayder_bucket_failing{work="delete"}': "1" },
    { ayder_bucket_reachable: "1" },
    { work: "delete" },
  ],
  AyderPacksArchived: [{ ayder_bucket_archived_packs: "1" }, { ayder_bucket_reachable: "1" }],
  AyderBucketUnreachable: [{ ayder_bucket_reachable: "0" }, { ayder_bucket_reachable: "1" }],
  AyderBucketOwnerUnclear: [
    { ayder_bucket_owner_unclear: "1" },
    { ayder_bucket_owner_unclear: "0" },
  ],
  AyderBucketFenced: [{ ayder_bucket_fenced: "1" }, { ayder_bucket_fenced: "0" }],
  AyderBucketBacklog: [
    { ayder_bucket_backlog_bytes: "2e10" },
    { ayder_bucket_backlog_bytes: "1e8" },
  ],
  AyderPacksMissing: [{ ayder_bucket_missing_packs: "1" }, { ayder_bucket_missing_packs: "0" }],
  // The clock of promtool starts at 0, so a certificate's expiry timestamp equals its remaining lifetime.
  AyderCertificateEnds: [
    { ayder_certificate_end_seconds: `${10 * DAY_S}` },
    { ayder_certificate_end_seconds: `${30 * DAY_S}` },
  ],
};

const { groups } = YAML.parse(await Bun.file(RULES).text()) as {
  readonly groups: readonly { readonly rules: readonly Rule[] }[];
};
const rules = groups.flatMap((group) => group.rules);

test("every alert has a severity and a test", () => {
  expect(rules.map(({ alert }) => alert).sort()).toEqual(Object.keys(CASES).sort());
  for (const { labels } of rules) expect(labels["severity"]).toMatch(/^(critical|warning)$/);
});

describe.if(hasTools("promtool"))("in Prometheus", () => {
  for (const { alert, labels, annotations } of rules) {
    test(`${alert} fires only when it should`, async () => {
      const [firing, healthy, own = {}] = CASES[alert] ?? [{}, {}];
      const expected = [{ exp_labels: { ...own, ...labels }, exp_annotations: annotations }];
      const cases = [
        { series: firing, exp_alerts: expected },
        { series: healthy, exp_alerts: [] },
      ];
      const tests = cases.map(({ series, exp_alerts }) => ({
        interval: "1m",
        input_series: Object.entries(series).map(([name, values]) => ({
          series: name,
          values: values.includes("+") ? `${values}x200` : `${values}+0x200`,
        })),
        alert_rule_test: [{ eval_time: "3h", alertname: alert, exp_alerts }],
      }));
      const path = join(testDirectory(), "test.yml");
      await Bun.write(
        path,
        JSON.stringify({ rule_files: [RULES], evaluation_interval: "10m", tests }),
      );

      const ran = Bun.spawnSync(["promtool", "test", "rules", path]);

      expect(ran.exitCode, ran.stdout.toString() + ran.stderr.toString()).toBe(0);
    });
  }
});
