# Alerts for the table in docs/runbook.md. List this file in Prometheus' rule_files, or set the chart's
# monitoring.prometheusRule.enabled. Every web process reports the whole fleet, so the rules take max(), never sum().
groups:
  - name: flowplane
    rules:
      - alert: FlowplaneDatabaseSetBack
        expr: max without (instance, pod) (flowplane_installation_set_back) == 1
        labels: {severity: critical}
        annotations:
          summary: The database is stale. A region has seen a newer copy.
          runbook: docs/runbook.md#stale-database
      - alert: FlowplaneClustersHeld
        expr: max without (instance, pod) (flowplane_clusters_held{hold="set_back"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Reconciliation of {{ $value }} clusters is paused.
          runbook: docs/runbook.md#paused-clusters
      - alert: FlowplaneDeletionsHeld
        expr: max without (instance, pod) (flowplane_clusters_held{hold="unexplained"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Unrequested deletions of {{ $value }} clusters are paused.
          runbook: docs/runbook.md#deletion-limit
      - alert: FlowplaneLeftoversWaiting
        expr: max without (instance, pod) (flowplane_leftovers_waiting) > 0
        labels: {severity: warning}
        annotations:
          summary: Orphaned resources are waiting for an operator.
          runbook: docs/runbook.md#orphans
      - alert: FlowplaneClustersMissing
        expr: max without (instance, pod) (flowplane_clusters_missing) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Clusters are missing from their regions.
          runbook: docs/runbook.md#orphans
      - alert: FlowplaneLeftoversNotRemoved
        expr: max without (instance, pod) (flowplane_leftovers_removing) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: The deletion of orphaned resources is stuck.
          runbook: docs/runbook.md#orphans
      - alert: FlowplaneBackupsOverdue
        expr: max without (instance, pod) (flowplane_backups_overdue) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Scheduled backups of {{ $value }} clusters are overdue.
          runbook: docs/runbook.md#a-backup-failed-or-is-overdue
      - alert: FlowplaneBackupFailed
        expr: >-
          max without (instance, pod) (flowplane_backups{state="failed"})
          unless max without (instance, pod) (flowplane_backups{state="failed"})
          <= max without (instance, pod) (flowplane_backups{state="failed"} offset 1h)
        labels: {severity: warning}
        annotations:
          summary: A backup has failed within the last hour.
          runbook: docs/runbook.md#a-backup-failed-or-is-overdue
      - alert: FlowplaneOwnBackupOverdue
        expr: max without (instance, pod) (flowplane_installation_backup_seconds) > 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: Flowplane itself has no backup from the last two days.
          runbook: docs/admin/backup-of-flowplane.md
      - alert: FlowplaneClustersStalled
        expr: max without (instance, pod) (flowplane_clusters{stalled="true"}) > 0
        labels: {severity: warning}
        annotations:
          summary: Clusters are stalled and need an operator.
          runbook: docs/runbook.md#quarantined-clusters
      - alert: FlowplaneRegionSilent
        expr: max without (instance, pod) (flowplane_region_silent_seconds) > 60
        labels: {severity: critical}
        annotations:
          summary: The region {{ $labels.region }} is unreachable.
          runbook: docs/runbook.md#a-region-is-unreachable
      - alert: FlowplaneRegionNotWatched
        expr: max without (instance, pod) (flowplane_region_watched) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: No watch process is watching the region {{ $labels.region }}.
          runbook: docs/runbook.md#redis-is-unavailable
      - alert: FlowplaneDeletionStuck
        expr: max without (instance, pod) (flowplane_operation_step_seconds{step="remove"}) > 900
        labels: {severity: warning}
        annotations:
          summary: A deletion has waited for over 15 minutes. Its operation says why.
          runbook: docs/runbook.md
      - alert: FlowplaneOperationStuck
        expr: max without (instance, pod) (flowplane_operation_step_seconds{step!="remove"}) > 3600
        labels: {severity: warning}
        annotations:
          summary: A step {{ $labels.step }} has waited for over an hour. Its operation says why.
          runbook: docs/runbook.md
      - alert: FlowplaneAuthorityExpiring
        expr: min without (instance, pod) (flowplane_ca_expiry_seconds) < 90 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate authority expires within 90 days, or cannot be read. No engine is trusted without it.
          runbook: docs/runbook.md#certificates
      - alert: FlowplaneRegionNearlyFull
        expr: >-
          max without (instance, pod, state) (flowplane_region_clusters)
          / max without (instance, pod) (flowplane_region_max_clusters) > 0.9
        labels: {severity: warning}
        annotations:
          summary: The region {{ $labels.region }} is {{ $value | humanizePercentage }} full.
          runbook: docs/admin/operating.md#regions
      - alert: FlowplaneReconciliationOverdue
        expr: max without (instance, pod) (flowplane_turns_overdue_seconds) > 120
        labels: {severity: critical}
        annotations:
          summary: Clusters are waiting for a worker. Check worker, clock, PostgreSQL and Redis.
          runbook: docs/runbook.md#postgresql-is-read-only-full-or-unavailable
      - alert: FlowplaneMetricsAbsent
        expr: absent(flowplane_turns_overdue_seconds)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No web process reports metrics, so no other alert can fire.
          runbook: docs/runbook.md#postgresql-is-read-only-full-or-unavailable
