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
          description: "A quorum of voters must be up and connected. The status page of any node shows which are missing."

      - alert: RaftkvWritesWait
        expr: raftkv_raft_is_leader == 1 and raftkv_raft_last_index > raftkv_raft_applied_index and changes(raftkv_raft_applied_index[1m]) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "writes have been stalled on the leader {{ $labels.instance }} for over a minute"
          description: "No quorum is syncing them to disk, or a long command blocks them. Run raftkv-cli doctor."

      - alert: RaftkvNodeDown
        expr: raftkv_raft_peer_active == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }}{{ with $labels.shard }} of shard {{ . }}{{ end }} does not respond to the leader {{ $labels.instance }}"
          description: "Restart it, and take no other node down meanwhile. If it is permanently lost, run raftkv-cli members replace."

      - alert: RaftkvLinkDown
        # RaftkvNodeDown covers a node that the leader cannot reach either.
        expr: raftkv_raft_peer_connected == 0 and on (job, shard, peer) raftkv_raft_peer_active == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}, which the leader can reach"
          description: "The next election may fail. Take no node down, and check the firewall and --cluster_secret_file."

      - alert: RaftkvLeaderChanges
        expr: increase(raftkv_raft_leader_changes_total[10m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | printf \"%.0f\" }} leader changes in 10 minutes"
          description: "A node, its disk or its network stalls: raftkv-cli events shows when and why."

      - alert: RaftkvFollowerBehind
        expr: raftkv_raft_peer_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }}{{ with $labels.shard }} of shard {{ . }}{{ end }} is {{ $value }} log entries behind"
          description: "It cannot keep up with the write rate. Check its disk and CPU."

      - alert: RaftkvClockSkew
        expr: abs(raftkv_raft_clock_skew_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "clock skew between the cluster and {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "raftkv-cli doctor shows which clock is wrong, and what to do."

      - alert: RaftkvSlowSyncs
        expr: histogram_quantile(0.99, rate(raftkv_raft_sync_duration_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 fsync latency of the log on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Each write waits for an fsync on a quorum of nodes."

      - alert: RaftkvDiskFull
        expr: raftkv_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full: the node refuses writes"
          description: "Free disk space; the node recovers automatically. It also reports this if its files were deleted: run raftkv-cli doctor."

      - alert: RaftkvDiskFillsUp
        expr: predict_linear(raftkv_disk_free_bytes[1h], 6 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within six hours"
          description: "Writes are refused below 352 MiB of free space."

      - alert: RaftkvMemoryFull
        expr: raftkv_memory_max_of_members_bytes > 0 and raftkv_memory_used_dataset_bytes / raftkv_memory_max_of_members_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the dataset uses over 90% of the lowest maxmemory in {{ with $labels.shard }}shard {{ . }}{{ else }}the cluster{{ end }}"
          description: "At the limit, writes fail with OOM. Delete data, or raise --maxmemory on all nodes."

      - alert: RaftkvWritesRefused
        # The series begins with the first errors, which increase() does not count.
        expr: increase(raftkv_errors_total{err="OOM"}[5m]) > 0 or ((raftkv_errors_total{err="OOM"} unless raftkv_errors_total{err="OOM"} offset 5m) and on (job, instance) raftkv_up offset 5m)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes with OOM errors"
          description: "Delete data, or raise --maxmemory on all nodes."

      - alert: RaftkvDataDiffered
        expr: increase(raftkv_digest_mismatches_total[1h]) > 0 or increase(raftkv_digest_undecided_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "the data of {{ $labels.instance }} diverged from the other replicas"
          description: "See 'When data differ' in docs/operating/recovery.md, and find the cause."

      - alert: RaftkvSnapshotsFail
        expr: increase(raftkv_raft_snapshots_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't write its snapshots, and its log grows"
          description: "raftkv-cli events and raft_snapshot_last_error in INFO raft show why."

      # Each backup has told the cluster how old it may get. A node that is behind does not count.
      - alert: RaftkvBackupIsFailing
        expr: min by (job, shard) (raftkv_backups_failing and raftkv_backup_first_timestamp_seconds > 0) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a backup of {{ with $labels.shard }}shard {{ . }} of {{ end }}{{ $labels.job }} is too old, has lost files, or does not work"
          description: "raftkv-cli doctor says which, and why. If it was ended on purpose: raftkv-cli backup end."

      - alert: RaftkvBackupIsNotVerified
        expr: >-
          max by (job, shard) (raftkv_backups_expected) > 0
          unless min by (job, shard) (raftkv_backup_verified_age_seconds >= 0) < 86400
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: "no backup of {{ with $labels.shard }}shard {{ . }} of {{ end }}{{ $labels.job }} has passed a trial restore for days"
          description: "Check that raftkv-cli backup verify runs daily: journalctl -u raftkv-backup-verify."

      - alert: RaftkvNoBackup
        expr: max by (job, shard) (raftkv_backup_first_timestamp_seconds) == 0
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.shard }}shard {{ . }} of {{ end }}{{ $labels.job }} has never had a backup"
          description: "Start raftkv-backup.service, or remove this rule if the data need no backup."

      - alert: RaftkvClientsWait
        expr: histogram_quantile(0.99, sum by (instance, shard, le) (rate(raftkv_request_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 request latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Slow disks, or long commands: SLOWLOG and INFO commandstats show which."

      - alert: RaftkvCertificateExpires
        expr: (raftkv_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires within 14 days"
          description: "It may be that of an authority: raftkv-cli doctor names it. Replace the file; the node reloads it automatically."

      - alert: RaftkvTlsFilesUnusable
        expr: raftkv_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't load its TLS files, and would fail to restart"
          description: "raftkv-cli doctor shows why. The previously loaded files stay in use."

  - name: raftkv-shards
    rules:
      - alert: RaftkvShardSilent
        expr: max by (job, shard) (label_replace(raftkv_shard_silent_seconds, "shard", "$1", "other", "(.*)")) > 10
        for: 20s
        labels: {severity: critical}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} does not answer another shard, so its slots may be unavailable"
          description: "It has no leader, was restored, or can't be reached at its peer ports. Run raftkv-cli doctor."

      - alert: RaftkvShardHasNoBackup
        expr: max by (job, shard) (label_replace(raftkv_shard_backup_missing, "shard", "$1", "other", "(.*)")) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} owns slots, and lacks the backup that other shards have"
          description: "A restore would fail. Check that raftkv-cli backup reaches this shard: journalctl -u raftkv-backup."

      - alert: RaftkvShardHasNotJoined
        expr: max by (job, shard, phase) (raftkv_shard_phase{phase=~"waiting|detached|joining"} and on (job, instance) raftkv_raft_is_leader == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} is {{ $labels.phase }}, and serves no keys"
          description: "raftkv-cli doctor says which command of raftkv-cli shards it waits for."

      - alert: RaftkvShardOutdated
        # Compares with an earlier version, because the shards are not scraped at the same moment.
        expr: >-
          max by (job, shard) (raftkv_shard_shared_version and on (job, instance) raftkv_shard_phase{phase="serving"})
          < on (job) group_left max by (job) (raftkv_shard_shared_version offset 2m)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} lacks a change of users, functions or settings"
          description: "A deleted user may still work there. Check that the shard can write, and reaches another shard."

      - alert: RaftkvImportStalled
        expr: min by (job, shard) (raftkv_shard_import_idle_seconds) > 120
        labels: {severity: warning}
        annotations:
          summary: "shard {{ $labels.shard }} of {{ $labels.job }} imports slots, but gets no keys"
          description: "The raftkv-cli shards that moves them has ended or hangs. Run it again, or run raftkv-cli shards abort."
