# Prometheus alert rules for Argosy. docs/reference/monitoring.md says what to do about each alert.
# Scrape each cluster under a job name of its own that starts with "argosy".
groups:
  - name: argosy-cluster
    rules:
      - alert: ArgosyNoPlacementLeader
        expr: max by (job) (up{job=~"argosy.*"}) * 0 unless on (job) argosy_placement_driver_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No scraped node leads the placement driver, so no transaction can start."}
      - alert: ArgosyRangesUnavailable
        expr: max by (job) (argosy_cluster_unavailable_ranges) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} ranges have no live majority."}
      - alert: ArgosyRangesUnderReplicated
        expr: max by (job) (argosy_cluster_under_replicated_ranges) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} ranges have too few live replicas."}
      - alert: ArgosyCorruptReplicas
        expr: max by (job) (argosy_cluster_quarantined_replicas + argosy_cluster_inconsistent_ranges) > 0
        labels: {severity: critical}
        annotations: {summary: "Replicas are corrupt, or differ from each other."}
      - alert: ArgosyBrokenLink
        expr: max by (job) (argosy_cluster_broken_links) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Running nodes cannot reach each other."}
      - alert: ArgosySickNode
        expr: max by (job) (argosy_cluster_sick_nodes) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A node has a slow disk or link. `argosy status` names it."}
      - alert: ArgosyLittleRoom
        expr: max by (job) (argosy_cluster_room_warnings) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The cluster is running out of disk space. `argosy status` has the details."}
      - alert: ArgosyGatewayFailing
        expr: max by (job) (argosy_cluster_failing_gateways) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} gateway processes do not respond, or keep stopping."}
      - alert: ArgosyBackupTooOld
        expr: >-
          time() - max by (job) (argosy_backup_timestamp_seconds) > 2 * max by (job) (argosy_backup_interval_seconds)
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "The newest complete backup is older than two intervals of the schedule."}
      - alert: ArgosyManyAborts
        expr: >-
          sum by (job) (rate(argosy_aborts_total[5m]))
          / (sum by (job) (rate(argosy_requests_total{kind="commit", outcome=~"ok|aborted"}[5m])) > 1) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value | humanizePercentage }} of the commits abort."}
      - alert: ArgosyDeletionRefused
        # A node can refuse before its first scrape, which `increase` would miss.
        expr: >-
          argosy_gc_refused_deletions_total > 0
          unless argosy_gc_refused_deletions_total == argosy_gc_refused_deletions_total offset 1d
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has kept SQL data that was marked as dropped."}
      - alert: ArgosyInternalError
        expr: >-
          argosy_internal_errors_total > 0
          unless argosy_internal_errors_total == argosy_internal_errors_total offset 1h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has met a bug. Its log says where."}
      - alert: ArgosyGarbageCollectionBlocked
        expr: max by (job, range) (argosy_cluster_gc_blocking_range) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Range {{ $labels.range }} is unavailable, so no range collects its garbage."}
      - alert: ArgosyGarbageCollectionFailing
        expr: >-
          sum by (job) (increase(argosy_gc_failed_passes_total[1h])) > 0
          unless sum by (job) (increase(argosy_gc_passes_total[1h])) > 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "Garbage collection keeps failing, so old versions accumulate."}
      - alert: ArgosyGarbageCollectionBehind
        expr: argosy_gc_lag_seconds > 1800
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not keep up with its garbage."}

  - name: argosy-node
    rules:
      - alert: ArgosyNodeDown
        expr: up{job=~"argosy.*"} == 0 or argosy_node_up == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not answer."}
      - alert: ArgosyWritesStalled
        expr: argosy_writes_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} rejects writes, because its disk is full or does not respond."}
      - alert: ArgosyDiskAlmostFull
        expr: argosy_disk_headroom_bytes / argosy_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} can use only {{ $value | humanizePercentage }} more of its disk."}
      - alert: ArgosySlowDisk
        expr: histogram_quantile(0.99, rate(argosy_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} takes over 100 ms for 1% of its log writes."}
      - alert: ArgosySlowRequests
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(argosy_request_duration_seconds_bucket{kind=~"get|put|commit"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} takes over 500 ms for 1% of its requests."}
      - alert: ArgosyNodeOverloaded
        expr: rate(argosy_busy_seconds_total[5m]) > 0.9 and rate(argosy_overload_rejections_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is always busy, and rejects requests."}
      - alert: ArgosyApplyLag
        expr: argosy_apply_lag_entries > 5000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has {{ $value }} committed entries to apply."}
      - alert: ArgosyFrequentElections
        expr: increase(argosy_elections_total[15m]) > 3 * argosy_replicas
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The ranges on {{ $labels.instance }} keep changing their leaders."}
      - alert: ArgosyCertificateExpiring
        expr: argosy_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.file }} on {{ $labels.instance }} expires within 30 days."}
