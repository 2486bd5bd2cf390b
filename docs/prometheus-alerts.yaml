# Alert rules for dtp-cluster. They expect scrape jobs whose names start with "dtp".
# "page" needs someone now, "ticket" within a working day. "runbook" names a section of the manual.
groups:
  - name: dtp-cluster
    rules:
      # Service discovery drops a target that has no address, and its `up` then disappears.
      - alert: DtpClusterUnreachable
        expr: >-
          max by (job) (up{job=~"dtp.*"}) == 0
          or (max by (job) (max_over_time(up{job=~"dtp.*"}[1h])) unless max by (job) (up{job=~"dtp.*"}))
          or absent(up{job=~"dtp.*"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: No node of {{ or $labels.job "any cluster" }} can be scraped
          runbook: docs/runbook.md#no-node-responds

      # Reported by the other members, so it follows membership changes.
      - alert: DtpNodeDown
        expr: >-
          max by (cluster, peer) (dtp_peer_up) == 0
          unless min by (cluster, peer) (dtp_peer_evacuated + dtp_peer_maintenance_seconds) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.cluster }} is down
          runbook: docs/runbook.md#a-node-is-down

      - alert: DtpNodeEvacuated
        expr: min by (cluster, peer) (dtp_peer_evacuated) == 1 unless min by (cluster, peer) (dtp_peer_maintenance_seconds) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: The other nodes of {{ $labels.cluster }} hold the partitions of {{ $labels.peer }}
          runbook: docs/runbook.md#a-node-is-down

      - alert: DtpHealingBlocked
        expr: max by (cluster, kind) (dtp_healing_actions{state="blocked"}) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Self-healing of {{ $labels.cluster }} is blocked: {{ $labels.kind }}'
          runbook: docs/runbook.md#healing-is-blocked

      # The minimum ignores a single isolated node, which reaches no majority either.
      - alert: DtpNoMajority
        expr: min by (cluster) (dtp_partitions{replicas_up="minority"}) > 0
        for: 15s
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} partitions of {{ $labels.cluster }} accept no reads or writes'
          runbook: docs/runbook.md#partitions-have-no-majority

      - alert: DtpDiskRejectsWrites
        expr: dtp_disk_writable == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: The disk of {{ $labels.node }} of {{ $labels.cluster }} rejects writes
          runbook: docs/runbook.md#a-disk-rejects-writes

      - alert: DtpTransactionsBlocked
        expr: max by (cluster) (dtp_transactions{state="blocked"}) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} transactions of {{ $labels.cluster }} hold locks and wait for nodes that are down'
          runbook: docs/runbook.md#a-transaction-is-blocked

      - alert: DtpReplicasContradict
        expr: dtp_replica_contradictions_total > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} found two values for one version of a key'
          runbook: docs/runbook.md#replicas-contradict-each-other

      - alert: DtpNodeRestarting
        expr: changes(process_start_time_seconds{job=~"dtp.*"}[15m]) > 2
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} restarted {{ $value }} times in 15 minutes'
          runbook: docs/runbook.md#a-node-keeps-restarting

      - alert: DtpScrapeFailing
        expr: up{job=~"dtp.*"} == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped'
          runbook: docs/runbook.md#a-scrape-fails

      - alert: DtpNodeOutOfSync
        expr: dtp_partitions_out_of_sync > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} does not serve {{ $value }} of its partitions'
          runbook: docs/runbook.md#a-node-is-out-of-sync

      # Replicas cannot agree while one is down, and DtpNodeDown reports that.
      - alert: DtpReplicasLag
        expr: >-
          dtp_replica_agreement_age_seconds > 900
          unless on (cluster) (max by (cluster, peer) (dtp_peer_up) == 0 unless min by (cluster, peer) (dtp_peer_evacuated) == 1)
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} has not matched the other replicas for {{ $value | humanizeDuration }}'
          runbook: docs/runbook.md#replicas-lag-behind

      - alert: DtpMembershipChangeStuck
        expr: >-
          max by (cluster) (dtp_replica_moves_pending) > 0
          unless (max by (cluster) (changes(dtp_view_epoch[5m])) > 0 or max by (cluster) (changes(dtp_partitions_to_copy[5m])) > 0)
        for: 25m
        labels: { severity: ticket }
        annotations:
          summary: A membership change of {{ $labels.cluster }} has made no progress for 30 minutes
          runbook: docs/runbook.md#a-membership-change-is-stuck

      - alert: DtpDiskFilling
        expr: predict_linear(dtp_disk_free_bytes[6h], 4 * 86400) < 0 or dtp_disk_free_bytes < 1024 ^ 3
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: The disk of {{ $labels.node }} of {{ $labels.cluster }} has under 1 GiB free, or will be full within four days
          runbook: docs/runbook.md#a-disk-is-filling-up

      # A node may find the damage before its first scrape, so the rule also covers a young process.
      - alert: DtpDataDamaged
        expr: increase(dtp_damaged_rows_total[1h]) > 0 or (dtp_damaged_rows_total > 0 and time() - process_start_time_seconds < 3600)
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} found corrupt rows'
          runbook: docs/runbook.md#corrupt-data

      - alert: DtpCommitsSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(dtp_commit_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: One commit in a hundred of {{ $labels.cluster }} takes {{ $value | humanizeDuration }} or longer
          runbook: docs/runbook.md#commits-are-slow

      - alert: DtpNodeOverloaded
        expr: sum without (code) (rate(dtp_request_errors_total{code="overloaded"}[5m])) > 0 or max without (resource, member) (dtp_overloaded) > 0 or dtp_clients > 0.9 * dtp_clients_limit
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} rejects requests, or is near its client limit'
          runbook: docs/runbook.md#a-node-is-overloaded

      - alert: DtpCertificateExpiring
        expr: dtp_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: The certificate of {{ $labels.node }} of {{ $labels.cluster }} expires within 14 days
          runbook: docs/runbook.md#a-certificate-expires

      - alert: DtpAuditLogUnwritable
        expr: dtp_audit_log_writable == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.node }} of {{ $labels.cluster }} cannot write its audit log, and refuses audited requests'
          runbook: docs/runbook.md#the-audit-log-fails

      - alert: DtpAuditLogTampered
        expr: dtp_audit_log_tampered_files > 0
        labels: { severity: page }
        annotations:
          summary: 'Another program changed the audit log of {{ $labels.node }} of {{ $labels.cluster }}'
          runbook: docs/runbook.md#the-audit-log-fails

      - alert: DtpBranchesDamaged
        expr: max by (cluster, participant) (dtp_branches_damaged) > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} branches in {{ with $labels.participant }}participant {{ . }}{{ else }}a participant{{ end }} of {{ $labels.cluster }} ended against the decision'
          runbook: docs/runbook.md#a-branch-stays-open

      - alert: DtpBranchesOpen
        expr: max by (cluster, participant) (dtp_branches_overdue) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} branches hold locks in {{ with $labels.participant }}participant {{ . }}{{ else }}a participant{{ end }} of {{ $labels.cluster }}'
          runbook: docs/runbook.md#a-branch-stays-open

      - alert: DtpWorkflowsStuck
        expr: max by (cluster, workflow) (dtp_workflows_stuck) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} runs of {{ with $labels.workflow }}workflow {{ . }}{{ else }}a workflow{{ end }} of {{ $labels.cluster }} are stuck'
          runbook: docs/runbook.md#a-workflow-is-stuck

      - alert: DtpWorkflowWaiting
        expr: max by (cluster, workflow) (dtp_workflow_wait_seconds) > 900
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'A run of {{ with $labels.workflow }}workflow {{ . }}{{ else }}a workflow{{ end }} of {{ $labels.cluster }} has been due for {{ $value | humanizeDuration }}'
          runbook: docs/runbook.md#work-waits-for-a-worker

      - alert: DtpKeysHeld
        expr: max by (cluster, participant) (dtp_branches_holding_keys) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} transactions hold keys of {{ $labels.cluster }} and wait for {{ with $labels.participant }}participant {{ . }}{{ else }}a participant{{ end }}'
          runbook: docs/runbook.md#a-branch-stays-open

      - alert: DtpSagasStuck
        expr: max by (cluster, saga) (dtp_sagas_stuck) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} runs of {{ with $labels.saga }}saga {{ . }}{{ else }}a saga{{ end }} of {{ $labels.cluster }} are stuck'
          runbook: docs/runbook.md#a-saga-is-stuck

      - alert: DtpSagaWaiting
        expr: max by (cluster, saga) (dtp_saga_wait_seconds) > 900
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'A step of {{ with $labels.saga }}saga {{ . }}{{ else }}a saga{{ end }} of {{ $labels.cluster }} has been due for {{ $value | humanizeDuration }}'
          runbook: docs/runbook.md#work-waits-for-a-worker

      - alert: DtpQueueWaiting
        expr: max by (cluster, queue) (dtp_queue_wait_seconds) > 900
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'A message of {{ with $labels.queue }}queue {{ . }}{{ else }}a queue{{ end }} of {{ $labels.cluster }} has been due for {{ $value | humanizeDuration }}'
          runbook: docs/runbook.md#work-waits-for-a-worker

      - alert: DtpMessagesStuck
        expr: max by (cluster, queue) (dtp_queue_stuck_messages) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'No worker accepts {{ $value }} messages of {{ with $labels.queue }}queue {{ . }}{{ else }}a queue{{ end }} of {{ $labels.cluster }}'
          runbook: docs/runbook.md#work-waits-for-a-worker

      - alert: DtpDeadLetters
        expr: max by (cluster, queue) (dtp_queue_dead_letters) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'There are {{ $value }} dead letters in {{ with $labels.queue }}queue {{ . }}{{ else }}a queue{{ end }} of {{ $labels.cluster }}'
          runbook: docs/runbook.md#a-queue-has-dead-letters

      - alert: DtpLedgerBacklog
        expr: max by (cluster) (dtp_ledger_unsealed_seconds) > 300
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The ledger of {{ $labels.cluster }} has not sealed a change for {{ $value | humanizeDuration }}'
          runbook: docs/runbook.md#the-ledger-is-not-sealed

      - alert: DtpBackupOverdue
        expr: max by (cluster) (dtp_backup_age_seconds) > 26 * 3600
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.cluster }} has had no backup for {{ $value | humanizeDuration }}'
          runbook: docs/runbook.md#there-is-no-recent-backup

      - alert: DtpBackupBehind
        expr: |
          (min by (cluster) (dtp_backup_lag_seconds) and min by (cluster) (dtp_backup_behind) == 1)
          or (min by (cluster) (dtp_backup_lag_seconds) > 1 unless min by (cluster) (dtp_backup_behind))
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'The continuous backup of {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind'
          runbook: docs/runbook.md#there-is-no-recent-backup

      # The lasting problems that have no rule of their own.
      - alert: DtpProblem
        expr: max by (cluster, problem) (dtp_problem{problem=~"encryption|history|loading|logins|node-unhealthy|survey-incomplete|tls|transactions-in-doubt|uneven-shares"}) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: 'dtp status has reported the problem "{{ $labels.problem }}" for an hour in {{ $labels.cluster }}'
          runbook: docs/runbook.md#another-problem-lasts
