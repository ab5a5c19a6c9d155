# Unit tests for `promtool test rules`. Each case lists all alerts that fire, so it also shows that the others do not.
rule_files: [../../../argosy/gateway/http/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a busy cluster that has just lost a replica
    interval: 1m
    input_series:
      - {series: 'up{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="b"}', values: 0x40}
      - {series: 'argosy_cluster_unavailable_ranges{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_under_replicated_ranges{job="argosy", instance="a"}', values: 0x30 3x10}
      - {series: 'argosy_cluster_quarantined_replicas{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_inconsistent_ranges{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_broken_links{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_sick_nodes{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_room_warnings{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_failing_gateways{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_backup_timestamp_seconds{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_backup_timestamp_seconds{job="argosy", instance="b"}', values: 0+60x40}
      - {series: 'argosy_backup_interval_seconds{job="argosy", instance="a"}', values: 120x40}
      - {series: 'argosy_aborts_total{job="argosy", instance="a", cause="read_conflict"}', values: 0+60x40}
      - {series: 'argosy_requests_total{job="argosy", instance="a", kind="commit", outcome="ok"}', values: 0+600x40}
      - {series: 'argosy_gc_failed_passes_total{job="argosy", instance="a"}', values: 0+1x40}
      - {series: 'argosy_gc_passes_total{job="argosy", instance="a"}', values: 0+1x40}
      - {series: 'argosy_gc_lag_seconds{job="argosy", instance="a"}', values: 600x40}
      - {series: 'argosy_gc_refused_deletions_total{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_internal_errors_total{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_writes_stalled{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_disk_headroom_bytes{job="argosy", instance="a"}', values: 20x40}
      - {series: 'argosy_disk_size_bytes{job="argosy", instance="a"}', values: 100x40}
      - {series: 'argosy_fsync_duration_seconds_bucket{job="argosy", instance="a", le="0.1"}', values: 0+100x40}
      - {series: 'argosy_fsync_duration_seconds_bucket{job="argosy", instance="a", le="10.0"}', values: 0+100x40}
      - {series: 'argosy_fsync_duration_seconds_bucket{job="argosy", instance="a", le="+Inf"}', values: 0+100x40}
      - {series: 'argosy_request_duration_seconds_bucket{job="argosy", instance="a", kind="put", le="0.5"}', values: 0+100x40}
      - {series: 'argosy_request_duration_seconds_bucket{job="argosy", instance="a", kind="put", le="10.0"}', values: 0+100x40}
      - {series: 'argosy_request_duration_seconds_bucket{job="argosy", instance="a", kind="put", le="+Inf"}', values: 0+100x40}
      - {series: 'argosy_busy_seconds_total{job="argosy", instance="a"}', values: 0+58x40}
      - {series: 'argosy_overload_rejections_total{job="argosy", instance="a"}', values: 7x40}
      - {series: 'argosy_apply_lag_entries{job="argosy", instance="a"}', values: 40x40}
      - {series: 'argosy_replicas{job="argosy", instance="a"}', values: 4x40}
      - {series: 'argosy_elections_total{job="argosy", instance="a"}', values: 4x40}
      - {series: 'argosy_certificate_expiry_timestamp_seconds{job="argosy", instance="a", file="node.crt"}', values: 9000000x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: []

  - name: the problems of a cluster
    interval: 1m
    input_series:
      - {series: 'up{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="b"}', values: 0x40}
      - {series: 'argosy_cluster_unavailable_ranges{job="argosy", instance="a"}', values: 2x40}
      - {series: 'argosy_cluster_gc_blocking_range{job="argosy", instance="a", range="7"}', values: 1x40}
      - {series: 'argosy_cluster_under_replicated_ranges{job="argosy", instance="a"}', values: 3x40}
      - {series: 'argosy_cluster_quarantined_replicas{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_cluster_inconsistent_ranges{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_cluster_broken_links{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_cluster_sick_nodes{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_cluster_room_warnings{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_cluster_failing_gateways{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_backup_timestamp_seconds{job="argosy", instance="a"}', values: 0x40}
      - {series: 'argosy_backup_interval_seconds{job="argosy", instance="a"}', values: 120x40}
      - {series: 'argosy_aborts_total{job="argosy", instance="a", cause="read_conflict"}', values: 0+300x40}
      - {series: 'argosy_requests_total{job="argosy", instance="a", kind="commit", outcome="ok"}', values: 0+600x40}
      - {series: 'argosy_gc_failed_passes_total{job="argosy", instance="a"}', values: 0+1x40}
      - {series: 'argosy_gc_passes_total{job="argosy", instance="a"}', values: 3x40}
      - {series: 'argosy_gc_lag_seconds{job="argosy", instance="a"}', values: 600+60x40}
      - {series: 'argosy_gc_refused_deletions_total{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_internal_errors_total{job="argosy", instance="a"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="ArgosyRangesUnavailable"}', value: 1}
          - {labels: '{alertname="ArgosyRangesUnderReplicated"}', value: 1}
          - {labels: '{alertname="ArgosyCorruptReplicas"}', value: 1}
          - {labels: '{alertname="ArgosyBrokenLink"}', value: 1}
          - {labels: '{alertname="ArgosySickNode"}', value: 1}
          - {labels: '{alertname="ArgosyLittleRoom"}', value: 1}
          - {labels: '{alertname="ArgosyGatewayFailing"}', value: 1}
          - {labels: '{alertname="ArgosyBackupTooOld"}', value: 1}
          - {labels: '{alertname="ArgosyManyAborts"}', value: 1}
          - {labels: '{alertname="ArgosyDeletionRefused"}', value: 1}
          - {labels: '{alertname="ArgosyInternalError"}', value: 1}
          - {labels: '{alertname="ArgosyGarbageCollectionBlocked"}', value: 1}
          - {labels: '{alertname="ArgosyGarbageCollectionFailing"}', value: 1}
          - {labels: '{alertname="ArgosyGarbageCollectionBehind"}', value: 1}

  - name: the problems of a node
    interval: 1m
    input_series:
      - {series: 'argosy_writes_stalled{job="argosy", instance="a"}', values: 1x40}
      - {series: 'argosy_disk_headroom_bytes{job="argosy", instance="a"}', values: 10x40}
      - {series: 'argosy_disk_size_bytes{job="argosy", instance="a"}', values: 100x40}
      - {series: 'argosy_fsync_duration_seconds_bucket{job="argosy", instance="a", le="0.1"}', values: 0+100x40}
      - {series: 'argosy_fsync_duration_seconds_bucket{job="argosy", instance="a", le="10.0"}', values: 0+110x40}
      - {series: 'argosy_fsync_duration_seconds_bucket{job="argosy", instance="a", le="+Inf"}', values: 0+110x40}
      - {series: 'argosy_request_duration_seconds_bucket{job="argosy", instance="a", kind="put", le="0.5"}', values: 0+100x40}
      - {series: 'argosy_request_duration_seconds_bucket{job="argosy", instance="a", kind="put", le="10.0"}', values: 0+110x40}
      - {series: 'argosy_request_duration_seconds_bucket{job="argosy", instance="a", kind="put", le="+Inf"}', values: 0+110x40}
      - {series: 'argosy_busy_seconds_total{job="argosy", instance="a"}', values: 0+58x40}
      - {series: 'argosy_overload_rejections_total{job="argosy", instance="a"}', values: 0+5x40}
      - {series: 'argosy_apply_lag_entries{job="argosy", instance="a"}', values: 9000x40}
      - {series: 'argosy_replicas{job="argosy", instance="a"}', values: 4x40}
      - {series: 'argosy_elections_total{job="argosy", instance="a"}', values: 0+2x40}
      - {series: 'argosy_certificate_expiry_timestamp_seconds{job="argosy", instance="a", file="node.crt"}', values: 2000000x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="ArgosyWritesStalled"}', value: 1}
          - {labels: '{alertname="ArgosyDiskAlmostFull"}', value: 1}
          - {labels: '{alertname="ArgosySlowDisk"}', value: 1}
          - {labels: '{alertname="ArgosySlowRequests"}', value: 1}
          - {labels: '{alertname="ArgosyNodeOverloaded"}', value: 1}
          - {labels: '{alertname="ArgosyApplyLag"}', value: 1}
          - {labels: '{alertname="ArgosyFrequentElections"}', value: 1}
          - {labels: '{alertname="ArgosyCertificateExpiring"}', value: 1}

  - name: one node is dead, one is paused, and the third has no quorum
    interval: 1m
    input_series:
      - {series: 'up{job="argosy", instance="a"}', values: 0x9}
      - {series: 'up{job="argosy", instance="b"}', values: 1x9}
      - {series: 'argosy_node_up{job="argosy", instance="b"}', values: 0x9}
      - {series: 'up{job="argosy", instance="c"}', values: 1x9}
      - {series: 'argosy_node_up{job="argosy", instance="c"}', values: 1x9}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="c"}', values: 0x9}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ArgosyNodeDown"}', value: 2}
          - {labels: '{alertname="ArgosyNoPlacementLeader"}', value: 1}

  - name: all nodes are dead
    interval: 1m
    input_series:
      - {series: 'up{job="argosy", instance="a"}', values: 0x9}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ArgosyNodeDown"}', value: 1}
          - {labels: '{alertname="ArgosyNoPlacementLeader"}', value: 1}

  - name: a restart with an election
    interval: 1m
    input_series:
      - {series: 'up{job="argosy", instance="a"}', values: 1 1 0 1 1}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="a"}', values: 1 1 0 0 0}
      - {series: 'argosy_placement_driver_leader{job="argosy", instance="b"}', values: 0 0 0 1 1}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: []
