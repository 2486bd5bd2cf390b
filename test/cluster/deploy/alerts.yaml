# Input for `promtool test rules`: each alert fires for its condition, and not for the look-alike beside it.
rule_files: [../../../docs/prometheus-alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="dtp-a", instance="1"}', values: '0x20' }
      - { series: 'up{job="dtp-b", instance="2"}', values: '0x20' }
      - { series: 'up{job="dtp-b", instance="3"}', values: '1x20' }
      - { series: 'up{job="web", instance="4"}', values: '0x20' }
      - { series: 'dtp_peer_up{cluster="a", node="n1", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_up{cluster="a", node="n2", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_up{cluster="a", node="n3", peer="n1"}', values: '0x20' }
      - { series: 'dtp_peer_up{cluster="a", node="n2", peer="n1"}', values: '1x20' }
      - { series: 'dtp_partitions{cluster="a", node="n1", replicas_up="minority"}', values: '0x20' }
      - { series: 'dtp_partitions{cluster="a", node="n3", replicas_up="minority"}', values: '64x20' }
      - { series: 'dtp_partitions{cluster="b", node="n1", replicas_up="minority"}', values: '64x20' }
      - { series: 'dtp_replica_agreement_age_seconds{cluster="a", node="n1"}', values: '1000+60x20' }
      - { series: 'dtp_replica_agreement_age_seconds{cluster="b", node="n1"}', values: '1000+60x20' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpClusterUnreachable", severity="page", job="dtp-a"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpScrapeFailing", severity="ticket", job="dtp-a", instance="1"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpScrapeFailing", severity="ticket", job="dtp-b", instance="2"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpNodeDown", severity="page", cluster="a", peer="n3"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpNoMajority", severity="page", cluster="b"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpReplicasLag", severity="ticket", cluster="b", node="n1"}' }

  - interval: 1m
    input_series:
      - { series: 'dtp_disk_writable{cluster="bad"}', values: '0x90' }
      - { series: 'dtp_disk_writable{cluster="good"}', values: '1x90' }
      - { series: 'dtp_transactions{cluster="bad", state="blocked"}', values: '1x90' }
      - { series: 'dtp_transactions{cluster="good", state="in_flight"}', values: '9x90' }
      - { series: 'dtp_replica_contradictions_total{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_replica_contradictions_total{cluster="good"}', values: '0x90' }
      - { series: 'process_start_time_seconds{cluster="bad", job="dtp"}', values: '0+60x90' }
      - { series: 'process_start_time_seconds{cluster="good", job="dtp"}', values: '0x84 5100x5' }
      - { series: 'dtp_damaged_rows_total{cluster="bad", job="dtp"}', values: '3x90' }
      - { series: 'dtp_damaged_rows_total{cluster="good", job="dtp"}', values: '0x90' }
      - { series: 'dtp_partitions_out_of_sync{cluster="bad"}', values: '5x90' }
      - { series: 'dtp_partitions_out_of_sync{cluster="good"}', values: '0x84 5x5' }
      - { series: 'dtp_replica_moves_pending{cluster="bad"}', values: '7x90' }
      - { series: 'dtp_view_epoch{cluster="bad"}', values: '2x90' }
      - { series: 'dtp_partitions_to_copy{cluster="bad"}', values: '7x90' }
      - { series: 'dtp_replica_moves_pending{cluster="good", node="n1"}', values: '7x90' }
      - { series: 'dtp_view_epoch{cluster="good", node="n1"}', values: '2x90' }
      - { series: 'dtp_partitions_to_copy{cluster="good", node="n1"}', values: '0x90' }
      - { series: 'dtp_partitions_to_copy{cluster="good", node="n4"}', values: '100-1x90' }
      - { series: 'dtp_disk_free_bytes{cluster="bad"}', values: '100000000000-100000000x90' }
      - { series: 'dtp_disk_free_bytes{cluster="good"}', values: '100000000000-1000000x90' }
      - { series: 'dtp_commit_duration_seconds_bucket{cluster="bad", le="0.5"}', values: '0+90x90' }
      - { series: 'dtp_commit_duration_seconds_bucket{cluster="bad", le="1"}', values: '0+100x90' }
      - { series: 'dtp_commit_duration_seconds_bucket{cluster="bad", le="+Inf"}', values: '0+100x90' }
      - { series: 'dtp_commit_duration_seconds_bucket{cluster="good", le="0.5"}', values: '0+999x90' }
      - { series: 'dtp_commit_duration_seconds_bucket{cluster="good", le="+Inf"}', values: '0+1000x90' }
      - { series: 'dtp_request_errors_total{cluster="bad", code="overloaded"}', values: '0+1x90' }
      - { series: 'dtp_request_errors_total{cluster="good", code="not-allowed"}', values: '0+1x90' }
      - { series: 'dtp_certificate_expiry_timestamp_seconds{cluster="bad"}', values: '1000000x90' }
      - { series: 'dtp_certificate_expiry_timestamp_seconds{cluster="good"}', values: '2000000x90' }
      - { series: 'dtp_audit_log_writable{cluster="bad"}', values: '0x90' }
      - { series: 'dtp_audit_log_writable{cluster="good"}', values: '1x90' }
      - { series: 'dtp_audit_log_tampered_files{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_audit_log_tampered_files{cluster="good"}', values: '0x90' }
      - { series: 'dtp_branches_damaged{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_branches_damaged{cluster="good"}', values: '0x90' }
      - { series: 'dtp_branches_holding_keys{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_branches_holding_keys{cluster="good"}', values: '0x90' }
      - { series: 'dtp_branches_overdue{cluster="bad"}', values: '2x90' }
      - { series: 'dtp_branches_overdue{cluster="good"}', values: '0x88 2x1' }
      - { series: 'dtp_sagas_stuck{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_workflows_stuck{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_sagas_stuck{cluster="good"}', values: '0x90' }
      - { series: 'dtp_workflows_stuck{cluster="good"}', values: '0x90' }
      - { series: 'dtp_saga_wait_seconds{cluster="bad"}', values: '901x90' }
      - { series: 'dtp_workflow_wait_seconds{cluster="bad"}', values: '901x90' }
      - { series: 'dtp_saga_wait_seconds{cluster="good"}', values: '899x90' }
      - { series: 'dtp_workflow_wait_seconds{cluster="good"}', values: '899x90' }
      - { series: 'dtp_queue_wait_seconds{cluster="bad"}', values: '901x90' }
      - { series: 'dtp_queue_wait_seconds{cluster="good"}', values: '899x90' }
      - { series: 'dtp_queue_stuck_messages{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_queue_stuck_messages{cluster="good"}', values: '0x85 1x4' }
      - { series: 'dtp_queue_dead_letters{cluster="bad"}', values: '1x90' }
      - { series: 'dtp_queue_dead_letters{cluster="good"}', values: '0x90' }
      - { series: 'dtp_ledger_unsealed_seconds{cluster="bad"}', values: '301x90' }
      - { series: 'dtp_ledger_unsealed_seconds{cluster="good"}', values: '299x90' }
      - { series: 'dtp_backup_age_seconds{cluster="bad"}', values: '94000x90' }
      - { series: 'dtp_backup_age_seconds{cluster="good"}', values: '93000x90' }
      - { series: 'dtp_backup_lag_seconds{cluster="bad"}', values: '1.1x90' }
      - { series: 'dtp_backup_lag_seconds{cluster="good"}', values: '0.9x90' }
      - { series: 'dtp_problem{cluster="bad", problem="encryption"}', values: '1x90' }
      - { series: 'dtp_problem{cluster="good", problem="none"}', values: '1x90' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", cluster="good"}
        eval_time: 90m
      - expr: count by (alertname) (ALERTS{alertstate="firing", cluster="bad"})
        eval_time: 90m
        exp_samples:
          - { value: 1, labels: '{alertname="DtpDiskRejectsWrites"}' }
          - { value: 1, labels: '{alertname="DtpTransactionsBlocked"}' }
          - { value: 1, labels: '{alertname="DtpReplicasContradict"}' }
          - { value: 1, labels: '{alertname="DtpNodeRestarting"}' }
          - { value: 1, labels: '{alertname="DtpDataDamaged"}' }
          - { value: 1, labels: '{alertname="DtpNodeOutOfSync"}' }
          - { value: 1, labels: '{alertname="DtpMembershipChangeStuck"}' }
          - { value: 1, labels: '{alertname="DtpDiskFilling"}' }
          - { value: 1, labels: '{alertname="DtpCommitsSlow"}' }
          - { value: 1, labels: '{alertname="DtpNodeOverloaded"}' }
          - { value: 1, labels: '{alertname="DtpCertificateExpiring"}' }
          - { value: 1, labels: '{alertname="DtpAuditLogUnwritable"}' }
          - { value: 1, labels: '{alertname="DtpAuditLogTampered"}' }
          - { value: 1, labels: '{alertname="DtpBranchesDamaged"}' }
          - { value: 1, labels: '{alertname="DtpBranchesOpen"}' }
          - { value: 1, labels: '{alertname="DtpKeysHeld"}' }
          - { value: 1, labels: '{alertname="DtpSagasStuck"}' }
          - { value: 1, labels: '{alertname="DtpWorkflowsStuck"}' }
          - { value: 1, labels: '{alertname="DtpSagaWaiting"}' }
          - { value: 1, labels: '{alertname="DtpWorkflowWaiting"}' }
          - { value: 1, labels: '{alertname="DtpQueueWaiting"}' }
          - { value: 1, labels: '{alertname="DtpMessagesStuck"}' }
          - { value: 1, labels: '{alertname="DtpDeadLetters"}' }
          - { value: 1, labels: '{alertname="DtpLedgerBacklog"}' }
          - { value: 1, labels: '{alertname="DtpBackupOverdue"}' }
          - { value: 1, labels: '{alertname="DtpBackupBehind"}' }
          - { value: 1, labels: '{alertname="DtpProblem"}' }

  # The targets of one cluster disappear, and later those of the other.
  - interval: 1m
    input_series:
      - { series: 'up{job="dtp-a", instance="1"}', values: '1x5 stale' }
      - { series: 'up{job="dtp-b", instance="2"}', values: '1x20 stale' }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 5m
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpClusterUnreachable", severity="page", job="dtp-a"}' }
      - expr: ALERTS{alertstate="firing"}
        eval_time: 3h
        exp_samples:
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpClusterUnreachable", severity="page"}' }

  - interval: 1m
    input_series:
      - { series: 'up{job="dtp"}', values: '1x20' }
      - { series: 'dtp_peer_up{cluster="healed", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_evacuated{cluster="healed", peer="n3"}', values: '1x20' }
      - { series: 'dtp_peer_maintenance_seconds{cluster="healed", peer="n3"}', values: '0x20' }
      - { series: 'dtp_replica_agreement_age_seconds{cluster="healed"}', values: '1000x20' }
      - { series: 'dtp_peer_up{cluster="planned", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_evacuated{cluster="planned", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_maintenance_seconds{cluster="planned", peer="n3"}', values: '60x20' }
      - { series: 'dtp_replica_agreement_age_seconds{cluster="planned"}', values: '1000x20' }
      - { series: 'dtp_peer_up{cluster="stuck", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_evacuated{cluster="stuck", peer="n3"}', values: '0x20' }
      - { series: 'dtp_peer_maintenance_seconds{cluster="stuck", peer="n3"}', values: '0x20' }
      - { series: 'dtp_replica_agreement_age_seconds{cluster="stuck"}', values: '1000x20' }
      - { series: 'dtp_healing_actions{cluster="stuck", kind="evacuate", state="blocked"}', values: '1x20' }
      - { series: 'dtp_healing_actions{cluster="planned", kind="evacuate", state="waiting"}', values: '1x20' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpNodeEvacuated", severity="ticket", cluster="healed", peer="n3"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpReplicasLag", severity="ticket", cluster="healed"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpNodeDown", severity="page", cluster="stuck", peer="n3"}' }
          - { value: 1, labels: 'ALERTS{alertstate="firing", alertname="DtpHealingBlocked", severity="ticket", cluster="stuck", kind="evacuate"}' }
