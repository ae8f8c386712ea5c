# Alerts for Prometheus. `page` needs a person now, `ticket` during working hours. docs/reference/operations.md says what to do about each.
groups:
  - name: sluice
    rules:
      - alert: SluiceWorkDoesNotStart
        expr: max by (queue) (sluice_oldest_eligible_job_age_seconds) > 60
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Jobs in the queue {{ $labels.queue }} could start, but have waited for {{ $value | humanizeDuration }}.
          runbook: docs/reference/operations.md#sluiceworkdoesnotstart

      - alert: SluiceNoCallEnds
        expr: max(sluice_jobs{state="running"}) > 0 and sum(increase(sluice_attempts_total[15m])) == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Jobs are running, but no call has ended for 15 minutes.
          runbook: docs/reference/operations.md#sluicenocallends

      - alert: SluiceNoData
        expr: absent(up{job="sluice"} == 1) or time() - max(sluice_snapshot_timestamp_seconds) > 120
        for: 2m
        labels: { severity: page }
        annotations:
          summary: Sluice does not answer, or its figures are old.
          runbook: docs/reference/operations.md#sluicenodata

      - alert: SluiceOutcomesNotWritten
        expr: sum(sluice_unwritten_outcomes) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: The outcomes of {{ $value }} calls are only in the memory of the workers.
          runbook: docs/reference/operations.md#sluiceoutcomesnotwritten

      - alert: SluiceQuotaDisagrees
        expr: >-
          sum by (upstream) (increase(sluice_attempts_total{outcome="throttled"}[15m]))
          / sum by (upstream) (increase(sluice_attempts_total[15m])) > 0.05
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.upstream }} throttles {{ $value | humanizePercentage }} of the calls. Its quota is smaller than the rate limit."
          runbook: docs/reference/operations.md#sluicequotadisagrees

      - alert: SluiceDecisionNeeded
        expr: max(sluice_jobs{state="held"}) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} held jobs wait for the decision of a person."
          runbook: docs/reference/operations.md#sluicedecisionneeded

      - alert: SluiceManyFailures
        expr: >-
          sum(increase(sluice_jobs_terminal_total{state="failed"}[1h]))
          / sum(increase(sluice_jobs_terminal_total[1h])) > 0.05
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the jobs that ended in the last hour have failed."
          runbook: docs/reference/operations.md#sluicemanyfailures

      - alert: SluiceForgottenPause
        expr: max by (kind, name) (sluice_paused) > 0
        for: 4h
        labels: { severity: ticket }
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.name }} has been paused for 4 hours.
          runbook: docs/reference/operations.md#sluiceforgottenpause
