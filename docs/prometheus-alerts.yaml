# Alert rules for dtp-cluster. They expect scrape jobs whose names start with "dtp".
# "page" needs someone now, "ticket" within a working day. "runbook" names a section of the manual.
groups:
  - name: dtp-cluster
    rules:
      - alert: DtpClusterUnreachable
        expr: max by (job) (up{job=~"dtp.*"}) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: No node of {{ $labels.job }} can be scraped
          runbook: docs/runbook.md#no-node-responds

      # Reported by the other members, so it follows membership changes.
      - alert: DtpNodeDown
        expr: max by (cluster, peer) (dtp_peer_up) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.cluster }} is down
          runbook: docs/runbook.md#a-node-is-down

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
        expr: dtp_replica_agreement_age_seconds > 900 unless on (cluster) max by (cluster, peer) (dtp_peer_up) == 0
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
        expr: sum without (code) (rate(dtp_request_errors_total{code="overloaded"}[5m])) > 0 or dtp_clients > 0.9 * dtp_clients_limit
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
