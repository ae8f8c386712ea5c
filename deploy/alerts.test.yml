# promtool test rules deploy/alerts.test.yml
# Each alert fires in its incident, and not in ordinary operation (the first test).
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: ordinary operation, with throttled work, some failures and a short pause
    interval: 1m
    input_series:
      - { series: 'up{job="sluice", instance="a"}', values: 1x300 }
      - { series: sluice_snapshot_timestamp_seconds, values: 0+60x300 }
      - { series: 'sluice_oldest_eligible_job_age_seconds{queue="default"}', values: 1x300 }
      - { series: 'sluice_oldest_throttled_job_age_seconds{queue="default"}', values: 0+60x300 }
      - { series: 'sluice_jobs{state="running"}', values: 5x300 }
      - { series: 'sluice_jobs{state="held"}', values: 0x300 }
      - { series: sluice_unwritten_outcomes, values: 0x300 }
      - { series: 'sluice_attempts_total{upstream="api", outcome="success"}', values: 0+100x300 }
      - { series: 'sluice_attempts_total{upstream="api", outcome="throttled"}', values: 0+1x300 }
      - { series: 'sluice_jobs_terminal_total{state="succeeded"}', values: 0+100x300 }
      - { series: 'sluice_jobs_terminal_total{state="failed", reason="rejected_by_upstream"}', values: 0+1x300 }
      - { series: 'sluice_paused{kind="queue", name="sms"}', values: 1x60 _x240 }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 290m, exp_samples: [{ value: 0 }] }
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 59m, exp_samples: [{ value: 0 }] }

  - name: the workers stop
    interval: 1m
    input_series:
      - { series: 'up{job="sluice", instance="a"}', values: 1x60 }
      - { series: sluice_snapshot_timestamp_seconds, values: 0+60x60 }
      - { series: 'sluice_oldest_eligible_job_age_seconds{queue="default"}', values: 0+60x60 }
      # Of a second replica, which shows the same.
      - { series: 'sluice_oldest_eligible_job_age_seconds{queue="default", instance="b"}', values: 0+60x60 }
    alert_rule_test:
      - { alertname: SluiceWorkDoesNotStart, eval_time: 6m, exp_alerts: [] }
      - alertname: SluiceWorkDoesNotStart
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: page, queue: default }
            exp_annotations:
              summary: Jobs in the queue default could start, but have waited for 10m 0s.
              runbook: docs/reference/operations.md#sluiceworkdoesnotstart

  - name: jobs run, and no call ends
    interval: 1m
    input_series:
      - { series: 'sluice_jobs{state="running"}', values: 3x60 }
      - { series: 'sluice_attempts_total{upstream="api", outcome="success"}', values: 0+9x5 45x55 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="SluiceNoCallEnds", alertstate="firing"}', eval_time: 15m, exp_samples: [] }
      - expr: ALERTS{alertname="SluiceNoCallEnds", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          [{ labels: 'ALERTS{alertname="SluiceNoCallEnds", alertstate="firing", severity="page"}', value: 1 }]

  - name: all processes are gone
    interval: 1m
    input_series:
      - { series: 'up{job="sluice", instance="a"}', values: 1x5 0x20 }
    promql_expr_test:
      - expr: ALERTS{alertname="SluiceNoData", alertstate="firing"}
        eval_time: 10m
        exp_samples: [{ labels: 'ALERTS{alertname="SluiceNoData", alertstate="firing", severity="page"}', value: 1 }]

  - name: the figures of the database are old, and outcomes are not written
    interval: 1m
    input_series:
      - { series: 'up{job="sluice", instance="a"}', values: 1x30 }
      - { series: sluice_snapshot_timestamp_seconds, values: 0+60x5 300x25 }
      - { series: 'sluice_unwritten_outcomes{instance="a"}', values: 0x5 7x25 }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - { labels: 'ALERTS{alertname="SluiceNoData", alertstate="firing", severity="page"}', value: 1 }
          - { labels: 'ALERTS{alertname="SluiceOutcomesNotWritten", alertstate="firing", severity="page"}', value: 1 }

  - name: the quota of the upstream is smaller, jobs fail and are held, and a pause is forgotten
    interval: 1m
    input_series:
      - { series: 'up{job="sluice", instance="a"}', values: 1x300 }
      - { series: sluice_snapshot_timestamp_seconds, values: 0+60x300 }
      - { series: 'sluice_attempts_total{upstream="api", outcome="success"}', values: 0+80x300 }
      - { series: 'sluice_attempts_total{upstream="api", outcome="throttled"}', values: 0+20x300 }
      - { series: 'sluice_jobs_terminal_total{state="succeeded"}', values: 0+80x300 }
      - { series: 'sluice_jobs_terminal_total{state="failed", reason="rejected_by_upstream"}', values: 0+20x300 }
      - { series: 'sluice_jobs{state="held"}', values: 2x300 }
      - { series: 'sluice_paused{kind="queue", name="sms"}', values: 1x300 }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 250m
        exp_samples:
          - {
              labels: 'ALERTS{alertname="SluiceQuotaDisagrees", alertstate="firing", severity="ticket", upstream="api"}',
              value: 1,
            }
          - { labels: 'ALERTS{alertname="SluiceDecisionNeeded", alertstate="firing", severity="ticket"}', value: 1 }
          - { labels: 'ALERTS{alertname="SluiceManyFailures", alertstate="firing", severity="ticket"}', value: 1 }
          - {
              labels: 'ALERTS{alertname="SluiceForgottenPause", alertstate="firing", severity="ticket", kind="queue", name="sms"}',
              value: 1,
            }
