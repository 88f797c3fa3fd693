# Alarms for Prometheus: what docs/operating/monitoring.md says is worth one. Scrape each node's /metrics.
groups:
  - name: raftkv
    rules:
      - alert: RaftkvNoLeader
        # Of nodes that are all down nothing is left but what they said before.
        expr: (max by (job) (raftkv_raft_has_leader) or 0 * max by (job) (last_over_time(raftkv_raft_has_leader[1d]))) == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: no node that answers knows a leader, nothing can be written"
          description: "Count the nodes that run and reach each other: a majority must. The page of any node says which are missing."

      - alert: RaftkvWritesWait
        expr: raftkv_raft_is_leader == 1 and raftkv_raft_last_index > raftkv_raft_applied_index and changes(raftkv_raft_applied_index[1m]) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "writes have waited at {{ $labels.instance }}, the leader, for over a minute"
          description: "A majority of the disks does not store them, or a long command holds them up: raftkv-cli doctor tells which."

      - alert: RaftkvNodeDown
        expr: raftkv_raft_peer_active == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }} does not answer its leader {{ $labels.instance }}"
          description: "Start it again, and take no other node down meanwhile. If it is lost for ever: raftkv-cli members replace."

      - alert: RaftkvLinkDown
        # For a node that the leader misses, too, there is RaftkvNodeDown.
        expr: raftkv_raft_peer_connected == 0 and on (job, peer) raftkv_raft_peer_active == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}, which answers the leader"
          description: "The next election may fail. Take no node down, and look at the firewall and at --cluster_secret_file."

      - alert: RaftkvLeaderChanges
        expr: increase(raftkv_raft_leader_changes_total[10m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | printf \"%.0f\" }} new leaders in ten minutes"
          description: "A node, its disk or its network stalls: raftkv-cli events tells when and why."

      - alert: RaftkvFollowerBehind
        expr: raftkv_raft_peer_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }} is {{ $value }} log entries behind"
          description: "It is slower than the writes. Look at its disk and its processor."

      - alert: RaftkvClockSkew
        expr: abs(raftkv_raft_clock_skew_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the cluster's time is {{ $value | humanizeDuration }} away from the clock of {{ $labels.instance }}"
          description: "raftkv-cli doctor tells which of the two is wrong, and what to do."

      - alert: RaftkvSlowSyncs
        expr: histogram_quantile(0.99, rate(raftkv_raft_sync_duration_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the log's syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Each write waits for the disks of a majority."

      - alert: RaftkvDiskFull
        expr: raftkv_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full: it takes no writes"
          description: "Make room; the node goes on by itself."

      - alert: RaftkvDiskFillsUp
        expr: predict_linear(raftkv_disk_free_bytes[1h], 6 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within six hours"
          description: "Writes are refused below 352 MiB."

      - alert: RaftkvMemoryFull
        expr: raftkv_memory_max_of_members_bytes > 0 and raftkv_memory_used_dataset_bytes / raftkv_memory_max_of_members_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the data take 90 % of the memory that the members allow"
          description: "Above it writes get OOM. Delete some, or raise --maxmemory on all nodes."

      - alert: RaftkvWritesRefused
        # The series begins with the first errors, which increase() does not count.
        expr: increase(raftkv_errors_total{err="OOM"}[5m]) > 0 or ((raftkv_errors_total{err="OOM"} unless raftkv_errors_total{err="OOM"} offset 5m) and on (job, instance) raftkv_up offset 5m)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for want of memory"
          description: "Delete data, or raise --maxmemory on all nodes."

      - alert: RaftkvDataDiffered
        expr: increase(raftkv_digest_mismatches_total[1h]) > 0 or increase(raftkv_digest_undecided_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "the data of {{ $labels.instance }} differed from the other nodes'"
          description: "See 'When data differ' in docs/operating/recovery.md: look for the cause."

      - alert: RaftkvSnapshotsFail
        expr: increase(raftkv_raft_snapshots_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't write its snapshots, and its log grows"
          description: "raftkv-cli events and raft_snapshot_last_error in INFO raft say why."

      # For raftkv-cli backup --follow. With one backup each night, make it 26 hours.
      - alert: RaftkvBackupIsOld
        expr: min by (job) (raftkv_backup_age_seconds >= 0) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "journalctl -u raftkv-backup says why, on the machine that makes the backups."

      - alert: RaftkvNoBackup
        expr: max by (job) (raftkv_backup_age_seconds) < 0
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has never had a backup"
          description: "Start raftkv-backup.service, or remove this rule if the data need no backup."

      - alert: RaftkvClientsWait
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(raftkv_request_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "one of a hundred clients of {{ $labels.instance }} waits {{ $value | humanizeDuration }}"
          description: "Slow disks, or long commands: SLOWLOG and INFO commandstats tell which."

      - alert: RaftkvCertificateExpires
        expr: (raftkv_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires within 14 days"
          description: "Replace the file that tls_cert_file names; the node reads it by itself."

      - alert: RaftkvTlsFilesUnusable
        expr: raftkv_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't use its files for TLS, and would not start again"
          description: "raftkv-cli doctor says why. The previous files stay in force."
