# Each alert fires when there is a reason, and none without one: promtool test rules raftkv.rules.test.yml
rule_files: [raftkv.rules.yml]
evaluation_interval: 1m

tests:
  - name: nothing is wrong, though one follower knew no leader for a moment and was behind for another
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_has_leader{job="raftkv", instance="n1"}', values: "1x120"}
      - {series: 'raftkv_raft_has_leader{job="raftkv", instance="n2"}', values: "1x50 0x5 1x65"}
      - {series: 'raftkv_raft_peer_active{job="raftkv", instance="n1", peer="2"}', values: "1x120"}
      - {series: 'raftkv_raft_leader_changes_total{job="raftkv", instance="n1"}', values: "1x60 3x60"}
      - {series: 'raftkv_raft_peer_lag_entries{job="raftkv", instance="n1", peer="2"}', values: "0x50 20000x3 100x65"}
      - {series: 'raftkv_raft_sync_duration_seconds_bucket{job="raftkv", instance="n1", le="0.0064"}', values: "0+60x120"}
      - {series: 'raftkv_raft_sync_duration_seconds_bucket{job="raftkv", instance="n1", le="+Inf"}', values: "0+60x120"}
      - {series: 'raftkv_disk_full{job="raftkv", instance="n1"}', values: "0x120"}
      - {series: 'raftkv_disk_free_bytes{job="raftkv", instance="n1"}', values: "100e9-1e6x120"}
      - {series: 'raftkv_memory_max_of_members_bytes{job="raftkv", instance="n1"}', values: "1e9x120"}
      - {series: 'raftkv_memory_used_dataset_bytes{job="raftkv", instance="n1"}', values: "800e6x120"}
      - {series: 'raftkv_memory_max_of_members_bytes{job="raftkv", instance="without-limit"}', values: "0x120"}
      - {series: 'raftkv_memory_used_dataset_bytes{job="raftkv", instance="without-limit"}', values: "800e6x120"}
      - {series: 'raftkv_memory_max_of_members_bytes{job="raftkv", instance="full-cache"}', values: "1e9x120"}
      - {series: 'raftkv_memory_used_dataset_bytes{job="raftkv", instance="full-cache"}', values: "1e9x120"}
      - {series: 'raftkv_memory_protected_bytes{job="raftkv", instance="full-cache"}', values: "300e6x120"}
      - {series: 'raftkv_memory_can_evict{job="raftkv", instance="full-cache"}', values: "1x120"}
      - {series: 'raftkv_digest_mismatches_total{job="raftkv", instance="n1"}', values: "0x120"}
      - {series: 'raftkv_digest_undecided_total{job="raftkv", instance="n1"}', values: "0x120"}
      - {series: 'raftkv_raft_snapshots_failed_total{job="raftkv", instance="n1"}', values: "1x120"}
      - {series: 'raftkv_raft_is_leader{job="raftkv", instance="n1"}', values: "1x120"}
      - {series: 'raftkv_raft_last_index{job="raftkv", instance="n1"}', values: "7x60 8+1x60"}
      - {series: 'raftkv_raft_applied_index{job="raftkv", instance="n1"}', values: "7x60 7+1x60"}
      - {series: 'raftkv_errors_total{job="raftkv", instance="n1", err="OOM"}', values: "5x120"}
      - {series: 'raftkv_request_duration_seconds_bucket{job="raftkv", instance="n1", le="0.004096"}', values: "0+60x120"}
      - {series: 'raftkv_request_duration_seconds_bucket{job="raftkv", instance="n1", le="+Inf"}', values: "0+60x120"}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: []}

  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_has_leader{job="raftkv", instance="n1"}', values: "1x50 0x70"}
      - {series: 'raftkv_raft_peer_active{job="raftkv", instance="n1", peer="2"}', values: "1x50 0x70"}
      - {series: 'raftkv_raft_leader_changes_total{job="raftkv", instance="n1"}', values: "1+1x120"}
      - {series: 'raftkv_raft_peer_lag_entries{job="raftkv", instance="n1", peer="2"}', values: "0x50 20000x70"}
      - {series: 'raftkv_raft_sync_duration_seconds_bucket{job="raftkv", instance="n1", le="0.1024"}', values: "0x120"}
      - {series: 'raftkv_raft_sync_duration_seconds_bucket{job="raftkv", instance="n1", le="0.2048"}', values: "0+60x120"}
      - {series: 'raftkv_raft_sync_duration_seconds_bucket{job="raftkv", instance="n1", le="+Inf"}', values: "0+60x120"}
      - {series: 'raftkv_disk_full{job="raftkv", instance="n1"}', values: "1x120"}
      - {series: 'raftkv_disk_free_bytes{job="raftkv", instance="n1"}', values: "100e9-500e6x120"}
      - {series: 'raftkv_memory_max_of_members_bytes{job="raftkv", instance="n1"}', values: "1e9x120"}
      - {series: 'raftkv_memory_used_dataset_bytes{job="raftkv", instance="n1"}', values: "950e6x120"}
      - {series: 'raftkv_digest_mismatches_total{job="raftkv", instance="n1"}', values: "0x100 1x20"}
      - {series: 'raftkv_digest_undecided_total{job="raftkv", instance="n2"}', values: "0x100 1x20"}
      - {series: 'raftkv_raft_snapshots_failed_total{job="raftkv", instance="n1"}', values: "0x100 1x20"}
      - {series: 'raftkv_raft_is_leader{job="raftkv", instance="n1"}', values: "1x120"}
      - {series: 'raftkv_raft_last_index{job="raftkv", instance="n1"}', values: "1+1x100 103x20"}
      - {series: 'raftkv_raft_applied_index{job="raftkv", instance="n1"}', values: "0+1x100 100x20"}
      - {series: 'raftkv_errors_total{job="raftkv", instance="n1", err="OOM"}', values: "0x110 5+5x10"}
      - {series: 'raftkv_request_duration_seconds_bucket{job="raftkv", instance="n1", le="0.524288"}', values: "0x120"}
      - {series: 'raftkv_request_duration_seconds_bucket{job="raftkv", instance="n1", le="1.048576"}', values: "0+60x120"}
      - {series: 'raftkv_request_duration_seconds_bucket{job="raftkv", instance="n1", le="+Inf"}', values: "0+60x120"}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="RaftkvNoLeader", severity="critical"}', value: 1}
          - {labels: '{alertname="RaftkvWritesWait", severity="critical"}', value: 1}
          - {labels: '{alertname="RaftkvWritesRefused", severity="critical"}', value: 1}
          - {labels: '{alertname="RaftkvNodeDown", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvLeaderChanges", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvFollowerBehind", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvSlowSyncs", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvDiskFull", severity="critical"}', value: 1}
          - {labels: '{alertname="RaftkvDiskFillsUp", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvMemoryFull", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvDataDiffered", severity="critical"}', value: 2}
          - {labels: '{alertname="RaftkvSnapshotsFail", severity="warning"}', value: 1}
          - {labels: '{alertname="RaftkvClientsWait", severity="warning"}', value: 1}
    alert_rule_test:
      - alertname: RaftkvSlowSyncs
        eval_time: 2h
        exp_alerts:
          - exp_labels: {job: raftkv, instance: n1, severity: warning}
            exp_annotations:
              summary: p99 log fsync latency on n1 is 203.8ms
              description: Slow fsyncs delay writes, because each write waits for an fsync on a quorum of nodes. Check this node's disk.
      - alertname: RaftkvLeaderChanges
        eval_time: 2h
        exp_alerts:
          - exp_labels: {job: raftkv, instance: n1, severity: warning}
            exp_annotations:
              summary: n1 saw 10 leader changes in 10 minutes
              description: "A node, its disk or its network is stalling. Run 'raftkv-cli events' to see when and why."

  - name: no node answers
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_has_leader{job="raftkv", instance="n1"}', values: "1x50 stale"}
      - {series: 'raftkv_raft_has_leader{job="raftkv", instance="n2"}', values: "1x50 stale"}
      - {series: 'raftkv_raft_has_leader{job="another", instance="n1"}', values: "1x120"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2h
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftkvNoLeader", alertstate="firing", job="raftkv", severity="critical"}', value: 1}

  - name: a follower reaches neither node 3, which the leader can reach, nor node 4, which is down
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_peer_active{job="raftkv", instance="n1", peer="3"}', values: "1x10"}
      - {series: 'raftkv_raft_peer_active{job="raftkv", instance="n1", peer="4"}', values: "0x10"}
      - {series: 'raftkv_raft_peer_connected{job="raftkv", instance="n2", peer="3"}', values: "0x10"}
      - {series: 'raftkv_raft_peer_connected{job="raftkv", instance="n2", peer="4"}', values: "0x10"}
      - {series: 'raftkv_raft_peer_connected{job="raftkv", instance="n4", peer="3"}', values: "1x10"}
    promql_expr_test:
      - expr: count by (instance, peer) (ALERTS{alertname="RaftkvLinkDown", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{instance="n2", peer="3"}', value: 1}]

  - name: backups have stopped, were never made, are not verified, were ended, or are well with a node that is behind
    interval: 4m
    input_series:
      - {series: 'raftkv_backup_first_timestamp_seconds{job="stopped", instance="n1"}', values: "9x740"}
      - {series: 'raftkv_backups_failing{job="stopped", instance="n1"}', values: "1x740"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="stopped", instance="n2"}', values: "0x740"}
      - {series: 'raftkv_backups_failing{job="stopped", instance="n2"}', values: "0x740"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="never", instance="n3"}', values: "0x740"}
      - {series: 'raftkv_backups_expected{job="never", instance="n3"}', values: "0x740"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="unverified", instance="n4"}', values: "9x740"}
      - {series: 'raftkv_backups_expected{job="unverified", instance="n4"}', values: "1x740"}
      - {series: 'raftkv_backup_verified_age_seconds{job="unverified", instance="n4"}', values: "-1x740"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="ended", instance="n5"}', values: "9x740"}
      - {series: 'raftkv_backups_expected{job="ended", instance="n5"}', values: "0x740"}
      - {series: 'raftkv_backups_failing{job="ended", instance="n5"}', values: "0x740"}
      - {series: 'raftkv_backup_verified_age_seconds{job="ended", instance="n5"}', values: "-1x740"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="well", instance="n6"}', values: "9x740"}
      - {series: 'raftkv_backups_expected{job="well", instance="n6"}', values: "1x740"}
      - {series: 'raftkv_backups_failing{job="well", instance="n6"}', values: "0x740"}
      - {series: 'raftkv_backup_verified_age_seconds{job="well", instance="n6"}', values: "5x740"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="well", instance="n7"}', values: "9x740"}
      - {series: 'raftkv_backups_failing{job="well", instance="n7"}', values: "1x740"}
      - {series: 'raftkv_backup_verified_age_seconds{job="well", instance="n7"}', values: "900000x740"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname=~".*Backup.*", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: count by (job, alertname) (ALERTS{alertname=~".*Backup.*", alertstate="firing"})
        eval_time: 49h
        exp_samples:
          - {labels: '{job="stopped", alertname="RaftkvBackupIsFailing"}', value: 1}
          - {labels: '{job="never", alertname="RaftkvNoBackup"}', value: 1}
          - {labels: '{job="unverified", alertname="RaftkvBackupIsNotVerified"}', value: 1}

  - name: the first refusals come between two scrapes
    interval: 1m
    input_series:
      - {series: 'raftkv_up{job="raftkv", instance="n1"}', values: "1x30"}
      - {series: 'raftkv_errors_total{job="raftkv", instance="n1", err="OOM"}', values: "_x10 500x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="RaftkvWritesRefused"})', eval_time: 12m, exp_samples: [{labels: "{}", value: 1}]}
      - {expr: 'count(ALERTS{alertname="RaftkvWritesRefused"})', eval_time: 20m, exp_samples: []}

  - name: node 1 has a certificate for 14 days and 10 minutes, node 2 no TLS, node 3 a bad file
    interval: 1m
    input_series:
      - {series: 'raftkv_tls_certificate_expiry_timestamp_seconds{job="raftkv", instance="n1"}', values: "1210200x30"}
      - {series: 'raftkv_tls_certificate_expiry_timestamp_seconds{job="raftkv", instance="n2"}', values: "0x30"}
      - {series: 'raftkv_tls_reload_failed{job="raftkv", instance="n3"}', values: "0x10 1x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname=~"Raftkv(Certificate|Tls).*"})', eval_time: 5m, exp_samples: []}
      - expr: count by (instance, alertname) (ALERTS{alertname=~"Raftkv(Certificate|Tls).*", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{instance="n1", alertname="RaftkvCertificateExpires"}', value: 1}
          - {labels: '{instance="n3", alertname="RaftkvTlsFilesUnusable"}', value: 1}

  - name: one change stream fills up and one drops events, while a node that replays its log reports the past of a third
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_is_leader{job="j", instance="n1"}', values: "1x90"}
      - {series: 'raftkv_raft_is_leader{job="j", instance="n2"}', values: "0x90"}
      - {series: 'raftkv_change_stream_backlog_ratio{job="j", instance="n1", stream="fills"}', values: "0.1x10 0.9x20 0x58"}
      - {series: 'raftkv_change_stream_dropped_events_total{job="j", instance="n1", stream="drops"}', values: "0x10 50x79"}
      - {series: 'raftkv_change_stream_dropped_events_total{job="j", instance="n2", stream="drops"}', values: "0x10 50x79"}
      - {series: 'raftkv_change_stream_backlog_ratio{job="j", instance="n1", stream="well"}', values: "0.7x90"}
      - {series: 'raftkv_change_stream_backlog_ratio{job="j", instance="n2", stream="well"}', values: "0.7x10 1x15 0.7x63"}
      - {series: 'raftkv_change_stream_dropped_events_total{job="j", instance="n1", stream="well"}', values: "9x90"}
      - {series: 'raftkv_change_stream_dropped_events_total{job="j", instance="n2", stream="well"}', values: "9x10 4x15 9x63"}
    promql_expr_test:
      - expr: count by (stream, alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{stream="fills", alertname="RaftkvChangeStreamBacklog"}', value: 1}
          - {labels: '{stream="drops", alertname="RaftkvChangeStreamDroppedEvents"}', value: 1}
      - {expr: ALERTS, eval_time: 80m, exp_samples: []}

  - name: a cluster gets shards, a new node of shard 1 knows nothing yet, and shard 3 is removed
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_has_leader{job="j", instance="a1"}', values: "1x10 stale"}
      - {series: 'raftkv_raft_has_leader{job="j", instance="a1", shard="1"}', values: "_x11 1x50"}
      - {series: 'raftkv_raft_has_leader{job="j", instance="a2"}', values: "_x20 0x40"}
      - {series: 'raftkv_raft_has_leader{job="j", instance="c1", shard="3"}', values: "_x11 1x10 stale"}
      - {series: 'raftkv_shard_shared_version{job="j", instance="a1", shard="1"}', values: "1+1x60"}
      - {series: 'raftkv_shard_shared_version{job="j", instance="b1", shard="2"}', values: "0+1x60"}
      - {series: 'raftkv_shard_phase{job="j", instance="b1", shard="2", phase="serving"}', values: "1x60"}
      - {series: 'raftkv_shard_phase{job="j", instance="b2", shard="2", phase="waiting"}', values: "1x60"}
      - {series: 'raftkv_raft_is_leader{job="j", instance="b2", shard="2"}', values: "0x60"}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a shard that is well hides no problem of another one with the same node ids
    interval: 1m
    input_series:
      - {series: 'raftkv_raft_has_leader{job="j", instance="a1", shard="1"}', values: "1x30"}
      - {series: 'raftkv_raft_has_leader{job="j", instance="b1", shard="2"}', values: "0x30"}
      - {series: 'raftkv_raft_peer_active{job="j", instance="a1", shard="1", peer="3"}', values: "1x30"}
      - {series: 'raftkv_raft_peer_connected{job="j", instance="b1", shard="2", peer="3"}', values: "0x30"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="j", instance="a1", shard="1"}', values: "9x30"}
      - {series: 'raftkv_backups_failing{job="j", instance="a1", shard="1"}', values: "0x30"}
      - {series: 'raftkv_backup_first_timestamp_seconds{job="j", instance="b1", shard="2"}', values: "9x30"}
      - {series: 'raftkv_backups_failing{job="j", instance="b1", shard="2"}', values: "1x30"}
      - {series: 'raftkv_shard_silent_seconds{job="j", instance="a1", shard="1", other="2"}', values: "0+60x30"}
      - {series: 'raftkv_shard_silent_seconds{job="j", instance="a1", shard="1", other="3"}', values: "0.4x30"}
      - {series: 'raftkv_shard_slot_conflict{job="j", instance="a1", shard="1", other="3"}', values: "1x30"}
      - {series: 'raftkv_shard_backup_missing{job="j", instance="a1", shard="1", other="3"}', values: "1x30"}
      - {series: 'raftkv_shard_shared_version{job="j", instance="a1", shard="1"}', values: "8x30"}
      - {series: 'raftkv_shard_shared_version{job="j", instance="c1", shard="3"}', values: "7x30"}
      - {series: 'raftkv_shard_phase{job="j", instance="c1", shard="3", phase="serving"}', values: "1x30"}
      - {series: 'raftkv_shard_import_idle_seconds{job="j", instance="c1", shard="3"}', values: "0+60x30"}
      - {series: 'raftkv_shard_shared_version{job="j", instance="d1", shard="4"}', values: "0x30"}
      - {series: 'raftkv_shard_phase{job="j", instance="d1", shard="4", phase="waiting"}', values: "1x30"}
      - {series: 'raftkv_raft_is_leader{job="j", instance="d1", shard="4"}', values: "1x30"}
    promql_expr_test:
      - expr: count by (shard, alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{shard="2", alertname="RaftkvNoLeader"}', value: 1}
          - {labels: '{shard="2", alertname="RaftkvBackupIsFailing"}', value: 1}
          - {labels: '{shard="2", alertname="RaftkvShardSilent"}', value: 1}
          - {labels: '{alertname="RaftkvSlotConflict"}', value: 1}
          - {labels: '{shard="3", alertname="RaftkvShardHasNoBackup"}', value: 1}
          - {labels: '{shard="3", alertname="RaftkvShardOutdated"}', value: 1}
          - {labels: '{shard="3", alertname="RaftkvImportStalled"}', value: 1}
          - {labels: '{shard="4", alertname="RaftkvShardHasNotJoined"}', value: 1}
