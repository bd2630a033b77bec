# Alerts, explained in docs/runbook.md. List this file in Prometheus' rule_files, or set the chart's
# monitoring.prometheusRule.enabled. Every web process reports the whole fleet, so the rules take max(), never sum().
# The annotation `concern` names the rule's tile and filter on the operator site.
groups:
  - name: flowplane
    rules:
      - alert: FlowplaneDatabaseSetBack
        expr: max without (instance, pod) (flowplane_installation_set_back) == 1
        labels: {severity: critical}
        annotations:
          concern: stale
          summary: The database is stale. A region has seen a newer copy.
          runbook: docs/runbook/control-plane.md#stale-database
      - alert: FlowplaneClustersHeld
        expr: max without (instance, pod) (flowplane_clusters_held{hold="set_back"}) > 0
        labels: {severity: critical}
        annotations:
          concern: held
          summary: Reconciliation of {{ $value }} clusters is paused.
          runbook: docs/runbook/clusters.md#paused-clusters
      - alert: FlowplaneDeletionsHeld
        expr: max without (instance, pod) (flowplane_clusters_held{hold="unexplained"}) > 0
        labels: {severity: critical}
        annotations:
          concern: held
          summary: Unrequested deletions of {{ $value }} clusters are paused.
          runbook: docs/runbook/clusters.md#deletion-limit
      - alert: FlowplaneLeftoversWaiting
        expr: max without (instance, pod) (flowplane_leftovers_waiting) > 0
        labels: {severity: warning}
        annotations:
          concern: orphans
          summary: Orphaned resources are waiting for an operator.
          runbook: docs/runbook/clusters.md#orphans
      - alert: FlowplaneClustersMissing
        expr: max without (instance, pod) (flowplane_clusters_missing) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          concern: missing
          summary: Clusters are missing from their regions.
          runbook: docs/runbook/clusters.md#orphans
      - alert: FlowplaneLeftoversNotRemoved
        expr: max without (instance, pod) (flowplane_leftovers_removing) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          concern: removing
          summary: The deletion of orphaned resources is stuck.
          runbook: docs/runbook/clusters.md#orphans
      - alert: FlowplaneBackupsOverdue
        expr: max without (instance, pod) (flowplane_backups_overdue) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          concern: backup
          summary: Scheduled backups of {{ $value }} clusters are overdue.
          runbook: docs/runbook/data.md#a-backup-failed-or-is-overdue
      - alert: FlowplaneBackupFailed
        expr: >-
          max without (instance, pod) (flowplane_backups{state="failed"})
          unless max without (instance, pod) (flowplane_backups{state="failed"})
          <= max without (instance, pod) (flowplane_backups{state="failed"} offset 1h)
        labels: {severity: warning}
        annotations:
          concern: backup_failed
          summary: A backup has failed within the last hour.
          runbook: docs/runbook/data.md#a-backup-failed-or-is-overdue
      - alert: FlowplaneBackupDamaged
        expr: max without (instance, pod) (flowplane_concerns{concern="backup_damaged"}) > 0
        labels: {severity: warning}
        annotations:
          concern: backup_damaged
          summary: Backups in {{ $labels.region }} are damaged.
          runbook: docs/runbook/data.md#a-backup-is-damaged
      - alert: FlowplaneClusterKeyMissing
        expr: max without (instance, pod) (flowplane_concerns{concern="cluster_key"}) > 0
        labels: {severity: critical}
        annotations:
          concern: cluster_key
          summary: Nodes or backups in {{ $labels.region }} need a master key that was removed.
          runbook: docs/admin/keys.md#a-needed-key-is-missing
      - alert: FlowplaneDatabaseKeyMissing
        expr: max without (instance, pod) (flowplane_concerns{concern="database_key"}) > 0
        labels: {severity: critical}
        annotations:
          concern: database_key
          summary: Secrets in the database need a key that was removed.
          runbook: docs/admin/keys.md#a-needed-key-is-missing
      - alert: FlowplaneEdgeDown
        expr: max without (instance, pod) (flowplane_concerns{concern="edge_down"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          concern: edge_down
          summary: The edge of {{ $labels.region }} takes no new connections.
          runbook: docs/runbook/clusters.md#the-edge-is-down-or-crowded
      - alert: FlowplaneEdgeCrowded
        expr: max without (instance, pod) (flowplane_concerns{concern="edge_crowded"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          concern: edge_crowded
          summary: The edge of {{ $labels.region }} is more than half full, or refuses connections beyond a cluster's share.
          runbook: docs/runbook/clusters.md#the-edge-is-down-or-crowded
      - alert: FlowplaneWakerFailing
        expr: max without (instance, pod) (flowplane_concerns{concern="waker"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          concern: waker
          summary: Sleeping clusters in {{ $labels.region }} cannot be woken.
          runbook: docs/admin/sleeping-clusters.md#when-the-waker-fails
      - alert: FlowplaneHistoryLost
        expr: max without (instance, pod) (flowplane_concerns{concern="history"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          concern: history
          summary: Clusters in {{ $labels.region }} have paused their history, or have lost a part of it.
          runbook: docs/runbook/data.md#history-is-paused-or-lost
      - alert: FlowplaneRestoreTestFailed
        expr: max without (instance, pod) (flowplane_concerns{concern="restore_test"}) > 0
        labels: {severity: warning}
        annotations:
          concern: restore_test
          summary: Backups in {{ $labels.region }} have failed their restore test.
          runbook: docs/runbook/data.md#a-restore-test-failed
      - alert: FlowplaneOwnBackupOverdue
        expr: max without (instance, pod) (flowplane_installation_backup_seconds) > 2 * 86400
        labels: {severity: warning}
        annotations:
          concern: own_backup
          summary: Flowplane itself has no backup from the last two days.
          runbook: docs/admin/backup-of-flowplane.md
      - alert: FlowplaneClustersStalled
        expr: max without (instance, pod) (flowplane_clusters{stalled="true"}) > 0
        labels: {severity: warning}
        annotations:
          concern: stalled
          summary: Clusters are stalled and need an operator.
          runbook: docs/runbook/clusters.md#quarantined-clusters
      - alert: FlowplaneRegionSilent
        expr: max without (instance, pod) (flowplane_region_silent_seconds) > 60
        labels: {severity: critical}
        annotations:
          concern: unreachable
          summary: The region {{ $labels.region }} is unreachable.
          runbook: docs/runbook/clusters.md#a-region-is-unreachable
      - alert: FlowplaneNoticeUnpublished
        expr: max without (instance, pod) (flowplane_concerns{concern="notice"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          concern: notice
          summary: Teams have not been told of an unreachable region. Publish or delete the drafted service notice.
          runbook: docs/runbook/clusters.md#a-region-is-unreachable
      - alert: FlowplaneRegionNotWatched
        expr: max without (instance, pod) (flowplane_region_watched) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          concern: unwatched
          summary: No watch process is watching the region {{ $labels.region }}.
          runbook: docs/runbook/control-plane.md#redis-is-unavailable
      - alert: FlowplaneDeletionStuck
        expr: max without (instance, pod) (flowplane_operation_step_seconds{step="remove"}) > 900
        labels: {severity: warning}
        annotations:
          concern: operations
          summary: A deletion has waited for over 15 minutes. Its operation says why.
          runbook: docs/runbook.md
      - alert: FlowplaneOperationStuck
        expr: max without (instance, pod) (flowplane_operation_step_seconds{step!="remove"}) > 3600
        labels: {severity: warning}
        annotations:
          concern: operations
          summary: A step {{ $labels.step }} has waited for over an hour. Its operation says why.
          runbook: docs/runbook.md
      - alert: FlowplaneAuthorityExpiring
        expr: min without (instance, pod) (flowplane_ca_expiry_seconds) < 90 * 86400
        labels: {severity: warning}
        annotations:
          concern: authority
          summary: The certificate authority expires within 90 days, or cannot be read. No engine is trusted without it.
          runbook: docs/runbook/clusters.md#certificates
      - alert: FlowplaneRegionNearlyFull
        expr: >-
          max without (instance, pod, state) (flowplane_region_clusters)
          / max without (instance, pod) (flowplane_region_max_clusters) > 0.9
        labels: {severity: warning}
        annotations:
          concern: full
          summary: The region {{ $labels.region }} is {{ $value | humanizePercentage }} full.
          runbook: docs/admin/regions.md#opening-and-closing-a-region
      - alert: FlowplaneReconciliationOverdue
        expr: max without (instance, pod) (flowplane_turns_overdue_seconds) > 120
        labels: {severity: critical}
        annotations:
          concern: overdue
          summary: Clusters are waiting for a worker. Check worker, clock, PostgreSQL and Redis.
          runbook: docs/runbook/control-plane.md#postgresql-is-read-only-full-or-unavailable
      - alert: FlowplanePeriodicJobsFailing
        expr: >-
          count without (name) (max without (instance, pod, problem) (flowplane_periodic_job_problem) > 0) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          concern: periodic_jobs
          summary: Some of the clock process's jobs ({{ $value }}) are overdue, hung or failing, or leave due work undone.
          runbook: docs/runbook/control-plane.md#a-periodic-job-has-a-problem
      - alert: FlowplaneClustersDown
        expr: max without (instance, pod) (flowplane_concerns{concern="unhealthy"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          concern: unhealthy
          summary: Clients cannot use {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneMajorityLost
        expr: max without (instance, pod) (flowplane_concerns{concern="data_loss"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          concern: data_loss
          summary: Most nodes of {{ $value }} clusters in {{ $labels.region }} have lost their data. A person must decide.
          runbook: docs/runbook/data.md#most-nodes-have-lost-their-data
      - alert: FlowplaneManagementPortUnreachable
        expr: max without (instance, pod) (flowplane_concerns{concern="management"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          concern: management
          summary: Revocations and backups cannot reach {{ $value }} clusters in {{ $labels.region }}, which still serve.
          runbook: docs/runbook/clusters.md#flowplane-cannot-reach-a-node
      - alert: FlowplaneRevocationsUndelivered
        expr: max without (instance, pod) (flowplane_concerns{concern="revocation"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          concern: revocation
          summary: Revoked tokens may still work at {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook/clusters.md#flowplane-cannot-reach-a-node
      - alert: FlowplaneClustersDegraded
        expr: max without (instance, pod) (flowplane_concerns{concern="degraded"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          concern: degraded
          summary: A node is unhealthy in {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook/clusters.md#a-node-stays-down
      - alert: FlowplaneOperationsOverdue
        expr: max without (instance, pod) (flowplane_concerns{concern="deadline"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          concern: deadline
          summary: The deadline has passed for {{ $value }} operations in {{ $labels.region }}.
          runbook: docs/runbook/clusters.md#an-operation-has-missed-its-deadline
      - alert: FlowplaneClientsRefused
        expr: max without (instance, pod) (flowplane_concerns{concern="refusing"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          concern: refusing
          summary: A limit refuses the clients of {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook/clusters.md#a-cluster-refuses-clients
      - alert: FlowplaneDisksTooSmall
        expr: max without (instance, pod) (flowplane_concerns{concern="small_disk"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          concern: small_disk
          summary: A disk is smaller than its size says in {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook/clusters.md#a-disk-has-not-grown
      - alert: FlowplaneRepairsFailing
        expr: max without (instance, pod) (flowplane_concerns{concern="failing"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          concern: failing
          summary: Workers keep failing to repair {{ $value }} clusters in {{ $labels.region }}, which still serve.
          runbook: docs/runbook/data.md#backup-store-and-region-errors
      - alert: FlowplaneClustersRestarting
        expr: max without (instance, pod) (flowplane_concerns{concern="restarting"}) > 0
        labels: {severity: warning}
        annotations:
          concern: restarting
          summary: Nodes have exited three times within an hour in {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook/clusters.md#a-node-has-exited
      - alert: FlowplaneArchiveBehind
        expr: max without (instance, pod) (flowplane_concerns{concern="archive"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          concern: archive
          summary: The log of {{ $value }} clusters in {{ $labels.region }} is not being archived.
          runbook: docs/runbook/data.md#backup-store-and-region-errors
      - alert: FlowplaneCertificatesExpiring
        expr: max without (instance, pod) (flowplane_concerns{concern="certificate"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          concern: certificate
          summary: The certificates of {{ $value }} clusters in {{ $labels.region }} are due, but are not being reissued.
          runbook: docs/runbook/clusters.md#certificates
      - alert: FlowplaneSecondSiteBehind
        expr: max without (instance, pod) (flowplane_concerns{concern="second_site"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: second_site
          summary: The second site of {{ $labels.region }} lacks the latest data of {{ $value }} clusters.
          runbook: docs/runbook/data.md#backup-store-and-region-errors
      - alert: FlowplaneStoreUpkeepFailing
        expr: max without (instance, pod) (flowplane_concerns{concern="store"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          concern: store
          summary: Keys or copies of backups fail for {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/runbook/data.md#backup-store-and-region-errors
      - alert: FlowplaneStoreCleanupFailing
        expr: max without (instance, pod) (flowplane_concerns{concern="cleanup"}) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          concern: cleanup
          summary: Expired backup data of {{ $value }} clusters in {{ $labels.region }} is not being deleted.
          runbook: docs/runbook/data.md#backup-store-and-region-errors
      - alert: FlowplaneOperationsWaiting
        expr: max without (instance, pod) (flowplane_concerns{concern="operations"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          concern: operations
          summary: Operations in {{ $labels.region }} have failed or are slow. Each says why.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneUpgradeFailed
        expr: max without (instance, pod) (flowplane_concerns{concern="upgrade_failed"}) > 0
        labels: {severity: warning}
        annotations:
          concern: upgrade_failed
          summary: An upgrade in {{ $labels.region }} has failed within the last day.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneFleetUpgradeStopped
        expr: max without (instance, pod) (flowplane_concerns{concern="fleet_upgrade"}) > 0
        labels: {severity: critical}
        annotations:
          concern: fleet_upgrade
          summary: A fleet upgrade has stopped, or has been stuck for a day. The Upgrades page says why.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneClustersUnsupported
        expr: max without (instance, pod) (flowplane_concerns{concern="unsupported"}) > 0
        labels: {severity: info}
        annotations:
          concern: unsupported
          summary: Clusters in {{ $labels.region }} run a release whose support has ended.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneLogServerOutdated
        expr: max without (instance, pod) (flowplane_concerns{concern="log_server"}) > 0
        labels: {severity: info}
        annotations:
          concern: log_server
          summary: >-
            Clusters in {{ $labels.region }} have a log server that can lose acknowledged commands in a power cut, or
            sleep with one whose version is unknown.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneImageUnverified
        expr: max without (instance, pod) (flowplane_concerns{concern="unverified"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          concern: unverified
          summary: The region {{ $labels.region }} cannot pull a release's image. See the pods in fp-image-checks.
          runbook: docs/runbook.md#alerts
      - alert: FlowplaneMoveFailed
        expr: max without (instance, pod) (flowplane_concerns{concern="move_failed"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          concern: move_failed
          summary: A move or recovery of a cluster in {{ $labels.region }} has failed within the last day.
          runbook: docs/runbook/clusters.md#a-move-or-recovery-does-not-finish
      - alert: FlowplaneMoveRemains
        expr: max without (instance, pod) (flowplane_concerns{concern="move_remains"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          concern: move_remains
          summary: What moves to {{ $labels.region }} have left behind cannot be copied or deleted.
          runbook: docs/runbook/clusters.md#a-move-or-recovery-does-not-finish
      - alert: FlowplaneRegionNotDrained
        expr: max without (instance, pod) (flowplane_concerns{concern="undrained"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          concern: undrained
          summary: Clusters are still in {{ $labels.region }} after its deadline.
          runbook: docs/runbook/clusters.md#a-move-or-recovery-does-not-finish
      - alert: FlowplaneClustersLost
        expr: max without (instance, pod) (flowplane_concerns{concern="lost"}) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          concern: lost
          summary: Clusters of the lost region {{ $labels.region }} have not been recovered.
          runbook: docs/runbook/clusters.md#a-move-or-recovery-does-not-finish
      - alert: FlowplaneClustersBehind
        expr: max without (instance, pod) (flowplane_concerns{concern="behind"}) > 0
        for: 14d
        labels: {severity: info}
        annotations:
          concern: behind
          summary: A later release is waiting for {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/admin/catalogue.md#upgrading-the-fleet
      - alert: FlowplaneRegionSettingsPending
        expr: max without (instance, pod) (flowplane_concerns{concern="settings"}) > 0
        for: 14d
        labels: {severity: info}
        annotations:
          concern: settings
          summary: The new settings of {{ $labels.region }} have not reached {{ $value }} clusters.
          runbook: docs/admin/kubernetes.md#changing-the-values-later
      - alert: FlowplaneRegionSettingsHeldBack
        expr: max without (instance, pod) (flowplane_concerns{concern="settings_held"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: settings_held
          summary: The new settings of {{ $labels.region }} have not passed their trial for {{ $value }} clusters.
          runbook: docs/admin/kubernetes.md#changing-the-values-later
      - alert: FlowplaneFormerEngines
        expr: max without (instance, pod) (flowplane_concerns{concern="former"}) > 0
        for: 14d
        labels: {severity: info}
        annotations:
          concern: former
          summary: The former engine still has {{ $value }} clusters in {{ $labels.region }}.
          runbook: docs/admin/former-engines.md
      - alert: FlowplaneRegionLacksRoom
        expr: max without (instance, pod) (flowplane_concerns{concern="full"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          concern: full
          summary: Over 90 % of the memory, CPU or cluster limit of {{ $labels.region }} is allotted.
          runbook: docs/admin/regions.md#opening-and-closing-a-region
      - alert: FlowplaneMaintenanceTooLong
        expr: max without (instance, pod) (flowplane_concerns{concern="maintenance"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: maintenance
          summary: The region {{ $labels.region }} has been in maintenance for over 12 hours, without backups or repairs.
          runbook: docs/admin/regions.md#maintenance
      - alert: FlowplaneMailUnsent
        expr: max without (instance, pod) (flowplane_concerns{concern="mail"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: mail
          summary: Mail is not being delivered.
          runbook: docs/admin/connections.md
      - alert: FlowplaneRedisUnusable
        expr: max without (instance, pod) (flowplane_concerns{concern="broker"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: broker
          summary: Redis is unavailable, refuses to write, or runs in cluster mode.
          runbook: docs/runbook/control-plane.md#redis-is-unavailable
      - alert: FlowplaneCompanySignInFailing
        expr: max without (instance, pod) (flowplane_concerns{concern="sign_in"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: sign_in
          summary: The installation's sign-in provider does not answer, or refuses Flowplane.
          runbook: docs/runbook/control-plane.md#company-sign-in-fails
      - alert: FlowplaneClosuresStuck
        expr: max without (instance, pod) (flowplane_concerns{concern="closures"}) > 0
        labels: {severity: warning}
        annotations:
          concern: closures
          summary: The closure of an organization or an account is a day late.
          runbook: docs/admin/administering.md#closures
      - alert: FlowplanePaymentErrors
        expr: max without (instance, pod) (flowplane_concerns{concern="payments"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          concern: payments
          summary: Requests to the payment provider keep failing.
          runbook: docs/runbook/control-plane.md#payments-do-not-arrive
      - alert: FlowplaneInvoiceNumbersUnconfirmed
        expr: max without (instance, pod) (flowplane_concerns{concern="numbers"}) > 0
        labels: {severity: warning}
        annotations:
          concern: numbers
          summary: No invoice is issued until an operator confirms the last number.
          runbook: docs/runbook/control-plane.md#stale-database
      - alert: FlowplaneInvoicesWithoutFile
        expr: max without (instance, pod) (flowplane_concerns{concern="invoice_files"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: invoice_files
          summary: Invoices were mailed without their PDF, because the clock process could not make it.
          runbook: docs/admin/billing.md#pango-and-fonts
      - alert: FlowplaneClustersMisplaced
        expr: max without (instance, pod) (flowplane_concerns{concern="misplaced"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          concern: misplaced
          summary: Clusters are in a region that their organization may not use. Move them.
          runbook: docs/admin/regions.md#a-region-for-one-customer
      - alert: FlowplaneInvoicesHeld
        expr: max without (instance, pod) (flowplane_concerns{concern="drafts"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          concern: drafts
          summary: Invoices stay drafts, because they lack an address, an exchange rate or a confirmed VAT ID.
          runbook: docs/billing/invoices.md#held-drafts
      - alert: FlowplaneCasesStuck
        expr: max without (instance, pod) (flowplane_concerns{concern="cases"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          concern: cases
          summary: A case about a debt or an unused cluster has waited for two days, for mail, Stripe or a backup.
          runbook: docs/admin/service.md#when-a-case-waits
      - alert: FlowplaneMetricsAbsent
        expr: absent(flowplane_turns_overdue_seconds)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No web process reports metrics, so no other alert can fire.
          runbook: docs/runbook/control-plane.md#postgresql-is-read-only-full-or-unavailable
