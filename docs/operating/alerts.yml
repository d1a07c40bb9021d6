# Prometheus alerts for a node or a cluster. The label `severity` is `critical` where clients are affected or soon will be.
# The scrape job must be called `ayder`, or its targets must have the label `app="ayder"` of the Kubernetes manifest.
# Adjust the numbers that depend on your load.
# Check changes with: promtool check rules alerts.yml
groups:
  - name: ayder
    rules:
      - alert: AyderNodeDown
        expr: up{job="ayder"} == 0 or up{app="ayder"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot reach the node"
          runbook_url: https://ayder.dev/docs/operating/cluster#restart-a-failed-node
      - alert: AyderLeaderMissing
        expr: sum by (job) (ramforge_ha_role == bool 0) != 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader, or two nodes think they lead"
          runbook_url: https://ayder.dev/docs/operating/cluster#failures-and-their-symptoms
      - alert: AyderQuorumLost
        expr: ramforge_ha_fresh_quorum == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node cannot reach a majority: writes fail, and its local reads may return old data"
          runbook_url: https://ayder.dev/docs/operating/cluster#quorum-lost-a-majority-is-down
      - alert: AyderFollowerBehind
        expr: ayder_ha_peer_lag_entries > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A follower is not catching up"
          runbook_url: https://ayder.dev/docs/operating/cluster#failures-and-their-symptoms
      - alert: AyderDiskFillsUp
        expr: ayder_disk_free_bytes < 5e9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk is filling up; the node will soon refuse writes with disk_full"
          runbook_url: https://ayder.dev/docs/operating/sizing#disk-full
      - alert: AyderGroupBehind
        expr: sum without (partition) (ayder_group_lag_records) > 100000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A consumer group is falling behind. Adjust the number to your topics"
          runbook_url: https://ayder.dev/docs/operating/monitoring#consumer-lag-stopped-and-slow-consumers
      - alert: AyderGroupsPileUp
        expr: ayder_groups > 400000
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Clients probably create consumer groups and never use them again; one topic can have 500,000. Delete them, or set RF_GROUP_IDLE_MS"
          runbook_url: https://ayder.dev/docs/guides/topics#idle-groups
      - alert: AyderQueueInTrouble
        expr: ayder_queue_trouble > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A work queue cannot go on: reason says why"
          runbook_url: https://ayder.dev/docs/guides/queues#retries-and-backoff-when-a-job-or-worker-fails
      - alert: AyderQueueStuck
        expr: ayder_queue_stuck_seconds > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A job does not move: its worker hangs, it keeps failing, or no worker takes it. The console names the job"
          runbook_url: https://ayder.dev/docs/operating/monitoring#stuck-jobs
      - alert: AyderQueuePilesUp
        expr: ayder_queue_messages{state="ready"} > 100000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "There are too few workers for a work queue, or they fail"
          runbook_url: https://ayder.dev/docs/operating/monitoring#stuck-jobs
      - alert: AyderDeadLetters
        expr: increase(ayder_queue_dead_total[1h]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A work queue has given up messages. Look at its dead-letter topic"
          runbook_url: https://ayder.dev/docs/guides/queues#dead-jobs-and-the-dead-letter-queue-dlq
      - alert: AyderDeadJobsNearLimit
        expr: sum without (topic, group) (ayder_queue_dead_kept_messages) >= ignoring (table) ayder_share_allowed{table="dead_jobs"} / 2
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Beyond 100,000 dead jobs, or in full memory, queues forget the oldest. Retry or discard them, and set a dead-letter topic"
          runbook_url: https://ayder.dev/docs/guides/queues#queues-that-can-lose-jobs
      - alert: AyderRetentionBlocked
        expr: (ayder_queue_retained_bytes >= 16777216) >= ignoring (topic, group) group_left () (ayder_disk_free_bytes - ayder_disk_reserve_bytes) / 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "An unfinished job keeps much of the disk beyond the retention. ayder queue show names the job"
          runbook_url: https://ayder.dev/docs/guides/queues#retention-delete-finished-jobs
      - alert: AyderJobsLost
        expr: increase(ayder_queue_lost_total[1h]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Jobs were deleted before a worker finished them. Lengthen the retention, or set retain on the queue"
          runbook_url: https://ayder.dev/docs/guides/queues#queues-that-can-lose-jobs
      - alert: AyderTransactionHoldsReaders
        expr: ayder_kafka_transaction_hold_seconds > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An open Kafka transaction holds readers back. List it with: ayder transactions"
          runbook_url: https://ayder.dev/docs/operating/monitoring#consumers-get-no-messages-open-transactions
      - alert: AyderIdempotencyKeysLeaveEarly
        expr: rate(ayder_idempotency_evictions_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The node forgets idempotency keys before they expire, so a late retry may be stored twice. Raise RF_IDEMPOTENCY_KEYS_MAX, or the memory if that is full"
          runbook_url: https://ayder.dev/docs/operating/memory#idempotency-keys
      - alert: AyderDamageNotRepaired
        expr: ayder_ha_damaged_segments > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "No peer has repaired a damaged file"
          runbook_url: https://ayder.dev/docs/operating/recovery#corruption-on-a-member-of-a-cluster
      - alert: AyderTurnTooLong
        expr: ayder_turn_longest_seconds > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One turn blocked the node for more than a second; slow_turn in its log names the slow part. A leader that is blocked for too long loses the leadership"
          runbook_url: https://ayder.dev/docs/operating/cluster#the-leader-keeps-changing
      - alert: AyderLeadChangesOften
        expr: increase(ayder_ha_elections_total[10m]) > 3
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The leader changes repeatedly: look for slow_turn in the logs, a slow disk or an unreliable network"
          runbook_url: https://ayder.dev/docs/operating/cluster#the-leader-keeps-changing
      - alert: AyderExpiredRecordsStay
        expr: ayder_retention_overdue_seconds > 600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Expired records are still readable and still use disk space"
          runbook_url: https://ayder.dev/docs/operating/sizing#when-deleted-records-free-their-space
      - alert: AyderClockOff
        expr: abs(ayder_log_clock_offset_seconds) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Timestamps of new records are wrong"
          runbook_url: https://ayder.dev/docs/operating/cluster#clocks-and-clock-skew
      - alert: AyderDiskNearReserve
        expr: ayder_disk_free_bytes < 2 * ayder_disk_reserve_bytes
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The node will soon refuse writes with disk_full"
          runbook_url: https://ayder.dev/docs/operating/sizing#the-disk-reserve
      - alert: AyderDiskSlow
        expr: ayder_disk_wait_seconds >= 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Fsyncs keep taking a second or more, or one does not end"
          runbook_url: https://ayder.dev/docs/operating/cluster#slow-disks-and-write-latency
      - alert: AyderDiskTooSmall
        expr: ayder_disk_lacking_bytes > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node has no room to copy the cluster's data: enlarge its volume by this many bytes"
          runbook_url: https://ayder.dev/docs/operating/recovery#a-node-has-no-room-to-catch-up
      - alert: AyderMemoryNearLimit
        expr: ayder_memory_used_bytes > 0.85 * ayder_memory_limit_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Queries find little memory, and the node may run out of it: ayder_memory_bytes shows what takes it"
          runbook_url: https://ayder.dev/docs/operating/memory#out-of-memory-oom
      - alert: AyderMemoryPoolFilling
        expr: topk by (instance) (1, ayder_memory_pool_used_bytes) and ignoring (owner) sum without (owner) (ayder_memory_pool_used_bytes) > 0.75 * ayder_memory_pool_bytes
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The memory pool is over three quarters full, and a full one refuses new keys, timers and topics, and forgets dead jobs early. The label names the largest owner"
          runbook_url: https://ayder.dev/docs/operating/memory#when-the-pool-is-full
      - alert: AyderSharedTableFull
        expr: topk by (instance, table) (1, ayder_share_used) and ignoring (scope) ayder_share_full == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A table that all tokens share is full: the labels name it, and the scope that has most"
          runbook_url: https://ayder.dev/docs/operating/monitoring#shared-limits
      - alert: AyderRecordsDamaged
        expr: ayder_damaged_segments > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Records on the disk are damaged"
          runbook_url: https://ayder.dev/docs/operating/recovery#data-corruption-the-log-is-damaged
      - alert: AyderRecordsMissing
        expr: ayder_missing_records > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "No file of the log has some records"
          runbook_url: https://ayder.dev/docs/operating/recovery#records-are-missing-from-the-log
      - alert: AyderWritesRefused
        expr: ayder_writes_refused > 0
        labels: { severity: warning }
        annotations:
          summary: "Writes to a topic keep being refused, or events are left out: GET /admin/problems says why"
          runbook_url: https://ayder.dev/docs/integrations/senders#when-events-are-refused-or-left-out
      - alert: AyderReaderLostRecords
        expr: ayder_readers_lost_records > 0
        labels: { severity: critical }
        annotations:
          summary: "Retention has deleted records before a reader got them, and the reader is refused: GET /admin/problems names it"
          runbook_url: https://ayder.dev/docs/guides/topics#readers-that-retention-has-passed
      - alert: AyderCertificateEnds
        expr: ayder_certificate_end_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A certificate expires in less than two weeks. Nodes and clients refuse expired certificates"
          runbook_url: https://ayder.dev/docs/operating/tls#renew-certificates
      - alert: AyderBackupLate
        expr: ayder_bucket_backup_lag_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The backup in the bucket is more than five minutes behind"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderBackupBroken
        expr: ayder_bucket_backup_broken == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No restore can reach the newest writes until a checkpoint is complete"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderBackupGap
        expr: increase(ayder_bucket_backup_gaps_total[1h]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The backup has lost entries or objects, so some moments cannot be restored"
          runbook_url: https://ayder.dev/docs/operating/backup#gaps-in-a-backup
      - alert: AyderCheckpointLate
        expr: ayder_bucket_checkpoint_late_seconds > 21600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A checkpoint has been due for six hours"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderBucketWorkFails
        expr: ayder_bucket_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Uploads, deletions, checks or renewals of credentials keep failing: the labels name the work and the service's code"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderPacksArchived
        expr: ayder_bucket_archived_packs > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Packs are in a storage class that cannot be read at once"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderBucketUnreachable
        expr: ayder_bucket_reachable == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The node cannot use the bucket: no backups, and old records cannot be read"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderBucketFenced
        expr: ayder_bucket_fenced == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node has stopped its uploads, because the bucket is not its own alone"
          runbook_url: https://ayder.dev/docs/operating/backup#conflicts-over-a-folder
      - alert: AyderBucketOwnerUnclear
        expr: ayder_bucket_owner_unclear == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Nothing is deleted in a folder of the bucket until an operator names its owner"
          runbook_url: https://ayder.dev/docs/operating/backup#conflicts-over-a-folder
      - alert: AyderBucketBacklog
        expr: ayder_bucket_backlog_bytes > 10e9
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Old records do not move to the bucket fast enough, so the disk fills"
          runbook_url: https://ayder.dev/docs/operating/backup#when-the-bucket-fails
      - alert: AyderPacksMissing
        expr: ayder_bucket_missing_packs > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The bucket lacks packs, which are the only copy of old records"
          runbook_url: https://ayder.dev/docs/operating/backup#lifecycle-rules-and-what-cannot-be-undone
