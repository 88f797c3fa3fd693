# Prometheus alerts, as recommended in docs/operating/monitoring.md. Scrape each node's /metrics.
# With several shards, each metric has the label `shard`. Scrape all of them in one job.
groups:
  - name: raftkv
    rules:
      - alert: RaftkvNoLeader
        # If all nodes are down, only their past samples remain. RaftkvShardSilent covers a single shard whose nodes are
        # all down. A node of shard 1 lacks the label until it has learned of the other shards.
        expr: >-
          (max by (job, shard) (raftkv_raft_has_leader) or on (job) 0 * max by (job) (last_over_time(raftkv_raft_has_leader[1d]))) == 0
          unless on (job, shard) label_replace(raftkv_raft_has_leader{shard="1"} == 1, "shard", "", "shard", "1")
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}{{ with $labels.shard }}, shard {{ . }}{{ end }}: no reachable node has a leader, so writes are unavailable"
          description: "A quorum of voters must be up and connected. Any node's status page shows which voters are missing."

      - alert: RaftkvWritesWait
        expr: raftkv_raft_is_leader == 1 and raftkv_raft_last_index > raftkv_raft_applied_index and changes(raftkv_raft_applied_index[1m]) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "writes have been stalled on the leader {{ $labels.instance }} for over a minute"
          description: "Either the writes are not being synced to disk on a quorum of nodes, or a slow command is blocking them. Run 'raftkv-cli doctor'."

      - alert: RaftkvNodeDown
        expr: raftkv_raft_peer_active == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }}{{ with $labels.shard }} of shard {{ . }}{{ end }} is not responding to the leader {{ $labels.instance }}"
          description: "Restart the node, and do not stop another node in the meantime. If the node is permanently lost, run 'raftkv-cli members replace'."

      - alert: RaftkvLinkDown
        # RaftkvNodeDown covers a node that the leader cannot reach either.
        expr: raftkv_raft_peer_connected == 0 and on (job, shard, peer) raftkv_raft_peer_active == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}, which the leader can reach"
          description: "The next election may fail. Do not stop any node. Check the firewall and --cluster_secret_file."

      - alert: RaftkvLeaderChanges
        expr: increase(raftkv_raft_leader_changes_total[10m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | printf \"%.0f\" }} leader changes in 10 minutes"
          description: "A node, its disk or its network is stalling. Run 'raftkv-cli events' to see when and why."

      - alert: RaftkvFollowerBehind
        expr: raftkv_raft_peer_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }}{{ with $labels.shard }} of shard {{ . }}{{ end }} is {{ $value }} log entries behind the leader"
          description: "The node cannot keep up with the write rate. Check its disk and CPU."

      - alert: RaftkvClockSkew
        expr: abs(raftkv_raft_clock_skew_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "clock skew between the cluster and {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Run 'raftkv-cli doctor' to see which clock is wrong and how to fix it."

      - alert: RaftkvSlowSyncs
        expr: histogram_quantile(0.99, rate(raftkv_raft_sync_duration_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 log fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Slow fsyncs delay writes, because each write waits for an fsync on a quorum of nodes. Check this node's disk."

      - alert: RaftkvDiskFull
        expr: raftkv_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk on {{ $labels.instance }} is full, so the node is refusing writes"
          description: "Free disk space; the node recovers automatically. This alert also fires if the node's files were deleted; run 'raftkv-cli doctor' to check."

      - alert: RaftkvDiskFillsUp
        expr: predict_linear(raftkv_disk_free_bytes[1h], 6 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the disk on {{ $labels.instance }} will be full within six hours"
          description: "Writes are refused when less than 352 MiB is free."

      - alert: RaftkvMemoryFull
        # A full cache is healthy while it can evict keys.
        expr: raftkv_memory_max_of_members_bytes > 0 and raftkv_memory_used_dataset_bytes / raftkv_memory_max_of_members_bytes > 0.9 unless (raftkv_memory_can_evict == 1 and raftkv_memory_protected_bytes / raftkv_memory_max_of_members_bytes <= 0.9)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the dataset uses over 90% of the lowest maxmemory in {{ with $labels.shard }}shard {{ . }}{{ else }}the cluster{{ end }}"
          description: "When the limit is reached, writes fail with OOM errors. Delete data, or increase --maxmemory on all nodes."

      - alert: RaftkvWritesRefused
        # The series begins with the first errors, which increase() does not count.
        expr: increase(raftkv_errors_total{err="OOM"}[5m]) > 0 or ((raftkv_errors_total{err="OOM"} unless raftkv_errors_total{err="OOM"} offset 5m) and on (job, instance) raftkv_up offset 5m)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is refusing writes with OOM errors"
          description: "Delete data, or increase --maxmemory on all nodes. A full change stream with KEEP also causes OOM errors; run 'raftkv-cli doctor' to check."

      - alert: RaftkvChangeStreamBacklog
        # All nodes report each stream. A lagging node may still report an old backlog.
        expr: max by (job, shard, db, stream) (raftkv_change_stream_backlog_ratio and on (job, instance) raftkv_raft_is_leader == 1) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "unacknowledged events fill {{ $value | humanizePercentage }} of the change stream {{ $labels.stream }} in {{ $labels.job }}"
          description: "A full stream drops events or, with KEEP, refuses writes. Run 'raftkv-cli changes list' to find the slowest consumer group."

      - alert: RaftkvChangeStreamDroppedEvents
        # The counter is replicated. It falls back while a node replays its log, which increase() would count as new drops.
        expr: >-
          max by (job, shard, db, stream) (raftkv_change_stream_dropped_events_total)
          > min_over_time((max by (job, shard, db, stream) (raftkv_change_stream_dropped_events_total))[1h:1m])
        labels: {severity: warning}
        annotations:
          summary: "the change stream {{ $labels.stream }} in {{ $labels.job }} has dropped unacknowledged events in the last hour"
          description: "Resynchronize the consumers that received a 'gap' event, and increase MAXBYTES or use KEEP."

      - alert: RaftkvDataDiffered
        expr: increase(raftkv_digest_mismatches_total[1h]) > 0 or increase(raftkv_digest_undecided_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "the data on {{ $labels.instance }} diverged from the other nodes"
          description: "See 'When data diverges' in docs/operating/recovery.md, and find the cause."

      - alert: RaftkvSnapshotsFail
        expr: increase(raftkv_raft_snapshots_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write a snapshot, so its log keeps growing"
          description: "To find the cause, run 'raftkv-cli events' or check raft_snapshot_last_error in INFO raft."

      # Each backup registers its maximum age with the cluster. Lagging nodes are ignored.
      - alert: RaftkvBackupIsFailing
        expr: min by (job, shard) (raftkv_backups_failing and raftkv_backup_first_timestamp_seconds > 0) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a backup of {{ with $labels.shard }}shard {{ . }} of {{ end }}{{ $labels.job }} is out of date, is missing files, or is failing"
          description: "Run 'raftkv-cli doctor' to see which backup is affected and why. If you stopped the backup on purpose, run 'raftkv-cli backup end'."

      - alert: RaftkvBackupIsNotVerified
        expr: >-
          max by (job, shard) (raftkv_backups_expected) > 0
          unless min by (job, shard) (raftkv_backup_verified_age_seconds >= 0) < 86400
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: "no backup of {{ with $labels.shard }}shard {{ . }} of {{ end }}{{ $labels.job }} has passed verification (a test restore) for at least two days"
          description: "Check that 'raftkv-cli backup verify' runs daily. To see its log, run: journalctl -u raftkv-backup-verify"

      - alert: RaftkvNoBackup
        expr: max by (job, shard) (raftkv_backup_first_timestamp_seconds) == 0
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.shard }}shard {{ . }} of {{ end }}{{ $labels.job }} has never been backed up"
          description: "Start raftkv-backup.service, or remove this rule if the data does not need to be backed up."

      - alert: RaftkvClientsWait
        expr: histogram_quantile(0.99, sum by (instance, shard, le) (rate(raftkv_request_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 request latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "The cause is either a slow disk or slow commands. Check SLOWLOG and INFO commandstats for slow commands."

      - alert: RaftkvCertificateExpires
        expr: (raftkv_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "a TLS certificate on {{ $labels.instance }} expires within 14 days"
          description: "Run 'raftkv-cli doctor' to see whether it is the node's certificate or a CA certificate. Replace the file; the node reloads it automatically."

      - alert: RaftkvTlsFilesUnusable
        expr: raftkv_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not load its TLS files, and would fail to restart"
          description: "Run 'raftkv-cli doctor' to see why. The previously loaded files remain in use."

  - name: raftkv-shards
    rules:
      - alert: RaftkvShardSilent
        expr: max by (job, shard) (label_replace(raftkv_shard_silent_seconds, "shard", "$1", "other", "(.*)")) > 10
        for: 20s
        labels: {severity: critical}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} is not responding to another shard, so its slots may be unavailable"
          description: "The shard has no leader, was restored from a backup, or is unreachable on its peer ports. Run 'raftkv-cli doctor'."

      - alert: RaftkvSlotConflict
        expr: max by (job) (raftkv_shard_slot_conflict) > 0
        for: 20s
        labels: {severity: critical}
        annotations:
          summary: "some slots of {{ $labels.job }} have no owner or two owners"
          description: "Their keys are unavailable, or clients see different data. Run 'raftkv-cli doctor'."

      - alert: RaftkvShardHasNoBackup
        expr: max by (job, shard) (label_replace(raftkv_shard_backup_missing, "shard", "$1", "other", "(.*)")) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} owns slots but is missing from a backup that covers other shards"
          description: "A restore would fail. Check that the backup service can reach this shard. To see its log, run: journalctl -u raftkv-backup"

      - alert: RaftkvShardHasNotJoined
        expr: max by (job, shard, phase) (raftkv_shard_phase{phase=~"waiting|detached|joining"} and on (job, instance) raftkv_raft_is_leader == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} has not joined the cluster (state: {{ $labels.phase }}), so it is not serving any keys"
          description: "Run 'raftkv-cli doctor' to see how to join the shard to the cluster."

      - alert: RaftkvShardOutdated
        # Compares with an earlier version, because the shards are not scraped at the same moment.
        expr: >-
          max by (job, shard) (raftkv_shard_shared_version and on (job, instance) raftkv_shard_phase{phase="serving"})
          < on (job) group_left max by (job) (raftkv_shard_shared_version offset 2m)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} has not applied a change to users, functions or settings"
          description: "A deleted user may still be able to log in to that shard. Check that the shard can commit writes and can reach another shard."

      - alert: RaftkvImportStalled
        expr: min by (job, shard) (raftkv_shard_import_idle_seconds) > 120
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} is importing slots but is not receiving any keys"
          description: "The 'raftkv-cli shards' command that was moving the slots has exited or is hung. Run it again, or run 'raftkv-cli shards abort'."
